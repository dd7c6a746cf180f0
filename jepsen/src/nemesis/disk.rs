//! Disks that are full or slow, or that fail to sync.
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use checkers::availability::budget::FaultKind;
use checkers::availability::timeline::Disruption;
use futures_util::future::BoxFuture;
use harness::rng::Rng;
use harness::wait::{self, TIMEOUT};
use tokio::process::Child;

use super::fault_claims::Claim;
use super::process::{Targets, choose};
use super::{Class, Fault, FaultContext, InjectionError, Nemesis};
use crate::world::node::Node;
use crate::world::text;

struct Filled {
    node: Arc<Node>,
    /// When the disk was full, in milliseconds since the run began.
    filled_ms: u64,
    _claim: Claim,
}

/// Leaves less free space on the disk than the node wants to reserve.
async fn fill(cx: &FaultContext, rng: &mut Rng) -> Result<Filled, InjectionError> {
    let (node, claim) = one(cx, rng).await?;
    let filling = node.clone();
    let filled = tokio::task::spawn_blocking(move || {
        let disk = filling.disk.as_ref().context("a disk of its own")?;
        disk.fill()
    });
    filled.await.context("filling the disk")??;
    Ok(Filled {
        node,
        filled_ms: cx.world.begun.elapsed_ms(),
        _claim: claim,
    })
}

async fn one(cx: &FaultContext, rng: &mut Rng) -> Result<(Arc<Node>, Claim), InjectionError> {
    let who = [Targets::One, Targets::Leader][rng.index(2)];
    let (mut nodes, claim) = choose(cx, who, rng).await?;
    Ok((nodes.remove(0), claim))
}

impl Fault for Filled {
    fn targets(&self) -> Vec<String> {
        vec![self.node.name.clone()]
    }

    fn detail(&self) -> String {
        "disk filled".into()
    }

    /// Filling a disk can take seconds, during which the node must still serve.
    fn disruptions(&self, mut whole: Disruption) -> Vec<Disruption> {
        whole.span.from_ms = self.filled_ms;
        vec![whole]
    }

    fn effect<'a>(&'a mut self, _: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let noticed = wait::within(Duration::from_secs(3), || async {
                self.node.status().await.ok()?.is_disk_low.then_some(())
            });
            noticed.await?;
            Some("the node reports low disk space".into())
        })
    }

    fn heal<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            let disk = self.node.disk.as_ref().context("a disk of its own")?;
            disk.free()?;
            if let Some(status) = self.node.ended() {
                self.node.start(&cx.world)?;
                return Ok(format!(
                    "space freed; the node had exited ({status}) and was restarted"
                ));
            }
            Ok("space freed".into())
        })
    }
}

/// What happens to the syncs of a node.
#[derive(Clone, Copy)]
enum Kind {
    /// Every sync takes longer.
    Slow,
    /// Syncs fail.
    Error,
}

struct Traced {
    kind: Kind,
    node: Arc<Node>,
    inject: String,
    tracer: Tracer,
    _claim: Claim,
}

async fn trace(cx: &FaultContext, rng: &mut Rng, kind: Kind) -> Result<Traced, InjectionError> {
    let (node, claim) = one(cx, rng).await?;
    let inject = match kind {
        Kind::Slow => format!("delay_enter={}", rng.between(20, 400) * 1_000),
        Kind::Error => format!("error=EIO:when={}+", rng.between(1, 20)),
    };
    let tracer = Tracer::attach(cx, &node, &inject).await?;
    Ok(Traced {
        kind,
        node,
        inject,
        tracer,
        _claim: claim,
    })
}

/// An `strace` that delays the syncs of a node, or makes them fail.
pub(super) struct Tracer {
    tracer: Child,
    printed: PathBuf,
}

impl Tracer {
    /// `inject` is the end of strace's option of that name.
    pub(super) async fn attach(cx: &FaultContext, node: &Node, inject: &str) -> Result<Self> {
        let printed = cx.world.options.out.join("logs");
        let printed = printed.join(format!("{}.strace", node.name));
        let pid = node.pid().context("it runs")?.as_raw_nonzero().get();
        let tracer = tokio::process::Command::new("strace")
            .args(["-f", "-qq", "-e", "trace=fsync,fdatasync"])
            .args(["-e", &format!("inject=fsync,fdatasync:{inject}")])
            .args(["-o", text(&printed), "-p", &pid.to_string()])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .context("starting strace")?;
        // Killed before that, strace leaves behind a process with which it tests the kernel. On a
        // busy machine, the node may end before this is seen.
        let reached = wait::within(TIMEOUT, || async {
            (is_traced(pid) || !node.is_running()).then_some(())
        });
        let reached = reached.await;
        reached.with_context(|| format!("strace cannot attach to {}", node.name))?;
        Ok(Self { tracer, printed })
    }

    /// Returns how often strace has printed `text`.
    pub(super) fn count(&self, text: &str) -> usize {
        let printed = std::fs::read_to_string(&self.printed).unwrap_or_default();
        printed.matches(text).count()
    }

    pub(super) async fn detach(&mut self) -> Result<()> {
        // After SIGKILL, the kernel lets all threads of the node continue. After SIGTERM, strace first
        // waits for each of them. If the node is just ending, both would wait forever.
        self.tracer.kill().await.context("stopping strace")
    }
}

fn is_traced(pid: i32) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let mut lines = status.lines();
    let tracer = lines.find_map(|line| line.strip_prefix("TracerPid:"));
    tracer.is_some_and(|tracer| tracer.trim() != "0")
}

impl Fault for Traced {
    fn targets(&self) -> Vec<String> {
        vec![self.node.name.clone()]
    }

    fn detail(&self) -> String {
        format!("fsync and fdatasync: {}", self.inject)
    }

    fn disruptions(&self, mut whole: Disruption) -> Vec<Disruption> {
        if matches!(self.kind, Kind::Slow) {
            whole.kind = FaultKind::Grey;
            whole.down = Vec::new();
        }
        vec![whole]
    }

    fn effect<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let injected = || self.tracer.count("(INJECTED)") + self.tracer.count("(DELAYED)");
            let count = match injected() {
                // Nothing was synced just now.
                0 => {
                    cx.world.knock().await;
                    injected()
                }
                count => count,
            };
            (count > 0).then(|| format!("{count} syncs affected"))
        })
    }

    fn heal<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            self.tracer.detach().await?;
            match self.kind {
                Kind::Slow => Ok("back to normal".into()),
                Kind::Error => self.start_again(cx).await,
            }
        })
    }
}

impl Traced {
    /// After a failed sync the node must not continue: it ends, or its replica has stopped.
    async fn start_again(&self, cx: &FaultContext) -> Result<String> {
        let status = self.node.end().await?;
        self.node.start(&cx.world)?;
        let how = match status.signal() {
            Some(9) => "it was killed".to_owned(),
            _ => format!("it had exited ({status})"),
        };
        Ok(format!("{how}, and was restarted"))
    }
}

pub(super) fn all() -> Vec<Nemesis> {
    let sync = |name, kind| {
        Nemesis::new(name, Class::Disk, move |cx, rng| {
            Box::pin(trace(cx, rng, kind))
        })
        .lasting_ms(3_000, 8_000)
        .requiring(|capabilities, _| capabilities.tracing.clone())
    };
    vec![
        Nemesis::new("disk-full", Class::Disk, |cx, rng| Box::pin(fill(cx, rng)))
            .lasting_ms(3_000, 10_000)
            .requiring(|capabilities, _| capabilities.mounts.clone()),
        sync("disk-slow-sync", Kind::Slow),
        sync("disk-failed-sync", Kind::Error),
    ]
}
