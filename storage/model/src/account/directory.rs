//! The list of a site's own accounts, newest first.
use crate::account::user::{self, Profile};
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::record::User;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{SLOT_BITS, UserId};
use crate::page::Page;

/// The numbers in the first scan of [`before`], and in its longest.
const WINDOW_MIN: u64 = 32;
const WINDOW_MAX: u64 = 1_024;

/// The number of an account, and its id and record.
pub(crate) type Entry = (u64, (UserId, User));

/// Returns the listed accounts that `is_wanted` accepts. The sort key is the number of the account.
pub fn page(
    view: &impl View,
    viewer: Option<UserId>,
    after: Option<u64>,
    limit: usize,
    is_wanted: impl Fn(&Profile) -> bool,
) -> Result<Page<Profile>, Fault> {
    Page::collect(before(view, after.unwrap_or(u64::MAX))?, limit, |users| {
        let users = Vec::from_iter(users.into_iter().map(|it| it.0));
        let mut profiles = user::listed_profiles(view, viewer, &users)?;
        profiles.retain(&is_wanted);
        Ok(profiles)
    })
}

/// Returns the stored accounts with numbers below `end`. Views scan only forwards, so it reverses growing windows.
pub(crate) fn before(
    view: &impl View,
    end: u64,
) -> Result<impl Iterator<Item = Result<Entry, Fault>>, Fault> {
    let count = view.read(&key::Watermarks {})?.unwrap_or_default().users;
    let mut end = end.min(count + 1);
    let mut width = WINDOW_MIN;
    let mut window = Vec::new();
    let mut next = move || {
        if window.is_empty()
            && let Some(last) = last_before(view, end)?
        {
            let start = (last.0 >> SLOT_BITS).saturating_sub(width);
            window = from(view, start)
                .take_while(|it| !matches!(it, Ok((number, _)) if *number >= end))
                .collect::<Result<_, _>>()?;
            end = start;
            width = WINDOW_MAX.min(2 * width);
        }
        Ok(window.pop())
    };
    Ok(std::iter::from_fn(move || next().transpose()))
}

/// Returns the stored accounts from the number `start` on, oldest first.
pub(crate) fn from(view: &impl View, start: u64) -> impl Iterator<Item = Result<Entry, Fault>> {
    let start = key::UserById::prefix(start.saturating_mul(1 << SLOT_BITS));
    let listed = view.list_from::<key::UserById>((), start);
    listed.map(|entry| entry.map(|(key, record)| (key.user.0 >> SLOT_BITS, (key.user, record))))
}

/// Returns the last user whose number is below `end`. A recovery leaves gaps in the numbers, which are bisected.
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
