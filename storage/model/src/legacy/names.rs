//! The forms under which user names are indexed.
//!
//! Below level 6, white space distinguished names, and below level 4, invisible characters did. Such a name is indexed
//! under an *early form*, which the commands of levels 11 to 14 overlook. The migration moves it to its [`canonical_name`], unless that
//! is also another account's. Then both keep their entries, and each is found by its own spelling. If they
//! have the same one, a login tries both.
use std::collections::BTreeMap;

use smallvec::SmallVec;

use crate::account::user::{canonical_name, fold_name};
use crate::engine::read::Read;
use crate::engine::record::User;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::engine::{key, level};
use crate::error::Fault;
use crate::id::UserId;
use crate::privacy::deletion::barred_name;
use crate::privacy::visibility::UserState;
use crate::text;

/// The levels at which the forms begin.
const FORM_LEVELS: [u32; 3] = [level::UNSET, level::VISIBLE_NAMES, level::SINGLE_SPACES];

/// Distinct forms of a name, the earliest first.
type Forms = SmallVec<String, 3>;

/// Returns the form under which a new name is indexed at a level.
pub(crate) fn form_at(level: u32, name: &str) -> String {
    match level {
        level::SINGLE_SPACES.. => canonical_name(name),
        level::VISIBLE_NAMES.. => fold_name(&text::visible_part(name)),
        _ => fold_name(name),
    }
}

/// Returns the forms of all levels.
pub(crate) fn all_forms(name: &str) -> Forms {
    if name.bytes().all(|it| it.is_ascii_graphic()) {
        return Forms::from([canonical_name(name)]);
    }
    forms_until(level::LATEST, name)
}

/// Returns the user whose name this is, and then one with the same spelling. This is for queries, so it finds early forms
/// at every level.
pub(crate) fn users(view: &impl View, name: &str) -> Result<Vec<UserId>, Fault> {
    let forms = all_forms(name);
    let mut users = Vec::new();
    for folded in &forms {
        let key = key::UserByName {
            folded: folded.clone(),
        };
        let Some(user) = view.read(&key)? else {
            continue;
        };
        // Until the migration, an early form can remain of a deleted or renamed account.
        let fits = |it: User| {
            it.standing.state != UserState::Deleted
                && all_forms(&it.name).contains(folded)
                && (users.is_empty() || fold_name(&it.name) == fold_name(name))
        };
        if forms.len() == 1 || view.read(&key::UserById { user })?.is_some_and(fits) {
            users.push(user);
        }
    }
    users.dedup();
    Ok(users)
}

/// Returns the forms under which a command looks for a name, at the level of `view`.
pub(crate) fn forms(view: &impl View, name: &str) -> Result<Forms, Fault> {
    let all = all_forms(name);
    if all.len() == 1 {
        return Ok(all);
    }
    Ok(match level::of(view)? {
        level if overlooks_early_forms(level) => Forms::from([canonical_name(name)]),
        level => forms_until(level, name),
    })
}

/// Returns the early form under which `user` is indexed, or else the canonical one.
pub(crate) fn indexed_form(view: &impl View, user: UserId, name: &str) -> Result<String, Fault> {
    let mut forms = all_forms(name);
    let canonical = forms.pop().unwrap_or_default();
    for folded in forms {
        let key = key::UserByName { folded };
        if view.read(&key)? == Some(user) {
            return Ok(key.folded);
        }
    }
    Ok(canonical)
}

/// Removes the entry of `user`, whose name is `name`.
pub(crate) fn remove(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    name: &str,
) -> Result<(), Fault> {
    let folded = match overlooks_early_forms(tx.totals.level) {
        true => canonical_name(name),
        false => indexed_form(&tx.db, user, name)?,
    };
    tx.db.delete(&key::UserByName { folded });
    Ok(())
}

/// Moves the names with an early form. It also repairs what the deletion or renaming of their accounts did at levels 11
/// to 14: that left the entry, and removed the one of the canonical form.
pub(super) fn migrate(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    let mut early = Vec::new();
    for entry in tx.db.list::<key::UserByName>((), None) {
        let (key, user) = entry?;
        early.extend((canonical_name(&key.folded) != key.folded).then_some((key, user)));
    }
    let namesakes = users_by_name(&tx.db, early.iter().map(|it| canonical_name(&it.0.folded)))?;
    let mut kept = BTreeMap::new();
    for (key, user) in early {
        let users = &namesakes[&canonical_name(&key.folded)];
        let name = users.get(&user).filter(|_| users.len() > 1);
        match name.is_some_and(|it| all_forms(it).contains(&key.folded)) {
            true => drop(kept.insert(user, key)),
            false => tx.db.delete(&key),
        }
    }
    for (folded, users) in namesakes {
        let key = key::UserByName { folded };
        let is_free = tx.db.read(&key)?.is_none_or(|it| kept.contains_key(&it));
        if let Some(user) = users.keys().find(|it| is_free && !kept.contains_key(it)) {
            tx.db.put(&key, user);
        }
        if !users.is_empty() && !tx.db.has(&key)? {
            // Each of them has an early form. Nobody else may take their name.
            tx.db.put(&barred_name(&key.folded), &());
        }
        // A user who could not log in may have registered the same spelling again. The later account keeps it.
        if let Some(later) = tx.db.read(&key)?.filter(|_| tx.has_v0_14())
            && let Some(forms) = users.get(&later).map(|name| all_forms(name))
            && let Some((earlier, early)) = kept
                .iter()
                .find(|(user, early)| **user < later && forms.contains(&early.folded))
        {
            tx.db.put(early, &later);
            tx.db.put(&key, earlier);
        }
    }
    Ok(())
}

/// Returns the members that have each of the `canonical` names, with their own spellings.
fn users_by_name(
    view: &impl View,
    canonical: impl Iterator<Item = String>,
) -> Result<BTreeMap<String, BTreeMap<UserId, String>>, Fault> {
    let mut found = canonical
        .map(|it| (it, BTreeMap::new()))
        .collect::<BTreeMap<_, _>>();
    if found.is_empty() {
        return Ok(found);
    }
    for entry in view.list((), None) {
        let (key::UserById { user }, record) = entry?;
        if !user.is_remote()
            && record.standing.state != UserState::Deleted
            && let Some(users) = found.get_mut(&canonical_name(&record.name))
        {
            users.insert(user, record.name);
        }
    }
    Ok(found)
}

fn forms_until(level: u32, name: &str) -> Forms {
    let levels = FORM_LEVELS.into_iter().filter(|first| *first <= level);
    let mut forms = levels.map(|it| form_at(it, name)).collect::<Forms>();
    forms.dedup();
    forms
}

fn overlooks_early_forms(level: u32) -> bool {
    (level::V0_10..level::V0_14).contains(&level)
}
