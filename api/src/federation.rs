//! ActivityPub, with which people on other servers follow the users of this site.
//!
//! `inbox` receives activities: it gets keys through `fetch`, and `translate` turns an activity into a command.
//! [`documents`] renders what leaves the site: `routes` serves it, and the jobs in [`outgoing`] deliver it.
//! [`status`] reports their progress. The crate `activitypub` has the formats and signatures, and
//! `model::federation` has the rules.
pub mod client;
mod context;
pub mod documents;
mod fetch;
mod hosts;
pub(crate) mod inbox;
pub mod outgoing;
pub mod refetch;
pub(crate) mod routes;
pub mod status;
mod translate;
pub mod urls;

/// What a node keeps in memory about other servers.
#[derive(Default)]
pub(crate) struct FederationState {
    fetches: fetch::Fetches,
    limits: inbox::Limits,
    hosts: hosts::Limits,
}

/// Returns whether a path is meant for other servers. They need the HTTP status of an error, which the format of the
/// Douyin API hides.
pub(crate) fn owns(path: &str) -> bool {
    let prefixes = [
        "/ap/",
        "/nodeinfo/",
        "/.well-known/webfinger",
        "/.well-known/nodeinfo",
    ];
    prefixes.iter().any(|prefix| path.starts_with(prefix))
}
