//! `yin import goyin`: realistic GoYin data, including its inconsistencies, is imported twice and read
//! through the API.
//!
//! The short test reads dumps. The long one reads a MariaDB and a Redis with 200,000 relations.
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use harness::client::{Client, Login, clip, login_of};
use harness::cluster::{KEYS, command};
use harness::ports::free_address;
use harness::process::{Process, path, yin};
use harness::rng::Rng;
use serde_json::Value;
use storage::blob::Blobs as _;
use storage::blob::bucket::S3Bucket;
use storage::blob::config::BucketConfig;
use tests::cluster::Cluster;

use crate::operations::config::has_risen;

/// The folder of GoYin's tables, rows and dumps.
const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/goyin");
/// Private metadata in each video: a box with the place of the recording.
const POSITION: &[u8] = b"\0\0\0\x1e\xa9xyz\0\x12\x15\xc7+48.8584+002.2945/";
/// When the first video of the short test was published.
const FIRST_VIDEO_MS: u64 = 1_692_523_210_000;
/// A second dump: a name with an accent, and a video that cannot be found.
const MORE_ROWS: &str = "INSERT INTO `user` (`id`,`username`,`password`) VALUES \
    (1693191163474874368,'José','5ebe2294ecd0e0f08eab7690d2a6ee69');\n\
    INSERT INTO `video` (`id`,`author_id`,`play_url`,`cover_url`,`title`,`create_time`) VALUES \
    (1693191205417926656,1693191146697658368,'','','without URLs',1692523217);\n";

/// Runs the import and returns its report.
fn import(cluster: &Cluster, sources: &[&str]) -> Value {
    let mut command = command(yin());
    command
        .args(["import", "goyin", "--output", "json"])
        .args(["--salt", "tiktok-salt", "--salt", "salt"])
        .args(["--data", path(&cluster.nodes[0].data)])
        .args(sources)
        .env("GOYIN_LOGIN_PASSWORD", "secret-ann")
        .env("GOYIN_S3_ACCESS_KEY", KEYS[0].1)
        .env("GOYIN_S3_SECRET_KEY", KEYS[1].1)
        .stdin(Stdio::null());
    let output = command.output().expect("yin can be started");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
    serde_json::from_slice(&output.stdout).expect("the report is JSON")
}

/// Returns for each noun how many records were read, taken, here before, and left out.
fn counts(report: &Value) -> Vec<(String, [u64; 4])> {
    let tallies = report["tallies"].as_array().expect("a list");
    let count = |tally: &Value| {
        let number = |name: &str| tally[name].as_u64().expect("a number");
        let rejected = tally["rejected"].as_object().expect("reasons");
        let rejected = rejected.values().filter_map(Value::as_u64).sum();
        let noun = tally["noun"].as_str().expect("a noun").to_owned();
        (
            noun,
            [number("read"), number("taken"), number("known"), rejected],
        )
    };
    tallies.iter().map(count).collect()
}

async fn log_in(client: &Client, name: &str, password: &str) -> Login {
    let parameters = [("username", name), ("password", password)];
    let body = client.post("/douyin/user/login/", &parameters).await;
    assert_eq!(body["status_code"], 0, "{name}: {body}");
    login_of(&body)
}

/// Returns the field `name` of each element of the list `list` in a response.
async fn listed(client: &Client, login: &Login, path: &str, list: &str, name: &str) -> Vec<String> {
    let user = login.id.to_string();
    let parameters = [("token", login.token.as_str()), ("user_id", &user)];
    let body = client.get_newest(path, &parameters).await;
    let elements = body[list].as_array().unwrap_or_else(|| panic!("{body}"));
    let field = |element: &Value| element[name].as_str().expect("a text").to_owned();
    elements.iter().map(field).collect()
}

/// Makes GoYin's bucket with its videos on the cluster's S3 server. Returns its address.
async fn small_bucket(cluster: &Cluster) -> String {
    let endpoint = format!("http://{}", cluster.s3.address);
    std::fs::create_dir(cluster.dir.path().join("s3/tiktok")).expect("a bucket is made");
    let [(_, access_key), (_, secret_key)] = KEYS;
    let bucket = S3Bucket::new(BucketConfig {
        allow_http: true,
        ..BucketConfig::new(&endpoint, "us-east-1", "tiktok", access_key, secret_key)
    });
    let bucket = bucket.expect("a client of the bucket");
    let size = u32::try_from(8 + POSITION.len())
        .expect("small")
        .to_be_bytes();
    let file = [&clip()[..], &size, b"udta", POSITION].concat();
    let videos = (10..=13).map(|number| (number, file.clone()));
    for (number, bytes) in videos.chain([(15, b"no video".repeat(99))]) {
        let key = format!("2023/08/20/{number}.mp4");
        let stored = bucket.put(&key, "video/mp4", bytes.into()).await;
        stored.expect("a video is stored");
    }
    format!("{endpoint}/tiktok")
}

#[tokio::test]
async fn slow_a_dump_is_imported_once_however_often_it_is_read() {
    let cluster = Cluster::start(1).await;
    has_risen(&cluster.nodes[0]).await;
    let mysql = format!("{FIXTURES}/dump.sql");
    let redis = format!("{FIXTURES}/dump.rdb");
    let videos = small_bucket(&cluster).await;
    let more = cluster.dir.path().join("more.sql");
    std::fs::write(&more, MORE_ROWS).expect("written");
    let sources = ["--mysql", &mysql, "--redis", &redis, "--videos", &videos];
    let sources = [&sources[..], &["--mysql", path(&more)]].concat();
    let report = import(&cluster, &[&sources[..], &["--try-login", "ann"]].concat());
    let expected = [
        ("users", [5, 5, 0, 0]),
        ("videos", [7, 3, 0, 4]),
        ("comments", [4, 2, 0, 2]),
        ("likes", [7, 3, 0, 4]),
        ("follows", [5, 3, 0, 2]),
        ("messages", [4, 2, 0, 2]),
    ];
    let expected = expected.map(|(noun, counts)| (noun.to_owned(), counts));
    assert_eq!(counts(&report), expected, "{report:#}");
    assert_eq!(report["tallies"][1]["rejected"]["its file is missing"], 1);
    let notes = report["notes"].to_string();
    assert!(notes.contains("ann-2"), "{notes}");
    assert!(notes.contains("José") && notes.contains("jose"), "{notes}");
    let left_out = report["tallies"][1]["left_out"].as_array();
    let left_out = left_out.expect("a list of videos");
    for (title, reason) in [
        ("without an author", "no such user"),
        ("without a file", "14.mp4: its file is missing"),
        ("no video", "15.mp4: "),
        ("without URLs", "neither URL"),
    ] {
        let mut lines = left_out.iter().filter_map(Value::as_str);
        let is_named = lines.any(|line| line.contains(title) && line.contains(reason));
        assert!(is_named, "{title}: {left_out:?}");
    }

    let again = import(&cluster, &sources);
    let known =
        expected.map(|(noun, [read, taken, _, rejected])| (noun, [read, 0, taken, rejected]));
    assert_eq!(counts(&again), known, "{again:#}");
    cluster.verify().await;
    assert_eq!(files_with_position(&cluster), 4, "only GoYin's have it");

    let client = cluster.nodes[0].client();
    let ann = log_in(&client, "ann", "secret-ann").await;
    // The first login stored a new hash.
    log_in(&client, "ann", "secret-ann").await;
    log_in(&client, "李雷", "secret-li").await;
    log_in(&client, "ann-2", "secret-other").await;
    let bob = log_in(&client, "bob", "secret-bob").await;
    shows_what_was_taken(&client, &ann, &bob).await;
}

#[tokio::test]
async fn slow_imported_texts_have_no_control_characters() {
    let cluster = Cluster::start(1).await;
    has_risen(&cluster.nodes[0]).await;
    let dump = std::fs::read_to_string(format!("{FIXTURES}/dump.sql")).expect("read");
    let file = cluster.dir.path().join("dump.sql");
    std::fs::write(&file, dump.replace("'first'", "'a\x1b[2J\\r\\nb'")).expect("written");
    let videos = small_bucket(&cluster).await;
    import(&cluster, &["--mysql", path(&file), "--videos", &videos]);
    let client = cluster.nodes[0].client();
    let ann = log_in(&client, "ann", "secret-ann").await;
    let titles = listed(
        &client,
        &ann,
        "/douyin/publish/list/",
        "video_list",
        "title",
    )
    .await;
    assert_eq!(titles, ["a [2J b"]);
}

/// Counts the objects on the S3 server that contain [`POSITION`].
fn files_with_position(cluster: &Cluster) -> usize {
    let mut grep = Command::new("grep");
    grep.args(["-rlF", "+48.8584"])
        .arg(cluster.dir.path().join("s3"));
    let output = grep.output().expect("grep runs");
    String::from_utf8_lossy(&output.stdout).lines().count()
}

/// Checks the responses that an app gets after the short test's import.
async fn shows_what_was_taken(client: &Client, ann: &Login, bob: &Login) {
    let feed = client.get_newest("/douyin/feed/", &[]).await;
    let videos = feed["video_list"].as_array().expect("a list").iter();
    let videos: Vec<_> = videos
        .map(|it| (it["title"].as_str(), it["favorite_count"].as_u64()))
        .collect();
    let expected = [("third", 0), ("second", 2), ("first", 1)];
    assert_eq!(
        videos,
        expected.map(|(title, likes)| (Some(title), Some(likes)))
    );
    assert_eq!(feed["next_time"], FIRST_VIDEO_MS, "{feed}");
    let liked = listed(client, bob, "/douyin/favorite/list/", "video_list", "title").await;
    assert_eq!(liked, ["second", "first"], "the latest like comes first");

    let of = async |path: &str| listed(client, ann, path, "user_list", "name").await;
    assert_eq!(of("/douyin/relation/follow/list/").await, ["Bob"]);
    assert_eq!(of("/douyin/relation/follower/list/").await, ["李雷", "Bob"]);
    let friends = "/douyin/relation/friend/list/";
    assert_eq!(
        listed(client, ann, friends, "user_list", "message").await,
        ["ho"]
    );

    let first = feed["video_list"][2]["id"].to_string();
    let comments = [("token", ann.token.as_str()), ("video_id", &first)];
    let comments = client.get("/douyin/comment/list/", &comments).await;
    let texts = [&comments["comment_list"][0], &comments["comment_list"][1]];
    let texts = texts.map(|comment| comment["content"].as_str());
    assert_eq!(texts, [Some("o'neill says:\n\\o/"), Some("nice")]);
}

const USERS: u64 = 10_000;
const VIDEOS: u64 = 5_000;
/// Likes, and as many follows.
const RELATIONS: u64 = 100_000;
const COMMENTS: u64 = 20_000;
/// Two users that chat.
const CHATTING: [u64; 2] = [0, 97];
const MESSAGES: u64 = 50;

/// Returns an id as GoYin makes it, `number` seconds after the first one.
fn id(number: u64) -> u64 {
    (1_692_523_200_000 + 1_000 * number - 1_288_834_974_657) << 22
}

/// What the long test writes, and what must arrive.
struct LargeData {
    sql: String,
    redis: String,
    likes: BTreeSet<(u64, u64)>,
    follows: BTreeSet<(u64, u64)>,
    /// The number of comments on each video.
    comments: BTreeMap<u64, u64>,
    /// What the two users wrote, in order.
    messages: Vec<String>,
}

/// Makes random rows, some of which contradict each other or name what does not exist.
fn large_data() -> LargeData {
    let mut rng = Rng::new(33);
    let mut sql = std::fs::read_to_string(format!("{FIXTURES}/tables.sql")).expect("it is there");
    let mut insert = |table: &str, rows: Vec<String>| {
        for rows in rows.chunks(5_000) {
            writeln!(sql, "INSERT INTO `{table}` VALUES {};", rows.join(",")).expect("it fits");
        }
    };
    let user = |n: u64| format!("({},'u{n}',MD5('secret-anntiktok-salt'),'','','')", id(n));
    insert("user", (0..USERS).map(user).collect());
    let video = |n: u64| {
        let author = id(n * 7 % USERS);
        let url = format!("http://m/tiktok/2023/08/20/{n}");
        let time = 1_692_523_201 + n;
        format!("({},{author},'{url}.png','{url}.mp4','v{n}',{time})", id(n))
    };
    insert("video", (0..VIDEOS).map(video).collect());

    let mut rows = Vec::new();
    let mut likes = BTreeSet::new();
    for n in 0..RELATIONS {
        // The last videos and users do not exist.
        let user = rng.below(USERS + 20);
        let video = rng.below(VIDEOS + 20);
        let action = if rng.in_thousand(100) { 2 } else { 1 };
        if action == 1 && user < USERS && video < VIDEOS {
            likes.insert((user, video));
        }
        rows.push(format!(
            "({},{},{action},{})",
            id(user),
            id(video),
            1_692_600_000 + n
        ));
    }
    insert("favorite", rows);

    let mut rows = Vec::new();
    let mut follows = BTreeSet::new();
    let mut sets: BTreeMap<u64, BTreeSet<u64>> = BTreeMap::new();
    for n in 1..=RELATIONS {
        // One user follows thousands, so Redis stores this set in another form.
        let follower = if rng.in_thousand(50) {
            0
        } else {
            rng.below(USERS)
        };
        let followee = rng.below(USERS + 20);
        if follower != followee && followee < USERS {
            follows.insert((follower, followee));
        }
        sets.entry(follower).or_default().insert(followee);
        rows.push(format!("({n},{},{})", id(follower), id(rng.below(USERS))));
    }
    insert("concern_list", rows);
    let mut redis = "SELECT 2\n".to_owned();
    for (follower, followees) in sets {
        write!(redis, "SADD user_follow:{}", id(follower)).expect("it fits");
        for followee in followees {
            write!(redis, " {}", id(followee)).expect("it fits");
        }
        redis.push('\n');
    }
    let (comments, messages) = insert_texts(&mut rng, insert);
    LargeData {
        sql,
        redis,
        likes,
        follows,
        comments,
        messages,
    }
}

/// Makes comments and messages. Returns the number of good comments on each video, and the messages in order.
fn insert_texts(
    rng: &mut Rng,
    mut insert: impl FnMut(&str, Vec<String>),
) -> (BTreeMap<u64, u64>, Vec<String>) {
    let nanoseconds = |n: u64| (1_692_600_000 + n) * 1_000_000_000;
    let mut rows = Vec::new();
    let mut comments = BTreeMap::new();
    for n in 0..COMMENTS {
        let user = rng.below(USERS + 20);
        let video = rng.below(VIDEOS + 20);
        let text = if rng.in_thousand(20) { " " } else { "nice" };
        if text == "nice" && user < USERS && video < VIDEOS {
            *comments.entry(video).or_default() += 1;
        }
        let number = id(n);
        let user = id(user);
        let video = id(video);
        let time = nanoseconds(n);
        rows.push(format!("({number},{user},{video},1,'{text}',{time})"));
    }
    insert("comment", rows);

    let mut rows = Vec::new();
    let mut messages = Vec::new();
    let [one, other] = CHATTING.map(id);
    for n in 1..=MESSAGES {
        let pair = if n % 3 == 0 {
            format!("{other},{one}")
        } else {
            format!("{one},{other}")
        };
        rows.push(format!("({n},{pair},'m{n}',{})", nanoseconds(n)));
        messages.push(format!("m{n}"));
    }
    // GoYin's queue does not keep the order.
    rows.reverse();
    insert("message", rows);
    (comments, messages)
}

/// Runs a program of the databases to its end, with `input`.
fn feed_to(program: &str, arguments: &[&str], input: &str, dir: &Path) {
    let file = dir.join("input");
    std::fs::write(&file, input).expect("the input is written");
    let output = Command::new(program)
        .args(arguments)
        .stdin(File::open(&file).expect("the input is there"))
        .output()
        .unwrap_or_else(|error| {
            panic!("{program}: {error}: install mariadb-server and redis-server")
        });
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{program}: {errors}");
}

/// Starts an empty MariaDB and an empty Redis. Returns them with their ports.
async fn databases(dir: &Path) -> ([Process; 2], [String; 2]) {
    let data = dir.join("mariadb");
    let own = [
        format!("--datadir={}", path(&data)),
        "--user=root".to_owned(),
    ];
    feed_to(
        "mariadb-install-db",
        &["--no-defaults", &own[0], &own[1]],
        "",
        dir,
    );
    let addresses = [0; 2].map(|_| free_address().expect("a free port"));
    let [mysql, redis] = addresses.map(|address| address.port().to_string());
    let mut mariadb = Command::new("mariadbd");
    mariadb
        .arg("--no-defaults")
        .args(own)
        .args(["--skip-grant-tables", "--bind-address=127.0.0.1"])
        .arg(format!("--port={mysql}"))
        .arg(format!("--socket={}", path(&dir.join("mariadb.sock"))));
    let mut redis_server = Command::new("redis-server");
    redis_server
        .args(["--bind", "127.0.0.1", "--save", "", "--port", &redis])
        .args(["--dir", path(dir)]);
    let start = |command, log: &str| {
        let process = Process::start(command, &dir.join(log));
        process.expect("it is installed")
    };
    let mut servers = [
        start(mariadb, "mariadb.log"),
        start(redis_server, "redis.log"),
    ];
    for (server, address) in servers.iter_mut().zip(addresses) {
        server.listening(address).await.expect("it listens");
    }
    (servers, [mysql, redis])
}

/// Creates a copy of GoYin's bucket in which all videos are the same file.
fn large_bucket(dir: &Path) -> PathBuf {
    let files = dir.join("tiktok/2023/08/20");
    std::fs::create_dir_all(&files).expect("a folder is made");
    let first = files.join("0.mp4");
    std::fs::write(&first, clip()).expect("written");
    for n in 1..VIDEOS {
        std::fs::hard_link(&first, files.join(format!("{n}.mp4"))).expect("linked");
    }
    dir.join("tiktok")
}

#[tokio::test]
#[ignore = "long: needs MariaDB and Redis"]
async fn running_databases_are_imported_with_all_their_contradictions() {
    let quick_hashes = "[api.password]\nmemory_kib = 64\npasses = 1\n";
    let cluster = Cluster::start_configured(1, quick_hashes).await;
    has_risen(&cluster.nodes[0]).await;
    let dir = cluster.dir.path();
    let data = large_data();
    let (_servers, [mysql, redis]) = databases(dir).await;
    let to = [
        "--no-defaults",
        "--protocol=tcp",
        "--host=127.0.0.1",
        "--port",
        &mysql,
    ];
    feed_to(
        "mariadb",
        &to,
        "CREATE DATABASE GoYin CHARACTER SET utf8mb4;",
        dir,
    );
    feed_to("mariadb", &[&to[..], &["GoYin"]].concat(), &data.sql, dir);
    feed_to("redis-cli", &["-p", &redis], &data.redis, dir);
    let mysql = format!("mysql://root@127.0.0.1:{mysql}/GoYin");
    let redis = format!("redis://127.0.0.1:{redis}");
    let videos = large_bucket(dir);
    let sources = [
        "--mysql",
        &mysql,
        "--redis",
        &redis,
        "--videos",
        path(&videos),
    ];
    let report = import(&cluster, &sources);
    println!("{report:#}");
    let [likes, follows] = [&data.likes, &data.follows].map(|set| set.len() as u64);
    let comments = data.comments.values().sum();
    let taken: Vec<_> = counts(&report)
        .into_iter()
        .map(|(_, [_, taken, ..])| taken)
        .collect();
    assert_eq!(taken, [USERS, VIDEOS, comments, likes, follows, MESSAGES]);
    let again = counts(&import(&cluster, &sources));
    assert!(
        again.iter().all(|(_, [_, taken, ..])| *taken == 0),
        "{again:?}"
    );
    cluster.verify().await;
    every_97th_user_has_its_counts(&cluster, &data).await;
}

async fn every_97th_user_has_its_counts(cluster: &Cluster, data: &LargeData) {
    let client = cluster.nodes[0].client();
    for n in (0..USERS).step_by(97) {
        shows_user(&client, data, n).await;
    }
    let [one, other] = CHATTING.map(|n| format!("u{n}"));
    let one = log_in(&client, &one, "secret-ann").await;
    let other = log_in(&client, &other, "secret-ann").await;
    let other = other.id.to_string();
    let chat = [("token", one.token.as_str()), ("to_user_id", &other)];
    let chat = client.get_newest("/douyin/message/chat/", &chat).await;
    let chat = chat["message_list"].as_array().expect("a list").iter();
    let chat: Vec<_> = chat.map(|it| it["content"].as_str()).collect();
    let expected: Vec<_> = data.messages.iter().map(|it| Some(it.as_str())).collect();
    assert_eq!(chat, expected);
}

/// Checks what the app shows of user `n` and of the user's videos.
async fn shows_user(client: &Client, data: &LargeData, n: u64) {
    let login = log_in(client, &format!("u{n}"), "secret-ann").await;
    let id = login.id.to_string();
    let own = [("token", login.token.as_str()), ("user_id", &id)];
    let user = client.get("/douyin/user/", &own).await["user"].clone();
    let count = |set: &BTreeSet<(u64, u64)>, is_counted: &dyn Fn(&(u64, u64)) -> bool| {
        set.iter().filter(|pair| is_counted(pair)).count() as u64
    };
    let is_own = |video: u64| video * 7 % USERS == n;
    let works: Vec<u64> = (0..VIDEOS).rev().filter(|it| is_own(*it)).collect();
    let expected = [
        ("follow_count", count(&data.follows, &|pair| pair.0 == n)),
        ("follower_count", count(&data.follows, &|pair| pair.1 == n)),
        ("favorite_count", count(&data.likes, &|pair| pair.0 == n)),
        (
            "total_favorited",
            count(&data.likes, &|pair| is_own(pair.1)),
        ),
        ("work_count", works.len() as u64),
    ];
    for (name, expected) in expected {
        let shown = user[name].to_string();
        assert_eq!(
            shown.trim_matches('"'),
            expected.to_string(),
            "{name} of u{n}"
        );
    }
    let shown = client.get("/douyin/publish/list/", &own).await;
    let shown = shown["video_list"].as_array().expect("a list").iter();
    let shown = shown.map(|video| {
        let [likes, comments] =
            ["favorite_count", "comment_count"].map(|name| video[name].as_u64());
        (video["title"].to_string(), likes, comments)
    });
    let expected = works.iter().map(|video| {
        let likes = count(&data.likes, &|pair| pair.1 == *video);
        let comments = data.comments.get(video).copied().unwrap_or_default();
        (format!("\"v{video}\""), Some(likes), Some(comments))
    });
    let shown: Vec<_> = shown.collect();
    let expected: Vec<_> = expected.collect();
    assert_eq!(shown, expected, "videos of u{n}");
}
