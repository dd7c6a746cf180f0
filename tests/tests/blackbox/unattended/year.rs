//! One site through 400 days. The clock jumps by a day every few seconds, so what counts request time has shorter periods here.
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use harness::client::{Client, Login};
use harness::clock::Clock;
use harness::process::path;
use harness::wait::{self, TIMEOUT};
use parking_lot::Mutex;
use tests::cluster::Cluster;

use super::buckets::{archived, back_up, reroute};
use super::ca::{Ca, any_certificate};
use super::mock::Mock;
use super::time::{column, get, publish, use_session, watch};
use super::{DAY_S, warnings};
use crate::durability::backups::{files_below, run, start};

struct Site {
    cluster: Cluster,
    clock: Clock,
    ca: Arc<Mutex<Ca>>,
    client: Client,
    bucket_requests: Arc<AtomicUsize>,
}

impl Site {
    async fn start(dir: &Path) -> Self {
        let clock = Clock::build(dir).unwrap();
        let (ca, flags) = Ca::start(dir, "good.example,lapsed.example");
        let place = |dir: &Path, _| dir.join("node");
        let mut cluster = Cluster::start_as(1, "[media]\njobs_max = 0\n", place, |_, node| {
            node.extra.clone_from(&flags);
            node.environment = clock.true_environment();
        })
        .await;
        let bucket_requests = Arc::new(AtomicUsize::new(0));
        let counted = bucket_requests.clone();
        reroute(&mut cluster, Mock::default(), move |request, s3| {
            counted.fetch_add(1, Ordering::Relaxed);
            request.forward(s3)
        })
        .await;
        let node = &cluster.nodes[0];
        wait::until("HTTPS", TIMEOUT, || Ca::served(&ca, node)).await;
        node.yin(&["config", "set", "erasure.deadline_s", "3600"])
            .await;
        let client = Client::new(format!("https://{}", node.http)).over(any_certificate());
        Self {
            cluster,
            clock,
            ca,
            client,
            bucket_requests,
        }
    }

    fn set_day(&self, day: i64) {
        self.ca.lock().ahead_s = day * DAY_S;
        self.clock.set_ahead(day * DAY_S).unwrap();
    }

    /// Each day, `user` opens the app and changes something.
    async fn live(&self, user: &Login, days: std::ops::RangeInclusive<i64>) {
        for day in days {
            self.set_day(day);
            use_session(&self.client, user, day + 90).await;
            let bio = serde_json::json!({"bio": format!("day {day}")});
            assert_eq!(self.client.v1(&user.token, "PATCH /me", bio).await.0, 200);
            let issued = Ca::served(&self.ca, &self.cluster.nodes[0]).await.unwrap();
            assert!(
                issued.ends_s > self.ca.lock().now_s(),
                "expired on day {day}"
            );
        }
    }

    /// Lets `days` pass without users. Returns the bucket requests of such a day, which has one backup, and then the
    /// bytes of the log and of the state. Jobs with longer periods fall into some days, so the quietest one counts.
    async fn idle(&self, days: std::ops::RangeInclusive<i64>) -> (usize, u64, u64) {
        let node = &self.cluster.nodes[0];
        let has_backup = || async {
            let made_ms = node.query("status").ok()?["backup"]["made_ms"].as_i64()?;
            (self.ca.lock().now_s() - made_ms / 1_000 < 3_600).then_some(())
        };
        let mut requests = Vec::new();
        for day in days {
            self.set_day(day);
            // The first day has none if the previous backup ends in it.
            if wait::within(TIMEOUT / 2, has_backup).await.is_some() {
                requests.push(self.bucket_requests.swap(0, Ordering::Relaxed));
            }
        }
        assert!(requests.len() >= 13, "a day had no backup");
        println!("bucket requests by day: {requests:?}");
        let data = &self.cluster.nodes[0].data;
        let bytes = |folder| {
            let files = files_below(&data.join(folder)).into_iter();
            files
                .filter_map(|it| it.metadata().ok())
                .map(|it| it.len())
                .sum()
        };
        (
            requests.into_iter().min().unwrap(),
            bytes("log"),
            bytes("state"),
        )
    }

    /// Only the lapsed name needs an operator, and all views have expired.
    async fn check_status(&self) {
        let node = &self.cluster.nodes[0];
        // The bucket is swept by the machine's uptime, every four minutes, so it is days behind.
        let status = wait::within(5 * TIMEOUT, || async {
            let status = node.query("status").ok()?;
            (status["warnings"].as_array()?.len() == 1).then_some(status)
        });
        let status = status
            .await
            .unwrap_or_else(|| panic!("{:?}", warnings(node)));
        assert_eq!(
            Ca::served(&self.ca, node).await.unwrap().names,
            ["good.example"]
        );
        assert!(
            status["warnings"][0]
                .as_str()
                .unwrap()
                .contains("omits lapsed.example")
        );
        assert_eq!(status["views"]["stored"], 0);
    }

    /// Restores the latest moment beside the site, where `user` must still be logged in.
    async fn restore(&self, from: &str, user: &Login) {
        archived(&self.cluster).await;
        let data = self.cluster.dir.path().join("restored");
        let endpoint = format!("--s3-endpoint=http://{}", self.cluster.s3.address);
        let restore = [
            "restore",
            "--latest",
            "--from",
            from,
            "--data",
            path(&data),
            &endpoint,
            "--s3-path-style",
        ];
        run(&restore).await.unwrap();
        let restored = start(&self.cluster, &data, &[]).await;
        assert_eq!(get(&restored.client(), user, "/me").await["bio"], "day 386");
        assert_eq!(
            column(&restored.client(), user, "/feeds/latest", "title")
                .await
                .len(),
            4
        );
    }
}

#[tokio::test]
#[ignore = "long: about 15 minutes"]
async fn a_site_runs_for_400_days_without_its_operator() {
    let dir = tempfile::tempdir().unwrap();
    let mut site = Site::start(dir.path()).await;
    let location = back_up(&site.cluster).await;
    let client = site.client.clone();
    let mut videos = Vec::new();
    for title in ["good", "plain", "dull"] {
        videos.push(
            publish(&client, &client.register(title).await, title)
                .await
                .0,
        );
    }
    let daily = client.register("daily").await;
    for fan in [
        &client.register("one").await,
        &client.register("two").await,
        &daily,
    ] {
        watch(&client, fan, &videos[0], 60_000).await;
    }
    watch(&client, &client.register("three").await, &videos[2], 0).await;
    site.live(&daily, 1..=86).await;
    let early = site.idle(87..=100).await;
    site.ca.lock().paused = Some("lapsed.example");
    site.live(&daily, 101..=200).await;

    site.cluster.kill(0);
    site.set_day(231);
    site.cluster.run(0);
    site.cluster.nodes[0].ready().await;
    use_session(&client, &daily, 231 + 90).await;
    site.live(&daily, 231..=386).await;
    let late = site.idle(387..=400).await;
    let rejections = site.ca.lock().rejections;
    println!(
        "idle bucket requests, bytes of log, bytes of state: day 100 {early:?}, day 400 {late:?}; {rejections} rejected orders"
    );
    // The log may have a spare MiB, and RocksDB keeps its previous info log.
    assert!(
        late.0 <= early.0 + early.0 / 10
            && late.1 <= early.1 + (1 << 20)
            && late.2 <= early.2 + (128 << 10)
    );
    assert!(rejections < 600);

    site.check_status().await;
    let newcomer = client.register("newcomer").await;
    assert_eq!(
        column(&client, &newcomer, "/feeds/for-you", "title").await,
        ["good", "plain", "dull"]
    );
    assert_eq!(
        column(&client, &daily, "/feeds/for-you", "title").await,
        ["plain", "dull", "good"]
    );
    assert_eq!(publish(&client, &newcomer, "today").await.1, 400);
    site.cluster.verify().await;
    site.restore(&location, &daily).await;
}
