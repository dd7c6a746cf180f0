//! Look-alike user names, compared by their skeletons (Unicode Technical Standard #39).
//!
//! Skeletons also equate `1`, `I` and `l`, and `rn` and `m`. Programs generate such names, so by default two
//! names conflict only if at least one has a character outside ASCII.
use std::time::Duration;

use anyhow::bail;
use api_common::http::error::{ApiError, Code};
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use model::account::registration::{self, IndexNames, NameForms};
use model::account::user::canonical_name;
use model::cluster::site;
use model::engine::command::Reply;
use model::engine::view::View;
use model::error::Fault;
use raft::interface::Consistency;
use raft::replica::Replica;
use sha2::{Digest, Sha256};
use unicode_normalization::UnicodeNormalization;
use unicode_security::skeleton;

use crate::service::app::App;
use crate::service::text::Input;

const TIMEOUT: Duration = Duration::from_secs(10);
/// The number of names in one command.
const NAMES_MAX: usize = 500;

/// The leader's job that extends look-alike protection to imported names.
pub struct NameIndexer {
    pub replica: Replica,
}

impl Job for NameIndexer {
    fn spec(&self) -> Spec {
        Spec::leader("index-names").every(Duration::from_secs(5))
    }

    fn work(&mut self) -> BoxFuture<'_, anyhow::Result<Progress>> {
        Box::pin(async move {
            let view = self.replica.read(Consistency::Local, TIMEOUT).await?.view;
            let names = registration::unindexed_names(&view, NAMES_MAX)?;
            let Some(&(last, _)) = names.last() else {
                return Ok(Progress::Done);
            };
            let forms = names.iter().flat_map(|it| own_forms(&it.1)).collect();
            drop(view);
            match self
                .replica
                .propose(IndexNames { last, forms }.into(), TIMEOUT)
                .await?
            {
                Reply::Rejected(rejection) => bail!(rejection),
                _ => Ok(Progress::More),
            }
        })
    }
}

/// Returns the forms that an existing name takes; see [`model::account::registration`].
#[must_use]
pub(crate) fn own_forms(name: &str) -> Vec<u64> {
    hashes(name, name.is_ascii())
}

/// Returns the forms of a new name under the setting `names.confusable`.
pub(crate) fn forms(view: &impl View, name: &str) -> Result<NameForms, Fault> {
    let is_strict = site::value(view, &site::CONFUSABLE_NAMES)?.is_some_and(|it| it == "all");
    let mut conflicting = hashes(name, false);
    if is_strict || !name.is_ascii() {
        conflicting.extend(hashes(name, true));
    }
    let own = own_forms(name);
    Ok(NameForms { own, conflicting })
}

/// Like [`forms`], for a user who has the name `current`, and perhaps a `handle`.
pub(super) fn forms_of_change(
    view: &impl View,
    name: &str,
    current: &str,
    handle: Option<&str>,
) -> Result<NameForms, Fault> {
    let mut forms = forms(view, name)?;
    let held = [current].into_iter().chain(handle);
    let exempt: Vec<_> = held
        .filter(|it| may_resemble(name, it))
        .flat_map(own_forms)
        .collect();
    forms.conflicting.retain(|it| !exempt.contains(it));
    // An imported or assigned name may not have taken its forms yet.
    forms.own.extend(own_forms(current));
    Ok(forms)
}

/// Rejects a new name or handle that has a sensitive word, or is reserved. Names are never masked.
pub(crate) fn check_allowed(app: &App, view: &impl View, name: Input<'_>) -> Result<(), ApiError> {
    app.filtered(name.field, name.value.to_owned(), |words| words.names)?;
    if is_reserved(view, name.value)? {
        return Err(ApiError::from(Code::NameReserved).about(name.field));
    }
    Ok(())
}

/// Returns whether the owner of `held` may take `name` if the two look alike.
///
/// ASCII names can share their forms. The owner of `b0b` must not use that to take `bob` with a Cyrillic letter.
fn may_resemble(name: &str, held: &str) -> bool {
    let keeps_shape = |(new, old): (char, char)| {
        new.eq_ignore_ascii_case(&old) || !(new.is_ascii() || "01I|".contains(old))
    };
    name.is_ascii()
        || !held.is_ascii()
        || canonical_name(name) == canonical_name(held)
        || (name.chars().count() == held.len() && name.chars().zip(held.chars()).all(keeps_shape))
}

/// Returns whether `name` looks like one in the setting `names.reserved`.
fn is_reserved(view: &impl View, name: &str) -> Result<bool, Fault> {
    let own = skeletons(name);
    let list = site::value(view, &site::RESERVED_NAMES)?.unwrap_or_default();
    let mut reserved = api_common::list::stored(&list).flat_map(|it| skeletons(it.text));
    Ok(reserved.any(|it| own.contains(&it)))
}

/// Names ignore case, but skeletons do not: Cyrillic `В` looks like `B`, while `в` does not look like `b`. So
/// a name is compared both as written and in its folded form.
fn skeletons(name: &str) -> Vec<String> {
    let of = |text: &str| skeleton(text).collect::<String>();
    let written = of(&name.nfkc().collect::<String>());
    // The skeleton of `0` is `O`, so the result is folded again.
    let reduce = |text: &str| canonical_name(&of(&canonical_name(text)));
    let mut both = vec![reduce(name), reduce(&written)];
    both.dedup();
    both
}

/// The hashes are stored: never change how they are derived from skeletons.
fn hashes(name: &str, is_ascii: bool) -> Vec<u64> {
    let hash = |text: String| {
        let digest = Sha256::digest([&[u8::from(is_ascii)], text.as_bytes()].concat());
        let bytes = digest.iter().take(8);
        bytes.fold(0, |hash, byte| hash << 8 | u64::from(*byte))
    };
    skeletons(name).into_iter().map(hash).collect()
}

#[cfg(test)]
mod tests {
    use model::engine::memory::Memory;

    use super::*;

    #[test]
    fn look_alikes_conflict_unless_both_are_ascii() {
        let view = Memory::default();
        for (one, other, expected) in [
            ("ana", "\u{430}na", true),
            ("Ana", "\u{430}na", true),
            ("bob", "\u{412}OB", true),
            ("Ian", "\u{456}an", true),
            ("Ian", "\u{399}an", true),
            ("HANNA", "\u{397}\u{391}\u{39d}\u{39d}\u{391}", true),
            ("user10", "user1\u{43e}", true),
            ("力士", "カ士", true),
            ("user1", "userl", false),
            ("user10", "user1O", false),
            ("jose", "josé", false),
            ("anna", "анна", false),
            ("李雷", "李蕾", false),
        ] {
            for (old, new) in [(one, other), (other, one)] {
                let conflicting = forms(&view, new).unwrap().conflicting;
                let is_rejected = own_forms(old).iter().any(|it| conflicting.contains(it));
                assert_eq!(is_rejected, expected, "{new} after {old}");
            }
        }
        for name in ["ADMIN", "adrnin", "\u{430}dmin", "r00t", "ａｄｍｉｎ"] {
            assert!(is_reserved(&view, name).unwrap(), "{name}");
        }
        assert!(!is_reserved(&view, "badminton").unwrap());
    }
}
