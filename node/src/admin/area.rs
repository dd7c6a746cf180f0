//! This node's part of the admin area in the web app, and the leader's job that alerts admins to new warnings.
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use api::operator::{CommunitySetting, NodeSummary, Operator, SiteHealth};
use axum::Json;
use axum::extract::State;
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use model::moderation::admin::{self, ReportWarnings};
use model::time::Timestamp;
use raft::interface::Consistency;

use crate::admin::context::{AdminContext, AdminState, ReadyNode};
use crate::admin::page::{overview, report};
use crate::admin::{roles, status};
use crate::config::cluster_settings::{COMMUNITY, SETTINGS, specs};

const TIMEOUT: Duration = Duration::from_secs(10);
/// A warning must last this long before admins are alerted, so a restart alerts nobody.
const CHECK_EVERY: Duration = Duration::from_mins(1);

/// Answers the queries of the admin area.
pub(crate) struct AdminArea {
    pub(crate) state: AdminState,
    pub(crate) admin: AdminContext,
}

struct AlertAdmins {
    area: Arc<AdminArea>,
    /// The topics of the previous run.
    previous: BTreeSet<u64>,
}

impl AdminArea {
    /// Returns the job that alerts admins.
    pub(crate) fn job(self: Arc<Self>) -> Box<dyn Job> {
        Box::new(AlertAdmins {
            area: self,
            previous: BTreeSet::new(),
        })
    }
}

impl Operator for AdminArea {
    fn settings(&self) -> Vec<CommunitySetting> {
        let own = self.admin.settings.own();
        let mut all = Vec::new();
        for (group, names) in COMMUNITY {
            for &spec in names
                .iter()
                .filter_map(|name| specs().find(|it| it.name == *name))
            {
                let default = match SETTINGS.iter().find(|row| row.spec.name == spec.name) {
                    Some(row) => own.value(row),
                    None => spec.default.unwrap_or_default().to_owned(),
                };
                all.push(CommunitySetting {
                    spec,
                    group,
                    default,
                });
            }
        }
        all
    }

    fn nodes(&self) -> BoxFuture<'_, Vec<NodeSummary>> {
        Box::pin(async move {
            let Json(members) = status::members(ReadyNode(self.admin.clone())).await;
            let nodes = members.iter().map(|it| NodeSummary {
                id: it.node,
                zone: it.zone.clone(),
                role: it.role.clone(),
                is_alive: it.is_alive,
                lag: roles::lag(it, &members),
                is_current: it.node == self.admin.me.0,
            });
            nodes.collect()
        })
    }

    fn health(&self) -> BoxFuture<'_, SiteHealth> {
        Box::pin(async move {
            let admin = &self.admin;
            let (Json(status), others) = tokio::join!(
                status::show(State(self.state.clone()), ReadyNode(admin.clone())),
                report::of_others(admin),
            );
            let own = report::PageReport {
                warnings: status::warnings_of_node(
                    &self.state,
                    admin,
                    admin.bucket.problem(),
                    status.views,
                ),
                ..report::PageReport::default()
            };
            // The status has this node's warnings too, perhaps with other numbers.
            let own_topics = BTreeSet::from_iter(own.warnings.iter().map(|it| topic(it)));
            let mut of_cluster = status.warnings;
            of_cluster.retain(|it| !own_topics.contains(&topic(it)));
            let others = others
                .into_iter()
                .filter_map(|(node, it)| Some((node, it?)));
            let reports = others.chain([(admin.me.0, own)]).collect();
            let warnings = overview::warnings(&of_cluster, &reports).into_iter();
            SiteHealth {
                warnings: warnings.map(|it| (it.text, it.nodes)).collect(),
                disk_free_bytes: status.disk_free_bytes,
                last_backup: status.backup.map(|it| Timestamp(it.made_ms)),
                ffmpeg_problem: status.ffmpeg_problem,
            }
        })
    }
}

impl Job for AlertAdmins {
    fn spec(&self) -> Spec {
        Spec::leader("alert-admins").every(CHECK_EVERY)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let replica = &self.area.admin.replica;
            if !admin::has_admin(&replica.read(Consistency::Local, TIMEOUT).await?.view)? {
                return Ok(Progress::Done);
            }
            let warnings = self.area.health().await.warnings;
            let current = BTreeSet::from_iter(warnings.iter().map(|(text, _)| topic(text)));
            let topics = current.intersection(&self.previous).copied().collect();
            self.previous = current;
            let report = ReportWarnings { topics };
            if report.is_due(&replica.read(Consistency::Local, TIMEOUT).await?.view)? {
                replica.propose(report.into(), TIMEOUT).await?;
            }
            Ok(Progress::Done)
        })
    }
}

/// Identifies a warning while its numbers and details change: it hashes the letters of its first clause.
fn topic(warning: &str) -> u64 {
    let clause = warning.split(": ").flat_map(|it| it.split(". ")).next();
    let letters = clause
        .unwrap_or_default()
        .bytes()
        .filter(u8::is_ascii_alphabetic);
    letters.fold(0, |hash, letter| {
        hash.wrapping_mul(31).wrapping_add(letter.into())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_is_new_when_it_gets_worse_but_not_when_its_numbers_change() {
        let [first, later, worse] = [
            "low on disk space (1900 MiB free) and will reject uploads at 1024 MiB. Enlarge /a",
            "low on disk space (1100 MiB free) and will reject uploads at 1024 MiB. Enlarge /b",
            "low on disk space (1000 MiB free) and rejects uploads. Enlarge /a",
        ]
        .map(topic);
        assert!(first == later && later != worse);
        assert_eq!(
            topic("job a has failed 3 times: timeout"),
            topic("job a has failed 40 times: reset")
        );
    }
}
