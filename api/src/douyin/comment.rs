//! `/douyin/comment/…`: comments under videos.
use api_common::http::error::{Code, HandlerResult};
use model::engine::command::Operation;
use model::error::Fault;
use model::id::{CommentId, UserId, VideoId};
use model::page::Page;
use model::social::comment::{self, CommentItem, DeleteComment};
use model::video;
use storage::state::SharedView;

use crate::douyin::call::DouyinCall;
use crate::douyin::list::{self, Listing};
use crate::douyin::wire::Shape;
use crate::service;
use crate::service::call::session::Caller;

/// The field of both responses; null after a deletion.
const COMMENT: &str = "comment";

/// `POST /douyin/comment/action/`: 1 adds, 2 deletes.
pub(crate) async fn action(call: DouyinCall) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let video = call.params.id("video_id", VideoId)?;
    if call.params.is_first_action()? {
        add(&call, caller, video).await
    } else {
        delete(&call, caller, video).await
    }
}

async fn add(call: &DouyinCall, caller: Caller, video: VideoId) -> HandlerResult {
    let text = call.params.input("comment_text")?;
    let item = service::video::comment::add(call, caller, video.into(), None, text).await?;
    call.respond_with(COMMENT, |context, json| item.write(context, json))
}

async fn delete(call: &DouyinCall, caller: Caller, video: VideoId) -> HandlerResult {
    let comment = call.params.id("comment_id", CommentId)?;
    let operation = Operation::DeleteComment(DeleteComment { video, comment });
    call.write(Some(caller.token), operation).await?;
    call.respond_with(COMMENT, |_, json| json.raw("null"))
}

/// `GET /douyin/comment/list/`: newest first.
pub(crate) async fn list(call: DouyinCall) -> HandlerResult {
    let video = call.params.id("video_id", VideoId)?;
    let reader = call.read().await?;
    reader.check_review(video.into())?;
    let viewer = reader.viewer();
    list::respond(&call, reader.view, UnderVideo { video, viewer }).await
}

struct UnderVideo {
    video: VideoId,
    viewer: Option<UserId>,
}

impl Listing for UnderVideo {
    type Item = CommentItem;
    const NAME: &'static str = "comment_list";
    const MISSING: Code = Code::VideoNotFound;

    fn page(
        &self,
        view: &SharedView,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Option<Page<CommentItem>>, Fault> {
        comment::of_video(view, self.viewer, self.video, after.map(CommentId), limit)
    }

    fn size(&self, view: &SharedView) -> Result<u64, Fault> {
        let video = video::item(view, self.viewer, self.video)?;
        Ok(video.map_or(0, |video| video.comment_count))
    }
}
