//! Mail servers that are strict, slow or real.
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use harness::client::Login;
use harness::cluster::Node;
use harness::process::{Process, path};
use harness::wait::{self, TIMEOUT};
use parking_lot::Mutex;
use serde_json::json;
use tests::cluster::Cluster;

use super::{metric, until};

#[derive(Default)]
struct Relay {
    commands: Vec<String>,
    mails: Vec<String>,
    /// The commands that contain the first text get the second as their reply.
    rejects: Option<(&'static str, &'static str)>,
    /// This command gets no reply.
    ignores: Option<&'static str>,
    /// The time until the reply to a mail's data.
    delay: Duration,
}

type Shared = Arc<Mutex<Relay>>;

fn relay() -> (Shared, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let relay = Shared::default();
    let shared = relay.clone();
    std::thread::spawn(move || {
        for stream in listener.incoming().take(1_000) {
            let shared = shared.clone();
            std::thread::spawn(move || converse(stream?, &shared));
        }
    });
    (relay, port)
}

fn converse(mut stream: TcpStream, relay: &Shared) -> io::Result<()> {
    let mut lines = BufReader::new(stream.try_clone()?)
        .lines()
        .map_while(Result::ok);
    stream.write_all(b"220 ready\r\n")?;
    while let Some(line) = lines.next() {
        relay.lock().commands.push(line.clone());
        if relay.lock().ignores == Some(&line[..4]) {
            continue;
        }
        let rejection = relay.lock().rejects.filter(|it| line.contains(it.0));
        let reply = match (rejection, &line[..4]) {
            (Some((_, reply)), _) => reply,
            (_, "EHLO") => "250-relay\r\n250 AUTH PLAIN",
            (_, "AUTH") => "235 ok",
            (_, "DATA") => {
                stream.write_all(b"354 go on\r\n")?;
                let mail = Vec::from_iter(lines.by_ref().take_while(|it| it != ".")).join("\n");
                relay
                    .lock()
                    .mails
                    .push(mail.replace("=\n", "").replace("=3D", "="));
                let delay = relay.lock().delay;
                std::thread::sleep(delay);
                "250 queued"
            }
            _ => "250 ok",
        };
        stream.write_all(format!("{reply}\r\n").as_bytes())?;
    }
    Ok(())
}

async fn site(server: &str, roots: Option<&Path>) -> Cluster {
    let lines = format!(
        "[api]\npublic_url = 'https://clips.example'\n[mail]\nfrom = 'yin@clips.example'\nuser = 'yin'\n{server}"
    );
    let place = |dir: &Path, _| dir.join("node");
    Cluster::start_as(1, &lines, place, |_, node| {
        node.environment = vec![("YIN_MAIL_PASSWORD".to_owned(), "mail-secret".to_owned())];
        node.environment
            .extend(roots.map(|it| ("SSL_CERT_FILE".to_owned(), path(it).to_owned())));
    })
    .await
}

async fn plain_site(port: u16) -> Cluster {
    site(
        &format!("host = '127.0.0.1'\nport = {port}\ntls = 'none'"),
        None,
    )
    .await
}

async fn set_address(node: &Node, user: &Login, name: &str) -> u16 {
    let body = json!({"email": format!("{name}@x.example"), "password": "secret-1"});
    node.client()
        .once()
        .v1(&user.token, "PUT /me/email", body)
        .await
        .0
}

/// Returns a user whose address is verified.
async fn member(node: &Node, relay: &Shared, name: &str) -> Login {
    let user = node.client().register(name).await;
    let before = relay.lock().mails.len();
    assert!(set_address(node, &user, name).await < 300);
    let has_code = || async {
        relay.lock().mails[before..]
            .iter()
            .find(|it| it.contains("&code="))
            .cloned()
    };
    let mail = wait::until("the code", TIMEOUT, has_code).await;
    let code = mail.split_once("&code=").unwrap().1.lines().next().unwrap();
    node.call(
        "",
        "POST /email-verifications",
        json!({"name": name, "code": code}),
        204,
    )
    .await;
    user
}

async fn alert(node: &Node, user: &Login) {
    let body = json!({"password": "secret-1"});
    let (status, body) = node.v1(&user.token, "POST /me/recovery-codes", body).await;
    assert!(status < 300, "{body}");
}

fn count(relay: &Shared, words: &str) -> usize {
    relay
        .lock()
        .commands
        .iter()
        .filter(|it| it.contains(words))
        .count()
}

#[tokio::test]
async fn slow_the_greeting_has_the_name_of_the_site() {
    let (relay, port) = relay();
    let cluster = plain_site(port).await;
    member(&cluster.nodes[0], &relay, "anna").await;
    assert_eq!(relay.lock().commands[0], "EHLO clips.example");
}

#[tokio::test]
async fn slow_a_wrong_password_is_not_tried_for_each_mail() {
    let (relay, port) = relay();
    relay.lock().rejects = Some(("AUTH", "535 5.7.8 wrong password"));
    let cluster = plain_site(port).await;
    let node = &cluster.nodes[0];
    let anna = node.client().register("anna").await;
    for _ in 0..3 {
        assert!(set_address(node, &anna, "anna").await >= 500);
    }
    assert_eq!(count(&relay, "AUTH"), 1);
}

#[tokio::test]
async fn slow_only_a_permanent_rejection_ends_an_alert() {
    let (relay, port) = relay();
    let mut cluster = plain_site(port).await;
    let anna = member(&cluster.nodes[0], &relay, "anna").await;
    let ben = member(&cluster.nodes[0], &relay, "ben").await;
    let cem = member(&cluster.nodes[0], &relay, "cem").await;
    for (user, recipient, reply) in [
        (&anna, "<anna@", "550 5.1.1 no such user"),
        (&ben, "<ben@", "451 4.7.1 greylisted"),
        (&cem, "<cem@", "550 5.4.5 Daily user sending limit exceeded"),
    ] {
        relay.lock().rejects = Some((recipient, reply));
        alert(&cluster.nodes[0], user).await;
        until("the attempt", || count(&relay, recipient) == 2).await;
    }
    // A new leader tries all that is queued at once, in the order of the users.
    cluster.stop(0).await;
    relay.lock().rejects = None;
    cluster.run(0);
    for recipient in ["<ben@", "<cem@"] {
        until("the retry", || count(&relay, recipient) == 3).await;
    }
    assert_eq!(count(&relay, "<anna@"), 2);
}

#[tokio::test]
async fn slow_a_late_confirmation_causes_no_second_mail() {
    let (relay, port) = relay();
    let cluster = plain_site(port).await;
    let node = &cluster.nodes[0];
    let anna = member(node, &relay, "anna").await;
    relay.lock().delay = Duration::from_secs(22);
    alert(node, &anna).await;
    // The code of a late mail works too.
    member(node, &relay, "ben").await;
    let results = || {
        ["sent", "failed"].map(|it| metric(node, &format!("yin_mails_total{{result=\"{it}\"}}")))
    };
    until("the confirmations", || results().iter().sum::<u64>() == 3).await;
    assert_eq!((results(), relay.lock().mails.len()), ([3, 0], 3));
}

#[tokio::test]
async fn slow_a_silent_server_holds_up_no_mail_and_causes_no_second_one() {
    let (relay, port) = relay();
    let cluster = plain_site(port).await;
    let node = &cluster.nodes[0];
    let anna = member(node, &relay, "anna").await;
    let mails = |result| metric(node, &format!("yin_mails_total{{result=\"{result}\"}}"));
    relay.lock().ignores = Some("QUIT");
    alert(node, &anna).await;
    until("the alert", || mails("sent") == 2).await;
    relay.lock().ignores = Some("EHLO");
    alert(node, &anna).await;
    until("the timeout", || mails("failed") == 1).await;
    assert_eq!(relay.lock().mails.len(), 2);
}

#[tokio::test]
#[ignore = "long: downloads Exim from Debian, and needs root"]
async fn mail_passes_a_real_server_with_starttls_and_a_password() {
    let (relay, port) = relay();
    let dir = tempfile::tempdir().unwrap();
    let roots = dir.path().join("certificate.pem");
    let address = harness::ports::free_address().unwrap();
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/exim.sh"));
    command
        .arg(dir.path())
        .args([address.port(), port].map(|it| it.to_string()));
    let server = Process::start(command, &dir.path().join("log")).unwrap();
    let listening = wait::within(2 * TIMEOUT, || async { TcpStream::connect(address).ok() }).await;
    assert!(listening.is_some(), "{}", server.last_lines());
    let cluster = site(
        &format!("host = 'localhost'\nport = {}", address.port()),
        Some(&roots),
    )
    .await;
    let anna = member(&cluster.nodes[0], &relay, "anna").await;
    alert(&cluster.nodes[0], &anna).await;
    until("the alert", || relay.lock().mails.len() == 2).await;
    for mail in &relay.lock().mails {
        assert!(
            mail.contains("helo=clips.example") && mail.contains("with esmtpsa"),
            "{mail}"
        );
    }
}
