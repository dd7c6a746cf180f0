//! WebFinger (RFC 7033), which maps an address to its actor, and NodeInfo 2.0, which describes a site.

use serde_json::{Value, json};

use crate::MEDIA_TYPE;
use crate::outgoing::pruned;

pub const WEBFINGER_MEDIA_TYPE: &str = "application/jrd+json";

/// The public description of this site.
#[derive(Clone, Debug, Default)]
pub struct NodeInfo {
    pub version: String,
    pub site_name: String,
    pub open_registrations: bool,
    pub users: Option<u64>,
    pub posts: Option<u64>,
}

impl NodeInfo {
    pub fn to_json(&self) -> Value {
        pruned(json!({
            "version": "2.0",
            "software": {"name": "yin", "version": self.version},
            "protocols": ["activitypub"],
            "services": {"inbound": [], "outbound": []},
            "openRegistrations": self.open_registrations,
            "usage": {"users": {"total": self.users}, "localPosts": self.posts},
            "metadata": {"nodeName": self.site_name},
        }))
    }
}

/// Renders `/.well-known/nodeinfo`, which points to the [`NodeInfo`] at `href`.
pub fn nodeinfo_links(href: &str) -> Value {
    json!({"links": [{"rel": "http://nodeinfo.diaspora.software/ns/schema/2.0", "href": href}]})
}

/// Splits a resource of the form `[acct:][@]handle@authority`, and preserves its case.
pub fn parse_account(resource: &str) -> Option<(&str, &str)> {
    let address = match resource.split_once(':') {
        Some((scheme, address)) if scheme.eq_ignore_ascii_case("acct") => address,
        _ => resource,
    };
    let (handle, authority) = address
        .strip_prefix('@')
        .unwrap_or(address)
        .split_once('@')?;
    let is_valid = |part: &str| !part.is_empty() && !part.contains(['/', '@']);
    (is_valid(handle) && is_valid(authority)).then_some((handle, authority))
}

/// Renders the WebFinger response for `handle@authority`.
pub fn webfinger(handle: &str, authority: &str, actor: &str, profile_page: &str) -> Value {
    json!({
        "subject": format!("acct:{handle}@{authority}"),
        "aliases": [actor, profile_page],
        "links": [
            {"rel": "self", "type": MEDIA_TYPE, "href": actor},
            {"rel": "http://webfinger.net/rel/profile-page", "type": "text/html", "href": profile_page},
        ],
    })
}
