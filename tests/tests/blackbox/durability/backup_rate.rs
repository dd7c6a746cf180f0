//! A million records are backed up while clients write. The backup hardly slows them down, and a new cluster has
//! every record.
//!
//! Write throughput is measured alternately with and without a backup.
use std::cell::Cell;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use harness::client::Login;
use harness::cluster::Node;
use harness::process::path;
use harness::wait::{self, TIMEOUT};
use serde_json::Value;
use tests::cluster::Cluster;

use crate::durability::backups::{run_for, send_message, start};
use crate::operations::config::has_risen;

/// Each of the first thousand users follows all others, so there are a million follows.
const FOLLOWERS: u64 = 1_000;
/// Of so many users, one has its whole list compared after the restore.
const COMPARED_EVERY: usize = 10;
const WRITERS: usize = 8;
const ROUNDS: usize = 5;
/// How many writes are counted without a backup, in each round.
const CALM_WRITES: u64 = 2_000;
/// How much of the rate must be left during a backup.
const SHARE_MIN: f64 = 0.8;
/// For a command that reads or writes all records.
const LIMIT: Duration = Duration::from_secs(1_800);

/// Writes users and follows as `mysqldump` does, since an import is the quickest way to make them.
fn write_dump(file: &Path) {
    let mut dump = String::new();
    let mut insert = |head: &str, rows: Vec<String>| {
        writeln!(dump, "INSERT INTO {head} VALUES {};", rows.join(",")).expect("it fits");
    };
    let digest = "0".repeat(32);
    let users = (1..=FOLLOWERS + 1).map(|n| format!("({n},'u{n}','{digest}')"));
    insert("`user` (`id`,`username`,`password`)", users.collect());
    for follower in 1..=FOLLOWERS {
        let others = (1..=FOLLOWERS + 1).filter(|other| *other != follower);
        let rows = others.map(|other| format!("({follower}{other:04},{follower},{other})"));
        let head = "`concern_list` (`id`,`user_id`,`follower_id`)";
        insert(head, rows.collect());
    }
    fs::write(file, dump).expect("the dump is written");
}

/// Returns how many writes there were during some work, and how many seconds that took.
async fn counted(written: &Cell<u64>, work: impl Future<Output = ()>) -> [f64; 2] {
    let before = written.get();
    let began = Instant::now();
    work.await;
    let writes = written.get() - before;
    [writes as f64, began.elapsed().as_secs_f64()]
}

#[tokio::test]
#[ignore = "long: measures throughput with a million records"]
async fn a_million_records_are_backed_up_beside_writes() {
    let quick_hashes = "[api.password]\nmemory_kib = 64\npasses = 1\n";
    let cluster = Cluster::start_configured(1, quick_hashes).await;
    has_risen(&cluster.nodes[0]).await;
    let dir = cluster.dir.path();
    let old = &cluster.nodes[0];
    let dump = dir.join("dump.sql");
    let data = path(&old.data);
    write_dump(&dump);
    let import = ["import", "goyin", "--salt", "salt", "--data", data];
    let sources = ["--mysql", path(&dump), "--videos", path(dir)];
    let imported = run_for(LIMIT, &[&import[..], &sources].concat()).await;
    println!("{}", imported.expect("imported"));

    let [calm, busy] = rates(&cluster).await;
    println!("{calm:.0} writes/s, and {busy:.0} during backups");
    assert!(busy >= SHARE_MIN * calm, "{busy:.0} of {calm:.0} writes/s");

    let reader = old.client().register("reader").await;
    // Nothing is written any more, so old and new must be equal.
    let place = dir.join("backups");
    let new = dir.join("new");
    let backup = ["backup", "--data", data, "--to", path(&place)];
    run_for(LIMIT, &backup).await.expect("a backup");
    let restore = ["restore", "--from", path(&place), "--data", path(&new)];
    let restored = run_for(LIMIT, &restore).await.expect("restored");
    println!("{restored}");
    let node = start(&cluster, &new, &[]).await;
    for number in (1..=FOLLOWERS).step_by(COMPARED_EVERY) {
        let (before, after) = tokio::join!(
            follows(old, &reader, number),
            follows(&node, &reader, number)
        );
        assert!(
            before.len() as u64 >= FOLLOWERS - 1 && before == after,
            "u{number}"
        );
    }
    let [old, new] = [old, &node].map(|node| node.admin("verify").expect("verify responds"));
    assert_eq!(old["follows"], FOLLOWERS * FOLLOWERS, "{old:#}");
    for name in ["users", "follows", "messages", "difference_count"] {
        assert_eq!(old[name], new[name], "{name}");
    }
    assert_eq!(new["difference_count"], 0, "{new:#}");
}

/// Returns the users that `u{number}` follows at this node, in their order: id, name and counters of each.
async fn follows(node: &Node, reader: &Login, number: u64) -> Vec<[Value; 4]> {
    let name = format!("u{number}");
    let show = [
        "show", "user", "--name", &name, "--output", "json", "--data",
    ];
    let shown = run_for(LIMIT, &[&show[..], &[path(&node.data)]].concat()).await;
    let shown: Value = serde_json::from_str(&shown.expect("a user")).expect("JSON");
    let id = shown["user"]["id"].to_string();
    let parameters = [("token", reader.token.as_str()), ("user_id", &id)];
    let client = node.client();
    let list = client
        .get("/douyin/relation/follow/list/", &parameters)
        .await;
    let users = list["user_list"].as_array().expect("a list").iter();
    let fields = ["id", "name", "follow_count", "follower_count"];
    users
        .map(|user| fields.map(|field| user[field].clone()))
        .collect()
}

/// Returns how many writes there are each second without a backup, and during one.
async fn rates(cluster: &Cluster) -> [f64; 2] {
    let client = cluster.nodes[0].client();
    let mut pairs = Vec::new();
    for n in 0..WRITERS {
        let [from, to] = ["from", "to"].map(|name| format!("{name}-{n}"));
        pairs.push([client.register(&from).await, client.register(&to).await]);
    }
    let written = Cell::new(0);
    let is_done = Cell::new(false);
    let writing = join_all(pairs.iter().map(async |[from, to]| {
        while !is_done.get() {
            send_message(&client, from, to, "hello").await;
            written.set(written.get() + 1);
        }
    }));
    let measuring = async {
        let mut sums = [[0.0; 2]; 2];
        for round in 1..=ROUNDS {
            let goal = written.get() + CALM_WRITES;
            let calm = wait::until("writes", TIMEOUT, || async {
                (written.get() >= goal).then_some(())
            });
            let calm = counted(&written, calm).await;
            // Each copies everything, because its place is empty.
            let place = cluster.dir.path().join(format!("round-{round}"));
            let data = path(&cluster.nodes[0].data);
            let backup = ["backup", "--data", data, "--to", path(&place)];
            let busy = counted(&written, async {
                run_for(LIMIT, &backup).await.expect("a backup");
            });
            let busy = busy.await;
            println!("round {round}: [writes, seconds] {calm:.1?}, during a backup {busy:.1?}");
            fs::remove_dir_all(&place).expect("removed");
            for (sum, turn) in sums.iter_mut().zip([calm, busy]) {
                *sum = [sum[0] + turn[0], sum[1] + turn[1]];
            }
        }
        is_done.set(true);
        sums.map(|[writes, seconds]| writes / seconds)
    };
    let (_, rates) = tokio::join!(writing, measuring);
    rates
}
