//! The site's identity and its rules for other servers, as one view has them.
use activitypub::address::{authority, same_origin};
use api_common::http::error::{ApiError, Code};
use model::error::Fault;
use model::federation::policy::Policy;
use model::federation::site::{self, SigningKey};
use raft::interface::Consistency;
use storage::state::SharedView;
use url::Url;

use crate::federation::client::{allows_private, parse_url};
use crate::federation::urls::Urls;
use crate::service::app::App;

/// Exists only while federation is on. Every fetch needs one.
#[derive(Clone)]
pub(super) struct Context {
    pub(super) app: App,
    pub(super) view: SharedView,
    pub(super) urls: Urls,
    pub(super) origin: Url,
    pub(super) key: SigningKey,
    pub(super) allow_private: bool,
}

impl Context {
    /// Returns `None` while federation is off, or has no key yet.
    pub(super) fn read(app: &App, view: SharedView) -> Result<Option<Self>, Fault> {
        let Some(site) = site::active(&view)? else {
            return Ok(None);
        };
        let origin = Url::parse(&site.origin);
        Ok(Some(Self {
            app: app.clone(),
            urls: Urls::new(&site.origin),
            origin: origin.map_err(|error| Fault(format!("the site's origin: {error}")))?,
            key: site.key,
            allow_private: allows_private(&view)?,
            view,
        }))
    }

    /// Like [`Self::read`], with what this node has applied.
    pub(super) async fn local(app: &App) -> Result<Option<Self>, ApiError> {
        let timeout = app.options().read_timeout();
        let reading = app.parts.replica.read(Consistency::Local, timeout).await?;
        Ok(Self::read(app, reading.view)?)
    }

    /// Fails with [`Code::ActivityForbidden`] unless `url` belongs to another server with which this site federates.
    pub(super) fn check_server(&self, url: &Url) -> Result<(), ApiError> {
        let reason = if let Err(error) = parse_url(url.as_str(), self.allow_private) {
            format!("the actor's id is not allowed: {error}")
        } else if same_origin(url, &self.origin) {
            "the actor belongs to this site".to_owned()
        } else if !Policy::read(&self.view)?.permits(authority(url)) {
            "this site does not federate with the actor's domain".to_owned()
        } else {
            return Ok(());
        };
        Err(ApiError::new(Code::ActivityForbidden, reason))
    }
}
