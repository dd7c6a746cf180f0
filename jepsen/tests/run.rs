//! `jepsen run` against the demo, on an invitation-only site: every way of ending heals the cluster.
#![allow(clippy::unwrap_used, reason = "in a test it is the assertion")]
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use harness::process::{Process, run, yin};
use harness::wait::{self, TIMEOUT};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;

struct Demo {
    dir: tempfile::TempDir,
    ports: [u16; 7],
}

impl Demo {
    /// In the script, `$DEMO` is the demo's program, and `$AT` its options.
    fn shell(&self, script: &str) -> Command {
        let [a, b, c, d, e, f, s3] = self.ports;
        let mut command = Command::new("sh");
        command
            .args(["-ec", script])
            .current_dir(&self.dir)
            .process_group(0);
        command.env(
            "AT",
            format!("--http-ports {a},{b},{c} --cluster-ports {d},{e},{f} --s3-port {s3}"),
        );
        command
            .env("YIN", yin())
            .env("DEMO", yin().with_file_name("demo"));
        command.env("JEPSEN", env!("CARGO_BIN_EXE_jepsen"));
        command.env(
            "CLIPS",
            concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/demo/clips"),
        );
        command
    }

    /// Starts a run with one fault.
    fn jepsen(&self, inject: &str, heal: &str, seconds: u64) -> Process {
        let node = |n: usize| {
            format!(
                "{{name='{n}', url='http://127.0.0.1:{}'}}",
                self.ports[n - 1]
            )
        };
        let file = format!(
            "nodes=[{}]\n[faults.kill]\nclass='kill'\nseconds={seconds}\ninject='{inject}'\nheal='{heal}'",
            [1, 2, 3].map(node).join(",")
        );
        std::fs::write(self.dir.path().join("faults"), file).unwrap();
        let script = "exec $JEPSEN run --faults faults --invite=$(cat invite) --out . --seed 1 --seconds 1 \
                      --rate 30 --only chat,unique";
        Process::start(self.shell(script), &self.dir.path().join("log")).unwrap()
    }

    fn has(&self, file: &str) -> bool {
        self.dir.path().join(file).exists()
    }

    async fn items(&self, path: &str) -> usize {
        let request =
            reqwest::Client::new().get(format!("http://127.0.0.1:{}{path}", self.ports[0]));
        let response = request
            .header("x-yin-consistency", "linearizable")
            .send()
            .await;
        let page: Value = response.unwrap().json().await.unwrap();
        page["items"].as_array().unwrap().len()
    }
}

impl Drop for Demo {
    fn drop(&mut self) {
        run(self.shell("$DEMO stop $AT")).unwrap();
    }
}

async fn assert_ends(mut jepsen: Process, code: i32, message: &str) {
    let status = jepsen.ended(4 * TIMEOUT).await.unwrap();
    let log = jepsen.log().unwrap();
    assert!(
        status.code() == Some(code) && log.contains(message),
        "{status}: {log}"
    );
}

#[tokio::test]
async fn slow_a_run_always_heals_and_removes_its_data() {
    harness::client::provide_tls();
    let demo = Demo {
        dir: tempfile::tempdir().unwrap(),
        ports: [(); 7].map(|()| harness::ports::free_address().unwrap().port()),
    };
    let setup =
        "$DEMO up $AT --yin $YIN --clips $CLIPS --videos 3 --detach; export YIN_DATA=data/node1
                 $YIN config set registration invite; $YIN invite --uses 1000 >invite";
    run(demo.shell(setup)).unwrap();
    let videos = demo.items("/v1/feeds/latest?limit=100").await;

    assert_ends(
        demo.jepsen("touch down", "echo $NOED", 1),
        3,
        "no fault was injected",
    )
    .await;
    assert!(!demo.has("down"));
    assert_ends(
        demo.jepsen("touch down; false", "rm -f down", 1),
        3,
        "false` failed",
    )
    .await;
    assert!(!demo.has("down"));

    let jepsen = demo.jepsen(
        "$DEMO kill $AT $NODE",
        "$DEMO start $AT --yin $YIN $NODE",
        3,
    );
    assert_ends(jepsen, 0, "NO VIOLATION FOUND").await;
    let read =
        |file| std::fs::read_to_string(demo.dir.path().join("run-all-1").join(file)).unwrap();
    assert!(read("report.html").contains("exempt</td><td>kill</td>"));

    for signal in [Signal::INT, Signal::KILL] {
        let jepsen = demo.jepsen("touch down", "rm -f down", 3_600);
        wait::until("the fault", TIMEOUT, || async {
            demo.has("down").then_some(())
        })
        .await;
        let group = Pid::from_raw(jepsen.pid().try_into().unwrap()).unwrap();
        kill_process_group(group, signal).unwrap();
        wait::until("healing", TIMEOUT, || async {
            (!demo.has("down")).then_some(())
        })
        .await;
        if signal == Signal::INT {
            assert_ends(jepsen, 2, "the run was interrupted").await;
            run(demo.shell("$JEPSEN recheck run-all-1 | grep interrupted")).unwrap();
            assert_eq!(demo.items("/v1/feeds/latest?limit=100").await, videos);
            assert!(read("accounts.txt").contains("\nu"));
            for name in read("accounts.txt").lines() {
                assert_eq!(demo.items(&format!("/v1/users?name={name}")).await, 0);
            }
        }
    }
}
