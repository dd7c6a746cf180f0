//! `/douyin/favorite/…`: likes of videos.
use api_common::http::error::{Code, HandlerResult};
use model::account::user;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::page::Page;
use model::social::favorite::{self, Like, Unlike};
use model::video::VideoItem;
use storage::state::SharedView;

use crate::douyin::call::DouyinCall;
use crate::douyin::list::{self, Listing};

/// `POST /douyin/favorite/action/`: 1 likes, 2 unlikes; either may be repeated.
pub(crate) async fn action(call: DouyinCall) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let video = call.params.id("video_id", VideoId)?;
    if !call.params.is_first_action()? {
        return call
            .write_and_respond(caller, Unlike { video }.into())
            .await;
    }
    let response = call
        .write_and_respond(caller, Like { video }.into())
        .await?;
    call.rank_like(caller.user, video).await;
    Ok(response)
}

/// `GET /douyin/favorite/list/`: the videos that a user likes, most recently liked first.
pub(crate) async fn list(call: DouyinCall) -> HandlerResult {
    let user = call.params.id("user_id", UserId)?;
    let reader = call.read().await?;
    let viewer = reader.viewer();
    list::respond(&call, reader.view, Liked { user, viewer }).await
}

struct Liked {
    user: UserId,
    viewer: Option<UserId>,
}

impl Listing for Liked {
    type Item = VideoItem;
    const NAME: &'static str = "video_list";
    const MISSING: Code = Code::UserNotFound;

    fn page(
        &self,
        view: &SharedView,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Option<Page<VideoItem>>, Fault> {
        let page = favorite::liked_by(view, self.viewer, self.user, after, limit)?;
        Ok(page.map(|it| list::usable(it, self.viewer)))
    }

    fn media_viewer(&self) -> Option<UserId> {
        self.viewer
    }

    fn size(&self, view: &SharedView) -> Result<u64, Fault> {
        let user = user::profile(view, self.viewer, self.user)?;
        Ok(user.map_or(0, |user| user.favorite_count))
    }

    fn position(&self, view: &SharedView, element: u64) -> Result<Option<u64>, Fault> {
        favorite::place(view, self.user, VideoId(element))
    }
}
