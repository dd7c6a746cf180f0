//! An account on three nodes: recovery by mail and through the operator, and its avatar in a backup.
use std::fs;
use std::path::Path;
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use harness::cluster::Node;
use harness::ports::free_address;
use harness::process::{Process, path};
use harness::wait::{self, TIMEOUT};
use reqwest::Method;
use serde_json::{Value, json};
use tests::cluster::Cluster;

use crate::durability::backups::{files_below, run, start};
use crate::operations::traces::metric_value;

async fn log_in(node: &Node, password: &str) -> String {
    let body = json!({"name": "anna", "password": password});
    let session = node.call("", "POST /sessions", body, 201).await;
    session["token"].as_str().expect("a token").to_owned()
}

/// Asserts that all nodes accept or reject `token`, in both APIs.
async fn assert_valid(cluster: &Cluster, token: &str, is_valid: bool) {
    for node in &cluster.nodes {
        node.call(
            token,
            "GET /me",
            Value::Null,
            if is_valid { 200 } else { 401 },
        )
        .await;
        let douyin = node
            .client()
            .get("/douyin/user/", &[("token", token)])
            .await;
        assert_eq!(douyin["status_code"], if is_valid { 0 } else { 2002 });
    }
}

/// Waits for a mail to anna with a link to the app's `page`, and returns its code.
async fn mailed_code(maildir: &Path, page: &str) -> String {
    let link = format!("https://yin.example/#/{page}?name=anna&code=");
    wait::until(&format!("a mail with {link}"), TIMEOUT, || async {
        files_below(&maildir.join("new")).iter().find_map(|file| {
            let mail = fs::read_to_string(file).expect("a mail");
            assert!(mail.contains("X-RcptTo: anna@example.org"), "{mail}");
            // Only a mail with long lines is quoted-printable. In others, "=3D" may be the start of the code.
            let mail = if mail.contains("quoted-printable") {
                mail.replace("=\n", "").replace("=3D", "=")
            } else {
                mail
            };
            Some(mail.split_once(&link)?.1.lines().next()?.to_owned())
        })
    })
    .await
}

/// Starts a mail server that stores mails in `maildir`. Returns it and the nodes' configuration.
pub(crate) async fn start_mail_server(maildir: &Path) -> Option<(Process, String)> {
    let probe = Command::new("/usr/bin/python3")
        .args(["-c", "import aiosmtpd"])
        .output();
    if !probe.is_ok_and(|output| output.status.success()) {
        harness::tier::skip("needs the package python3-aiosmtpd");
        return None;
    }
    let address = free_address().expect("a port");
    // Debian's interpreter has the package python3-aiosmtpd.
    let mut server = Command::new("/usr/bin/python3");
    server.args(["-m", "aiosmtpd", "-n", "--listen", &address.to_string()]);
    server.args(["--class", "aiosmtpd.handlers.Mailbox", path(maildir)]);
    let mut server = Process::start(server, &maildir.with_extension("log")).expect("Python");
    server.listening(address).await.expect("a mail server");
    let config = format!(
        "[api]\npublic_url = 'https://yin.example'\n\
         [mail]\nhost = '127.0.0.1'\nport = {}\ntls = 'none'\nfrom = 'Yin <yin@example.org>'\n",
        address.port()
    );
    Some((server, config))
}

async fn reset_password(node: &Node, code: &str, password: &str) {
    let body = json!({"name": "anna", "code": code, "new_password": password});
    node.call("", "POST /password-resets", body, 204).await;
}

#[tokio::test]
async fn the_owner_regains_the_account_and_its_name_after_a_thief_and_a_moderator() {
    let cluster = Cluster::start_without_transcoding().await;
    let node = &cluster.nodes[0];
    let warden = node.client().register("warden").await;
    node.yin(&["user", "role", "warden", "moderator"]).await;
    let body = json!({"name": "anna", "password": "password 1"});
    node.call("", "POST /users", body, 201).await;
    let token = log_in(node, "password 1").await;
    let body = json!({"password": "password 1"});
    let codes = node
        .call(&token, "POST /me/recovery-codes", body, 201)
        .await;

    let body = json!({"name": "stolen", "password": "password 1"});
    let me = node.call(&token, "PUT /me/name", body, 200).await;
    let body = json!({"kind": "reset_name", "user_id": me["id"], "reason": "spam"});
    node.call(&warden.token, "POST /moderation/actions", body, 201)
        .await;

    let code = codes["recovery_codes"][0].as_str().expect("a code");
    reset_password(node, code, "password 2").await;
    let token = log_in(node, "password 2").await;
    let body = json!({"name": "anna", "password": "password 2"});
    node.call(&token, "PUT /me/name", body, 200).await;
}

/// Requests far more reset mails than an account may get, and asserts that the surplus does not enter the log.
async fn check_surplus_reset_mails(cluster: &Cluster) {
    // A node works on up to 64 requests at once, all of which may enter the log before the first has its effect.
    const REQUESTS: u32 = 200;
    let leader = &cluster.nodes[cluster.leader().await];
    let commands = async || {
        let metrics = leader.admin_output("metrics").await;
        metric_value(&metrics, "yin_raft_entry_commands_sum")
    };
    let before = commands().await;
    for _ in 0..REQUESTS {
        let body = json!({"name": "anna"});
        leader
            .call("", "POST /password-reset-requests", body, 202)
            .await;
    }
    let logged = commands().await - before;
    assert!(logged < f64::from(REQUESTS / 2), "{logged} commands");
}

#[tokio::test]
async fn slow_an_account_is_recovered_and_ended_sessions_fail_on_all_nodes() {
    let dir = tempfile::tempdir().expect("a directory");
    let maildir = dir.path().join("mail");
    let Some((mail_server, config)) = start_mail_server(&maildir).await else {
        return;
    };
    let cluster = Cluster::start_configured(3, &config).await;
    let [one, two, three] = [0, 1, 2].map(|n| &cluster.nodes[n]);
    wait::until("the feature email", TIMEOUT, || async {
        let site = one.call("", "GET /site", Value::Null, 200).await;
        let features = site["features"].as_array()?;
        features.contains(&json!("email")).then_some(())
    })
    .await;
    let body = json!({"name": "anna", "password": "password 1"});
    one.call("", "POST /users", body, 201).await;
    let token = log_in(two, "password 1").await;

    let body = json!({"email": "anna@example.org", "password": "password 1"});
    let me = one.call(&token, "PUT /me/email", body, 200).await;
    assert_eq!(me["pending_email"], "anna@example.org");
    assert!(me["email"].is_null());
    let body = json!({"name": "anna", "code": mailed_code(&maildir, "verify-email").await});
    two.call("", "POST /email-verifications", body, 204).await;
    for body in [json!({"name": "nobody"}), json!({"name": "anna"})] {
        three
            .call("", "POST /password-reset-requests", body, 202)
            .await;
    }
    let code = mailed_code(&maildir, "reset-password").await;
    check_surplus_reset_mails(&cluster).await;
    assert_valid(&cluster, &token, true).await;
    reset_password(one, &code, "password 2").await;
    assert_valid(&cluster, &token, false).await;

    mail_server.kill();
    let token = log_in(one, "password 2").await;
    let body = json!({"email": "other@example.org", "password": "password 2"});
    let (status, problem) = one.client().once().v1(&token, "PUT /me/email", body).await;
    assert_eq!(status, 503, "{problem}");
    assert_eq!(problem["name"], "mail_failed");
    let me = one.call(&token, "GET /me", Value::Null, 200).await;
    assert_eq!(me["email"], "anna@example.org");
    assert!(me["pending_email"].is_null());

    // The operator and the owner know only the name that a thief has replaced.
    let body = json!({"name": "stolen", "password": "password 2"});
    one.call(&token, "PUT /me/name", body, 200).await;
    let command = ["user", "reset-password", "anna", "--data", path(&two.data)];
    let printed = run(&command).await.expect("a code");
    reset_password(three, printed.lines().next().expect("a line"), "password 3").await;
    let token = log_in(one, "password 3").await;
    assert_valid(&cluster, &token, true).await;
    two.call(&token, "DELETE /me/sessions/current", Value::Null, 204)
        .await;
    assert_valid(&cluster, &token, false).await;

    let token = log_in(one, "password 3").await;
    restores_the_avatar(&cluster, &token).await;
    cluster.verify().await;
}

async fn download_avatar(node: &Node, token: &str) -> Vec<u8> {
    let me = node.call(token, "GET /me", Value::Null, 200).await;
    let url = me["avatar_url"].as_str().expect("a URL");
    let path = url.trim_start_matches("https://yin.example");
    let response = node.client().raw(Method::GET, path).send().await;
    let response = response.and_then(reqwest::Response::error_for_status);
    let bytes = response.expect("an avatar").bytes().await;
    bytes.expect("its bytes").to_vec()
}

/// Uploads an avatar, and restores a backup into an empty bucket.
async fn restores_the_avatar(cluster: &Cluster, token: &str) {
    let node = &cluster.nodes[0];
    let dir = cluster.dir.path();
    let image = &include_bytes!("../../../../api/web/icons/icon-180.png")[..];
    let upload = node.client().raw(Method::PUT, "/v1/me/avatar");
    let response = upload.bearer_auth(token).body(image).send().await;
    assert_eq!(response.expect("a response").status(), 200);
    let avatar = download_avatar(node, token).await;

    let place = dir.join("backups");
    let new = dir.join("new");
    let data = path(&node.data);
    let place = path(&place);
    let backup = ["backup", "--with-blobs", "--data", data, "--to", place];
    run(&backup).await.expect("a backup");
    fs::create_dir(dir.join("s3/other")).expect("a bucket");
    let endpoint = format!("http://{}", cluster.s3.address);
    let bucket = ["--s3-bucket", "other", "--s3-endpoint", &endpoint];
    let restore = ["restore", "--with-blobs", "--from", place, "--data"];
    let restore = [&restore[..], &[path(&new), "--s3-path-style"], &bucket].concat();
    run(&restore).await.expect("restored");
    let restored = start(cluster, &new, &bucket[..2]).await;
    assert_eq!(download_avatar(&restored, token).await, avatar);

    let verify = ["verify", "--blobs", "--data", path(&new)];
    run(&verify).await.expect("no difference");
    let mut stored = files_below(&dir.join("s3/other")).into_iter();
    let stored = stored.find(|file| fs::read(file).expect("a file") == avatar);
    fs::remove_file(stored.expect("the avatar")).expect("deleted");
    run(&verify).await.expect_err("the avatar is missing");
}

/// Waits for a mail whose body contains `text`, which is not ASCII, and returns the body.
async fn translated_mail(maildir: &Path, text: &str) -> String {
    wait::until(&format!("a mail with {text}"), TIMEOUT, || async {
        files_below(&maildir.join("new")).iter().find_map(|file| {
            let mail = fs::read_to_string(file).expect("a mail");
            let body = STANDARD.decode(mail.split_once("\n\n")?.1.replace('\n', ""));
            String::from_utf8(body.ok()?)
                .ok()
                .filter(|it| it.contains(text))
        })
    })
    .await
}

#[tokio::test]
async fn mails_are_in_the_language_of_the_account() {
    let dir = tempfile::tempdir().expect("a directory");
    let maildir = dir.path().join("mail");
    let Some((_mail_server, config)) = start_mail_server(&maildir).await else {
        return;
    };
    let cluster = Cluster::start_configured(1, &config).await;
    let node = &cluster.nodes[0];
    let body = json!({"name": "anna", "password": "password 1"});
    node.call("", "POST /users", body, 201).await;
    let token = log_in(node, "password 1").await;
    wait::until("the feature language", TIMEOUT, || async {
        let (status, _) = node
            .v1(&token, "PUT /me/language", json!({"language": "ZH_cn"}))
            .await;
        (status == 204).then_some(())
    })
    .await;
    let code_in = async |text: &str| {
        let mail = translated_mail(&maildir, text).await;
        let code = mail.lines().find_map(|it| it.split_once("&code="));
        code.expect("a link").1.to_owned()
    };

    let body = json!({"email": "anna@example.org", "password": "password 1"});
    assert_eq!(
        node.call(&token, "PUT /me/email", body, 200).await["language"],
        "zh-CN"
    );
    let body = json!({"name": "anna", "code": code_in("验证此邮箱").await});
    node.call("", "POST /email-verifications", body, 204).await;
    node.call(
        "",
        "POST /password-reset-requests",
        json!({"name": "anna"}),
        202,
    )
    .await;
    reset_password(node, &code_in("设置新密码").await, "password 2").await;
    translated_mail(&maildir, "你的密码已通过验证码重置").await;
}
