//! Another server of the fediverse, as small as possible. It signs its requests, and checks no signature.
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use activitypub::key::PrivateKey;
use activitypub::{MEDIA_TYPE, Url, signature};
use harness::cluster::Node;
use harness::wait::{self, TIMEOUT};
use parking_lot::Mutex;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::fuzz::http::exchange;

/// The maximum number of lines before a request's body.
const HEAD_LINES_MAX: usize = 100;

/// A server that responds to every request with one document, and keeps the activities that it receives.
pub struct Peer {
    ip: Ipv4Addr,
    pub(crate) address: SocketAddr,
    pub(crate) document: Arc<Mutex<Vec<u8>>>,
    received: Arc<Mutex<Vec<Value>>>,
    key: PrivateKey,
    /// The site's inbox.
    inbox: Url,
}

impl Peer {
    /// Listens at `ip`. `site` is any URL of the site.
    ///
    /// # Panics
    /// If there is no free port.
    pub async fn start(ip: Ipv4Addr, site: &str) -> Self {
        let listener = TcpListener::bind((ip, 0)).await.expect("a free port");
        let inbox = Url::parse(site).and_then(|it| it.join("/ap/inbox"));
        let peer = Self {
            ip,
            address: listener.local_addr().expect("it is bound"),
            document: Arc::default(),
            received: Arc::default(),
            key: PrivateKey::for_tests(0),
            inbox: inbox.expect("a URL"),
        };
        let document = peer.document.clone();
        let received = peer.received.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let document = document.lock().clone();
                tokio::spawn(respond(stream, document, received.clone()));
            }
        });
        peer
    }

    /// Makes this server's account follow a user who has turned federation on.
    ///
    /// # Panics
    /// If `node` does not accept that.
    pub async fn follow(&self, node: &Node, user: u64) {
        let actor = format!("http://{}/fan", self.address);
        *self.document.lock() = self.actor(&actor).to_string().into_bytes();
        let object = get(node, &format!("/ap/users/{user}")).await["id"].take();
        let id = format!("{actor}/follows/{user}");
        let follow = json!({"type": "Follow", "id": id, "actor": actor, "object": object});
        wait::until("a follow to be accepted", TIMEOUT, || async {
            let request = self.request(&actor, follow.to_string().as_bytes());
            let response = exchange(self.ip, node.http, &request, TIMEOUT).await;
            response.starts_with(b"HTTP/1.1 202").then_some(())
        })
        .await;
    }

    /// Returns the ids of the objects in the received activities of this type.
    pub fn objects(&self, kind: &str) -> Vec<String> {
        let received = self.received.lock();
        let activities = received.iter().filter(|it| it["type"] == kind);
        let ids = activities.filter_map(|it| it["object"]["id"].as_str());
        ids.map(str::to_owned).collect()
    }

    pub(crate) fn actor(&self, id: &str) -> Value {
        let key = json!({"id": format!("{id}#key"), "owner": id, "publicKeyPem": self.key.public_key().to_pem()});
        json!({
            "type": "Person", "id": id, "preferredUsername": "ann", "name": "安", "summary": "<p>a bio</p>",
            "url": id, "inbox": id, "endpoints": {"sharedInbox": id}, "publicKey": key,
        })
    }

    /// Returns the signed HTTP request that delivers `body` to the site.
    pub(crate) fn request(&self, actor: &str, body: &[u8]) -> Vec<u8> {
        let now_ms = jiff::Timestamp::now().as_millisecond().unsigned_abs();
        let key_id = format!("{actor}#key");
        let headers = signature::sign(&self.key, &key_id, &self.inbox, Some(body), now_ms);
        let lines = headers.iter().map(|(name, it)| format!("{name}: {it}"));
        let lines = Vec::from_iter(lines).join("\r\n");
        message(&format!("POST /ap/inbox HTTP/1.1\r\n{lines}"), body)
    }
}

/// Turns federation on, also with private addresses. Each node needs a public URL.
///
/// # Panics
/// If the cluster rejects that.
pub async fn enable_federation(node: &Node) {
    for (name, value) in [
        ("federation.allow_private_addresses", "true"),
        ("federation.mode", "open"),
    ] {
        node.yin(&["config", "set", name, value]).await;
    }
    get(node, "/ap/actor").await;
}

/// Waits until `node` has a document at `path` for other servers.
pub(crate) async fn get(node: &Node, path: &str) -> Value {
    let client = node.client();
    wait::until(path, TIMEOUT, || async {
        let request = client.raw(Method::GET, path).header("accept", MEDIA_TYPE);
        let response = request.send().await.ok()?;
        response.error_for_status().ok()?.json().await.ok()
    })
    .await
}

async fn respond(
    stream: TcpStream,
    document: Vec<u8>,
    received: Arc<Mutex<Vec<Value>>>,
) -> std::io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut length = 0;
    for _ in 0..HEAD_LINES_MAX {
        let mut line = String::new();
        stream.read_line(&mut line).await?;
        let Some((name, value)) = line.split_once(' ') else {
            break;
        };
        if name.eq_ignore_ascii_case("content-length:") {
            length = value.trim().parse().map_err(std::io::Error::other)?;
        }
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await?;
    received.lock().extend(serde_json::from_slice(&body).ok());
    let head = format!("HTTP/1.1 200 OK\r\ncontent-type: {MEDIA_TYPE}");
    stream.write_all(&message(&head, &document)).await
}

fn message(head: &str, body: &[u8]) -> Vec<u8> {
    let head = format!(
        "{head}\r\ncontent-length: {}\r\nconnection: close\r\n\r\n",
        body.len()
    );
    [head.as_bytes(), body].concat()
}
