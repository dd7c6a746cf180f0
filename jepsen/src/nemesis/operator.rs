//! Operational accidents: changed addresses, file descriptor exhaustion, and a second cluster on the same
//! bucket. Wiped machines and stale copies are in [`super::corruption`].
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::future::BoxFuture;
use harness::cluster::{KEYS, serve};
use harness::ports::free_address;
use harness::process::Process;
use harness::rng::Rng;
use harness::wait;
use router::Member;
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

use super::fault_claims::Claim;
use super::process::{Targets, choose, names};
use super::{Class, Fault, FaultContext, InjectionError, Nemesis};
use crate::world::admin;
use crate::world::net::ending_with_us;
use crate::world::node::Node;

/// The leader must know a new address within this time, under load and other faults.
const KNOWN_TIMEOUT: Duration = Duration::from_secs(60);
/// The second cluster must have a leader within this time.
const LEADS_TIMEOUT: Duration = Duration::from_secs(30);
/// How many more files a node may open.
const FILES_LEFT: u64 = 3;

struct Moved {
    nodes: Vec<Arc<Node>>,
    _claim: Claim,
}

/// Nodes are killed and come back at other addresses, as containers do.
async fn relocate(cx: &FaultContext, rng: &mut Rng, who: Targets) -> Result<Moved, InjectionError> {
    let (nodes, claim) = choose(cx, who, rng).await?;
    for node in &nodes {
        node.kill().await?;
    }
    // First all addresses change, because each node is told the others' addresses.
    for node in &nodes {
        node.set_cluster(cx.world.net.another(node.cluster())?);
    }
    for node in &nodes {
        node.start(&cx.world)?;
    }
    Ok(Moved {
        nodes,
        _claim: claim,
    })
}

impl Fault for Moved {
    fn targets(&self) -> Vec<String> {
        names(&self.nodes)
    }

    fn detail(&self) -> String {
        "kill -9, back at another address".into()
    }

    fn effect<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let wanted: Vec<String> = self
                .nodes
                .iter()
                .map(|it| it.cluster().to_string())
                .collect();
            let is_known = |members: &serde_json::Value, address: &String| {
                let mut members = members.as_array().into_iter().flatten();
                members.any(|it| it["is_alive"] == true && it["cluster_address"] == **address)
            };
            let known = wait::within(KNOWN_TIMEOUT, || async {
                let leader = cx.world.leader().await?;
                let members =
                    admin::get_json(&leader.data, "members", Duration::from_secs(2)).await;
                let members = members.ok()?;
                let is_all = wanted.iter().all(|address| is_known(&members, address));
                is_all.then_some(())
            });
            known.await?;
            Some("the leader knows the new addresses".into())
        })
    }

    fn heal<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            for node in &self.nodes {
                if !node.is_running() {
                    node.start(&cx.world)?;
                }
            }
            Ok("the new addresses are kept".into())
        })
    }
}

struct UsedUp {
    node: Arc<Node>,
    pid: Pid,
    before: Rlimit,
    _claim: Claim,
}

/// A node that may open only a few more files.
async fn limit_files(cx: &FaultContext, rng: &mut Rng) -> Result<UsedUp, InjectionError> {
    let who = [Targets::One, Targets::Leader][rng.index(2)];
    let (mut nodes, claim) = choose(cx, who, rng).await?;
    let node = nodes.remove(0);
    let pid = node.pid().context("it runs")?;
    // A node has the same hard limit as this process.
    let before = getrlimit(Resource::Nofile);
    let low = Rlimit {
        current: Some(open_files(pid)? + FILES_LEFT),
        maximum: before.maximum,
    };
    let before = prlimit(Some(pid), Resource::Nofile, low).context("limiting open files")?;
    Ok(UsedUp {
        node,
        pid,
        before,
        _claim: claim,
    })
}

fn open_files(pid: Pid) -> Result<u64> {
    let files = std::fs::read_dir(format!("/proc/{}/fd", pid.as_raw_nonzero()));
    Ok(files.context("counting open files")?.count() as u64)
}

impl Fault for UsedUp {
    fn targets(&self) -> Vec<String> {
        vec![self.node.name.clone()]
    }

    fn detail(&self) -> String {
        format!("{FILES_LEFT} more files may be opened")
    }

    /// With more connections than files left, the last ones get no response.
    fn effect<'a>(&'a mut self, _: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let mut held = Vec::new();
            for _ in 0..2 * FILES_LEFT {
                held.push(tokio::net::TcpStream::connect(self.node.http).await.ok()?);
            }
            let is_ready = tokio::time::timeout(Duration::from_secs(1), self.node.is_ready());
            let is_shut = !matches!(is_ready.await, Ok(Ok(())));
            is_shut.then(|| "a new client gets no response".into())
        })
    }

    fn heal<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            if self.node.pid() == Some(self.pid) {
                prlimit(Some(self.pid), Resource::Nofile, self.before)
                    .context("restoring the open-file limit")?;
                return Ok("open-file limit restored".into());
            }
            if !self.node.is_running() {
                self.node.start(&cx.world)?;
            }
            Ok("it had exited, and was restarted".into())
        })
    }
}

struct RunningSecondCluster {
    /// `None` after healing.
    process: Option<Process>,
    data: std::path::PathBuf,
}

/// A second cluster, of one node, keeps its videos in the same bucket. It sweeps there at once, and
/// every file is old enough for it.
async fn start_second_cluster(
    cx: &FaultContext,
    rng: &mut Rng,
) -> Result<RunningSecondCluster, InjectionError> {
    let world = &cx.world;
    let data = world.place(&format!("guest-{:x}", rng.next_u64()));
    let config = data.with_extension("toml");
    std::fs::write(&config, "[api.upload]\norphan_age_s = 0\n")
        .context("writing the second cluster's configuration")?;
    admin::init(&world.options.yin, &data).await?;
    let free = || free_address().context("finding a free port");
    let http = free()?;
    let cluster = free()?.to_string();
    let mut command = ending_with_us();
    command.arg(&world.options.yin);
    command.args(serve(&data, http, &cluster, world.s3.address));
    command.arg("--config").arg(config).envs(KEYS);
    let log = world.options.out.join("logs/second-cluster.log");
    let process = Some(world.net.start(Member::Clients, command, &log)?);
    Ok(RunningSecondCluster { process, data })
}

impl Fault for RunningSecondCluster {
    fn targets(&self) -> Vec<String> {
        vec!["s3".into()]
    }

    fn detail(&self) -> String {
        "another cluster uses the bucket, and sweeps it".into()
    }

    fn effect<'a>(&'a mut self, _: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let leads = wait::within(LEADS_TIMEOUT, || async {
                let status = admin::get_json(&self.data, "status", Duration::from_secs(2)).await;
                (status.ok()?["role"] == "leader").then_some(())
            });
            leads.await?;
            // Lists the bucket, as the cluster's own sweep does.
            let seen = admin::get_json(&self.data, "verify/blobs", Duration::from_secs(10)).await;
            seen.is_ok()
                .then(|| "it has elected a leader, and reads the bucket".into())
        })
    }

    fn heal<'a>(&'a mut self, _: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            // It is killed.
            self.process = None;
            std::fs::remove_dir_all(&self.data).context("removing the second cluster")?;
            Ok("removed".into())
        })
    }
}

pub(super) fn all() -> Vec<Nemesis> {
    let moving = |name, who| {
        Nemesis::new(name, Class::Operator, move |cx, rng| {
            Box::pin(relocate(cx, rng, who))
        })
    };
    vec![
        moving("operator-move", Targets::One),
        moving("operator-move-all", Targets::All),
        Nemesis::new("operator-files", Class::Operator, |cx, rng| {
            Box::pin(limit_files(cx, rng))
        }),
        Nemesis::new("operator-second-cluster", Class::Operator, |cx, rng| {
            Box::pin(start_second_cluster(cx, rng))
        }),
    ]
}
