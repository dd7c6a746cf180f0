//! The handlers behind `yin user delete` and `yin video delete`, and the purges that `yin jobs` lists.
use axum::Json;
use axum::response::Response;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::privacy::deletion::ForceDelete;
use model::privacy::purge::{self, Part};
use model::time;
use serde::{Deserialize, Serialize};
use storage::state::SharedView;

use crate::admin::context::ReadyNode;
use crate::admin::users;

/// A deleted user or video.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Deleted {
    pub(crate) id: u64,
}

/// The unfinished purges of one part.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Purges {
    pub(crate) part: String,
    pub(crate) unfinished: u64,
    /// How many of them wait for the end of a legal hold.
    pub(crate) held: u64,
    pub(crate) oldest_age_s: u64,
}

impl Deleted {
    pub(crate) fn text(&self, noun: &str) -> String {
        let id = self.id;
        format!("{noun} {id} is deleted; `yin jobs` shows when its data has been purged")
    }
}

pub(crate) async fn delete_user(
    ReadyNode(admin): ReadyNode,
    Json(name): Json<String>,
) -> Result<Json<Deleted>, Response> {
    let user = users::named(&admin, name.trim()).await?;
    admin.propose(ForceDelete::Account(user).into()).await?;
    tracing::warn!(target: "audit", user = user.0, "an operator deleted an account");
    Ok(Json(Deleted { id: user.0 }))
}

pub(crate) async fn delete_video(
    ReadyNode(admin): ReadyNode,
    Json(id): Json<u64>,
) -> Result<Json<Deleted>, Response> {
    admin
        .propose(ForceDelete::Video(VideoId(id)).into())
        .await?;
    tracing::warn!(target: "audit", video = id, "an operator deleted a video");
    Ok(Json(Deleted { id }))
}

/// Counts the unfinished purges. Parts without any are omitted.
pub(crate) fn purges(view: &SharedView) -> Result<Vec<Purges>, Fault> {
    let now = time::log_time(view)?;
    let mut all = Vec::new();
    for part in Part::ALL.into_iter().filter(|it| *it != Part::CommentIndex) {
        let mut counts = Purges {
            part: part.name().to_owned(),
            ..Purges::default()
        };
        for entry in purge::list(view, part, UserId(0)) {
            let (id, pending) = entry?;
            counts.unfinished += 1;
            counts.held += u64::from(purge::hold(view, id, &pending)?.is_some());
            let age_s = now.0.saturating_sub(pending.queued.0) / 1_000;
            counts.oldest_age_s = counts.oldest_age_s.max(age_s);
        }
        all.extend((counts.unfinished > 0).then_some(counts));
    }
    Ok(all)
}
