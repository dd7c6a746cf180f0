//! Checks invitations, the icon, stored bytes, daily counts and the queues of webhooks.
use super::Audit;
use super::cursor::Cursor;
use crate::account::quota::{counted_size, is_outdated};
use crate::account::registration::invitation_key;
use crate::engine::key::{self, Key as _};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::moderation::admin::icon_hash;
use crate::moderation::outbox::{self, Hook};
use crate::privacy::visibility::VideoState;

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list::<key::Invited>((), None) {
        let (key, it) = entry?;
        let is_valid = key == invitation_key(it.code) && it.uses_left > 0;
        audit.compare(
            || format!("invitation {} is valid", it.id),
            &is_valid,
            &true,
        );
    }
    for entry in audit.view.list::<key::UsedToday>((), None) {
        let (key @ key::UsedToday { user }, _) = entry?;
        audit.expect_that(&key, &key::UserById { user }, "a user", |_| true)?;
    }
    let tag = audit.view.read(&key::IconTag {})?;
    let hash = icon_hash(audit.view)?;
    let [tag, hash] = [tag, hash].map(Option::unwrap_or_default);
    audit.compare(|| "hash of the site's icon".to_owned(), &tag, &hash);
    stored_bytes(audit)?;
    queues(audit)
}

fn stored_bytes<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    let mut sizes = Cursor::<key::SizeOf, _>::new(audit.view, |key| key.user);
    let mut sums = Cursor::<key::StoredBy, _>::new(audit.view, |key| key.user);
    for entry in audit.view.list::<key::UserById>((), None) {
        let user = entry?.0.user;
        let mut stored = 0;
        let mut uploaded = 0_u64;
        sizes.of(&user, audit, |audit, key, size| {
            uploaded = uploaded.saturating_add(size);
            let video = key::VideoById { video: key.video };
            audit.expect_that(&key, &video, "a video of this user", move |video| {
                video.author == user && video.access.state != VideoState::Deleted
            })
        })?;
        sums.of(&user, audit, |_, _, bytes| {
            stored = bytes;
            Ok(())
        })?;
        audit.compare(|| format!("user {user} stored bytes"), &stored, &uploaded);
    }
    sizes.finish(audit)?;
    sums.finish(audit)?;
    let level = level::of(audit.view)?;
    for entry in audit.view.list::<key::VideoById>((), None) {
        let (key @ key::VideoById { video }, record) = entry?;
        let counted_at = match is_outdated(audit.view, video, &record)? {
            true => level::V0_13,
            false => level,
        };
        if let Some(size) = counted_size(&record, counted_at) {
            let user = record.author;
            audit.expect(&key, &key::SizeOf { user, video }, size)?;
        }
    }
    Ok(())
}

fn queues<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list::<key::WebhookOf>((), None) {
        let hook = entry?.0.hook;
        let is_known = hook < Hook::ALL.len() as u64;
        audit.compare(|| format!("webhook {hook} is known"), &is_known, &true);
    }
    let mut events = Cursor::<key::Outbox, _>::new(audit.view, |key| key.hook);
    for hook in Hook::ALL {
        let webhook = outbox::webhook(audit.view, hook)?;
        let mut count = 0;
        events.of(&(hook as u64), audit, |audit, key, _| {
            count += 1;
            let is_queued = (webhook.first..webhook.next).contains(&key.number);
            let what = || key::describe(&key.encode()) + " is in its queue";
            audit.compare(what, &is_queued, &true);
            Ok(())
        })?;
        let what = || format!("length of the {} webhook's queue", hook.name());
        audit.compare(what, &webhook.next.wrapping_sub(webhook.first), &count);
    }
    events.finish(audit)
}
