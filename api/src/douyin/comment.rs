//! `/douyin/comment/…`: comments under videos.
use model::command::{Operation, Reply};
use model::comment::{self, AddComment, CommentItem, DeleteComment};
use model::error::Fault;
use model::id::{CommentId, UserId, VideoId};
use model::video;
use storage::state::SharedView;

use crate::answer::error::{Code, HandlerResult};
use crate::answer::wire::Shape;
use crate::contract::list::{self, Listing, Page};
use crate::request::call::Call;
use crate::request::session::Caller;
use crate::request::text;

const TEXT_CHARACTERS_MAX: usize = 500;

/// The field of both answers; null after a deletion.
const COMMENT: &str = "comment";

/// `POST /douyin/comment/action/`: 1 adds, 2 deletes.
pub(crate) async fn action(call: Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let video = call.params.id("video_id", VideoId)?;
    if call.params.is_first_action()? {
        add(&call, caller, video).await
    } else {
        delete(&call, caller, video).await
    }
}

async fn add(call: &Call, caller: Caller, video: VideoId) -> HandlerResult {
    let text = call.params.required("comment_text")?.trim();
    let text = text::lines("comment_text", text, TEXT_CHARACTERS_MAX)?;
    let app = &call.app;
    let text = app.filtered("comment_text", text, |words| words.comments)?;
    let operation = Operation::AddComment(AddComment { video, text });
    let written = call.write(Some(caller.token), operation).await?;
    let Reply::Commented { comment } = &written.reply else {
        return Err(call.unexpected(&written.reply));
    };
    let reader = call.read_on(caller, &written).await?;
    let author = model::user::profile(&reader.view, Some(caller.user), comment.author)?
        .ok_or(Code::UserNotFound)?;
    let item = CommentItem {
        id: comment.id,
        author,
        text: comment.text.clone(),
        created: comment.created,
    };
    call.answer_with(COMMENT, |context, json| item.write(context, json))
}

async fn delete(call: &Call, caller: Caller, video: VideoId) -> HandlerResult {
    let comment = call.params.id("comment_id", CommentId)?;
    let operation = Operation::DeleteComment(DeleteComment { video, comment });
    call.write(Some(caller.token), operation).await?;
    call.answer_with(COMMENT, |_, json| json.raw("null"))
}

/// `GET /douyin/comment/list/`: newest first.
pub(crate) async fn list(call: Call) -> HandlerResult {
    let video = call.params.id("video_id", VideoId)?;
    let reader = call.read().await?;
    let viewer = reader.viewer();
    list::answer(&call, reader.view, UnderVideo { video, viewer }).await
}

struct UnderVideo {
    video: VideoId,
    viewer: Option<UserId>,
}

impl Listing for UnderVideo {
    type Item = CommentItem;
    const NAME: &'static str = "comment_list";
    const MISSING: Code = Code::VideoNotFound;

    fn page(&self, view: &SharedView, page: Page) -> Result<Option<Vec<CommentItem>>, Fault> {
        let after = page.after.map(CommentId);
        comment::of_video(view, self.viewer, self.video, after, page.limit)
    }

    fn id(item: &CommentItem) -> u64 {
        item.id.0
    }

    fn size(&self, view: &SharedView) -> Result<u64, Fault> {
        let video = video::item(view, None, self.video)?;
        Ok(video.map_or(0, |video| video.comment_count))
    }
}
