//! Flips one bit in a running node's state. The node must not serve the corrupt data. It rejoins as a
//! learner, and no client gets a wrong response.
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use harness::client::{Client, Login};
use harness::cluster::Node;
use harness::tier;
use harness::wait::{self, TIMEOUT};
use parking_lot::Mutex;
use reqwest::Method;
use serde_json::Value;
use tests::cluster::Cluster;
use tests::corruption::try_flip_bit;
use tokio::net::TcpStream;

use crate::load::Load;

/// Without caches every read goes to the files.
const NO_CACHES: &str = "--test-cache-bytes=0";
/// Every second a snapshot reads all files.
const CONFIG: &str = "
[raft]
snapshot_entries = 50
keep_entries = 20
";
/// How often each node is asked.
const READ_EVERY: Duration = Duration::from_millis(20);
/// Number of users that the readers request.
const USERS: usize = 12;

/// The files to corrupt, one after another: every kind that a state and its log have, without the
/// digits in their names.
const FILES: [&str; 20] = [
    "db/.sst",
    "db/MANIFEST-",
    "db/.sst",
    "snapshots/.sst",
    "db/CURRENT",
    "db/OPTIONS-",
    "db/IDENTITY",
    "db/LOG",
    "durable",
    "snapshots/manifest",
    "db/.sst",
    "log/.segment",
    "snapshots/.sst",
    "db/.sst",
    "db/MANIFEST-",
    "log/synced",
    "db/.sst",
    "db/.sst",
    "snapshots/manifest",
    "db/.sst",
];
/// Offset of the corrupt byte. A checksum covers it.
const BIT_AT: u64 = 8;
/// The maximum number of files of one kind to corrupt until a read finds one.
const HITS_MAX: usize = 10;
/// How many of [`FILES`] are corrupt without `YIN_LONG=1`.
const FILES_SHORT: usize = 4;

fn hits() -> &'static [&'static str] {
    if tier::is_long() {
        &FILES
    } else {
        &FILES[..FILES_SHORT]
    }
}

/// Clients that read known users at all nodes.
struct Readers {
    wrong: Arc<Mutex<Vec<String>>>,
    right: Arc<AtomicUsize>,
    stop: Arc<AtomicBool>,
    tasks: Vec<tokio::task::JoinHandle<()>>,
}

impl Readers {
    async fn begin(cluster: &Cluster) -> Self {
        let clients = cluster.clients();
        let mut users = Vec::new();
        for n in 0..USERS {
            let name = format!("known{n}");
            users.push((clients[0].register(&name).await, name));
        }
        let mut readers = Self {
            wrong: Arc::default(),
            right: Arc::default(),
            stop: Arc::default(),
            tasks: Vec::new(),
        };
        for client in clients {
            let wrong = readers.wrong.clone();
            let right = readers.right.clone();
            let stop = readers.stop.clone();
            let users = users.clone();
            readers.tasks.push(tokio::spawn(async move {
                let mut ticks = tokio::time::interval(READ_EVERY);
                for (user, name) in users.iter().cycle() {
                    ticks.tick().await;
                    if stop.load(Ordering::Relaxed) {
                        return;
                    }
                    match evaluate(&client, user, name).await {
                        Ok(true) => {
                            right.fetch_add(1, Ordering::Relaxed);
                        }
                        Ok(false) => {}
                        Err(what) => wrong.lock().push(what),
                    }
                }
            }));
        }
        readers
    }

    async fn end(self) {
        self.stop.store(true, Ordering::Relaxed);
        for task in self.tasks {
            task.await.expect("no reader panics");
        }
        let wrong = self.wrong.lock();
        assert!(
            wrong.is_empty(),
            "{} answers: {:#?}",
            wrong.len(),
            &wrong[..wrong.len().min(5)]
        );
        assert!(self.right.load(Ordering::Relaxed) > USERS);
    }
}

/// Returns whether a node responded. An error means a wrong response; a node that cannot serve is
/// fine.
async fn evaluate(client: &Client, user: &Login, name: &str) -> Result<bool, String> {
    let id = user.id.to_string();
    let request = client
        .raw(Method::GET, "/douyin/user/")
        .query(&[("user_id", id.as_str()), ("token", &user.token)]);
    let Ok(response) = request.send().await else {
        let address = client.base.trim_start_matches("http://");
        wait::until("the node to be back", TIMEOUT, || async {
            TcpStream::connect(address).await.ok()
        })
        .await;
        return Ok(false);
    };
    let status = response.status().as_u16();
    let Ok(text) = response.text().await else {
        return Ok(false);
    };
    let body: Value = serde_json::from_str(&text).unwrap_or_default();
    match status {
        503 => Ok(false),
        200 if body["status_code"] == 0 && body["user"]["name"] == name => Ok(true),
        _ => Err(format!("{status} at {} for {name}: {text}", client.base)),
    }
}

/// Returns the id that a node has in the cluster.
fn id(node: &Node) -> Option<u64> {
    let identity = std::fs::read(node.data.join("identity.json")).ok()?;
    serde_json::from_slice::<Value>(&identity).ok()?["node"].as_u64()
}

/// Returns the files of one kind below a node's data directory. The kinds are those of [`FILES`].
pub(crate) fn files(data: &Path, kind: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut left = vec![data.join("state"), data.join("log")];
    while let Some(dir) = left.pop() {
        // A snapshot's directory may disappear meanwhile.
        let Ok(entries) = std::fs::read_dir(&dir) else {
            continue;
        };
        for path in entries.filter_map(|entry| Some(entry.ok()?.path())) {
            if path.is_dir() {
                left.push(path);
                continue;
            }
            let below = path.strip_prefix(data).expect("it is below");
            let below = below.to_string_lossy();
            let below = below.strip_prefix("state/").unwrap_or(&below);
            let folder = below.split_once('/').map_or("", |(folder, _)| folder);
            let file = below.rsplit('/').next().expect("a last part");
            let file = file.trim_matches(|character: char| character.is_ascii_digit());
            if format!("{folder}/{file}").trim_start_matches('/') == kind {
                found.push(path);
            }
        }
    }
    found
}

/// Flips a bit in the largest file of a kind, as soon as there is one. Returns that file.
async fn flip(data: &Path, kind: &str) -> PathBuf {
    let length = |path: &PathBuf| path.metadata().map_or(0, |metadata| metadata.len());
    wait::until(kind, TIMEOUT, || async {
        let path = files(data, kind).into_iter().max_by_key(length)?;
        // Every kind of file has important data near its beginning.
        try_flip_bit(&path, BIT_AT).ok().map(|()| path)
    })
    .await
}

/// Flips a bit in a file of a kind. Returns whether the running node noticed it.
async fn hit(node: &Node, kind: &str) -> bool {
    let old = id(node).expect("an identity");
    for _ in 0..HITS_MAX {
        let file = flip(&node.data, kind).await;
        let built = node.snapshots_built();
        // One snapshot may have been in progress. Two snapshots later the whole state was read at
        // least once.
        let has_noticed = wait::until("three snapshots, or a new id", TIMEOUT, || async {
            let is_new = id(node).is_some_and(|new| new != old);
            (is_new || node.snapshots_built() > built + 2).then_some(is_new)
        })
        .await;
        if has_noticed || kind != "db/.sst" {
            return has_noticed;
        }
        // A compaction may have read the file before the bit flipped, and replaced it by a good
        // one.
        assert!(!file.exists(), "{}: read and not noticed", file.display());
    }
    panic!("{kind}: {HITS_MAX} files in turn were replaced before they were read");
}

#[tokio::test]
async fn slow_a_flipped_bit_in_a_running_nodes_state_heals() {
    let mut cluster = Cluster::start(3).await;
    cluster.configure(CONFIG);
    for n in 0..3 {
        cluster.stop(n).await;
        cluster.nodes[n].extra.push(NO_CACHES.to_owned());
        cluster.run(n);
        cluster.nodes[n].ready().await;
    }
    let mut load = Load::begin(&cluster, "bits").await;
    let readers = Readers::begin(&cluster).await;
    for (round, kind) in hits().iter().enumerate() {
        let victim = round % 3;
        let node = &cluster.nodes[victim];
        let old = id(node).expect("an identity");
        let has_noticed = hit(node, kind).await;
        if !has_noticed {
            // The next start finds corruption that a running node never reads.
            cluster.kill(victim);
            cluster.run(victim);
        }
        cluster.nodes[victim].ready().await;
        let healed = "three voters, the healed node among them";
        let new = wait::until(healed, TIMEOUT, || async {
            let status = cluster.nodes[victim].query("status").ok()?;
            let new = id(&cluster.nodes[victim])?;
            let voters = status["voters"].as_array()?;
            (voters.len() == 3 && voters.contains(&new.into())).then_some(new)
        })
        .await;
        println!("{kind} of node {old}: noticed while running: {has_noticed}, now node {new}");
    }
    load.end().await;
    readers.end().await;
    for client in cluster.clients() {
        load.check(&client).await;
    }
    cluster.verify().await;
}
