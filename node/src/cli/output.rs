//! Prints answers as tables: columns two spaces apart, without lines.
use comfy_table::{Row, Table, presets};

use crate::admin::shapes::{MemberShape, ReadinessShape, StatusShape, VerifyShape};
use crate::backup::health::{BackupRecord, Restorable};

pub(crate) fn table(rows: impl IntoIterator<Item = impl Into<Row>>) -> String {
    let mut table = Table::new();
    table.load_preset(presets::NOTHING).add_rows(rows);
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table.trim_fmt()
}

fn gib(bytes: u64) -> String {
    #[allow(
        clippy::cast_precision_loss,
        reason = "a size for people, with one decimal"
    )]
    let gib = bytes as f64 / (1u64 << 30) as f64;
    format!("{gib:.1} GiB")
}

/// `yin status`.
pub(crate) fn status(status: &StatusShape) -> String {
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
        ("failures it can take", status.failures_left.to_string()),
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
        ("free disk", gib(status.disk_free_bytes)),
        ("circuit breakers", breakers(status)),
        ("feature level", level(status)),
        (
            "latest backup",
            status
                .backup
                .as_ref()
                .map_or("none".to_owned(), BackupRecord::describe),
        ),
        (
            "restorable up to",
            status
                .restorable
                .as_ref()
                .map_or("no log is archived".to_owned(), Restorable::describe),
        ),
        ("operators' page", page(status)),
    ];
    let rows = rows.map(|(name, value)| [name.to_owned(), value]);
    let roles = status.roles.iter();
    let roles = roles.map(|(node, why)| [format!("node {node}"), why.clone()]);
    let mut text = table(rows.into_iter().chain(roles));
    if status.failures_left == 0 && status.voters_alive == status.voters.len() {
        text.push_str("\nnote: if a voter fails, all writes stop. Three nodes survive one failure");
    }
    if status.warnings.is_empty() {
        text.push_str("\nall is well");
    }
    for warning in &status.warnings {
        text.push_str("\nwarning: ");
        text.push_str(warning);
    }
    text
}

/// `yin status --ready`.
pub(crate) fn readiness(readiness: &ReadinessShape) -> String {
    if readiness.ready {
        return "ready".to_owned();
    }
    format!("not ready: {}", readiness.reasons.join("; "))
}

fn level(status: &StatusShape) -> String {
    if status.level_waits_for.is_empty() {
        return status.level.to_string();
    }
    format!(
        "{}; the next one waits until this build runs on node {}",
        status.level,
        ids(&status.level_waits_for)
    )
}

/// Says how to open the page, or how to make that possible.
fn page(status: &StatusShape) -> String {
    match &status.page {
        Some(page) => format!(
            "{} (any user name; the password is in {})",
            page.url, page.token_file
        ),
        None => "closed: set admin.listen, for example to 127.0.0.1:9180".to_owned(),
    }
}

fn breakers(status: &StatusShape) -> String {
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

/// `yin members`.
pub(crate) fn members(members: &[MemberShape]) -> String {
    let header = [
        "node",
        "alive",
        "role",
        "cluster",
        "http",
        "zone",
        "version",
        "applied",
        "load",
        "free disk",
        "rtt ms",
        "clock ms",
    ];
    let rows = members.iter().map(|member| {
        [
            member.node.to_string(),
            if member.is_alive { "yes" } else { "NO" }.to_owned(),
            member.role.clone(),
            member.cluster_address.clone(),
            member.http_url.clone(),
            member.zone.clone(),
            member.version.clone(),
            member.applied.to_string(),
            member.load.to_string(),
            gib(member.disk_free_bytes),
            member
                .round_trip_ms
                .map_or_else(|| "-".to_owned(), |ms| format!("{ms:.2}")),
            member
                .clock_offset_ms
                .map_or_else(|| "-".to_owned(), |ms| format!("{ms:+}")),
        ]
    });
    table(std::iter::once(header.map(str::to_owned)).chain(rows))
}

/// `yin verify`.
pub(crate) fn verify(report: &VerifyShape) -> String {
    let mut text = format!(
        "node {} recounted its state at log index {}: {} users, {} videos, {} comments, {} follows, \
         {} favorites, {} messages\n",
        report.node,
        report.index,
        report.users,
        report.videos,
        report.comments,
        report.follows,
        report.favorites,
        report.messages
    );
    if report.difference_count == 0 {
        text.push_str("no difference: every counter equals its set");
        return text;
    }
    let rows = report.differences.iter().map(|difference| {
        [&difference.what, &difference.stored, &difference.recounted].map(String::as_str)
    });
    text.push_str(&format!(
        "{} differences (the first {} are shown)\n{}",
        report.difference_count,
        report.differences.len(),
        table(std::iter::once(["what", "stored", "recounted"]).chain(rows)),
    ));
    text
}
