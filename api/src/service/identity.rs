//! The site's name, description, colour and icon.
use api_common::http::error::ApiError;
use model::cluster::site;
use model::engine::key;
use model::engine::read::Read as _;
use model::engine::view::View;
use model::error::Fault;
use raft::interface::Consistency;

use crate::service::app::App;

/// How the site presents itself to visitors.
pub(crate) struct Identity {
    pub(crate) name: String,
    pub(crate) description: Option<String>,
    pub(crate) color: Option<String>,
    /// Whether search engines may index the site.
    pub(crate) has_reach: bool,
    pub(crate) is_members_only: bool,
    icon_tag: Option<u64>,
}

impl Identity {
    pub(crate) fn read(view: &impl View) -> Result<Self, Fault> {
        Ok(Self {
            name: site::value(view, &site::NAME)?.unwrap_or_default(),
            description: site::value(view, &site::DESCRIPTION)?,
            color: site::value(view, &site::COLOR)?,
            has_reach: model::privacy::reach::of_site(view)?,
            is_members_only: site::is_members_only(view)?,
            icon_tag: view.read(&key::IconTag {})?,
        })
    }

    /// Reads it from this node's state, without waiting for other nodes.
    pub(crate) async fn of(app: &App) -> Result<Self, ApiError> {
        let timeout = app.options().read_timeout();
        let reading = app.parts.replica.read(Consistency::Local, timeout).await?;
        Ok(Self::read(&reading.view)?)
    }

    /// Returns the relative URL of the site's own icon, if it has one. `side` is one of the
    /// [`ICON_SIDES`](model::moderation::admin::ICON_SIDES).
    pub(crate) fn icon_path(&self, side: u64) -> Option<String> {
        Some(format!("static/site/{:016x}-{side}.png", self.icon_tag?))
    }
}

impl Default for Identity {
    fn default() -> Self {
        Self {
            name: site::NAME.default.unwrap_or_default().to_owned(),
            description: None,
            color: None,
            has_reach: false,
            is_members_only: false,
            icon_tag: None,
        }
    }
}
