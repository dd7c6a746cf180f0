//! A stolen data directory or backup is worthless after `yin revoke` or `yin rotate-keys`, and the cluster continues.
use std::path::Path;
use std::time::SystemTime;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use harness::client::{Login, clip, expect_response};
use harness::cluster::Node;
use harness::process::{path, words};
use harness::wait::{self, TIMEOUT};
use model::account::methods;
use model::cluster::secrets;
use model::engine::command::Reply;
use model::engine::key;
use model::engine::read::Read as _;
use model::id::UserId;
use reqwest::Method;
use ring::hmac;
use serde_json::{Value, json};
use storage::state::{SharedView, StateStore as _};
use tests::cluster::Cluster;
use tests::process::run;
use transport::identity::{Authority, CertificateRequest, NodeIdentity, SealKey};
use transport::join::{JoinError, JoinRequest, join};
use transport::network::{Network as _, PeerId};
use transport::token::PlainJoinToken;

use crate::cluster::credentials::{impostor, peek, renewed, stolen};
use crate::cluster::failover::acknowledged;
use crate::durability::backups;
use crate::durability::verify::open_state;
use crate::load::Load;

const ISSUER: &str = "http://localhost:1";

/// The holder of a data directory, who attacks node 1.
struct Thief<'a> {
    view: SharedView,
    identity: NodeIdentity,
    authority: Option<Authority>,
    target: &'a Node,
}

impl<'a> Thief<'a> {
    fn new(data: &Path, target: &'a Node) -> Self {
        let view = open_state(data).read().expect("readable").view;
        let cluster = model::cluster::identity(&view).unwrap().unwrap();
        let authority = std::fs::read_to_string(data.join("seal.json"))
            .ok()
            .map(|text| {
                let keys = STANDARD.decode(text.trim_matches('"')).unwrap();
                let seal = SealKey(*keys.last_chunk().unwrap());
                Authority::unseal(
                    &cluster.cluster_id,
                    &cluster.ca_certificate,
                    &cluster.sealed_ca_key,
                    &seal,
                )
                .unwrap()
            });
        Self {
            view,
            identity: stolen(data),
            authority,
            target,
        }
    }

    fn sign(&self, purpose: &str, message: &[u8]) -> String {
        let mac =
            |key: &[u8], text: &[u8]| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text);
        let secret = secrets::signing_secret(&self.view).unwrap().unwrap();
        let key = mac(&secret.0, format!("signing key for {purpose}").as_bytes());
        URL_SAFE_NO_PAD.encode(mac(key.as_ref(), message))
    }

    fn forge(&self, node: u64) -> Option<NodeIdentity> {
        let peer = PeerId(node);
        let request = CertificateRequest::generate().unwrap();
        let certificate = self
            .authority
            .as_ref()?
            .renew(&request.csr, peer, 9, SystemTime::now())
            .unwrap();
        Some(NodeIdentity {
            peer,
            certificate,
            key: request.key,
            ..self.identity.clone()
        })
    }

    /// Returns the attacks that succeed. `victim` is used only to write data after the theft.
    async fn attack(&self, victim: &Login) -> Vec<&'static str> {
        let mut results = self.log_in(UserId(victim.id)).await;
        results.extend(self.read_later_data(victim).await);
        results.extend(self.enter_cluster().await);
        let mut successes: Vec<_> = results
            .into_iter()
            .filter(|it| it.1)
            .map(|it| it.0)
            .collect();
        successes.dedup();
        successes
    }

    async fn log_in(&self, user: UserId) -> Vec<(&'static str, bool)> {
        let works =
            async |token: &str, route, body| self.target.v1(token, route, body).await.0 < 300;
        let challenge = json!({"issued": model::time::request_time(&self.view).unwrap(), "id": u128::from(now_ms()).to_be_bytes()});
        let identity = methods::of(&self.view, user).unwrap().identity.unwrap();
        let body = URL_SAFE_NO_PAD.encode(json!([challenge, identity]).to_string());
        let ticket = format!("{body}.{}", self.sign("OpenID tickets", body.as_bytes()));
        let password = json!({"name": "anna", "password": self.password_hash(user)});
        let mut results = vec![
            (
                "OpenID ticket",
                works("", "POST /oidc/sessions", json!({"ticket": ticket})).await,
            ),
            ("password hash", works("", "POST /sessions", password).await),
        ];
        for (key, _) in self.view.list::<key::Session>((), None).map(Result::unwrap) {
            let token = URL_SAFE_NO_PAD.encode(key.token.0);
            results.push(("token hash", works(&token, "GET /me", Value::Null).await));
        }
        results
    }

    async fn read_later_data(&self, victim: &Login) -> [(&'static str, bool); 3] {
        let node = self.target;
        let user = victim.id;
        let expires_ms = now_ms() + 600_000;
        let (video, url) = publish_privately(node, victim).await;
        let file = url.split('?').next().unwrap();
        let expires = expires_ms / 1_000;
        let signature = self.sign(
            "media",
            [video, 0, user, expires]
                .map(u64::to_be_bytes)
                .as_flattened(),
        );
        let media = format!("{file}?viewer={user}&expires={expires}&signature={signature}");

        let message = format!("{user} {expires_ms} {}", self.password_hash(UserId(user)));
        let signature = self.sign("exports", message.as_bytes());
        let export = format!("/v1/exports/{user}?expires={expires_ms}&signature={signature}");

        let other = node.client().register(&format!("u{video}")).await;
        let report = json!({"user_id": user.to_string(), "category": "spam"});
        let id = id_of(&node.call(&other.token, "POST /reports", report, 201).await);
        let report = format!(
            "/v1/reports/{id}?receipt={}",
            self.sign("report receipts", &id.to_be_bytes())
        );
        [
            ("export link", is_served(node, &export).await),
            ("media URL", is_served(node, &media).await),
            ("report receipt", is_served(node, &report).await),
        ]
    }

    async fn enter_cluster(&self) -> Vec<(&'static str, bool)> {
        let forged = [2, 77]
            .into_iter()
            .filter_map(|node| Some(("forged certificate", self.forge(node)?)));
        let mut results = Vec::new();
        for (name, identity) in forged.chain([("own certificate", self.identity.clone())]) {
            results.push((
                name,
                peek(&impostor(&identity), self.target, 1).await.is_ok(),
            ));
        }
        let guess = PlainJoinToken::generate(&stolen(&self.target.data).ca_certificate);
        for (key, reply) in self.view.list::<key::Request>((), None).map(Result::unwrap) {
            if matches!(reply, Reply::Admitted { .. }) {
                let result = try_join(&self.target.cluster, &guess, key.request.0).await;
                results.push(("repeated join", result.is_none()));
            }
        }
        results
    }

    /// Returns whether a new node would send its token to this thief.
    async fn intercepts(&self, token: &str) -> bool {
        let server = impostor(&self.forge(1).unwrap());
        let error = try_join(&server.local_addr(), &token.parse().unwrap(), [0; 16]).await;
        !matches!(error, Some(JoinError::WrongCluster { .. }))
    }

    fn password_hash(&self, user: UserId) -> String {
        model::account::password_hash(&self.view, user)
            .unwrap()
            .unwrap()
    }
}

#[tokio::test]
async fn slow_a_stolen_learner_voter_or_backup_gives_no_access() {
    let oidc = format!("[oidc]\nissuer = \"{ISSUER}\"\nclient_id = \"yin\"\n");
    let mut cluster = Cluster::start_configured(4, &oidc).await;
    let anna = cluster.nodes[0].client().register("anna").await;
    cluster.nodes[0]
        .yin(&["user", "link", "anna", "--issuer", ISSUER, "--subject", "a"])
        .await;
    let push_key = cluster.nodes[0]
        .call("", "GET /site", Value::Null, 200)
        .await["push_public_key"]
        .take();
    assert!(push_key.is_string());
    let mut remaining = Vec::new();
    for (n, certificates) in [
        (3, &["own certificate"][..]),
        (2, &["forged certificate", "own certificate"]),
    ] {
        cluster.verify().await;
        cluster.stop(n).await;
        let node = &cluster.nodes[0];
        let thief = Thief::new(&cluster.nodes[n].data, node);
        let (_, playing) = publish_privately(node, &anna).await;
        let before = thief.attack(&anna).await;
        node.yin(&["revoke", &(n + 1).to_string()]).await;
        assert!(is_served(node, &playing).await);
        let mut after = thief.attack(&anna).await;
        let token = node.admin("token").unwrap()["token"]
            .as_str()
            .unwrap()
            .to_owned();
        if thief.authority.is_some() && thief.intercepts(&token).await {
            after.push("intercepted join");
        }
        // This shows that the forgeries are well formed, and that none ever gives a session.
        let expected = [&["media URL", "report receipt"], certificates].concat();
        remaining.extend((before != expected || !after.is_empty()).then_some((n, before, after)));
        cluster.token = token;
    }
    assert_eq!(remaining, []);

    let node = &cluster.nodes[0];
    let [backup, copy] = ["backup", "copy"].map(|name| cluster.dir.path().join(name));
    node.yin(&["backup", "--to", path(&backup)]).await;
    restore(&backup, &copy, &[]).await;
    let mut thief = Thief::new(&copy, node);
    // A restore replaces the signing secret, but a thief can read the files themselves.
    thief.view = unpack(&backup, node, &cluster.dir.path().join("unpacked"));
    assert_eq!(thief.attack(&anna).await, ["media URL", "report receipt"]);
    node.yin(&["rotate-keys"]).await;
    assert_eq!(thief.attack(&anna).await, [""; 0]);
    assert_eq!(
        node.call("", "GET /site", Value::Null, 200).await["push_public_key"],
        push_key
    );
    cluster.add();
    cluster.voters(3).await;
}

#[tokio::test]
async fn slow_a_revocation_survives_the_leaders_death_and_an_offline_voter_returns() {
    let mut cluster = Cluster::start(5).await;
    cluster.nodes[0]
        .yin(&["config", "set", "cluster.voters", "5"])
        .await;
    cluster.voters(5).await;
    let mut load = Load::begin(&cluster, "r").await;
    acknowledged(&load, 20).await;
    let first = cluster.leader().await;
    let [revoked, offline, operator] = [1, 2, 3].map(|step| (first + step) % 5);
    cluster.kill(offline);
    cluster.stop(revoked).await;
    let seal_file = |cluster: &Cluster, n: usize| {
        std::fs::read(cluster.nodes[n].data.join("seal.json")).unwrap()
    };
    let old_seal = seal_file(&cluster, offline);
    let leader = cluster.leader().await;
    let revoke = words(&[
        "revoke",
        &(revoked + 1).to_string(),
        "--data",
        path(&cluster.nodes[operator].data),
    ]);
    let command = tokio::task::spawn_blocking(move || run(&revoke));
    // The leader has generated the keys, and waits for the offline voter.
    wait::until("a new seal key", TIMEOUT, || async {
        (seal_file(&cluster, leader) != old_seal).then_some(())
    })
    .await;
    cluster.kill(leader);
    cluster.run(leader);
    let (status, output, errors) = command.await.unwrap();
    let names_offline = output.contains(&format!("Node {} accepts the old keys", offline + 1));
    assert!(
        leader == operator || (status.success() && names_offline),
        "{output}{errors}"
    );

    // It knows none of the keys that the others use now.
    for node in cluster.nodes.iter().filter(|it| it.process.is_some()) {
        renewed(node, 1).await;
    }
    cluster.run(offline);
    renewed(&cluster.nodes[offline], 1).await;
    let count = load.ledger.lock().acknowledged_at.len();
    acknowledged(&load, count + 20).await;
    load.end().await;
    for client in cluster.clients() {
        load.check(&client).await;
    }
    cluster.verify().await;
    let returned = &cluster.nodes[offline];
    wait::until("a voter to have the seal key", TIMEOUT, || async {
        let is_learner = returned.query("status").ok()?["role"] == "learner";
        (is_learner || seal_file(&cluster, offline) != old_seal).then_some(())
    })
    .await;
    let forged = Thief::new(&cluster.nodes[revoked].data, returned)
        .forge(77)
        .unwrap();
    assert!(
        peek(&impostor(&forged), returned, offline as u64 + 1)
            .await
            .is_err()
    );
}

#[tokio::test]
async fn slow_recovery_needs_the_current_seal_key() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(1).await;
    let data = cluster.nodes[0].data.clone();
    let read = || std::fs::read(data.join("seal.json")).unwrap();
    let old = read();
    cluster.nodes[0].yin(&["rotate-keys"]).await;
    cluster.kill(0);
    for (keys, is_current) in [(old, false), (read(), true)] {
        std::fs::write(data.join("seal.json"), keys).unwrap();
        let (status, _, errors) = run(&words(&["recover", "--data", path(&data)]));
        assert_eq!(
            (status.success(), errors.contains("missed a key rotation")),
            (is_current, !is_current),
            "{errors}"
        );
    }
}

#[tokio::test]
async fn slow_a_revocation_lists_what_an_intruder_has_left() {
    let cluster = Cluster::start(2).await;
    let stolen = &cluster.nodes[1];
    for name in ["anna", "mallory"] {
        stolen.client().register(name).await;
    }
    for command in [
        &["user", "role", "mallory", "admin"][..],
        &["user", "service-token", "robot"],
        &["user", "reset-password", "anna"],
        &["webhook", "set", "cdn", "http://127.0.0.1:1/thief"],
        &["config", "set", "registration", "invite"],
        &["config", "set", "registration", "closed"],
    ] {
        stolen.yin(command).await;
    }
    let output = cluster.nodes[0].yin(&["revoke", "2"]).await;
    for expected in [
        "role admin: mallory",
        "role moderator: robot",
        "role user: anna",
        "cdn: http://127.0.0.1:1/thief",
        "registration: invite -> closed",
        "--exact",
    ] {
        assert!(output.contains(expected), "{expected}: {output}");
    }
    assert!(!output.contains("-> invite"), "{output}");
}

#[tokio::test]
async fn slow_no_restore_revives_a_replaced_signing_secret() {
    let mut cluster = Cluster::start_without_transcoding().await;
    let node = &cluster.nodes[0];
    let anna = node.client().register("anna").await;
    // The first secret is in its grace period, and the second is current.
    let (_, first) = publish_privately(node, &anna).await;
    node.yin(&["rotate-keys"]).await;
    let (video, second) = publish_privately(node, &anna).await;
    assert!(is_served(node, &first).await && is_served(node, &second).await);
    node.yin(&["webhook", "set", "cdn", "http://127.0.0.1:1/"])
        .await;
    let backup = cluster.dir.path().join("backup");
    node.yin(&["backup", "--to", path(&backup)]).await;
    cluster.stop(0).await;

    // No source can know whether a further rotation followed.
    for (name, source, flags) in [
        ("latest", &backup, &[][..]),
        ("exact", &cluster.nodes[0].data, &["--exact"]),
    ] {
        let data = cluster.dir.path().join(name);
        let output = restore(source, &data, flags).await;
        let node = backups::start(&cluster, &data, &[]).await;
        for url in [&first, &second] {
            assert!(!is_served(&node, url).await, "{name}: {url}");
        }
        let route = format!("GET /videos/{video}");
        let renewed = node.call(&anna.token, &route, Value::Null, 200).await;
        let renewed = renewed["play_url"]
            .as_str()
            .unwrap()
            .replace(&node.url(), "");
        assert!(is_served(&node, &renewed).await);
        for advice in ["yin rotate-keys", "yin webhook set cdn"] {
            assert!(output.contains(advice), "{output}");
        }
    }
}

async fn restore(source: &Path, data: &Path, flags: &[&str]) -> String {
    let command = ["restore", "--from", path(source), "--data", path(data)];
    backups::run(&[&command, flags].concat()).await.unwrap()
}

/// Copies the state in the only backup, which `node` has made, to `data`, and opens it.
fn unpack(backup: &Path, node: &Node, data: &Path) -> SharedView {
    let files = backups::files_below(backup);
    let manifest = files
        .iter()
        .find(|it| it.parent().unwrap().ends_with("backups"));
    let text = std::fs::read_to_string(manifest.unwrap()).unwrap();
    let manifest: Value = serde_json::from_str(text.split_once('\n').unwrap().1).unwrap();
    for file in manifest["files"].as_array().unwrap() {
        let stored = files
            .iter()
            .find(|it| it.ends_with(file["sha256"].as_str().unwrap()));
        let target = data.join("state").join(file["path"].as_str().unwrap());
        std::fs::create_dir_all(target.parent().unwrap()).unwrap();
        std::fs::copy(stored.unwrap(), target).unwrap();
    }
    std::fs::copy(node.data.join("identity.json"), data.join("identity.json")).unwrap();
    open_state(data).read().unwrap().view
}

/// Returns the video's id, and the path and query of its signed URL.
async fn publish_privately(node: &Node, author: &Login) -> (u64, String) {
    expect_response(
        "an upload",
        node.client().publish(author, "t", clip()).await,
    );
    let list = node
        .call(
            &author.token,
            &format!("GET /users/{}/videos", author.id),
            Value::Null,
            200,
        )
        .await;
    let id = id_of(&list["items"][0]);
    let video = node
        .call(
            &author.token,
            &format!("PATCH /videos/{id}"),
            json!({"audience": "private"}),
            200,
        )
        .await;
    (
        id,
        video["play_url"].as_str().unwrap().replace(&node.url(), ""),
    )
}

async fn is_served(node: &Node, path: &str) -> bool {
    node.client()
        .raw(Method::GET, path)
        .send()
        .await
        .unwrap()
        .status()
        .is_success()
}

async fn try_join(
    address: &impl ToString,
    token: &PlainJoinToken,
    request: [u8; 16],
) -> Option<JoinError> {
    let request = JoinRequest {
        secret: token.secret,
        csr: CertificateRequest::generate().unwrap().csr,
        incarnation: [1; 16],
        zone: String::new(),
        request,
        level: model::engine::level::LATEST,
    };
    join(&[address.to_string()], token, request, TIMEOUT)
        .await
        .err()
}

fn id_of(object: &Value) -> u64 {
    object["id"].as_str().unwrap().parse().unwrap()
}

fn now_ms() -> u64 {
    SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap()
        .as_millis()
        .try_into()
        .unwrap()
}
