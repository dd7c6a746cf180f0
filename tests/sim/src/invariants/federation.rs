//! Other servers receive only videos that may leave, and end with exactly those.
//!
//! What may leave follows from the authors' requests alone, and not from the product's state. Each version of a video
//! has a unique title, so a late or outdated text counts as restricted too.
use std::collections::{BTreeMap, BTreeSet};

use super::Checked;

#[derive(Default)]
pub(crate) struct Permitted {
    /// By title: when its restriction was acknowledged, in milliseconds; `None` while it may leave.
    restricted_at: BTreeMap<String, Option<u64>>,
}

impl Permitted {
    /// Call it before the request that permits `title` is sent.
    pub(crate) fn permit(&mut self, title: &str) {
        self.restricted_at.insert(title.to_owned(), None);
    }

    /// Call it after the request that restricts `title` is acknowledged.
    pub(crate) fn restrict(&mut self, title: &str, now_ms: u64) {
        self.restricted_at.insert(title.to_owned(), Some(now_ms));
    }

    /// Checks a title whose sender must have known everything up to `known_ms`.
    pub(crate) fn check_sent(&self, title: &str, known_ms: u64) -> Checked {
        match self.restricted_at.get(title) {
            None => Err(format!("{title:?} was never public")),
            Some(Some(at)) if *at < known_ms => Err(format!("{title} was restricted at {at} ms")),
            Some(_) => Ok(()),
        }
    }

    /// Checks the titles that a server has in the end.
    pub(crate) fn check_held(&self, held: &[&str]) -> Checked {
        let permitted = self.restricted_at.iter().filter(|(_, at)| at.is_none());
        let permitted = BTreeSet::from_iter(permitted.map(|(title, _)| title.as_str()));
        match held.len() == permitted.len() && permitted.iter().all(|it| held.contains(it)) {
            true => Ok(()),
            false => Err(format!("has {held:?} instead of {permitted:?}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaked_missing_and_remaining_videos_are_found() {
        let mut permitted = Permitted::default();
        permitted.permit("a");
        permitted.restrict("b", 10);
        let sent = [("a", 99), ("b", 10), ("b", 11), ("c", 0)];
        let sent = sent.map(|(title, ms)| permitted.check_sent(title, ms).is_ok());
        assert_eq!(sent, [true, true, false, false]);
        let held: [&[&str]; 5] = [&["a"], &[], &["b"], &["a", "b"], &["a", "a"]];
        assert_eq!(
            held.map(|it| permitted.check_held(it).is_ok()),
            [true, false, false, false, false]
        );
    }
}
