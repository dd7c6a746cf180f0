//! `/douyin/publish/…`: uploads, and videos by author.
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::http::part::PartHead;
use axum::extract::{Request, State};
use bytes::Bytes;
use model::account::user;
use model::error::Fault;
use model::id::UserId;
use model::page::Page;
use model::video::{self, VideoItem};
use storage::state::SharedView;

use crate::douyin::Douyin;
use crate::douyin::call::{DouyinCall, NoFields, respond};
use crate::douyin::list::{self, Listing};
use crate::service::call::Call;
use crate::service::video::form::UploadForm;
use crate::service::video::publish;

/// `POST /douyin/publish/action/`: a form with `data`, `token` and `title` in any order.
pub(crate) async fn action(State(api): State<Douyin>, request: Request) -> HandlerResult {
    let published = publish(&api.app, request, |head| {
        let mut call = DouyinCall::of_head(&api, head)?;
        call.find_token();
        Ok(call)
    });
    published.await?;
    respond(&NoFields {})
}

impl UploadForm for DouyinCall {
    const FILE: &'static str = "data";
    const TEXTS: &'static [&'static str] = &["title", "token"];

    fn call(&self) -> &Call {
        self
    }

    fn add(&mut self, head: PartHead, value: Bytes) {
        self.params.add(head, value);
        self.find_token();
    }

    fn title(&self) -> Result<&str, ApiError> {
        self.params.required("title")
    }
}

/// `GET /douyin/publish/list/`: a user's videos, newest first.
pub(crate) async fn list(call: DouyinCall) -> HandlerResult {
    let author = call.params.id("user_id", UserId)?;
    let reader = call.read().await?;
    let viewer = reader.viewer();
    list::respond(&call, reader.view, Published { author, viewer }).await
}

struct Published {
    author: UserId,
    viewer: Option<UserId>,
}

impl Listing for Published {
    type Item = VideoItem;
    const NAME: &'static str = "video_list";
    const MISSING: Code = Code::UserNotFound;

    fn page(
        &self,
        view: &SharedView,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Option<Page<VideoItem>>, Fault> {
        let page = video::published_by(view, self.viewer, self.author, after, limit)?;
        Ok(page.map(|it| list::usable(it, self.viewer)))
    }

    fn media_viewer(&self) -> Option<UserId> {
        self.viewer
    }

    fn size(&self, view: &SharedView) -> Result<u64, Fault> {
        let author = user::profile(view, self.viewer, self.author)?;
        Ok(author.map_or(0, |author| author.work_count))
    }
}
