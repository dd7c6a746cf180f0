//! Applies the rule of the [`entrance`] to each view of a call, once its user is known.
use std::sync::atomic::Ordering;

use api_common::http::error::{ApiError, Code};
use api_common::http::route::Entry;
use api_common::signing::SigningKey;
use api_video::delivery::url;
use model::account::user::Profile;
use raft::interface::Reading;
use storage::state::SharedView;

use crate::service::call::Call;
use crate::service::call::session::Reader;
use crate::service::entrance;
use crate::service::video::media_access;

/// What the URLs of a members-only site need.
pub(crate) struct Closed {
    pub(crate) media_key: SigningKey,
    pub(crate) avatar_query: String,
}

impl Call {
    /// Returns whether a view of this request has shown a members-only site.
    pub(crate) fn is_members_only(&self) -> bool {
        self.closed().is_some()
    }

    pub(crate) fn closed(&self) -> Option<&Closed> {
        self.closed.get().map(AsRef::as_ref)
    }

    /// Lets the next view decide again whether the site is closed, and supply the keys of its URLs. A call that outlasts
    /// a closing or a rotation of the keys needs this before each view.
    pub(crate) fn forget_access(&mut self) {
        self.closed.take();
    }

    /// Returns the URL of a user's picture.
    pub(crate) fn avatar_url(&self, profile: &Profile) -> String {
        match self.closed() {
            Some(closed) => url::avatar(self.site(), profile, &closed.avatar_query),
            None => url::avatar(self.base(), profile, ""),
        }
    }

    /// Returns `reader`, in which the request's user was looked up, if that user or guest may use the route.
    pub(super) fn enter(&self, reader: Reader) -> Result<Reader, ApiError> {
        self.is_identified.store(true, Ordering::Relaxed);
        if self.is_members_only() {
            self.check_entry(&reader.view)?;
        }
        Ok(reader)
    }

    /// Checks a new view, in which the site may have been closed or the user suspended.
    pub(super) fn check_access(&self, reading: &Reading) -> Result<(), ApiError> {
        let Reading { view, position, .. } = reading;
        if !self.app.entrance.is_closed(view, *position)? {
            return Ok(());
        }
        if !self.is_members_only() {
            let closed = Closed {
                media_key: media_access::key(view)?,
                avatar_query: entrance::avatar_query(view)?,
            };
            self.closed.get_or_init(|| Box::new(closed));
        }
        match self.is_identified.load(Ordering::Relaxed) {
            true => self.check_entry(view),
            false => Ok(()),
        }
    }

    fn check_entry(&self, view: &SharedView) -> Result<(), ApiError> {
        let steps = self.trace.steps();
        let entry = steps.route.map_or(Entry::default(), |it| it.entry);
        match entrance::check(view, entry, steps.user) {
            Err(error) if error.code == Code::TokenMissing && !self.credential.is_missing() => {
                Err(Code::TokenInvalid.into())
            }
            checked => checked,
        }
    }
}
