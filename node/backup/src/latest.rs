//! Applies to a restored state what was deleted, revoked or restricted after its moment: see [`model::restore`].
use anyhow::{Context as _, Result};
use api_common::calendar::calendar_time;
use model::cluster::{setting, site, timeline};
use model::moderation::admin;
use model::privacy::journal::{self, JournalEntry};
use model::restore::Comparison;
use model::time;
use storage::state::SharedView;

use crate::catalog::Catalog;
use crate::new_cluster::Replayed;
use crate::plan::{Plan, Selection};
use crate::upgrade;

/// The advice of commands that may lose the last writes, and have no later state to compare with.
pub const LOST_REVOCATIONS: &str = "Lost writes may include password changes, revocations and privacy settings: ask users to repeat their recent ones, and repeat any recent `yin revoke`, `yin rotate-keys`, `yin token withdraw`, `yin user service-token` or `yin webhook set`, because the replaced secrets may work again. If you have just closed the site, check `site.access`";
/// The line of a summary if the site was closed after the restored moment.
pub const CLOSED: &str = "Repeated: the site is for members only. Releases before 0.14 would show it to anybody, so they cannot run on this state. Check that `registration` is not `open`.";
/// The number of differing keys in one commit.
pub(crate) const COMPARED_AT_ONCE: usize = 1_000;

/// Which changes after the restored moment are applied too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repeat {
    /// Deletions, moderation decisions, revocations and restrictions.
    All,
    ExceptDeletions,
    /// Except the closing of the site.
    Nothing,
}

impl Repeat {
    /// Returns the meaning of the flags `--exact` and `--undelete`.
    pub fn of_flags(is_exact: bool, undeletes: bool) -> Self {
        match (is_exact, undeletes) {
            (true, _) => Self::Nothing,
            (_, true) => Self::ExceptDeletions,
            _ => Self::All,
        }
    }
}

/// Selects the end of the latest timeline that continues the restored state; `None` if that state is the end. Adds a
/// line to `summary` for each later timeline that branched off before it.
pub(super) async fn select(
    plan: &Plan,
    restored: &Replayed,
    summary: &mut Vec<String>,
) -> Result<Option<Selection>> {
    let catalog = Catalog::load(&plan.store).await?;
    let own = timeline::current(&restored.view()?)?.id;
    let ids: std::collections::BTreeSet<_> = catalog.positions().map(|it| it.0).collect();
    let mut chosen = plan.timeline;
    for &id in ids.iter().rev().take_while(|it| **it > plan.timeline) {
        let ancestors = catalog.timeline(&plan.store, id).await?.ancestors;
        // A claim records no shared part of a timeline that never wrote here, such as that of a rollback.
        let mut shared = ancestors.iter().take_while(|it| {
            it.shared_index >= restored.moment.index || (it.id != own && !ids.contains(&it.id))
        });
        if shared.any(|it| it.id == own) {
            chosen = id;
            break;
        }
        summary.push(format!(
            "Not known: what was revoked or restricted on timeline {id}, which has another history."
        ));
    }
    let is_end =
        chosen == plan.timeline && plan.chain.left_out.is_none() && plan.chain.shortfall.is_none();
    Ok((!is_end).then(|| Selection {
        cluster: Some(plan.manifest.cluster_id.clone()),
        timeline: Some(chosen),
        ..Selection::default()
    }))
}

/// Applies the journal `entries`, and then what the `latest` state of the same history adds. Returns lines for the
/// operator. Blocks.
pub(super) fn repeat(
    restored: &Replayed,
    entries: Vec<JournalEntry>,
    latest: Option<&SharedView>,
    scope: Repeat,
    keeps_level: bool,
) -> Result<Vec<String>> {
    let was_closed = site::is_members_only(&restored.view()?)?;
    let mut lines = match scope {
        Repeat::Nothing => repeat_closing(restored, entries, latest)?,
        _ => repeat_changes(restored, entries, latest, scope, keeps_level)?,
    };
    let is_closed = site::is_members_only(&restored.view()?)?;
    lines.extend((is_closed && !was_closed).then(|| CLOSED.to_owned()));
    Ok(lines)
}

/// Returns the line for an exact restore that could not read the later history.
pub(super) fn unknown_access(cause: &anyhow::Error) -> String {
    format!(
        "Not known: whether the site was closed later ({cause:#}). Check `site.access` before it serves."
    )
}

/// Applies only the closing of the site, which no restore undoes.
fn repeat_closing(
    restored: &Replayed,
    mut entries: Vec<JournalEntry>,
    latest: Option<&SharedView>,
) -> Result<Vec<String>> {
    if let Some(latest) = latest {
        entries = complete(entries, restored, latest)?;
    }
    entries.retain(|it| it.change.is_access());
    if !entries.is_empty() {
        restored.repeat(&entries)?;
    }
    Ok(vec![
        "Not repeated (--exact): anything later. Revoked credentials work again, and deleted or restricted content \
         is visible again."
            .to_owned(),
    ])
}

fn repeat_changes(
    restored: &Replayed,
    mut entries: Vec<JournalEntry>,
    latest: Option<&SharedView>,
    scope: Repeat,
    keeps_level: bool,
) -> Result<Vec<String>> {
    if let Some(latest) = latest {
        entries = complete(entries, restored, latest)?;
        if restored.former_level.is_some() && restored.journal_length == 0 {
            let mut unrecorded = upgrade::deleted_comments(&restored.view()?, latest)?;
            unrecorded.retain(|it| entries.iter().all(|known| known.change != it.change));
            entries.extend(unrecorded);
        }
    }
    let count = entries.len();
    let mut lines = Vec::new();
    entries.retain(|it| scope == Repeat::All || !it.change.is_deletion());
    restored.repeat(&entries)?;
    if !entries.is_empty() {
        lines.push(format!(
            "Repeated: deletions and moderation decisions: {}",
            entries.len()
        ));
    }
    let mut known_ms = restored.moment.written_ms;
    if let Some(latest) = latest {
        lines.extend(
            compare(restored, latest, keeps_level)
                .context("repeating later revocations, which --exact omits")?,
        );
        known_ms = time::last_stamp(latest)?.0;
    }
    if entries.len() < count {
        lines.push(format!(
            "Not repeated (--undelete): deletions: {}. These accounts and videos have the passwords, roles and \
             audiences of the restored moment.",
            count - entries.len()
        ));
    }
    lines.push(format!(
        "Not known: what was deleted, revoked or restricted after {}. If the site ran longer, ask its users to repeat \
         that.",
        calendar_time(known_ms)
    ));
    Ok(lines)
}

/// Adds the entries that `latest` has beyond `restored` to those `of_files`. The files are written after the log, so
/// they may lack the last entries, and retention deletes the first.
fn complete(
    of_files: Vec<JournalEntry>,
    restored: &Replayed,
    latest: &SharedView,
) -> Result<Vec<JournalEntry>> {
    let numbers = restored.journal_length + 1..=journal::length(latest)?;
    let mut of_state = journal::entries(latest, numbers)?.into_iter().peekable();
    let mut entries = Vec::new();
    for entry in of_files {
        // The others are from an abandoned timeline, or later than the log, and keep their places.
        let is_shared = journal::contains(latest, &entry)?;
        let earlier = || of_state.next_if(|it| is_shared && it.number <= entry.number);
        entries.extend(std::iter::from_fn(earlier));
        if entries.last() != Some(&entry) {
            entries.push(entry);
        }
    }
    let of_state = Vec::from_iter(of_state);
    // They precede the entries that are later than the log.
    let last = of_state.last().map(|it| (it.number, it.time));
    let is_later = |it: &&JournalEntry| {
        last.is_some_and(|(number, time)| it.number > number && it.time >= time)
    };
    let place = entries.len() - entries.iter().rev().take_while(is_later).count();
    entries.splice(place..place, of_state);
    Ok(entries)
}

fn compare(restored: &Replayed, latest: &SharedView, keeps_level: bool) -> Result<Vec<String>> {
    let mut comparison = Comparison::new(keeps_level);
    let mut read = restored.state.read()?;
    while let Some(changes) = comparison.step(&read.view, latest, COMPARED_AT_ONCE)? {
        restored.state.commit(changes, read.marker)?;
        read = restored.state.read()?;
    }
    let changed = comparison.changed.iter();
    let mut lines =
        Vec::from_iter(changed.map(|(what, count)| format!("Repeated: {what}: {count}")));
    let own = setting::stored(&read.view)?;
    let mut lost = setting::stored(latest)?;
    lost.retain(|name, it| own.get(name).map_or("", |it| &it.value) != it.value);
    if !lost.is_empty() {
        let names = Vec::from_iter(lost.into_keys()).join(", ");
        lines.push(format!(
            "Not repeated: later values of these settings: {names}"
        ));
    }
    if admin::has_admin(latest)? && !admin::has_admin(&read.view)? {
        lines.push(
            "Not repeated: later promotions. No admin is left: run `yin user role NAME admin`."
                .to_owned(),
        );
    }
    Ok(lines)
}
