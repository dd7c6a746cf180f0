//! Automatic HTTPS, with Pebble as the CA.
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use harness::cluster::Node;
use harness::ports::free_address;
use harness::process::{Process, path, words};
use harness::wait::{self, TIMEOUT};
use reqwest::redirect::Policy;
use reqwest::tls::TlsInfo;
use reqwest::{Certificate, Client};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::json;
use tempfile::TempDir;
use tests::cluster::Cluster;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

const ORDERED: &str = "Added order";
const ISSUED: &str = "Issued certificate";

/// The CA, and a load balancer at the port where it validates challenges.
struct Pebble {
    dir: TempDir,
    address: SocketAddr,
    /// The root of the certificates that it issues.
    root: Certificate,
    /// The balancer sends connections to these in turn, and holds them while there are none.
    backends: watch::Sender<Vec<SocketAddr>>,
    _process: Process,
}

impl Pebble {
    async fn start(lifetime_s: u64) -> Self {
        harness::client::provide_tls();
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/pebble.sh");
        let installed = Command::new(script).output().expect("the script runs");
        assert!(installed.status.success(), "{installed:?}");
        let dir = tempfile::tempdir().expect("a directory");
        let file = |name: &str, text: String| {
            std::fs::write(dir.path().join(name), text).expect("written");
            dir.path().join(name)
        };
        let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]);
        let own = own.expect("a certificate");
        let [address, management, http] = [(); 3].map(|()| free_address().expect("a port"));
        let config = json!({"pebble": {
            "listenAddress": address, "managementListenAddress": management, "httpPort": http.port(),
            "certificate": file("ca.pem", own.cert.pem()),
            "privateKey": file("key.pem", own.signing_key.serialize_pem()),
            "keyAlgorithm": "ecdsa", "profiles": {"default": {"validityPeriod": lifetime_s}},
        }});
        let mut command = Command::new(String::from_utf8_lossy(&installed.stdout).trim());
        command.arg("-config");
        command.arg(file("pebble.json", config.to_string()));
        command.env("PEBBLE_VA_NOSLEEP", "1");
        // Even with 0, Pebble reuses an authorization for 1% of the orders, which then need no challenge.
        command.envs([("PEBBLE_WFE_NONCEREJECT", "0"), ("PEBBLE_AUTHZREUSE", "0")]);
        let mut process = Process::start(command, &dir.path().join("log")).expect("started");
        for address in [address, management] {
            process.listening(address).await.expect("Pebble listens");
        }
        let client = client(Certificate::from_der(own.cert.der()).expect("a root"));
        let root = client.get(format!("https://{management}/roots/0")).send();
        let root = root.await.expect("a response").bytes().await;
        let (backends, chosen) = watch::channel(Vec::new());
        let listener = TcpListener::bind(http).await.expect("a free port");
        tokio::spawn(balance(listener, chosen));
        Self {
            dir,
            address,
            root: Certificate::from_pem(&root.expect("a body")).expect("a root"),
            backends,
            _process: process,
        }
    }

    fn flags(&self) -> Vec<String> {
        words(&[
            "--acme-domain=localhost,127.0.0.1",
            &format!("--acme-directory=https://{}/dir", self.address),
            &format!("--acme-ca-file={}", path(&self.dir.path().join("ca.pem"))),
        ])
    }

    /// Returns how often its log contains `words`.
    fn count(&self, words: &str) -> usize {
        let log = std::fs::read_to_string(self.dir.path().join("log"));
        log.expect("a log").matches(words).count()
    }

    /// Waits until the node serves a valid certificate other than `former`, and returns it.
    async fn served(&self, node: &Node, former: &[u8]) -> Vec<u8> {
        let url = format!("https://localhost:{}/healthz", node.http.port());
        wait::until("a new certificate", TIMEOUT, || async {
            let response = client(self.root.clone()).get(&url).send().await.ok()?;
            let shown = response.extensions().get::<TlsInfo>()?.peer_certificate()?;
            (shown != former).then(|| shown.to_vec())
        })
        .await
    }
}

async fn balance(listener: TcpListener, mut backends: watch::Receiver<Vec<SocketAddr>>) {
    for turn in 0..1_000 {
        let (mut from, _) = listener.accept().await.expect("a connection");
        let ready = backends.wait_for(|it| !it.is_empty()).await;
        let Ok(backend) = ready.map(|it| it[turn % it.len()]) else {
            return;
        };
        tokio::spawn(async move {
            let mut to = TcpStream::connect(backend).await?;
            tokio::io::copy_bidirectional(&mut from, &mut to).await
        });
    }
}

fn client(root: Certificate) -> Client {
    let builder = Client::builder().no_proxy().redirect(Policy::none());
    let builder = builder.timeout(TIMEOUT).tls_info(true);
    builder.tls_certs_only([root]).build().expect("a client")
}

async fn warns(node: &Node, words: &str) {
    wait::until(words, TIMEOUT, || async {
        let warnings = node.query("status").ok()?["warnings"].to_string();
        warnings.contains(words).then_some(())
    })
    .await;
}

/// Returns whether any file in `folder` or below it contains `bytes`.
fn contains(folder: &Path, bytes: &[u8]) -> bool {
    let mut entries = std::fs::read_dir(folder).expect("a folder");
    entries.any(|entry| match entry.expect("an entry").path() {
        inner if inner.is_dir() => contains(&inner, bytes),
        file => memchr::memmem::find(&std::fs::read(file).expect("a file"), bytes).is_some(),
    })
}

#[tokio::test]
async fn slow_a_cluster_orders_one_certificate_and_explains_a_failure() {
    if harness::tier::lacks(&["go"]) {
        return;
    }
    let pebble = Pebble::start(90 * 24 * 3_600).await;
    let redirect = free_address().expect("a port");
    pebble.backends.send_replace(vec![redirect]);
    let mut cluster = Cluster::start_with(1, |_, node| node.extra = pebble.flags()).await;
    // Nothing listens at the redirect port yet.
    let reason = "urn:ietf:params:acme:error:connection";
    warns(&cluster.nodes[0], reason).await;
    // If one name fails before the other, the other gets an order of its own.
    let orders = pebble.count(ORDERED);
    assert!(orders <= 2, "{orders} orders");
    cluster.stop(0).await;
    cluster.run(0);
    warns(&cluster.nodes[0], reason).await;
    let mut flags = pebble.flags();
    flags.push(format!("--redirect-listen={redirect}"));
    flags.push("--may-vote=false".to_owned());
    let learner = cluster.add_with(&Vec::from_iter(flags.iter().map(String::as_str)));
    warns(&cluster.nodes[learner], reason).await;
    let http = client(pebble.root.clone());
    let visit = async |path: &str| {
        let response = http.get(format!("http://{redirect}{path}")).send().await;
        response.expect("a response")
    };
    let notice = visit("/").await.text().await.expect("a body");
    assert!(notice.contains("waiting for its HTTPS"), "{notice}");
    assert_eq!(
        pebble.count(ORDERED),
        orders,
        "the backoff survives a restart"
    );

    // Other settings end the backoff. Only the learner receives the challenges.
    cluster.stop(0).await;
    let email = "--acme-email=operator@example.org".to_owned();
    cluster.nodes[0].extra.push(email);
    cluster.run(0);
    let first = pebble.served(&cluster.nodes[0], &[]).await;
    assert_eq!(pebble.served(&cluster.nodes[learner], &[]).await, first);
    let target = format!("https://{}/v/1?a", cluster.nodes[learner].http);
    assert_eq!(visit("/v/1?a").await.headers()["location"], target);
    let markup = visit("/.well-known/acme-challenge/%3Cb%3E").await;
    assert_eq!(markup.status(), 404);
    let status = cluster.nodes[0].query("status").expect("a status");
    assert!(
        !status["warnings"].to_string().contains("HTTPS"),
        "{status}"
    );

    // The log contains the chain, but the key in neither form.
    cluster.stop(learner).await;
    cluster.stop(0).await;
    let data = cluster.nodes[0].data.clone();
    let pem = std::fs::read_to_string(data.join("https.pem")).expect("a stored pair");
    let line = |after: &str| pem.split_once(after).expect("a section").1.as_bytes()[..64].to_vec();
    let key = PrivateKeyDer::from_pem_slice(pem.as_bytes()).expect("a key");
    let texts = [
        line("BEGIN CERTIFICATE-----\n"),
        line("BEGIN PRIVATE KEY-----\n"),
        key.secret_der().to_vec(),
    ];
    let found = texts.map(|text| contains(&data.join("log"), &text));
    assert_eq!(found, [true, false, false]);

    // The learner needs no voter to serve its stored certificate.
    cluster.run(learner);
    assert_eq!(pebble.served(&cluster.nodes[learner], &[]).await, first);
    assert_eq!(pebble.count(ISSUED), 1);

    // A key rotation, like a restore, replaces the seal key.
    cluster.run(0);
    let rotate = || async { cluster.nodes[0].admin("rotate-keys").ok() };
    let rotated = wait::until("a key rotation", TIMEOUT, rotate).await;
    let copy = std::fs::read_to_string(rotated["https_file"].as_str().expect("a path"));
    assert_eq!(copy.expect("the old pair"), pem);
    let second = pebble.served(&cluster.nodes[learner], &first).await;
    assert_eq!(pebble.served(&cluster.nodes[0], &first).await, second);
}

#[tokio::test]
async fn slow_a_lapsed_name_does_not_block_the_certificate_of_the_others() {
    if harness::tier::lacks(&["go"]) {
        return;
    }
    let pebble = Pebble::start(90 * 24 * 3_600).await;
    let cluster = Cluster::start_with(1, |_, node| {
        node.extra = pebble.flags();
        // Nothing responds to challenges there.
        node.extra
            .push("--acme-domain=127.0.0.2,127.0.0.3".to_owned());
        pebble.backends.send_replace(vec![node.http]);
    })
    .await;
    pebble.served(&cluster.nodes[0], &[]).await;
    warns(&cluster.nodes[0], "omits 127.0.0.2, 127.0.0.3").await;
    assert_eq!(pebble.count(ISSUED), 1);
}

#[tokio::test]
#[ignore = "long: waits for a renewal"]
async fn a_certificate_is_renewed_once_although_the_ordering_node_is_killed() {
    let lifetime = Duration::from_secs(160);
    if harness::tier::lacks(&["go"]) {
        return;
    }
    let pebble = Pebble::start(lifetime.as_secs()).await;
    let mut cluster = Cluster::start(3).await;
    let all = Vec::from_iter(cluster.nodes.iter().map(|node| node.http));
    for n in 0..3 {
        cluster.stop(n).await;
        cluster.nodes[n].extra = pebble.flags();
    }
    (0..3).for_each(|n| cluster.run(n));
    for node in &cluster.nodes {
        node.ready().await;
    }
    pebble.backends.send_replace(all.clone());
    let first = pebble.served(&cluster.nodes[0], &[]).await;
    for node in &cluster.nodes {
        assert_eq!(pebble.served(node, &[]).await, first);
    }

    // The balancer holds the renewal's challenges until the leader is dead.
    pebble.backends.send_replace(Vec::new());
    let validating = "Attempting to validate";
    let before = pebble.count(validating);
    wait::until("the renewal", lifetime, || async {
        (pebble.count(validating) > before).then_some(())
    })
    .await;
    let leader = cluster.leader().await;
    cluster.kill(leader);
    assert_eq!([ORDERED, ISSUED].map(|it| pebble.count(it)), [2, 1]);
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    pebble.backends.send_replace(others.map(|n| all[n]).into());
    let second = pebble.served(&cluster.nodes[others[0]], &first).await;
    cluster.run(leader);
    for node in &cluster.nodes {
        assert_eq!(pebble.served(node, &first).await, second);
    }
    let counts = [ORDERED, ISSUED, "is a replacement of"].map(|it| pebble.count(it));
    assert_eq!(counts, [2, 2, 1]);
    let mut logs = cluster.nodes.iter().map(Node::log);
    assert!(logs.any(|log| log.contains("as the CA suggests")));
}
