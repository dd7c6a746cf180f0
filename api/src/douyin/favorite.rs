//! `/douyin/favorite/…`: likes of videos.
use model::command::Operation;
use model::error::Fault;
use model::favorite::{self, Like, Unlike};
use model::id::{UserId, VideoId};
use model::user;
use model::video::VideoItem;
use storage::state::SharedView;

use crate::douyin::call::DouyinCall;
use crate::douyin::list::{self, Listing, Page};
use crate::http::error::{Code, HandlerResult};

/// `POST /douyin/favorite/action/`: 1 likes, 2 unlikes; either may be repeated.
pub(crate) async fn action(call: DouyinCall) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let video = call.params.id("video_id", VideoId)?;
    let operation = if call.params.is_first_action()? {
        Operation::Like(Like { video })
    } else {
        Operation::Unlike(Unlike { video })
    };
    call.write_and_respond(caller, operation).await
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

    fn page(&self, view: &SharedView, page: Page) -> Result<Option<Vec<VideoItem>>, Fault> {
        let after = page.after.map(VideoId);
        favorite::liked_by(view, self.viewer, self.user, after, page.limit)
    }

    fn id(item: &VideoItem) -> u64 {
        item.id.0
    }

    fn size(&self, view: &SharedView) -> Result<u64, Fault> {
        let user = user::profile(view, None, self.user)?;
        Ok(user.map_or(0, |user| user.favorite_count))
    }

    fn has_position(&self, view: &SharedView, element: u64) -> Result<bool, Fault> {
        Ok(favorite::place(view, self.user, VideoId(element))?.is_some())
    }
}
