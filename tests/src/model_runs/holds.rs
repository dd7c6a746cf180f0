//! The law of legal holds: a command copies all that it takes from a held user, and nothing for anybody else.
use std::collections::{BTreeMap, BTreeSet};

use model::engine::key::{self, Key as _};
use model::engine::overlay::Changes;
use model::engine::record::Record as _;
use model::id::UserId;
use model::privacy::hold::Kept;

use super::Broken;
use super::oracle::{Oracle, Possession};
use super::replicas::faulty;

/// `before` is what the held users had before the command that made `changes`. Returns how much they have lost.
pub(super) fn check(
    before: &BTreeMap<UserId, BTreeSet<Possession>>,
    oracle: &Oracle,
    changes: &Changes,
) -> Result<u64, Broken> {
    let mut copies = Vec::new();
    for (key, value) in changes {
        if let Some(value) = value
            .as_ref()
            .filter(|_| key.starts_with(key::KeptCopy::TAG))
        {
            let user = key::KeptCopy::decode(key).map_err(faulty)?.user;
            let copy = format!("{:?}", Kept::decode(value).map_err(faulty)?);
            if !before.contains_key(&user) {
                return Err(("holds", format!("user {user} has no hold, but {copy}")));
            }
            copies.push((user, copy));
        }
    }
    let mut lost = 0;
    for (user, had) in before {
        for (kind, words) in had.difference(&oracle.possessions(*user)) {
            let has_all =
                |copy: &String| copy.contains(kind) && words.iter().all(|it| copy.contains(it));
            if !copies
                .iter()
                .any(|(owner, copy)| owner == user && has_all(copy))
            {
                let what = format!("user {user} lost {kind} {words:?}; the copies are {copies:?}");
                return Err(("holds", what));
            }
            lost += 1;
        }
    }
    Ok(lost)
}
