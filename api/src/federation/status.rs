//! What `yin status` and the metrics report about federation. It derives from the replicated state.
//!
//! Failing hosts are not warnings: the operator cannot repair them, and any stranger could cause one.
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use jobs::{Job, Spec};
use metrics::gauge;
use model::engine::view::View;
use model::federation::{change, delivery, policy, remote, site};
use raft::interface::Consistency;
use raft::replica::Replica;
use serde::{Deserialize, Serialize};

use crate::federation::client;

const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// The number of failing hosts that the text of `yin status` names.
const NAMED_HOSTS_MAX: usize = 3;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FederationStatus {
    is_on: bool,
    /// `None` before the first activation.
    origin: Option<String>,
    /// The changes from the oldest one that some host still needs, and the deletions among them.
    queued_changes: u64,
    undelivered_deletions: u64,
    /// The last error, by host.
    failing_hosts: BTreeMap<String, String>,
}

impl FederationStatus {
    pub async fn read(replica: &Replica) -> Result<Self> {
        let view = replica.read(Consistency::Local, READ_TIMEOUT).await?.view;
        let bounds = change::bounds(&view)?;
        let progress = delivery::progress(&view)?;
        let failing = progress
            .lagging
            .into_iter()
            .filter(|(_, it)| !it.error.is_empty());
        let failing = failing.map(|(name, it)| match name.contains("://") {
            true => (remote::host_of(&name), it.error),
            false => (name, it.error),
        });
        Ok(Self {
            is_on: policy::is_on(&view)?,
            origin: site::stored(&view)?.map(|it| it.origin),
            queued_changes: bounds.next - bounds.first,
            undelivered_deletions: bounds.deletions,
            failing_hosts: failing.collect(),
        })
    }

    pub fn describe(&self) -> String {
        let state = match (&self.origin, self.is_on) {
            (None, false) => return "off".to_owned(),
            (None, true) => return "not started yet: see `yin jobs` on the leader".to_owned(),
            (Some(_), false) => "off, so other servers are not told of deletions".to_owned(),
            (Some(origin), true) => format!("on, as {origin}"),
        };
        let named = self.failing_hosts.iter().take(NAMED_HOSTS_MAX);
        let named = Vec::from_iter(named.map(|(host, error)| format!("; {host}: {error}")));
        format!(
            "{state}; {} queued changes, {} undelivered deletions, {} failing hosts{}",
            self.queued_changes,
            self.undelivered_deletions,
            self.failing_hosts.len(),
            named.concat()
        )
    }
}

/// Returns why this node could not activate federation, if that is pending.
pub fn warning(view: &impl View, public_url: Option<&str>) -> Result<Option<String>> {
    if !policy::is_on(view)? || site::stored(view)?.is_some() {
        return Ok(None);
    }
    let origin = crate::federation::outgoing::origin(public_url, client::allows_private(view)?);
    Ok(origin.err().map(|error| error.to_string()))
}

/// Returns the job that updates the gauges.
pub(crate) fn metrics_job(replica: Replica) -> Box<dyn Job> {
    let spec = Spec::every_node("federation-metrics").every(Duration::from_secs(10));
    spec.run(move || {
        let replica = replica.clone();
        async move {
            let it = FederationStatus::read(&replica).await?;
            gauge!("yin_federation_queued_changes").set(it.queued_changes as f64);
            gauge!("yin_federation_undelivered_deletions").set(it.undelivered_deletions as f64);
            gauge!("yin_federation_failing_hosts").set(it.failing_hosts.len() as f64);
            Ok(())
        }
    })
}
