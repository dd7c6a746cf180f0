//! The rules for federation. Peers are not restored, so the restored state adopts what they know: the key, the handles
//! and the ids of publications. No rule queues a change; the review after the restore does.
use super::{copy, has_user};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Error;
use crate::federation::post::{self, Post};
use crate::federation::{delivery, member};

pub(super) fn site<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::FederationSite,
) -> Result<(), Error> {
    if let Some(mut site) = latest.read(&key)? {
        // That number belongs to the other queue.
        site.replaced_at = 0;
        tx.db.put(&key, &site);
    }
    Ok(())
}

pub(super) fn member<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::MemberOf,
) -> Result<(), Error> {
    if let (Some(mut new), true) = (latest.read(&key)?, has_user(tx, latest, key.user)?) {
        let old = tx.db.read(&key)?.unwrap_or_default();
        new.is_on &= old.is_on;
        if let Some(search) = &mut new.search {
            search.is_chosen &= old.search().is_chosen;
            // The review then repeats a withdrawal, which may not have been delivered.
            search.is_announced |= !old.handle.is_empty() && old.search().is_announced;
        }
        if tx.has_v0_12() && new.presence == member::Presence::Hidden {
            // The review then withdraws the profile again, because that change may not have been delivered.
            new.presence = old.presence;
            new.profile = old.profile;
        }
        tx.totals.sequence = tx.totals.sequence.max(new.hidden_at);
        member::store(tx, key.user, &new);
    }
    Ok(())
}

pub(super) fn publication<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::PublicationOf,
) -> Result<(), Error> {
    let post = Post::comment(key.video, key.comment);
    let video = key.video;
    if let Some(mut kept) = latest.read(&key)?.or(tx.db.read(&key)?)
        && tx.db.has(&key::VideoById { video })?
        && member::of(&tx.db, kept.author)?.is_some()
    {
        kept.has_ended = post::current(latest, post)?.is_none();
        tx.totals.sequence = tx.totals.sequence.max(kept.id);
        post::store(tx, post, &kept);
    }
    Ok(())
}

/// If the latest state includes a withdrawal, the other rules repeat its cause, which the author can undo as usual.
pub(super) fn withdrawal<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::WithdrawnVideo,
) -> Result<(), Error> {
    let known = latest
        .read(&key::Watermarks {})?
        .unwrap_or_default()
        .sequence;
    if tx.db.read(&key)?.is_some_and(|it| it <= known) {
        copy(tx, latest, key)?;
    }
    Ok(())
}

pub(super) fn host<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::KnownHost,
) -> Result<(), Error> {
    if let Some(host) = latest.read(&key)? {
        delivery::note_host(tx, &key.host, &host.inbox)?;
    }
    Ok(())
}
