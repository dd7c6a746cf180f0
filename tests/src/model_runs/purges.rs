//! Repeats a purge in small steps on a copy of the state: each step must leave it consistent.
use model::engine::apply::apply;
use model::engine::command::{Command, Operation, Reply};
use model::engine::key::{self, Key as _};
use model::engine::memory::Memory;
use model::privacy::purge::Purge;
use model::verify;

use super::replicas::faulty;
use super::{Broken, same};

/// `command` did a whole purge, which changed `state` into `after`.
pub(super) fn check(mut state: Memory, command: &Command, after: &Memory) -> Result<(), Broken> {
    let Operation::Purge(Purge { id, .. }) = command.operation else {
        return Ok(());
    };
    let mut step = command.clone();
    for number in 1..=u16::MAX {
        step.request.0[..2].copy_from_slice(&number.to_be_bytes());
        let limit = u32::from(number % 4);
        step.operation = Purge { id, limit }.into();
        let outcome = apply(&state, step.clone()).map_err(faulty)?;
        if outcome.reply != Reply::Done {
            break;
        }
        state.commit(outcome.changes);
        let report = verify::recount(&state).map_err(faulty)?;
        same("purge-steps", &report.differences, &Vec::new())?;
    }
    let is_data = |(key, _): &(&[u8], &[u8])| {
        ![key::Request::TAG, key::Watermarks::TAG].contains(&key::tag::of(key))
    };
    let is_same = state
        .pairs()
        .filter(is_data)
        .eq(after.pairs().filter(is_data));
    same("purge-steps", &is_same, &true)
}
