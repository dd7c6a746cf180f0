//! Sends videos and covers from the bucket to players: URLs, byte ranges, buffering and bucket outages.
pub(crate) mod outage;
pub(crate) mod player;
pub(crate) mod range;
pub(crate) mod url;
