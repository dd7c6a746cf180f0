//! The handlers for `yin status` and `yin members`, and the warnings that they report.
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::federation::status::FederationStatus;
use api::views::ViewStatus;
use api_video::delivery::cache::MediaCache;
use axum::Json;
use axum::extract::State;
use gossip::members::{MemberList, MemberView, NodeReport};
use model::id::NodeId;
use raft::role_reason;
use storage::breaker::BreakerStatus;
use transport::network::PeerId;
use transport::socket::REQUIRED_MTU;
use yin_data::directory::{is_intact, repair_advice};
use yin_data::disk_space;

use crate::admin::context::{AdminContext, AdminState, ReadyNode};
use crate::admin::protocol::{MemberInfo, StatusResponse};
use crate::admin::{
    availability, blobs, clocks, community, down_nodes, erasure, memory, roles, views,
};
use crate::membership::feature_level;
use crate::membership::observer::{STUCK_AFTER, role_name};

/// Gossip needs about three rounds to find that a peer is alive.
const GOSSIP_WAIT: Duration = Duration::from_secs(3);

/// Returns the members and the nodes in gossip, except `retired` ones that are down. Gossip forgets a dead node
/// after 15 minutes, but its vote still counts.
pub(crate) fn present(admin: &AdminContext, retired: &BTreeSet<NodeId>) -> MemberList {
    let mut members = MemberList::clone(&admin.members.borrow());
    for (node, address) in admin.replica.status().addresses {
        let peer = PeerId(node.0);
        members.entry(peer).or_insert_with(|| MemberView {
            peer,
            address,
            is_alive: node == admin.me,
            report: NodeReport::default(),
            round_trip: None,
        });
    }
    members.retain(|peer, member| member.is_alive || !retired.contains(&NodeId(peer.0)));
    members
}

/// Returns the result of a read, or the default while this node cannot read its state.
pub(crate) async fn if_readable<T: Default>(reading: impl Future<Output = anyhow::Result<T>>) -> T {
    reading.await.unwrap_or_else(|error| {
        tracing::debug!(
            error = format!("{error:#}"),
            "reading the state of the cluster"
        );
        T::default()
    })
}

pub(crate) async fn show(
    State(state): State<AdminState>,
    ReadyNode(admin): ReadyNode,
) -> Json<StatusResponse> {
    wait_for_gossip(&admin).await;
    let status = admin.replica.status();
    let standing = if_readable(admin.observer.standing()).await;
    let members = present(&admin, &standing.retired);
    let voters_alive = count_working(&admin, &status.voters, &members);
    let disk = disk_space::check(&admin.reserve);
    let survey = admin.replica.survey();
    let options = admin.settings.used().backup.clone();
    let backups = if_readable(admin.backups.health(&admin.replica, &options)).await;
    let staleness = api::staleness(&admin.replica).await;
    let suggestions = suggestions(&admin).await;
    let federation = if_readable(FederationStatus::read(&admin.replica)).await;
    let views = views::status(&state).await;
    let reasons = role_reason::explain(&standing).into_iter();
    let mut shape = StatusResponse {
        cluster_id: admin.cluster_id.clone(),
        node: admin.me.0,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        role: role_name(status.role, *admin.draining.borrow()).to_owned(),
        leader: roles::living_leader(status.leader, &members, staleness).map(|id| id.0),
        term: status.term,
        last_log_index: status.last_log_index,
        committed_index: status.committed_index,
        applied_index: status.applied_index,
        snapshot_index: status.snapshot_index,
        purged_index: status.purged_index,
        staleness_ms: staleness.and_then(|it| it.as_millis().try_into().ok()),
        voters: status.voters.iter().map(|id| id.0).collect(),
        learners: status.learners.iter().map(|id| id.0).collect(),
        roles: reasons.map(|(node, reason)| (node.0, reason)).collect(),
        voters_changing: status.is_changing,
        voters_alive,
        failures_left: failures_left(voters_alive, status.voters.len()),
        disk_free_bytes: disk.free_bytes,
        is_disk_low: disk.is_low,
        memory: memory::status(&admin),
        views,
        media_cache: admin.cache.as_ref().map(MediaCache::stats),
        video_location: admin.bucket.location(),
        bucket_problem: admin.bucket.problem(),
        breakers: breaker_states(&admin),
        ffmpeg: ffmpeg(&admin),
        ffmpeg_problem: admin.cover_worker.ffmpeg_problem.clone(),
        automatic_captions: automatic_captions(&admin),
        federation,
        stopped: status.stopped.clone(),
        warnings: Vec::new(),
        suggestions,
        // The survey is some seconds old, and a new cluster has none yet.
        level: admin.replica.level().unwrap_or(survey.level),
        level_waits_for: survey.waits_for().iter().map(|id| id.0).collect(),
        backup: backups.latest,
        restorable: backups.restorable,
        encrypts_backups: Some(admin.backups.access.backup.key_file.is_some()),
        page: state.page_address(&admin.address),
    };
    let mut warnings = warnings_of_cluster(&shape, &members);
    warnings.extend(warnings_of_replication(&admin));
    warnings.extend(backups.warnings);
    warnings.extend(warnings_of_jobs(&admin, &members).await);
    warnings.extend(availability::failures_of_others(&state, &admin).await);
    warnings.extend(clocks::warnings(&survey));
    warnings.extend(views.as_ref().and_then(views::warning_of_cluster));
    let bucket_problem = shape.bucket_problem.clone();
    warnings.extend(warnings_of_node(&state, &admin, bucket_problem, views));
    warnings.extend(warnings_of_configuration(&state, &admin).await);
    shape.warnings = warnings;
    Json(shape)
}

/// Warns of keys and settings that are not in use as intended.
async fn warnings_of_configuration(state: &AdminState, admin: &AdminContext) -> Vec<String> {
    let mut warnings = warnings_of_keys(admin).await;
    warnings.extend(if_readable(availability::setting_warnings(state, admin)).await);
    warnings.extend(if_readable(community::warning(&admin.replica)).await);
    warnings
}

/// Waits briefly if a quorum has just confirmed this node's state, but gossip knows too few living voters. That is so
/// after a start, and must not be reported as a lost quorum.
async fn wait_for_gossip(admin: &AdminContext) {
    let staleness = api::staleness(&admin.replica).await;
    if staleness.is_none_or(|it| it >= roles::CONTACT_RECENT) {
        return;
    }
    let voters = admin.replica.status().voters;
    let mut members = admin.members.clone();
    let has_majority = members.wait_for(|members| {
        let alive = voters.iter().filter(|it| admin.is_alive(**it, members));
        failures_left(alive.count(), voters.len()) >= 0
    });
    if tokio::time::timeout(GOSSIP_WAIT, has_majority)
        .await
        .is_err()
    {
        tracing::debug!("gossip knows no majority, although the leader has one");
    }
}

/// Warns of erasures and conversions that cannot complete.
async fn warnings_of_jobs(admin: &AdminContext, members: &MemberList) -> Vec<String> {
    let mut warnings = if_readable(erasure::warnings(&admin.replica, &admin.settings)).await;
    warnings.extend(if_readable(super::media::warning(&admin.replica, members)).await);
    warnings
}

async fn suggestions(admin: &AdminContext) -> Vec<String> {
    // A node that waits for the upgrade has not read the cluster's settings.
    if feature_level::obstacle(&admin.replica).is_some() {
        return Vec::new();
    }
    let mut suggestions = if_readable(community::suggestions(&admin.replica)).await;
    suggestions.extend(blobs::suggestions(admin));
    suggestions.extend(admin.budget.media_problem.clone());
    suggestions.extend(api::bbr_advice());
    suggestions.extend(crate::config::variables::notes());
    suggestions
}

fn failures_left(alive: usize, voters: usize) -> i64 {
    let signed = |count| i64::try_from(count).unwrap_or(0);
    signed(alive) - signed(voters / 2 + 1)
}

fn breaker_states(admin: &AdminContext) -> BTreeMap<String, String> {
    let breakers = admin.breakers();
    let states = breakers.map(|it| (it.name().to_owned(), it.status().name().to_owned()));
    states.collect()
}

fn ffmpeg(admin: &AdminContext) -> Option<String> {
    let path = admin.cover_worker.ffmpeg.as_ref()?;
    Some(path.display().to_string())
}

fn automatic_captions(admin: &AdminContext) -> String {
    match &admin.cover_worker.whisper {
        Ok(it) if it.lacks_avx2 => format!(
            "{} lacks AVX2, so it is about ten times slower: build whisper.cpp on this machine",
            it.path().display()
        ),
        Ok(it) => it.path().display().to_string(),
        Err(problem) => format!("off on this node: {problem}"),
    }
}

/// Counts the `nodes` that run, and whose disks respond.
fn count_working(admin: &AdminContext, nodes: &[NodeId], members: &MemberList) -> usize {
    let stalled = stalled(members);
    let works = |node: &&NodeId| admin.is_alive(**node, members) && !stalled.contains(&node.0);
    nodes.iter().filter(works).count()
}

/// Returns the running nodes whose disks do not respond.
fn stalled(members: &MemberList) -> Vec<u64> {
    let running = members.values().filter(|it| it.is_alive);
    let stalled = running.filter(|it| it.report.is_disk_stalled);
    stalled.map(|it| it.peer.0).collect()
}

fn warning_of_stall(node: u64) -> String {
    format!(
        "the disk of node {node} does not respond, so that node rejects writes and uploads: check `sudo dmesg` \
         there, and replace the disk if it has failed"
    )
}

/// Returns the warnings about the cluster, most urgent first.
fn warnings_of_cluster(status: &StatusResponse, members: &MemberList) -> Vec<String> {
    let others = stalled(members).into_iter().filter(|it| *it != status.node);
    let mut warnings = Vec::from_iter(others.map(warning_of_stall));
    warnings.extend(warnings_of_buckets(status.node, members));
    if status.voters_alive == 0 && status.learners.contains(&status.node) {
        warnings.push(format!(
            "this learner reaches no voter, so it has no quorum: check its own network connection, and that outgoing \
             UDP is allowed, with {REQUIRED_MTU}. Then run `yin status` on a voter"
        ));
        return warnings;
    }
    if status.leader.is_none() {
        warnings.push(
            "no leader is known, so writes are blocked: `yin members` shows which nodes are down"
                .to_owned(),
        );
    }
    match status.failures_left {
        // A sole voter with a stalled disk has no other voters to restart.
        _ if status.voters.len() == 1 && status.voters.contains(&status.node) => {}
        ..0 => warnings.push(format!(
            "there is no quorum, so writes are blocked. If the other voters are running, check that UDP passes \
             between the nodes, with {REQUIRED_MTU}. Otherwise restart them or, if they are permanently lost, run \
             `yin recover` on this node"
        )),
        // This is normal for a healthy cluster of one or two voters.
        0 if status.voters_alive < status.voters.len() => warnings.push(
            "one more voter failure would stop all writes: `yin members` shows which nodes are down"
                .to_owned(),
        ),
        0.. => {}
    }
    warnings.extend(down_nodes::warnings(status, members));
    warnings.extend(warnings_of_links(members));
    warnings
}

/// Names the other running nodes that lack the site's bucket. This node has its own warning, with the cause.
fn warnings_of_buckets(me: u64, members: &MemberList) -> impl Iterator<Item = String> {
    let others = members.values().filter(move |it| it.peer.0 != me);
    let lacking = others.filter(|it| it.is_alive && it.report.lacks_bucket);
    lacking.map(|it| {
        format!(
            "node {} accepts no uploads or media jobs, because its bucket is not confirmed as the site's: run `yin \
             status` there",
            it.peer
        )
    })
}

fn warnings_of_replication(admin: &AdminContext) -> impl Iterator<Item = String> {
    admin.observer.stuck().into_iter().map(|node| {
        format!(
            "node {node} is running, but has received no log for more than {} s, so its clients cannot write: unless \
             it is copying a snapshot, check that UDP passes between it and every voter, with {REQUIRED_MTU}",
            STUCK_AFTER.as_secs()
        )
    })
}

/// Names each broken link between two running nodes once, whichever of them reports it.
fn warnings_of_links(members: &MemberList) -> Vec<String> {
    let mut links = BTreeMap::new();
    for member in members.values().filter(|it| it.is_alive) {
        for (&peer, relay) in &member.report.relays {
            if members.get(&peer).is_some_and(|it| it.is_alive) {
                links.insert((member.peer.min(peer), member.peer.max(peer)), relay);
            }
        }
    }
    let warnings = links.iter().map(|((one, other), relay)| {
        format!(
            "the link between node {one} and node {other} is broken, so node {relay} relays their requests: check \
             that UDP passes in both directions between {} and {}, with {REQUIRED_MTU}",
            members[one].address, members[other].address
        )
    });
    warnings.collect()
}

/// Returns the warnings about this node. The operator page shows those of all nodes.
///
/// The caller reads `bucket_problem` and `views`, so that a response which also has them as fields is consistent.
pub(crate) fn warnings_of_node(
    state: &AdminState,
    admin: &AdminContext,
    bucket_problem: Option<String>,
    views: Option<ViewStatus>,
) -> Vec<String> {
    let status = admin.replica.status();
    let data = admin.directory.path().display();
    let stall = admin.replica.disk().stall();
    let mut warnings = Vec::from_iter(feature_level::obstacle(&admin.replica));
    warnings.extend(stall.map(|_| warning_of_stall(admin.me.0)));
    if let Some(reason) = &status.stopped {
        warnings.push(format!(
            "this replica has stopped: {reason}. See `yin logs --level error`"
        ));
    }
    let open = admin
        .breakers()
        .filter(|it| it.status() == BreakerStatus::Open);
    warnings.extend(open.map(|it| {
        format!(
            "the {} is too slow, so its circuit breaker is open: requests that need it fail immediately until a \
             trial request succeeds. `yin trace` shows their latency",
            it.name()
        )
    }));
    let is_low = disk_space::check(&admin.reserve).is_low;
    warnings.extend(admin.disks.warning(is_low, admin.bucket.is_local()));
    if admin.cache.is_none() {
        warnings.push(format!(
            "the media cache could not be opened: run `rm -r {data}/cache` and restart this node"
        ));
    }
    if let Some(error) = admin.network.low_mtu() {
        warnings.push(format!("this node cannot send large packets: {error}"));
    }
    warnings.extend(admin.misplaced.borrow().clone());
    let rejected = status.rejected.iter();
    warnings.extend(
        rejected
            .map(|what| format!("this node's disk has read errors: {what}. Check `sudo dmesg`")),
    );
    warnings.extend(availability::maintenance_failure(admin));
    warnings.extend(warnings_of_corruption(admin));
    warnings.extend(bucket_problem);
    warnings.extend(blobs::warnings(admin));
    warnings.extend(super::jobs::warnings(&admin.jobs.statuses()));
    warnings.extend(admin.https.iter().flat_map(api::Https::warnings));
    warnings.extend(admin.oidc.iter().flat_map(|it| it.warnings()));
    warnings.extend(memory::warnings(state, admin));
    warnings.extend(views.as_ref().and_then(views::warning_of_node));
    let explained = warnings
        .into_iter()
        .map(yin_data::permissions::with_user_id);
    explained.collect()
}

async fn warnings_of_keys(admin: &AdminContext) -> Vec<String> {
    let mut warnings = Vec::from_iter(if_readable(warning_of_seal_key(admin)).await);
    warnings.extend(if_readable(super::rotation::warning(admin)).await);
    warnings
}

/// A single node has the only copy of this key.
async fn warning_of_seal_key(admin: &AdminContext) -> anyhow::Result<Option<String>> {
    if admin.replica.status().addresses.len() != 1 {
        return Ok(None);
    }
    let view = admin.scrub.source.read_local().await?.view;
    let checked = admin.directory.check_seal_key(&view);
    let advice = repair_advice(admin.directory.path());
    Ok(checked.err().map(|error| {
        let cause = error.downcast_ref::<std::io::Error>();
        if cause.is_some_and(|it| it.raw_os_error() != Some(libc::EIO)) {
            format!("{error:#}")
        } else {
            format!("{error:#}: stop the node, and {advice}")
        }
    }))
}

/// Warns about corrupt data that was set aside. It uses disk space until an operator deletes it.
fn warnings_of_corruption(admin: &AdminContext) -> Vec<String> {
    match admin.directory.kept_corruption() {
        Ok(kept) => kept
            .iter()
            .filter(|path| !matches!(is_intact(path), Ok(true)))
            .map(|path| {
                let path = path.display();
                format!("corrupt data was kept for analysis: once the site works, `rm -r {path}` frees its disk space")
            })
            .collect(),
        Err(error) => vec![format!("{error:#}")],
    }
}

pub(crate) async fn members(ReadyNode(admin): ReadyNode) -> Json<Vec<MemberInfo>> {
    let retired = if_readable(admin.observer.retired()).await;
    let members = present(&admin, &retired);
    let survey = admin.replica.survey();
    let status = admin.replica.status();
    let shapes = members
        .values()
        .map(|member| MemberInfo {
            node: member.peer.0,
            is_alive: member.is_alive,
            role: roles::name(member, status.leader, &status.voters, &status.learners).to_owned(),
            cluster_address: member.address.to_string(),
            http_url: member.report.http_url.clone(),
            zone: member.report.zone.clone(),
            version: member.report.version.clone(),
            applied: member.report.applied,
            load: member.report.load,
            disk_free_bytes: member.report.disk_free_bytes,
            round_trip_ms: member.round_trip.map(|rtt| rtt.as_secs_f64() * 1_000.0),
            clock_offset_ms: survey
                .members
                .get(&NodeId(member.peer.0))
                .map(|seen| seen.ahead_ms),
        })
        .collect();
    Json(shapes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broken_link_between_running_nodes_is_named_once() {
        let members = [(1, 2), (2, 1), (3, 4), (4, 1)].map(|(id, cut_from)| {
            let member = MemberView {
                peer: PeerId(id),
                address: transport::memory::address_of(PeerId(id)),
                is_alive: id != 4,
                report: NodeReport {
                    relays: [(PeerId(cut_from), PeerId(5))].into(),
                    ..NodeReport::default()
                },
                round_trip: None,
            };
            (member.peer, member)
        });
        let warnings = warnings_of_links(&members.into());
        assert_eq!(warnings.len(), 1, "{warnings:?}");
        assert!(warnings[0].contains("node 1 and node 2 is broken, so node 5 relays"));
    }
}
