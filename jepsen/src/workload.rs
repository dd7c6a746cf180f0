//! The workloads: what clients do. Each has its own history and its own checker.
//!
//! Read [`Workload`] first, then [`Load`], which runs all workloads at a given rate. Each workload, such as
//! [`comments`], begins with the guarantee that it tests.
pub(crate) mod accounts;
mod blob;
mod chat;
mod client;
mod comments;
mod events;
mod favorite;
mod favorites;
mod feed;
mod followers;
mod graph;
mod marks;
mod outbox;
mod pace;
mod probes;
mod renditions;
mod session;
mod stage;
mod unique;
mod views;
mod visibility;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use checkers::history::{self, Call, Event, Outcome};
use checkers::rejections;
use checkers::verdict::Verdict;
use futures_util::future::BoxFuture;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::evidence::{RunStart, WorkloadResult};
use crate::record::{self, Progress, Recorder};
use crate::target::Target;
use crate::workload::client::Client;
use crate::workload::pace::Pace;
use crate::workload::stage::WorkloadContext;
use crate::world::World;

pub(crate) struct Options {
    /// The same seed sends the same requests.
    pub(crate) seed: u64,
    /// Clients of each workload.
    pub(crate) clients: usize,
    /// Operations per second over all workloads, even if earlier ones are not done; 0: as many as
    /// possible.
    pub(crate) rate: f64,
    /// A small video to publish.
    pub(crate) clip: Vec<u8>,
    /// Names of the workloads to run; empty: all.
    pub(crate) only: Vec<String>,
    /// The cluster, if workloads may administer it. Without it, "all" excludes [`NEEDING_SETUP`].
    pub(crate) world: Option<Arc<World>>,
    pub(crate) accounts: Arc<accounts::Accounts>,
}

/// A promise that is tested. All clients of the workload share it and its [`Recorder`].
trait Workload: Send + Sync + 'static {
    /// Does one operation of one client, or a few in a row.
    fn step<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, ()>;

    /// Reads everything at the client's node. Returns whether the node responded to it all.
    fn last_reads<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, bool>;
}

/// Creates a workload with its own users and videos.
type Factory = for<'a> fn(&'a WorkloadContext) -> client::Boxed<'a, Result<Arc<dyn Workload>>>;

struct Kind {
    name: &'static str,
    make: Factory,
    /// Its share of the operations.
    weight: u32,
    check: fn(&[Call]) -> Verdict,
}

/// They add up to 1,000. Cheap operations are frequent, uploads and password checks are rare.
const KINDS: &[Kind] = &[
    kind("blob", 10, blob::make, blob::check),
    kind("chat", 117, chat::make, chat::check),
    kind("comments", 120, comments::make, comments::check),
    kind("events", 60, events::make, checkers::ordered_log::check),
    kind("favorite", 90, favorite::make, favorite::check),
    kind("favorites", 120, favorites::make, favorites::check),
    kind("feed", 10, feed::make, feed::check),
    kind("followers", 110, followers::make, followers::check),
    kind("graph", 120, graph::make, graph::check),
    kind("marks", 30, marks::make, marks::check),
    kind(
        "moderation",
        20,
        visibility::make_moderated,
        checkers::visibility::check,
    ),
    kind("outbox", 3, outbox::make, checkers::set_full::check),
    kind("renditions", 6, renditions::make, renditions::check),
    kind("session", 120, session::make, session::check),
    kind("unique", 4, unique::make, unique::check),
    kind("views", 20, views::make, views::check),
    kind(
        "visibility",
        40,
        visibility::make,
        checkers::visibility::check,
    ),
];

/// The workloads that need a moderator, a webhook or ffmpeg.
const NEEDING_SETUP: [&str; 3] = ["moderation", "outbox", "renditions"];

/// The workloads that are not read from a restored backup. Their final reads use positions, streams or deliveries of the
/// original cluster.
const NOT_RESTORED: [&str; 3] = ["events", "outbox", "session"];

const fn kind(
    name: &'static str,
    weight: u32,
    make: Factory,
    check: fn(&[Call]) -> Verdict,
) -> Kind {
    Kind {
        name,
        make,
        weight,
        check,
    }
}

/// The running clients.
pub(crate) struct Load {
    pub(crate) prober: Arc<probes::Prober>,
    running: Vec<Running>,
    pace: Pace,
    progress: Progress,
    target: Target,
    clients: tokio::sync::Mutex<JoinSet<()>>,
}

struct Running {
    name: &'static str,
    workload: Arc<dyn Workload>,
    recorder: Recorder,
}

/// A client that does not end its operation in time is aborted.
const STOP_MAX: Duration = Duration::from_secs(15);

/// The pause between two tries of the last reads.
const RETRY_AFTER: Duration = Duration::from_millis(250);

impl Load {
    /// Makes users and videos on a healthy cluster. Clients then run in the background until
    /// [`Load::stop`].
    pub(crate) async fn start(target: Target, options: Options, begun: RunStart) -> Result<Self> {
        let mut kinds = chosen(&options.only)?;
        if options.world.is_none() && options.only.is_empty() {
            kinds.retain(|kind| !NEEDING_SETUP.contains(&kind.name));
        }
        let progress = Progress::default();
        let stage = WorkloadContext::set(target.clone(), &options)
            .await
            .context("preparing users and videos")?;
        let prober = probes::Prober::new(&stage, begun).await?;
        let mut running = Vec::new();
        for kind in &kinds {
            let made = (kind.make)(&stage).await;
            running.push(Running {
                name: kind.name,
                workload: made.with_context(|| format!("preparing {}", kind.name))?,
                recorder: Recorder::new(begun, progress.clone()),
            });
        }
        let weights = kinds.iter().map(|kind| kind.weight).collect();
        let pace = Pace::new(weights, options.clients, options.rate);
        let mut clients = JoinSet::new();
        clients.spawn(pace.clone().run());
        clients.spawn(prober.clone().run(pace.clone()));
        for (workload, one) in running.iter().enumerate() {
            for number in 0..options.clients {
                let seed = options.seed ^ ((workload * 1_000 + number) as u64) << 32;
                let client = Client::new(target.clone(), one.recorder.clone(), number, seed);
                clients.spawn(drive(
                    Arc::clone(&one.workload),
                    client,
                    pace.clone(),
                    workload,
                ));
            }
        }
        Ok(Self {
            prober,
            running,
            pace,
            progress,
            target,
            clients: tokio::sync::Mutex::new(clients),
        })
    }

    /// Returns how many operations have succeeded.
    pub(crate) fn ok_count(&self) -> u64 {
        self.progress.ok_count()
    }

    /// Returns when the last read (write) succeeded, in nanoseconds of `RunStart`; 0: none has yet.
    pub(crate) fn last_ok_ns(&self, is_write: bool) -> u64 {
        self.progress.last_ok_ns(is_write)
    }

    /// Operations per second; 0: as many as possible.
    pub(crate) fn rate_now(&self) -> f64 {
        self.pace.rate()
    }

    pub(crate) fn set_rate(&self, rate: f64) {
        self.pace.set_rate(rate);
    }

    /// Stops the clients after their current operation, in a limited time.
    pub(crate) async fn stop(&self) {
        self.pace.stop();
        let mut clients = self.clients.lock().await;
        let all = async {
            while let Some(ended) = clients.join_next().await {
                ended.expect("no client panics");
            }
        };
        if tokio::time::timeout(STOP_MAX, all).await.is_err() {
            // Their current operations have no end, so the outcome is unknown.
            clients.shutdown().await;
        }
    }

    /// Reads everything from every node. Returns whether all responded in time. Call it after [`Load::stop`].
    pub(crate) async fn read_all(&self, timeout: Duration) -> bool {
        self.read_from(&self.target, &[], timeout).await
    }

    /// Like [`Load::read_all`], for a cluster that was restored from a backup of the final state.
    pub(crate) async fn read_restored(&self, target: &Target, timeout: Duration) -> bool {
        self.read_from(target, &NOT_RESTORED, timeout).await
    }

    async fn read_from(&self, target: &Target, except: &[&str], timeout: Duration) -> bool {
        let until = Instant::now() + timeout;
        let mut readers = JoinSet::new();
        for one in self.running.iter().filter(|it| !except.contains(&it.name)) {
            for node in 0..target.node_count() {
                let client = Client::at(target.clone(), one.recorder.clone(), node);
                readers.spawn(last_reads(Arc::clone(&one.workload), client, until));
            }
        }
        !readers.join_all().await.contains(&false)
    }

    /// Returns the histories by workload.
    pub(crate) fn take_histories(&self) -> BTreeMap<String, Vec<Event>> {
        let histories = self.running.iter();
        histories
            .map(|one| (one.name.to_owned(), one.recorder.take()))
            .collect()
    }
}

async fn drive(workload: Arc<dyn Workload>, mut client: Client, pace: Pace, lane: usize) {
    // Ends when the pace is stopped.
    while pace.turn(lane).await {
        workload.step(&mut client).await;
    }
}

/// Repeats all reads until the node responds to every one. Returns false if it has not by `until`.
async fn last_reads(workload: Arc<dyn Workload>, mut client: Client, until: Instant) -> bool {
    loop {
        let left = until.saturating_duration_since(Instant::now());
        let read = tokio::time::timeout(left, workload.last_reads(&mut client));
        match read.await {
            Ok(true) => return true,
            Err(_) => return false,
            Ok(false) => tokio::time::sleep(RETRY_AFTER).await,
        }
    }
}

fn chosen(only: &[String]) -> Result<Vec<&'static Kind>> {
    for name in only {
        if !KINDS.iter().any(|kind| kind.name == name) {
            let names: Vec<&str> = KINDS.iter().map(|kind| kind.name).collect();
            bail!("unknown workload {name}; choose from {}", names.join(", "));
        }
    }
    let is_chosen = |kind: &&Kind| only.is_empty() || only.iter().any(|name| name == kind.name);
    Ok(KINDS.iter().filter(is_chosen).collect())
}

/// Returns the number of acknowledged messages to groups; `None` if the run had no groups.
pub(crate) fn group_messages(histories: &BTreeMap<String, Vec<Event>>) -> Option<u64> {
    chat::group::acknowledged(histories.get("chat")?)
}

/// In the order of their names.
pub(crate) fn evaluate(histories: &BTreeMap<String, Vec<Event>>) -> Vec<WorkloadResult> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = histories
            .iter()
            .map(|(name, events)| scope.spawn(move || evaluate_one(name, events)))
            .collect();
        let evaluated = threads.into_iter();
        evaluated
            .map(|thread| thread.join().expect("no checker panics"))
            .collect()
    })
}

fn evaluate_one(name: &str, events: &[Event]) -> WorkloadResult {
    let (calls, broken) = match history::calls(events) {
        Ok(calls) => (calls, None),
        Err(reason) => (
            Vec::new(),
            Some(format!("the harness recorded an invalid history: {reason}")),
        ),
    };
    let count = |outcome| calls.iter().filter(|call| call.outcome == outcome).count();
    let ok = count(Outcome::Ok);
    let kind = KINDS.iter().find(|kind| kind.name == name);
    let verdict = match (kind, broken) {
        (_, Some(reason)) => Verdict::Unknown { reason },
        (None, None) => Verdict::Unknown {
            reason: format!("unknown workload {name}"),
        },
        (Some(_), None) if ok == 0 => Verdict::Unknown {
            reason: "nothing succeeded".into(),
        },
        (Some(kind), None) => (kind.check)(&calls).and(rejections::check(events)),
    };
    WorkloadResult {
        workload: name.to_owned(),
        ok,
        failed: count(Outcome::Fail),
        unknown: count(Outcome::Unknown),
        verdict,
    }
}

/// Writes each history as JSON lines and as EDN.
pub(crate) fn write(dir: &Path, histories: &BTreeMap<String, Vec<Event>>) -> Result<()> {
    let dir = dir.join("histories");
    std::fs::create_dir_all(&dir).with_context(|| format!("creating {}", dir.display()))?;
    for (name, events) in histories {
        record::write(&dir.join(format!("{name}.jsonl")), events)?;
        let path = dir.join(format!("{name}.edn"));
        let edn = match name.as_str() {
            "chat" => crate::edn::list_append(events, chat::SHOWN_MAX),
            _ => crate::edn::history(events),
        };
        std::fs::write(&path, edn).with_context(|| format!("writing {}", path.display()))?;
    }
    Ok(())
}
