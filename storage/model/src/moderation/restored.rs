//! The rules of [`crate::restore`] for the actions and bars that are in force.
use super::action::{self, AppealStatus};
use super::reversal::Prior;
use super::{Subject, enforce};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault};
use crate::id::{UserId, VideoId};
use crate::privacy::visibility::{UserState, VideoState};

/// Replaces the action behind a suspension, a takedown or a hold with the latest one. The journal repeats only the
/// state, so a suspension would otherwise end at the wrong time or never, and could not be appealed.
pub(crate) fn action_in_force<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::InForce,
) -> Result<(), Error> {
    let restored = state(&tx.db, &key)?;
    if restored.is_none() || restored != state(latest, &key)? {
        return Ok(());
    }
    if let Some(id) = tx.db.read(&key)? {
        let old = action::get(latest, id)?;
        tx.db.delete(&key);
        if let Some(expires) = old.action.expires {
            let user = old.action.target.user;
            tx.db.delete(&key::SuspensionEnd { expires, user });
        }
        if let Some(appeal) = old.appeal.filter(|it| it.status != AppealStatus::Open) {
            enforce::close_appeal(tx, id, appeal.status)?;
        }
    }
    if let Some(id) = latest.read(&key)? {
        let mut new = action::get(latest, id)?.action;
        let mut prior = Prior::of(latest, Some(id))?;
        // The restored state may lack what the action refers to.
        new.case = None;
        new.appeal = None;
        prior.action = None;
        if let Some(user) = new.by
            && !tx.db.has(&key::UserById { user })?
        {
            new.by = None;
        }
        if key == Subject::User(new.target.user).in_force() {
            new.target.subject = Subject::User(new.target.user);
        }
        let id = enforce::record(tx, &new)?;
        prior.store(tx, id);
    }
    Ok(())
}

/// Imposes or lifts a bar as in the latest state.
pub(crate) fn bar<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::BarOf,
) -> Result<(), Error> {
    Ok(super::bar::repeat(tx, key.video, latest.has(&key)?)?)
}

/// Returns the discriminant of the state of the key's user or video; `None` if that is missing or deleted.
fn state(view: &impl View, key: &key::InForce) -> Result<Option<u8>, Fault> {
    let user = UserId(key.object);
    let video = VideoId(key.object);
    Ok(if *key == Subject::User(user).in_force() {
        let state = view
            .read(&key::UserById { user })?
            .map(|it| it.standing.state);
        state
            .filter(|it| *it != UserState::Deleted)
            .map(|it| it as u8)
    } else {
        let state = crate::video::record(view, video)?.map(|it| it.access.state);
        state
            .filter(|it| *it != VideoState::Deleted)
            .map(|it| it as u8)
    })
}
