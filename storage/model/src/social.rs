//! What users do to each other: likes, reposts, comments, follows, messages, groups, and the notifications about them.
pub mod adjacency;
pub mod chat;
pub mod comment;
pub mod conversation;
pub mod favorite;
pub mod group;
pub mod marks;
pub mod message;
pub mod notification;
pub mod participation;
pub mod post_alert;
pub mod push;
pub mod relation;
pub mod saved;
