//! The oracle's rules for legal holds.
use std::collections::{BTreeMap, BTreeSet};

use model::engine::level;
use model::error::Rejection;
use model::id::{CommentId, UserId};
use model::privacy::purge::{Part, PurgeId};

use super::Oracle;

/// Something that a user has: a kind of key, and words that the text of a copy of it contains.
pub(in super::super) type Possession = (&'static str, Vec<String>);

#[derive(Debug, Default)]
pub(in super::super) struct LegalHolds {
    pub(in super::super) users: BTreeSet<UserId>,
    /// The purges that have ended except for what they skipped, with the user for whom they skipped last.
    pub(in super::super) skipped: BTreeMap<PurgeId, UserId>,
    /// The owner of each file, unless it was replaced below level 15.
    pub(super) owners: BTreeMap<String, UserId>,
    /// The files that were found lost. They have no owner.
    pub(super) lost: BTreeSet<String>,
}

impl Oracle {
    /// Returns all that the users whose holds keep copies have.
    pub(in super::super) fn held_possessions(&self) -> BTreeMap<UserId, BTreeSet<Possession>> {
        let users = self
            .legal
            .users
            .iter()
            .filter(|_| self.level >= level::V0_14);
        users.map(|it| (*it, self.possessions(*it))).collect()
    }

    pub(in super::super) fn possessions(&self, user: UserId) -> BTreeSet<Possession> {
        let mut all = BTreeSet::new();
        let mut text = |kind, id: &dyn std::fmt::Debug, text: &str| {
            let words = vec![format!("{id:?}"), format!("{text:?}")];
            all.extend((!text.is_empty()).then_some((kind, words)));
        };
        for it in self.users.iter().filter(|it| it.id == user) {
            for field in [&it.name, &it.account.display_name, &it.account.bio] {
                text("UserById", &user, field);
            }
            it.account
                .email
                .iter()
                .for_each(|it| text("RecoveryOf", &user, it));
        }
        for it in self.videos.iter().filter(|it| it.author == user) {
            text("VideoById", &it.id, &it.title);
            it.covers
                .last()
                .iter()
                .for_each(|cover| text("VideoById", &it.id, cover));
            text("DetailsOf", &it.id, &it.details.description);
            let cues = it.details.captions.values().flat_map(|(_, cues)| &cues.0);
            cues.for_each(|cue| text("CaptionsOf", &it.id, &cue.text));
        }
        for it in self.comments.iter().filter(|it| it.author == user) {
            text("CommentOn", &it.id, &it.text);
        }
        for it in self.messages.iter().filter(|it| it.from == user) {
            text("MessageIn", &it.id, &it.text);
        }
        for (kind, edges) in [("FavoriteBy", &self.likes), ("BookmarkBy", &self.bookmarks)] {
            let own = edges.iter().filter(|it| it.0 == user);
            all.extend(own.map(|it| (kind, vec![format!("{:?}", it.1)])));
        }
        let relations = &self.relations;
        for (kind, edges) in [
            ("Following", &self.follows),
            ("Requested", &relations.requests),
            ("BarrierOf", &relations.blocks),
        ] {
            let own = edges.iter().filter(|it| it.0 == user);
            all.extend(own.map(|it| (kind, vec![format!("{:?}", it.1)])));
        }
        all
    }

    pub(super) fn release_hold(&mut self, user: UserId) -> Result<(), Rejection> {
        if !self.legal.users.remove(&user) {
            self.user(user)?;
            return Err(Rejection::ActionNotApplicable);
        }
        if self.level >= level::V0_14 {
            self.purges.insert(PurgeId::of_user(Part::Kept, user));
        }
        Ok(())
    }

    /// Returns whether a purge waits for the hold of its owner.
    pub(super) fn is_held_back(&self, id: PurgeId) -> bool {
        self.legal.users.contains(&id.owner)
            && (id.part != Part::Remix || self.level < level::V0_14)
    }

    /// Takes a purge from the queue, unless it has to wait. Returns whether it runs only for what it has skipped.
    pub(super) fn take_purge(&mut self, id: PurgeId) -> Result<bool, Rejection> {
        let is_held_back = self.is_held_back(id);
        let LegalHolds { users, skipped, .. } = &mut self.legal;
        let is_new = self.purges.contains(&id);
        let is_due = is_new || skipped.get(&id).is_some_and(|it| !users.contains(it));
        if !is_due || is_held_back {
            return Err(Rejection::JobTaken);
        }
        skipped.remove(&id);
        self.purges.remove(&id);
        Ok(!is_new)
    }

    /// Removes each comment with its replies, unless a held user wrote one of them.
    pub(super) fn purge_comments(&mut self, purge: PurgeId, comments: Vec<CommentId>) {
        for id in comments {
            let is_in_thread = |it: &super::Comment| it.id == id || it.reply_to == Some(id);
            let thread = self.comments.iter().filter(|it| is_in_thread(it));
            match thread
                .map(|it| it.author)
                .find(|it| self.legal.users.contains(it))
            {
                Some(user) => self.legal.skipped.extend([(purge, user)]),
                None => self.comments.retain(|it| !is_in_thread(it)),
            }
        }
    }

    /// Nobody can read an empty group, so only the messages that delay its purge matter.
    pub(super) fn purge_group(&mut self, purge: PurgeId) {
        let messages = self.messages.iter_mut();
        for it in messages.filter(|it| it.to == purge.owner && it.is_ordinary && it.has_content) {
            it.has_content = self.legal.users.contains(&it.from);
            self.legal
                .skipped
                .extend(it.has_content.then_some((purge, it.from)));
        }
    }

    /// The files of `user` count as replaced from now on.
    pub(super) fn purge_kept(&mut self, user: UserId, now: u64) {
        for (key, time) in &mut self.processing.replaced {
            if self.legal.owners.get(key) == Some(&user) {
                *time = now;
            }
        }
    }

    /// Returns whether a hold, or the purge after its release, keeps the replaced file `key`.
    pub(super) fn keeps_file(&self, key: &str) -> bool {
        self.legal.owners.get(key).is_some_and(|user| {
            self.legal.users.contains(user)
                || self.purges.contains(&PurgeId::of_user(Part::Kept, *user))
        })
    }

    /// Notes the owners of new files.
    pub(super) fn follow_files(&mut self) {
        let LegalHolds { owners, lost, .. } = &mut self.legal;
        let replaced = &self.processing.replaced;
        let mut note = |key: &String, user| {
            if !owners.contains_key(key) && !replaced.contains_key(key) && !lost.contains(key) {
                owners.insert(key.clone(), user);
            }
        };
        for it in &self.videos {
            let renditions = it.media.iter().flat_map(|media| &media.renditions);
            let files = renditions.map(|it| &it.file.key).chain(&it.covers);
            files.chain([&it.file]).for_each(|key| note(key, it.author));
        }
        for user in &self.users {
            user.account
                .avatars
                .iter()
                .for_each(|it| note(&it.1, user.id));
        }
        if self.level < level::V0_14 {
            owners.retain(|key, _| !replaced.contains_key(key));
        }
    }
}
