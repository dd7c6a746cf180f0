//! Applies commands: one command goes in; changes, a reply and events come out.
//!
//! Every command takes the same steps:
//! 1. A repeat of a request gets the remembered reply.
//! 2. A request that is too old to be deduplicated is rejected.
//! 3. The operation's rule makes all its checks, and only then its writes. The changes of
//!    a rejected command are dropped.
//! 4. The reply is remembered.
//!
//! [`mod@crate::engine::idempotency`] recognises repeats that come as new requests.
use crate::account::quota;
use crate::account::token::TokenHash;
use crate::engine::command::{Command, Operation, Reply};
use crate::engine::event::Event;
use crate::engine::overlay::{Changes, Overlay};
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::engine::{key, level};
use crate::error::{Error, Fault, Rejection};
use crate::moderation::outbox;
use crate::social::push;
use crate::time::Timestamp;

/// How long a reply is remembered after its request was issued, by request time, in milliseconds.
/// No client or entry node retries for longer.
pub const REPEAT_HORIZON_MS: u64 = 60 * 60 * 1000;

/// The result of one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    pub changes: Changes,
    pub reply: Reply,
    pub events: Vec<Event>,
}

/// The result of several commands, applied one after the other.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    pub changes: Changes,
    /// One for each command, in the same order.
    pub replies: Vec<Reply>,
    pub events: Vec<Event>,
}

/// Applies `command` to `view`.
///
/// A pure function: the same view and command give the same outcome on every replica, forever. A
/// rejected command stores only its own reply.
///
/// # Errors
/// [`Fault`] when the state cannot be read; the replica must stop.
pub fn apply(view: &impl View, command: Command) -> Result<Outcome, Fault> {
    let mut events = Vec::new();
    let (db, reply) = apply_on(Overlay::new(view), command, &mut events)?;
    Ok(Outcome {
        changes: db.into_changes(),
        reply,
        events,
    })
}

/// Applies `commands` one after the other, as one batch.
///
/// # Errors
/// [`Fault`] when the state cannot be read. Then the whole batch is discarded.
pub fn apply_all(
    view: &impl View,
    commands: impl IntoIterator<Item = Command>,
) -> Result<Batch, Fault> {
    let mut db = Overlay::new(view);
    let mut batch = Batch::default();
    for command in commands {
        let reply;
        (db, reply) = apply_on(db, command, &mut batch.events)?;
        batch.replies.push(reply);
    }
    batch.changes = db.into_changes();
    Ok(batch)
}

/// Runs the rule of `operation` as that of a new command with this `stamp`, and discards its changes.
///
/// # Errors
/// The rejection that the command would get on `view`, or a [`Fault`] when the state cannot be read.
pub fn dry_run(
    view: &impl View,
    stamp: Timestamp,
    actor: Option<TokenHash>,
    operation: Operation,
) -> Result<(), Error> {
    let mut transaction = begin_trial(view, stamp, actor)?;
    let issued = transaction.request_time;
    run(&mut transaction, issued, operation).map(drop)
}

/// Returns whether the rule of `operation`, run as in [`dry_run`], would succeed and change a stored value.
pub(crate) fn has_effect(
    view: &impl View,
    stamp: Timestamp,
    actor: Option<TokenHash>,
    operation: Operation,
) -> Result<bool, Fault> {
    let mut transaction = begin_trial(view, stamp, actor)?;
    match operation.dispatch(&mut transaction) {
        Ok(_) => {}
        Err(Error::Rejected(_)) => return Ok(false),
        Err(Error::Fault(fault)) => return Err(fault),
    }
    for (key, value) in transaction.db.into_changes() {
        if view.get(&key)? != value {
            return Ok(true);
        }
    }
    Ok(false)
}

fn begin_trial<V: View>(
    view: &V,
    stamp: Timestamp,
    actor: Option<TokenHash>,
) -> Result<Transaction<'_, V>, Fault> {
    let totals = view.read(&key::Watermarks {})?.unwrap_or_default();
    Ok(Transaction::new(Overlay::new(view), totals, stamp, actor))
}

/// Adds the changes of `command` to `db`, and its events to `events`.
fn apply_on<'a, V: View>(
    db: Overlay<'a, V>,
    command: Command,
    events: &mut Vec<Event>,
) -> Result<(Overlay<'a, V>, Reply), Fault> {
    let Command {
        request,
        issued,
        stamp,
        actor,
        operation,
    } = command;
    let memory = key::Request { issued, request };
    // Repeats are rare, so the engine need not cache this read.
    if let Some(reply) = db.read_once(&memory)? {
        return Ok((db, reply.with_text_of(operation).into_client_reply()));
    }
    let totals = db.read(&key::Watermarks {})?.unwrap_or_default();
    if is_forgotten(issued, totals.request_time) {
        // Not remembered: request time never decreases, so every repeat is rejected here again.
        return Ok((db, Reply::Rejected(Rejection::RequestExpired)));
    }
    level::check(totals.level)?;
    let level = totals.level;
    let mut transaction = Transaction::new(db, totals, stamp, actor);
    let (mut db, mut reply) = match run(&mut transaction, issued, operation) {
        Ok(reply) => (transaction.commit(events), reply),
        Err(Error::Rejected(no)) => (transaction.roll_back(), Reply::Rejected(no)),
        Err(Error::Fault(fault)) => return Err(fault),
    };
    let text = reply.take_text(level);
    db.put(&memory, &reply);
    reply.put_text(text);
    Ok((db, reply.into_client_reply()))
}

/// Returns whether a request issued at `issued` is forgotten at the request time `now`.
pub(crate) fn is_forgotten(issued: Timestamp, now: Timestamp) -> bool {
    issued.0.saturating_add(REPEAT_HORIZON_MS) < now.0
}

fn run(tx: &mut Transaction<'_, impl View>, issued: Timestamp, operation: Operation) -> RuleResult {
    let needed = operation.level();
    if tx.totals.level < needed {
        return Err(Rejection::LevelTooLow { needed }.into());
    }
    let now = tx.request_time;
    // A request from far in the future would be remembered forever, so it is rejected too.
    if is_forgotten(issued, now) || is_forgotten(now, issued) {
        return Err(Rejection::RequestExpired.into());
    }
    let lane = push::Lane::of(&operation);
    let reply = operation.dispatch(tx)?;
    if !tx.has(level::COMMUNITY) {
        return Ok(reply);
    }
    if tx.has_v0_10() {
        crate::moderation::follow_events(tx)?;
    }
    crate::video::remix::review::follow_events(tx)?;
    crate::social::post_alert::announcement::follow_events(tx)?;
    crate::privacy::journal::record(tx)?;
    quota::follow_events(tx)?;
    if tx.has_v0_11() {
        crate::federation::follow_writes(tx)?;
    }
    // An import would overflow the queues.
    if !matches!(reply, Reply::Imported { .. }) {
        outbox::follow_events(tx)?;
        push::follow_events(tx, lane)?;
    }
    crate::privacy::hold::follow_writes(tx, tx.now)?;
    Ok(reply)
}
