//! The model's tests: one binary, with one module per topic.
#![allow(
    clippy::unwrap_used,
    reason = "a helper of a test fails its test: the lint only knows functions marked as tests"
)]

mod abuse;
mod abuse_laws;
mod access;
mod acme;
mod admin;
mod approvals;
mod backups;
mod bars;
mod branches;
mod chat;
mod chat_laws;
mod codes;
mod comments;
mod consent;
mod corruption;
mod dates;
mod deletion;
mod derived;
mod details;
mod erasure;
mod federation;
mod following;
mod formats;
mod friends;
mod keys;
mod ladder;
mod laws;
mod legacy;
mod limits;
mod login;
mod marks;
mod messages;
mod moderation;
mod names;
mod notifications;
mod original;
mod overlay;
mod pins;
mod post_alerts;
mod privacy;
mod provider;
mod push;
mod rebootstrap;
mod recall;
mod regain;
mod remix;
mod remix_laws;
mod remote;
mod samples;
mod saved;
mod scripts;
mod secrets;
mod site;
mod theft_laws;
mod time;
mod top_comments;
mod upload;
mod viewing;
mod withdrawals;
mod world;
