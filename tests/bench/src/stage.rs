//! All servers of a run and the data in them.
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use load::{Node, Sizes, World};

use crate::Run;
use crate::baseline::EtcdSite;
use crate::baseline::etcd::{self, Etcd, RequestKind};
use crate::baseline::stack::{PACKAGES, Programs, Stack};
use crate::binary::Binary;
use crate::case::{self, Target};
use crate::cluster::{Cluster, RAISED};
use crate::meter::{Disk, Log, Servers, datagram_rate, resident_bytes};
use crate::progress::Bars;

/// Enough for large batches in the log, and not more uploads than a node accepts at once.
const LOAD_CONNECTIONS: usize = 64;
/// Enough names for concurrent logins of different users.
const LOGIN_NAMES: usize = 64;
/// The time for which the datagrams of idle clusters are counted.
const IDLE_PERIOD: Duration = Duration::from_secs(3);

pub(crate) struct Stage {
    pub(crate) current: YinSite,
    before: Option<YinSite>,
    /// What one idle cluster sends, if there are two; otherwise 0.
    idle_datagrams_per_second: f64,
    pub(crate) disk: Disk,
    etcd: Option<EtcdSite>,
    /// `None` also when no case needs it.
    pub(crate) stack: Option<Stack>,
    /// The program that is not installed, if any.
    pub(crate) stack_lacks: Option<&'static str>,
}

/// The cluster of one build, and its data.
pub(crate) struct YinSite {
    pub(crate) cluster: Cluster,
    pub(crate) world: Arc<World>,
    pub(crate) starts: Starts,
}

/// Start times, and the memory of an idle node.
#[derive(Clone, Copy, Debug, serde::Serialize)]
pub(crate) struct Starts {
    /// From the start of the first node's process, on an empty directory, until it was ready.
    pub(crate) empty_ms: f64,
    /// The same for all nodes at once, with the data loaded.
    pub(crate) full_ms: f64,
    /// Resident memory of the largest node right after that.
    pub(crate) idle_bytes: u64,
}

impl YinSite {
    fn start(run: &Run, binary: &Binary, dir: &Path, logs: &Path) -> Result<Self> {
        let sizes = sizes(run);
        eprintln!(
            "data: {} users, {} videos, {} likes, {} follows (SCALE={})",
            sizes.users, sizes.videos, sizes.likes, sizes.follows, run.scale
        );
        eprintln!(
            "{} nodes of {}; raised limits: {RAISED}",
            run.nodes,
            binary.yin.display()
        );
        let mut cluster = binary.bootstrap("cluster", dir, logs, run.nodes)?;
        let nodes = cluster.nodes();
        let bars = Bars::default();
        let world = World::load(
            &nodes[..1],
            LOAD_CONNECTIONS,
            sizes,
            &prefix()?,
            load::CLIP.into(),
            &bars,
        );
        bars.end();
        let mut world = world.context("loading data")?;
        world
            .add_extras(&nodes[..1])
            .context("adding blocks and descriptions")?;
        eprintln!(
            "all nodes have applied the data after {:.1} s",
            cluster.complete()?.as_secs_f64()
        );
        let full = cluster.restart_for_production()?;
        let resident = cluster.pids().into_iter().filter_map(resident_bytes);
        let starts = Starts {
            empty_ms: ms(cluster.first_start),
            full_ms: ms(full),
            idle_bytes: resident.max().unwrap_or_default(),
        };
        cluster.await_indexes()?;
        let alone = Arc::get_mut(&mut world).context("nobody else has the world yet")?;
        alone
            .enrol(&nodes, LOGIN_NAMES)
            .context("registering users for logins")?;
        Ok(Self {
            cluster,
            world,
            starts,
        })
    }
}

impl Stage {
    pub(crate) fn set(run: &Run, binaries: &[Binary], dir: &Path, logs: &Path) -> Result<Self> {
        let mut sites = binaries.iter().map(|it| YinSite::start(run, it, dir, logs));
        let programs = find_stack();
        let wanted = programs.as_ref().ok().filter(|_| case::has_stack(run));
        Ok(Self {
            current: sites.next().context("no binary")??,
            before: sites.next().transpose()?,
            idle_datagrams_per_second: 0.0,
            disk: Disk::of(dir)?,
            etcd: if case::has_etcd(run) {
                start_etcd(dir, logs)?
            } else {
                None
            },
            stack: start_stack(wanted, sizes(run), dir, logs)?,
            stack_lacks: programs.as_ref().err().copied(),
        })
    }

    /// Measures what an idle cluster sends, since the kernel counts the datagrams of both together.
    pub(crate) fn measure_idle(&mut self) -> Result<()> {
        if self.before.is_some() {
            let rate = datagram_rate(IDLE_PERIOD)? / 2.0;
            eprintln!("an idle cluster sends {rate:.0} datagrams a second");
            self.idle_datagrams_per_second = rate;
        }
        Ok(())
    }

    /// Returns the site of `--before` for [`Target::Before`], and otherwise that of `--yin`.
    pub(crate) fn site(&self, target: Target) -> &YinSite {
        if target == Target::Before {
            self.before.as_ref().expect("only --before adds such cases")
        } else {
            &self.current
        }
    }

    pub(crate) fn has_etcd(&self) -> bool {
        self.etcd.is_some()
    }

    /// Returns the nodes that speak HTTP/1.1.
    pub(crate) fn nodes(&self, target: Target) -> Vec<Node> {
        match target {
            Target::Cluster | Target::Before => self.site(target).cluster.nodes(),
            Target::Stack => {
                let stack = self.stack.as_ref();
                let nodes = stack.map(|stack| stack.site.nodes.clone());
                nodes.unwrap_or_default()
            }
            Target::Etcd => Vec::new(),
        }
    }

    pub(crate) fn etcd_addresses(&self) -> Vec<SocketAddr> {
        let site = self.etcd.as_ref();
        site.map(|site| site.addresses.clone()).unwrap_or_default()
    }

    pub(crate) fn servers(&self, target: Target) -> Servers {
        match target {
            Target::Cluster | Target::Before => {
                let mut servers = self.site(target).cluster.servers();
                if let Some(rate) = &mut servers.other_datagrams_per_second {
                    *rate = self.idle_datagrams_per_second;
                }
                servers
            }
            Target::Stack => Servers {
                pids: self.stack.iter().flat_map(|it| it.site.pids()).collect(),
                ..Servers::default()
            },
            Target::Etcd => Servers {
                pids: self.etcd.iter().flat_map(EtcdSite::pids).collect(),
                logs: self.etcd_addresses().into_iter().map(Log::Etcd).collect(),
                other_datagrams_per_second: None,
            },
        }
    }
}

fn start_etcd(dir: &Path, logs: &Path) -> Result<Option<EtcdSite>> {
    let Some(program) = etcd::program() else {
        eprintln!(
            "etcd is not installed: no comparison with it (apt-get install etcd-server, or \
             ETCD=PATH)"
        );
        return Ok(None);
    };
    let (addresses, processes) = etcd::start(&program, dir, logs)?;
    let site = EtcdSite {
        addresses,
        processes,
    };
    Etcd::new(&site.addresses, RequestKind::Put).fill()?;
    Ok(Some(site))
}

fn find_stack() -> Result<Programs, &'static str> {
    let programs = Programs::find();
    if let Err(lacking) = programs {
        eprintln!(
            "{lacking} is not installed: no comparison with MariaDB and Redis ({PACKAGES}, or \
             MARIADBD=PATH and REDIS=PATH)"
        );
    }
    programs
}

fn start_stack(
    programs: Option<&Programs>,
    sizes: Sizes,
    dir: &Path,
    logs: &Path,
) -> Result<Option<Stack>> {
    let Some(programs) = programs else {
        return Ok(None);
    };
    let bars = Bars::default();
    let started = Stack::start(programs, sizes, dir, logs, &bars);
    bars.end();
    started.map(Some)
}

/// The full size is 10,000 users, 50,000 videos, 1 M likes and 500,000 follows. Chats need two
/// users per connection. Unless the scale is 0, there are at least two pages of videos.
#[allow(
    clippy::cast_possible_truncation,
    reason = "a factor times a count: rounding is fine"
)]
fn sizes(run: &Run) -> Sizes {
    let scaled = |full: f64| (full * run.scale) as usize;
    let chatting = run.connections.iter().max().map_or(2, |most| 2 * most);
    let two_pages = if run.scale > 0.0 { 60 } else { 2 };
    Sizes {
        users: scaled(10_000.0).max(chatting),
        videos: scaled(50_000.0).max(two_pages),
        likes: scaled(1_000_000.0) as u64,
        follows: scaled(500_000.0) as u64,
    }
}

/// Returns a random prefix, so that a second run on the same servers finds no names taken.
fn prefix() -> Result<String> {
    let chance = getrandom::u32().context("the system gives no randomness")?;
    Ok(format!("b{chance:08x}"))
}

fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}
