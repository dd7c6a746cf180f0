//! What browsers and crawlers read: the web app, share and embed pages, RSS, sitemaps and the manifest.
pub(crate) mod embed;
pub(crate) mod lists;
mod offer;
pub(crate) mod page;
pub(crate) mod share;
pub(crate) mod site;
pub(crate) mod unknown;
