//! Gauges that describe the cluster as this node sees it. They are updated on each scrape.
use metrics::gauge;
use model::id::NodeId;
use transport::network::PeerId;
use yin_data::disk_space;

use crate::admin::context::AdminContext;

impl AdminContext {
    /// Updates the gauges of the replica, the members and the disk.
    pub(crate) fn update_gauges(&self) {
        gauge!("yin_node_info", "node" => self.me.0.to_string()).set(1.0);
        self.replica.report();
        let status = self.replica.status();
        let members = self.members.borrow().clone();
        let all = status.addresses.keys();
        let alive = all.clone().filter(|it| self.is_alive(**it, &members));
        let all = all.count();
        let alive = alive.count();
        gauge!("yin_cluster_members", "state" => "alive").set(alive as f64);
        gauge!("yin_cluster_members", "state" => "dead").set((all - alive) as f64);
        let voters = status.voters.iter();
        let voters_alive = voters.filter(|it| self.is_alive(**it, &members)).count();
        gauge!("yin_cluster_voters_alive").set(voters_alive as f64);
        for member in members.values().filter(|it| it.peer != PeerId(self.me.0)) {
            // NaN for a dead node: its last value would suggest that it still responds.
            let time = member.round_trip.filter(|_| member.is_alive);
            let time = time.map_or(f64::NAN, |time| time.as_secs_f64());
            let peer = member.peer.to_string();
            gauge!("yin_peer_round_trip_seconds", "peer" => peer.clone()).set(time);
            let both = [self.me, NodeId(member.peer.0)];
            let do_vote = both.iter().all(|node| status.voters.contains(node));
            gauge!("yin_peer_is_fellow_voter", "peer" => peer).set(u8::from(do_vote));
        }
        let settings = self.settings.used().revision.unwrap_or(0);
        gauge!("yin_settings_revision").set(settings as f64);
        for breaker in self.breakers() {
            breaker.report();
        }
        let has_bucket = self.bucket.problem().is_none();
        gauge!("yin_bucket_usable").set(u8::from(has_bucket));
        let free = disk_space::check(&self.reserve).free_bytes;
        gauge!("yin_disk_free_bytes").set(free as f64);
        gauge!("yin_disk_reserve_bytes").set(self.reserve.bytes() as f64);
    }
}
