//! The list of a site's own accounts, newest first.
use crate::account::user::{self, Profile};
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{SLOT_BITS, UserId};
use crate::page::Page;

/// Returns the listed accounts that `is_wanted` accepts. The sort key is the number of the account.
pub fn page(
    view: &impl View,
    viewer: Option<UserId>,
    after: Option<u64>,
    limit: usize,
    is_wanted: impl Fn(&Profile) -> bool,
) -> Result<Page<Profile>, Fault> {
    Page::collect(before(view, after.unwrap_or(u64::MAX))?, limit, |users| {
        let mut profiles = user::listed_profiles(view, viewer, &users)?;
        profiles.retain(&is_wanted);
        Ok(profiles)
    })
}

/// Returns the stored accounts with numbers below `end`, and their numbers.
pub(crate) fn before(
    view: &impl View,
    end: u64,
) -> Result<impl Iterator<Item = Result<(u64, UserId), Fault>>, Fault> {
    let count = view.read(&key::Watermarks {})?.unwrap_or_default().users;
    let mut end = end.min(count + 1);
    Ok(std::iter::from_fn(move || {
        let found = last_before(view, end).transpose()?;
        Some(found.map(|user| {
            end = user.0 >> SLOT_BITS;
            (end, user)
        }))
    }))
}

/// Returns the last user whose number is below `end`. Views scan only forwards, and a recovery leaves gaps in the
/// numbers, so a gap is bisected.
fn last_before(view: &impl View, mut end: u64) -> Result<Option<UserId>, Fault> {
    let mut low = 0;
    let mut probe = end.saturating_sub(1);
    let mut found = None;
    while probe > low {
        let next = view
            .list_from::<key::UserById>((), key::UserById::prefix(probe << SLOT_BITS))
            .next()
            .transpose()?;
        match next
            .map(|(key, _)| key.user)
            .filter(|it| it.0 >> SLOT_BITS < end)
        {
            Some(user) => {
                low = user.0 >> SLOT_BITS;
                found = Some(user);
            }
            None => end = probe,
        }
        probe = low.midpoint(end);
    }
    Ok(found)
}
