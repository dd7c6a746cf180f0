//! `yin status`: shows the state of a node and its cluster.
use std::process::ExitCode;

use anyhow::Result;
use clap::Args;
use yin_backup::health::{BackupRecord, Restorable};

use crate::admin::protocol::{ReadinessResponse, StatusResponse};
use crate::cli::client::{self, AdminArgs};
use crate::cli::output::{self, gib, table};

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// Only checks whether this node is ready for clients, like a health check. Exits with 3 if not.
    #[arg(long)]
    pub(crate) ready: bool,
}

/// Exits with 3 if there is a warning or, with `--ready`, if the node is not ready.
pub(crate) async fn run(flags: &StatusArgs) -> Result<ExitCode> {
    if flags.ready {
        let response = client::readiness(&flags.admin.data).await?;
        output::print(&flags.admin, &response, readiness)?;
        return Ok(output::exit_code(response.ready));
    }
    let response: StatusResponse = client::get(&flags.admin.data, "/status").await?;
    output::print(&flags.admin, &response, status)?;
    Ok(output::exit_code(response.warnings.is_empty()))
}

/// Describes how many more voters may fail; `left` is negative without a quorum.
pub(super) fn failures_tolerated(left: i64) -> String {
    match left {
        ..0 => "none: no quorum".to_owned(),
        0.. => left.to_string(),
    }
}

fn staleness(status: &StatusResponse) -> String {
    match status.staleness_ms {
        Some(ms) => format!("at most {} s", ms / 1_000 + 1),
        None => "unknown: this node has not caught up since it started".to_owned(),
    }
}

fn status(status: &StatusResponse) -> String {
    let leader = status
        .leader
        .map_or_else(|| "none".to_owned(), |leader| leader.to_string());
    let voters = format!(
        "{} ({} of {} alive)",
        ids(&status.voters),
        status.voters_alive,
        status.voters.len()
    );
    let rows = [
        ("cluster", status.cluster_id.clone()),
        (
            "node",
            format!("{} ({}), yin {}", status.node, status.role, status.version),
        ),
        ("leader", format!("{leader}, term {}", status.term)),
        ("voters", voters),
        ("learners", ids(&status.learners)),
        (
            "failures tolerated",
            failures_tolerated(status.failures_left),
        ),
        (
            "log",
            format!(
                "last {}, committed {}, applied {}, snapshot {}, purged {}",
                status.last_log_index,
                status.committed_index,
                status.applied_index,
                status.snapshot_index,
                status.purged_index
            ),
        ),
        ("staleness", staleness(status)),
        ("free disk", gib(status.disk_free_bytes)),
        ("memory", memory(status)),
        ("memory allows", memory_limits(status)),
        ("views", views(status)),
        ("videos", status.video_location.clone()),
        ("media cache", media_cache(status)),
        ("circuit breakers", breakers(status)),
        ("ffmpeg", ffmpeg(status)),
        ("automatic captions", status.automatic_captions.clone()),
        ("federation", status.federation.describe()),
        ("feature level", level(status)),
        (
            "latest backup",
            status
                .backup
                .as_ref()
                .map_or_else(|| absent(status, "none"), BackupRecord::describe),
        ),
        (
            "restorable up to",
            status.restorable.as_ref().map_or_else(
                || absent(status, "no log is archived"),
                Restorable::describe,
            ),
        ),
        ("backup encryption", encryption(status).to_owned()),
        ("operator page", page(status)),
    ];
    let rows = rows.map(|(name, value)| [name.to_owned(), value]);
    let roles = status.roles.iter();
    let roles = roles.map(|(node, reason)| [format!("node {node}"), reason.clone()]);
    let mut text = table(rows.into_iter().chain(roles));
    add_notes(status, &mut text);
    text
}

/// Returns `text`, which says that something is missing, unless the node cannot know that yet.
fn absent(status: &StatusResponse, text: &str) -> String {
    match status.level < model::engine::level::PREVIOUS {
        true => "unknown until this node serves".to_owned(),
        false => text.to_owned(),
    }
}

fn encryption(status: &StatusResponse) -> &'static str {
    match status.encrypts_backups {
        Some(true) => "on: backups are encrypted with the key in backup.key_file",
        Some(false) => "off: backups are not encrypted, because backup.key_file is not set",
        None => "unknown",
    }
}

fn add_notes(status: &StatusResponse, text: &mut String) {
    if status.failures_left == 0 && status.voters_alive == status.voters.len() {
        text.push_str(
            "\nnote: if a voter fails, all writes stop. Three nodes tolerate one failure",
        );
    }
    for suggestion in &status.suggestions {
        text.push_str("\nnote: ");
        text.push_str(suggestion);
    }
    if status.warnings.is_empty() {
        text.push_str("\nhealthy: no warnings");
    }
    for warning in &status.warnings {
        text.push_str("\nwarning: ");
        text.push_str(warning);
    }
}

/// `yin status --ready`.
fn readiness(readiness: &ReadinessResponse) -> String {
    if readiness.ready {
        return "ready".to_owned();
    }
    format!("not ready: {}", readiness.reasons.join("; "))
}

fn memory(status: &StatusResponse) -> String {
    let Some(memory) = &status.memory else {
        return "unknown".to_owned();
    };
    let users = memory.users.iter();
    let users = Vec::from_iter(users.map(|it| format!("{} {}", it.name, it.bytes >> 20)));
    format!(
        "{} of {} MiB: {}",
        memory.used_bytes >> 20,
        memory.budget_bytes >> 20,
        users.join(", ")
    )
}

fn views(status: &StatusResponse) -> String {
    let views = status.views.as_ref();
    views.map_or_else(|| "unknown".to_owned(), crate::admin::views::describe)
}

fn memory_limits(status: &StatusResponse) -> String {
    let Some(memory) = &status.memory else {
        return "unknown".to_owned();
    };
    format!(
        "password hashes {}, media jobs {}, searchable videos {}",
        memory.hashes_max, memory.media_jobs_max, memory.searched_max
    )
}

fn media_cache(status: &StatusResponse) -> String {
    let Some(cache) = status.media_cache else {
        return "none".to_owned();
    };
    let size = format!(
        "{} of {}",
        output::size(cache.bytes),
        output::size(cache.limit_bytes)
    );
    let saved = output::size(cache.hit_bytes);
    match (100 * cache.hit_bytes).checked_div(cache.hit_bytes + cache.miss_bytes) {
        Some(ratio) => format!("{size}, hit ratio {ratio} %, {saved} saved since the start"),
        None => size,
    }
}

fn ffmpeg(status: &StatusResponse) -> String {
    match (&status.ffmpeg_problem, &status.ffmpeg) {
        (Some(problem), _) => format!("{problem}. This node does not transcode"),
        (None, Some(path)) => path.clone(),
        (None, None) => "unknown".to_owned(),
    }
}

fn level(status: &StatusResponse) -> String {
    if status.level_waits_for.is_empty() {
        return status.level.to_string();
    }
    format!(
        "{}; the next level requires this build on node {}",
        status.level,
        ids(&status.level_waits_for)
    )
}

/// Describes how to open or enable the operator page.
fn page(status: &StatusResponse) -> String {
    match &status.page {
        Some(page) => format!(
            "{} (any user name; the password is in {})",
            page.url, page.token_file
        ),
        None => "disabled: set admin.listen, for example to 127.0.0.1:9180".to_owned(),
    }
}

fn breakers(status: &StatusResponse) -> String {
    let breakers = status.breakers.iter();
    let breakers = breakers.map(|(name, state)| format!("{name} {state}"));
    breakers.collect::<Vec<_>>().join(", ")
}

fn ids(ids: &[u64]) -> String {
    if ids.is_empty() {
        return "none".into();
    }
    ids.iter()
        .map(u64::to_string)
        .collect::<Vec<_>>()
        .join(", ")
}
