//! A flood of one request class does not block other routes: each class has its own concurrency limit.
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use harness::client::{Client, Login, Outcome, clip, expect_response};
use harness::cluster::Node;
use harness::wait::{self, TIMEOUT};
use parking_lot::Mutex;
use tests::cluster::Cluster;
use tests::processors::PinnedNode;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;

/// The floods come from another address than the usual requests.
const OUTSIDER: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 9));
/// Requests of a flood that are always on their way.
const AT_ONCE: usize = 64;
const LOGIN: &str = "/douyin/user/login/";
/// Only the places for each kind of work protect the node.
const WITHOUT_RATES: &str = "[api.limits]
list_per_address = { per_second = 0, burst = 0 }
login_per_address = { per_second = 0, burst = 0 }
upload_per_address = { per_second = 0, burst = 0 }
upload_per_user = { per_second = 0, burst = 0 }
write_per_address = { per_second = 0, burst = 0 }
write_per_user = { per_second = 0, burst = 0 }
";
const LIKE: &str = "/douyin/favorite/action/";
const COMMENTS: &str = "/douyin/comment/list/";

#[derive(Clone, Copy, Debug)]
enum FloodKind {
    LongLists,
    Logins,
    Uploads,
}

const FLOODS: [FloodKind; 3] = [FloodKind::LongLists, FloodKind::Logins, FloodKind::Uploads];

/// Sends requests with next to no work of its own. A full HTTP client takes more time than the node does. So it
/// would not find the node's capacity, and the measured requests would wait for the flood in this process.
#[derive(Clone)]
struct CheapClient {
    node: SocketAddr,
    from: IpAddr,
    idle: Arc<Mutex<Vec<IdleConnection>>>,
}

/// A connection between two requests, and its buffer.
type IdleConnection = (TcpStream, Vec<u8>);

impl CheapClient {
    fn new(node: SocketAddr, from: IpAddr) -> Self {
        let idle = Arc::default();
        Self { node, from, idle }
    }

    /// Sends a request like `GET /path?query`. Returns whether all of a response with the code 0 came.
    async fn succeeds(&self, request: &str) -> bool {
        self.exchange(request).await.unwrap_or(false)
    }

    async fn exchange(&self, request: &str) -> io::Result<bool> {
        const LAST_CHUNK: &[u8] = b"\r\n0\r\n\r\n";
        let idle = self.idle.lock().pop();
        let (mut stream, mut buffer) = match idle {
            Some(idle) => idle,
            None => {
                let socket = TcpSocket::new_v4()?;
                socket.bind((self.from, 0).into())?;
                (socket.connect(self.node).await?, vec![0; 128 << 10])
            }
        };
        let request = format!("{request} HTTP/1.1\r\nHost: x\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        // The node writes the head and the beginning of the body at once.
        let mut count = stream.read(&mut buffer).await?;
        let begins = String::from_utf8_lossy(&buffer[..count.min(1_024)]).into_owned();
        let (head, body) = begins
            .split_once("\r\n\r\n")
            .ok_or(io::ErrorKind::InvalidData)?;
        let length = head.split_once("content-length: ");
        let length = length.and_then(|(_, rest)| rest.lines().next()?.parse::<usize>().ok());
        let mut received = 0;
        let mut tail = Vec::new();
        loop {
            received += count;
            tail.extend(&buffer[count.saturating_sub(LAST_CHUNK.len())..count]);
            match length {
                Some(length) if received >= head.len() + 4 + length => break,
                None if tail.ends_with(LAST_CHUNK) => break,
                _ => count = stream.read(&mut buffer).await?,
            }
            if count == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let mut idle = self.idle.lock();
        idle.push((stream, buffer));
        Ok(body.contains(r#"{"status_code":0,"#))
    }
}

/// What all requests of a test are about.
#[derive(Clone)]
struct Stage {
    outsider: Client,
    anna: Login,
    /// A video with many comments.
    video: u64,
    /// The outsider requests long lists with this one.
    lists: CheapClient,
    others: CheapClient,
    /// Requests of floods that have ended, and those of them that succeeded.
    ended: Arc<AtomicU64>,
    served: Arc<AtomicU64>,
}

impl Stage {
    async fn new(node: &Node, comments: usize) -> Self {
        let client = node.client();
        let anna = client.register("anna").await;
        expect_response("an upload", client.publish(&anna, "one", clip()).await);
        let feed = client.get("/douyin/feed/", &[]).await;
        let video = feed["video_list"][0]["id"].as_u64().expect("a video");
        let stage = Self {
            outsider: Client::at_address(node.url(), Some(OUTSIDER)),
            video,
            lists: CheapClient::new(node.http, OUTSIDER),
            others: CheapClient::new(node.http, Ipv4Addr::LOCALHOST.into()),
            ended: Arc::default(),
            served: Arc::default(),
            anna,
        };
        let mut writers = JoinSet::new();
        for writer in 0..16 {
            let client = client.clone();
            let anna = stage.anna.clone();
            writers.spawn(async move {
                for number in (writer..comments).step_by(16) {
                    let text = format!("comment number {number}");
                    expect_response("a comment", client.comment(&anna, video, &text).await);
                }
            });
        }
        while let Some(written) = writers.join_next().await {
            written.expect("all comments are written");
        }
        stage
    }

    /// Sends one request of a flood, and waits for all of its response. Counts the response, which may be a rejection.
    async fn flood_once(&self, kind: FloodKind) {
        let is_done =
            |outcome| matches!(outcome, Outcome::Responded(body) if body["status_code"] == 0);
        let is_served = match kind {
            FloodKind::LongLists => self.long_list().await,
            FloodKind::Logins => {
                let parameters = [("username", "anna"), ("password", "secret-1")];
                is_done(self.outsider.try_post(LOGIN, &parameters).await)
            }
            FloodKind::Uploads => is_done(self.outsider.publish(&self.anna, "flood", clip()).await),
        };
        self.ended.fetch_add(1, Ordering::Relaxed);
        self.served.fetch_add(is_served.into(), Ordering::Relaxed);
    }

    /// Requests all comments of the video. Returns whether all of them came.
    async fn long_list(&self) -> bool {
        let request = format!("GET {COMMENTS}?video_id={}", self.video);
        self.lists.succeeds(&request).await
    }

    /// Returns how many of the long lists the node sends in a second when it has nothing else to do.
    async fn lists_per_second(&self, time: Duration) -> f64 {
        let begun = Instant::now();
        let mut clients = JoinSet::new();
        for _ in 0..4 {
            let stage = self.clone();
            clients.spawn(async move {
                let mut count = 0_u32;
                while begun.elapsed() < time {
                    assert!(stage.long_list().await, "a list, alone");
                    count += 1;
                }
                count
            });
        }
        let counts = clients.join_all().await;
        f64::from(counts.iter().sum::<u32>()) / begun.elapsed().as_secs_f64()
    }

    /// Requests the long list so often, however long the responses take, until the result is dropped.
    fn request_lists(&self, per_second: f64) -> JoinSet<()> {
        let stage = self.clone();
        let mut flood = JoinSet::new();
        flood.spawn(async move {
            let mut requests = JoinSet::new();
            let mut due = tokio::time::interval(Duration::from_secs_f64(1.0 / per_second));
            loop {
                due.tick().await;
                let stage = stage.clone();
                requests.spawn(async move { stage.flood_once(FloodKind::LongLists).await });
                while requests.try_join_next().is_some() {}
            }
        });
        flood
    }

    /// Floods the node until the result is dropped. Returns when some requests were served.
    async fn flood(&self, kind: FloodKind) -> JoinSet<()> {
        let before = self.ended.load(Ordering::Relaxed);
        let mut flood = JoinSet::new();
        for _ in 0..AT_ONCE {
            let stage = self.clone();
            flood.spawn(async move {
                loop {
                    stage.flood_once(kind).await;
                }
            });
        }
        wait::until("the flood to be answered", TIMEOUT, || async {
            (self.ended.load(Ordering::Relaxed) > before + 2).then_some(())
        })
        .await;
        flood
    }

    /// Sends one of the usual requests, each kind in turn. Returns whether it succeeded.
    async fn usual(&self, number: usize) -> bool {
        let Login { id, token } = &self.anna;
        let video = self.video;
        let action = if number % 8 == 2 { 1 } else { 2 };
        let request = match number % 4 {
            0 => "GET /douyin/feed/".to_owned(),
            1 => format!("GET /douyin/user/?token={token}"),
            2 => format!("POST {LIKE}?token={token}&video_id={video}&action_type={action}"),
            _ => format!("GET /douyin/message/chat/?token={token}&to_user_id={id}"),
        };
        self.others.succeeds(&request).await
    }

    /// Starts `per_second` of the usual requests a second, however long they take. Returns how long each
    /// responded to one took, sorted, and how many were not served.
    async fn measure(&self, per_second: f64, time: Duration) -> (Vec<Duration>, usize) {
        let begun = Instant::now();
        let mut requests = JoinSet::new();
        let mut due = Duration::ZERO;
        for number in 0.. {
            due += Duration::from_secs_f64(1.0 / per_second);
            if due >= time {
                break;
            }
            tokio::time::sleep_until((begun + due).into()).await;
            let stage = self.clone();
            requests.spawn(async move {
                let is_served = stage.usual(number).await;
                is_served.then(|| begun.elapsed().saturating_sub(due))
            });
        }
        let responses = requests.join_all().await;
        let mut times: Vec<Duration> = responses.iter().copied().flatten().collect();
        times.sort();
        let failed = responses.len() - times.len();
        (times, failed)
    }

    /// Returns how many of the usual requests the node responds in a second.
    async fn capacity(&self, time: Duration) -> f64 {
        let begun = Instant::now();
        let mut clients = JoinSet::new();
        for first in 0..16 {
            let stage = self.clone();
            clients.spawn(async move {
                let mut count = 0;
                while begun.elapsed() < time {
                    assert!(stage.usual(first + count).await, "a request, alone");
                    count += 1;
                }
                count
            });
        }
        let counts = clients.join_all().await;
        let count = u32::try_from(counts.iter().sum::<usize>()).expect("a small number");
        f64::from(count) / begun.elapsed().as_secs_f64()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_a_flood_of_one_kind_leaves_the_others_responding() {
    let cluster = Cluster::start_configured(1, "[api]\nlists_max = 4\n").await;
    let node = &cluster.nodes[0];
    let stage = Stage::new(node, 300).await;
    for kind in FLOODS {
        let flood = stage.flood(kind).await;
        for number in 0..16 {
            let what = format!("an answer beside {kind:?}");
            wait::until(&what, TIMEOUT, || async {
                stage.usual(number).await.then_some(())
            })
            .await;
        }
        drop(flood);
    }
    // The operator sees which client it was.
    wait::until("the rejected client", TIMEOUT, || async {
        let rejected = node.admin("limits").ok()?;
        let clients = rejected.as_array()?.iter();
        let mut clients =
            clients.filter(|it| it["limit"] == "lists" && it["client"] == "127.0.0.9");
        clients.next()?["rejected"].as_u64()
    })
    .await;
}

/// The node has one processor, and the clients have the others.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: measures a release build (YIN_RELEASE)"]
async fn beside_a_flood_the_others_are_at_most_three_times_slower() {
    let pinned = PinnedNode::start(WITHOUT_RATES).await;
    let stage = Stage::new(&pinned.cluster.nodes[0], 5_000).await;
    let time = Duration::from_secs(10);
    let lists = stage.lists_per_second(time).await;
    let quarter = stage.capacity(time).await / 4.0;
    let (alone, failed) = stage.measure(quarter, time).await;
    assert_eq!(failed, 0, "alone");
    println!("{lists:.1} lists a second. Others, alone, {quarter:.0} a second:");
    show(&alone, failed);
    let mut slow = Vec::new();
    for kind in FLOODS {
        let flood = match kind {
            FloodKind::LongLists => stage.request_lists(10.0 * lists),
            FloodKind::Logins | FloodKind::Uploads => stage.flood(kind).await,
        };
        let take = || [&stage.ended, &stage.served].map(|it| it.swap(0, Ordering::Relaxed));
        take();
        let (beside, failed) = stage.measure(quarter, time).await;
        let [ended, served] = take();
        drop(flood);
        println!("beside {kind:?}, of which {ended} ended and {served} succeeded:");
        show(&beside, failed);
        assert!(served >= time.as_secs(), "the flood broke off, or starved");
        let is_served = failed * 100 <= beside.len() + failed;
        let is_quick = |percent| of(&beside, percent) <= 3 * of(&alone, percent);
        if !is_served || !is_quick(50) || !is_quick(90) {
            slow.push(kind);
        }
    }
    assert!(slow.is_empty(), "{slow:?} kept others waiting");
}

/// Returns the time within which so many percent of the responses came.
fn of(times: &[Duration], percent: usize) -> Duration {
    let place = times.len().saturating_sub(1) * percent / 100;
    times.get(place).copied().unwrap_or(Duration::MAX)
}

fn show(times: &[Duration], failed: usize) {
    let [half, most, nearly_all] = [50, 90, 99].map(|percent| of(times, percent));
    println!(
        "  50 % within {half:?}, 90 % within {most:?}, 99 % within {nearly_all:?}, {failed} of {} failed",
        times.len() + failed
    );
}
