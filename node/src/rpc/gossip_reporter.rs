//! Publishes this node's role, progress and load through gossip.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::edge::nodes::UrlSource;
use gossip::members::NodeReport;
use jobs::{Job, Spec};
use raft::interface::Consistency;
use raft::replica::Replica;
use storage::free_space::Reserve;
use tokio::sync::watch;
use transport::network::PeerId;
use transport::relay::RelayNetwork;
use yin_data::bucket::integrity::Integrity;
use yin_data::disk_space;

use crate::membership::observer::role_name;
use crate::rpc::edge::url_source_name;

/// How often a node reports its state by gossip.
const REPORT_EVERY: Duration = Duration::from_millis(500);

/// The unchanging parts of a node's report in gossip.
pub(crate) struct GossipReporter {
    pub(crate) gossip: gossip::Gossip,
    pub(crate) replica: Replica,
    pub(crate) network: Arc<RelayNetwork>,
    pub(crate) reserve: Arc<Reserve>,
    pub(crate) integrity: Arc<Integrity>,
    pub(crate) load: api::Load,
    pub(crate) http_url: String,
    pub(crate) url_source: UrlSource,
    /// See [`NodeReport::cluster_name`].
    pub(crate) cluster_name: String,
    pub(crate) zone: String,
    pub(crate) is_voteless: bool,
    pub(crate) is_extra_voter: bool,
    /// See [`NodeReport::transcoding_problem`].
    pub(crate) transcoding_problem: String,
    pub(crate) draining: watch::Receiver<bool>,
}

impl GossipReporter {
    pub(crate) fn job(self) -> Box<dyn Job> {
        let spec = Spec::every_node("report-to-gossip").every(REPORT_EVERY);
        let mut round_trips = BTreeMap::new();
        let mut age = 0;
        let mut meter = api::LoadMeter::default();
        spec.run(move || {
            // They always change slightly, and each change reaches every node. So a longer list is updated less often.
            let current = self.round_trips();
            age += 1;
            if age >= current.len() {
                round_trips = current;
                age = 0;
            }
            let load = meter.measure(&self.load);
            let mut report = self.node_report(round_trips.clone(), load);
            let replica = self.replica.clone();
            let gossip = self.gossip.clone();
            async move {
                if report.lacks_writes {
                    // After a restart, such a node has no view at all.
                    let reading = replica.read(Consistency::Local, Duration::ZERO).await;
                    report.lacks_writes = !reading.is_ok_and(|it| !it.is_stalled);
                }
                gossip.report(report);
                Ok(())
            }
        })
    }

    fn node_report(&self, round_trips: BTreeMap<PeerId, Duration>, load: u32) -> NodeReport {
        let status = self.replica.status();
        let in_flight = u32::try_from(self.load.in_flight()).unwrap_or(u32::MAX);
        metrics::gauge!("yin_http_in_flight").set(in_flight);
        NodeReport {
            http_url: self.http_url.clone(),
            http_url_source: url_source_name(self.url_source).to_owned(),
            cluster_name: self.cluster_name.clone(),
            zone: self.zone.clone(),
            role: role_name(status.role, *self.draining.borrow()).to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            applied: status.applied_index,
            load,
            // In whole MiB, so that a log line does not change it.
            disk_free_bytes: disk_space::check(&self.reserve).free_bytes >> 20 << 20,
            is_disk_stalled: self.replica.disk().stall().is_some(),
            is_voteless: self.is_voteless,
            is_extra_voter: self.is_extra_voter,
            // The job refines this.
            lacks_writes: status.is_disk_low,
            lacks_bucket: self.integrity.lacks_bucket(),
            corrupt_files: self.integrity.digest_of_corrupt(),
            transcoding_problem: self.transcoding_problem.clone(),
            round_trips,
            relays: self.network.relays(),
        }
    }

    /// Returns the round trips from this node to the living others.
    fn round_trips(&self) -> BTreeMap<PeerId, Duration> {
        let members = self.gossip.members();
        let members = members.borrow();
        let living = members.values().filter(|member| member.is_alive);
        living
            .filter_map(|member| Some((member.peer, member.round_trip?)))
            .collect()
    }
}
