//! Protects the edits of a state that has [continued on its own](super::branch).
//!
//! The rules take whole records from the latest state. So that state first gets the fields that it has left unchanged, and
//! the texts and pictures that were edited in both. Credentials and restrictions that it has changed stay its own.
use super::differences;
use crate::account::methods::{self, LoginMethods};
use crate::engine::key::{self, Key};
use crate::engine::overlay::{Changes, Overlay};
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::video::details;

/// Returns the changes to `latest` after which a comparison undoes nothing that only `own` has done since `base`.
/// `latest` is then fit only for that comparison.
pub fn keep_own_edits<V: View>(base: &V, own: &V, latest: &V) -> Result<Changes, Fault> {
    let mut merge = Merge {
        base,
        own,
        latest,
        merged: Overlay::new(latest),
    };
    merge.each::<key::UserById>(|base, own, new| {
        edit(&base.name, &own.name, &mut new.name);
        edit(&base.display_name, &own.display_name, &mut new.display_name);
        edit(&base.bio, &own.bio, &mut new.bio);
        edit(&base.avatar, &own.avatar, &mut new.avatar);
        let [old, own] = [base.standing, own.standing];
        restriction(&old.role, &own.role, &mut new.standing.role);
        restriction(&old.privacy, &own.privacy, &mut new.standing.privacy);
    })?;
    merge.each::<key::NameHistoryOf>(edit)?;
    merge.each::<key::NotificationSummary>(|base, _, new| new.disabled &= !base.disabled)?;
    merge.login_methods()?;
    merge.each::<key::GroupById>(|base, own, new| edit(&base.name, &own.name, &mut new.name))?;
    merge.each::<key::CommentOn>(|base, own, new| edit(&base.text, &own.text, &mut new.text))?;
    merge.each::<key::VideoById>(|base, own, new| {
        edit(&base.title, &own.title, &mut new.title);
        edit(&base.cover, &own.cover, &mut new.cover);
        let is_same =
            (new.access.audience, new.access.link) == (base.access.audience, base.access.link);
        restriction(&base.access, &own.access, &mut new.access);
        if is_same {
            new.access.audience = own.access.audience;
            new.access.link = own.access.link;
            restriction(&base.schedule, &own.schedule, &mut new.schedule);
        }
    })?;
    merge.details()?;
    Ok(merge.merged.into_changes())
}

struct Merge<'a, V> {
    base: &'a V,
    own: &'a V,
    latest: &'a V,
    merged: Overlay<'a, V>,
}

impl<V: View> Merge<'_, V> {
    /// Returns the keys of one kind that the latest state has changed.
    fn changed<K: Key>(&self) -> Result<Vec<K>, Fault> {
        let keys = differences([self.base, self.latest], K::TAG, &[], usize::MAX)?;
        keys.iter().map(|it| K::decode(it)).collect()
    }

    /// Merges each of those records that all three states have.
    fn each<K: Key>(
        &mut self,
        merge: impl Fn(&K::Value, &K::Value, &mut K::Value),
    ) -> Result<(), Fault> {
        for key in self.changed::<K>()? {
            let earlier = self.base.read(&key)?.zip(self.own.read(&key)?);
            if let Some(((base, own), mut new)) = earlier.zip(self.latest.read(&key)?) {
                merge(&base, &own, &mut new);
                self.merged.put(&key, &new);
            }
        }
        Ok(())
    }

    /// An account with only a password has no record. A mere login changes that of the others.
    fn login_methods(&mut self) -> Result<(), Fault> {
        for key @ key::MethodsOf { user } in self.changed()? {
            let base = methods::of(self.base, user)?;
            let own = methods::of(self.own, user)?;
            let mut new = methods::of(self.latest, user)?;
            let password = |view: &V| {
                let account = view.read(&key::AccountOf { user })?;
                Ok::<_, Fault>(account.map(|it| it.password_hash))
            };
            if credentials(&new) == credentials(&base)
                && password(self.latest)? == password(self.base)?
            {
                new = own;
            } else {
                // What was added here may be from whoever had the revoked credentials.
                let has = |it: &LoginMethods, id| it.passkeys.iter().any(|it| it.id == id);
                new.passkeys
                    .retain(|it| has(&own, it.id) || !has(&base, it.id));
            }
            self.merged.put(&key, &new);
        }
        Ok(())
    }

    /// A video without details has no record of them, and its captions have their own keys.
    fn details(&mut self) -> Result<(), Fault> {
        for key @ key::DetailsOf { video } in self.changed()? {
            let base = details::get(self.base, video)?;
            let own = details::get(self.own, video)?;
            let mut new = details::get(self.latest, video)?;
            edit(&base.description, &own.description, &mut new.description);
            restriction(&base.is_opted_out, &own.is_opted_out, &mut new.is_opted_out);
            restriction(
                &base.allows_downloads,
                &own.allows_downloads,
                &mut new.allows_downloads,
            );
            restriction(
                &base.allows_remixes,
                &own.allows_remixes,
                &mut new.allows_remixes,
            );
            for track in own
                .tracks
                .into_iter()
                .filter(|it| !base.tracks.contains(it))
            {
                let language = track.language.clone();
                let cues = details::cues(self.own, video, &language)?;
                new.tracks.retain(|it| it.language != language);
                new.tracks.push(track);
                self.merged.put(&key::CaptionsOf { video, language }, &cues);
            }
            self.merged.put(&key, &new);
        }
        Ok(())
    }
}

/// Returns the methods without what a login changes.
fn credentials(methods: &LoginMethods) -> impl PartialEq + use<> {
    let passkeys = Vec::from_iter(methods.passkeys.iter().map(|it| it.id));
    (
        passkeys,
        methods.totp.map(|it| it.secret),
        methods.identity.clone(),
    )
}

/// The own value is the later one, if it has changed.
fn edit<T: Clone + PartialEq>(base: &T, own: &T, latest: &mut T) {
    if own != base {
        latest.clone_from(own);
    }
}

/// The own value stays, unless the latest state has changed it.
fn restriction<T: Clone + PartialEq>(base: &T, own: &T, latest: &mut T) {
    if latest == base {
        latest.clone_from(own);
    }
}
