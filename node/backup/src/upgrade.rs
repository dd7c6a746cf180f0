//! Upgrades a replayed state of an old release, so that it can be read, compared and changed by today's rules.
use anyhow::{Context as _, Result, ensure};
use model::engine::apply::apply;
use model::engine::command::{Command, Reply, RequestId};
use model::engine::key::{self, Key as _};
use model::engine::level;
use model::engine::read::Read as _;
use model::engine::view::View;
use model::privacy::journal::{Change, JournalEntry};
use model::time;
use storage::state::StateStore;

/// Raises a state that no node uses to the level of the previous release, which can therefore run on the result. A node
/// of this release raises it further. Returns the former level, if that was lower. Blocks.
///
/// No entry of the state's old log may be applied afterwards.
pub(crate) fn raise(state: &dyn StateStore) -> Result<Option<u32>> {
    let read = state.read()?;
    let former = level::of(&read.view)?;
    if former >= level::PREVIOUS {
        return Ok(None);
    }
    let command = Command {
        // Not random, so that equal states stay equal.
        request: RequestId(u128::from(level::PREVIOUS).to_be_bytes()),
        issued: time::request_time(&read.view)?,
        stamp: time::last_stamp(&read.view)?,
        actor: None,
        operation: level::raise(level::PREVIOUS),
    };
    let failed = format!("upgrading the data from feature level {former}");
    let outcome = apply(&read.view, command).context(failed.clone())?;
    ensure!(
        outcome.reply == Reply::Done,
        "{failed}: {:?}",
        outcome.reply
    );
    state.commit(outcome.changes, read.marker)?;
    Ok(Some(former))
}

/// Returns the line for the operator about a state that [`raise`] found at the `former` level.
pub(crate) fn describe(former: u32) -> String {
    format!(
        "Upgraded: the data, from feature level {former} to {}. Only this release and the previous one can run on it.",
        level::PREVIOUS
    )
}

/// Returns entries for the comments of `restored` that a `latest` state of its history lacks. Comments could be deleted
/// before there was a journal. Blocks.
pub(crate) fn deleted_comments(
    restored: &impl View,
    latest: &impl View,
) -> Result<Vec<JournalEntry>> {
    let time = time::log_time(latest)?;
    let mut entries = Vec::new();
    for pair in restored.scan(key::CommentOn::TAG, &[]) {
        let key = key::CommentOn::decode(&pair?.0)?;
        if !latest.has(&key)? {
            let change = Change::CommentDeleted {
                video: key.video,
                comment: key.comment.0,
            };
            entries.push(JournalEntry {
                number: 0,
                time,
                change,
            });
        }
    }
    Ok(entries)
}
