//! `/douyin/publish/…`: uploads, and videos by author.
use std::convert::Infallible;
use std::time::Duration;

use axum::extract::{Request, State};
use bytes::{Bytes, BytesMut};
use futures_util::Stream;
use http::HeaderMap;
use model::command::{Operation, Reply};
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::user;
use model::video::{self, Publish, VideoItem};
use raft::interface::Written;
use storage::state::SharedView;
use tokio::time;

use crate::answer::error::{ApiError, Code, HandlerResult};
use crate::contract::list::{self, Listing, Page};
use crate::media::outage::RESTART_MAX;
use crate::media::upload::{ReceivedVideo, StoredVideo, Tee};
use crate::media::upload_body::{MinimumSpeed, UploadBody, UploadBodyError};
use crate::request::address::ConnectionInfo;
use crate::request::body::{declared, too_large};
use crate::request::call::{Call, ClaimedIdentity, NoFields};
use crate::request::fair_share::Share;
use crate::request::multipart::{self, Multipart};
use crate::request::params;
use crate::request::rate_limit::LimitScope;
use crate::request::session::Caller;
use crate::request::text::check_line;
use crate::request::trace::WriteStatus;
use crate::server::app::App;

const TITLE_CHARACTERS_MAX: usize = 100;
/// The largest text field.
const FIELD_BYTES_MAX: usize = 4 << 10;
/// What a form may have besides the bytes of its video.
const FORM_BYTES_MAX: u64 = 1 << 20;
const REPORT_EVERY: Duration = Duration::from_millis(500);

/// `POST /douyin/publish/action/`: a form with `data`, `token` and `title` in any order.
pub(crate) async fn action(State(app): State<App>, request: Request) -> HandlerResult {
    let (head, body) = request.into_parts();
    let options = app.options().upload.clone();
    let bytes_max = options.bytes_max.saturating_add(FORM_BYTES_MAX);
    let minimum_speed = MinimumSpeed {
        silence_max: Duration::from_millis(options.stall_ms),
        bytes_per_second_min: options.bytes_per_second_min,
    };
    let body = UploadBody::new(
        &head.headers,
        body,
        bytes_max,
        minimum_speed,
        app.drain.clone(),
    );
    let call = Call::of_head(&app, &head)?;
    if declared(&head.headers).is_some_and(|size| size > bytes_max) {
        return Err(too_large(options.bytes_max));
    }
    if !(app.parts.room)() {
        return Err(Code::DiskLow.into());
    }
    let boundary = multipart::boundary(&head.headers)
        .map_err(|why| ApiError::new(Code::BodyMalformed, why))?
        .filter(|_| params::compression(&head.headers).is_none())
        .ok_or_else(|| not_a_form(&head.headers))?;
    let mut form = Form {
        call,
        caller: None,
        place: None,
        video: None,
    };
    form.authenticate().await?;
    let bucket_wait = Duration::from_millis(options.bucket_wait_ms);
    app.bucket.check(bucket_wait.max(RESTART_MAX)).await?;
    let place = app.uploads.enter(form.call.origin.client).await?;
    let patience = Duration::from_millis(options.timeout_ms);
    let received = form.receive(Multipart::new(body, &boundary));
    let received = time::timeout(patience, received)
        .await
        .unwrap_or_else(|_| Err(Code::TooSlow.into()));
    if let Err(error) = received {
        form.abort().await;
        return Err(error);
    }
    // A client that disconnects now leaves either a video or nothing.
    let finished = tokio::spawn(async move {
        let answer = form.publish().await;
        drop(place);
        answer
    });
    let finished = tokio::select! {
        biased;
        finished = finished => finished,
        never = report_work(&app, head.extensions.get()) => match never {},
    };
    finished.unwrap_or_else(|error| {
        tracing::error!(%error, "an upload was given up");
        Err(Code::Internal.into())
    })
}

/// Keeps a shutdown from taking the connection for stalled while its video is stored, unless the bucket hangs.
async fn report_work(app: &App, connection: Option<&ConnectionInfo>) -> Infallible {
    loop {
        time::sleep(REPORT_EVERY).await;
        if let Some(connection) = connection
            && app.bucket.silence() < REPORT_EVERY
        {
            connection.usage.note_work();
        }
    }
}

/// What has arrived of the form.
struct Form {
    call: Call,
    caller: Option<Caller>,
    /// The caller's place among all users.
    place: Option<Share<UserId>>,
    video: Option<ReceivedVideo>,
}

impl Form {
    async fn receive<S>(&mut self, mut multipart: Multipart<S>) -> Result<(), ApiError>
    where
        S: Stream<Item = Result<Bytes, UploadBodyError>> + Unpin,
    {
        let bytes_max = self.call.app.options().upload.bytes_max;
        let broke = |error| broke(error, bytes_max);
        while let Some(head) = multipart.next_field().await.map_err(broke)? {
            match head.name.as_str() {
                "data" if self.video.is_none() => {
                    self.video = Some(self.take_video(&mut multipart).await?);
                }
                name @ ("token" | "title") => {
                    let mut value = BytesMut::new();
                    while let Some(chunk) = multipart.chunk().await.map_err(broke)? {
                        if value.len() + chunk.len() > FIELD_BYTES_MAX {
                            let why = format!("{name} is far too long");
                            return Err(ApiError::new(Code::TextInvalid, why));
                        }
                        value.extend_from_slice(&chunk);
                    }
                    self.call.params.add(head, value.freeze());
                    self.authenticate().await?;
                }
                // Unknown fields are ignored.
                _ => {}
            }
        }
        Ok(())
    }

    async fn take_video<S>(
        &mut self,
        multipart: &mut Multipart<S>,
    ) -> Result<ReceivedVideo, ApiError>
    where
        S: Stream<Item = Result<Bytes, UploadBodyError>> + Unpin,
    {
        let app = &self.call.app;
        let mut tee = Tee::new(app, self.call.origin.client, self.caller.is_some())?;
        let taken = async {
            let broke = |error| broke(error, app.options().upload.bytes_max);
            while let Some(chunk) = multipart.chunk().await.map_err(broke)? {
                tee.write(chunk).await?;
            }
            Ok(())
        };
        match taken.await {
            Ok(()) => tee.end().await,
            Err(error) => {
                tee.abort().await;
                Err(error)
            }
        }
    }

    /// Checks the token as soon as it is there. A wrong one ends the upload before the video has
    /// come.
    async fn authenticate(&mut self) -> Result<(), ApiError> {
        if self.caller.is_none() && self.call.claimed_identity()? != ClaimedIdentity::Missing {
            let caller = self.call.authenticate().await?;
            self.call.limit_user(LimitScope::UploadPerUser, caller)?;
            self.place = Some(self.call.app.uploads.enter_as(caller.user).await?);
            self.caller = Some(caller);
        }
        Ok(())
    }

    async fn abort(self) {
        if let Some(video) = self.video {
            video.abort().await;
        }
    }

    async fn publish(mut self) -> HandlerResult {
        let (caller, title) = match self.check() {
            Ok(checked) => checked,
            Err(error) => {
                self.abort().await;
                return Err(error);
            }
        };
        let video = self.video.take().ok_or_else(|| ApiError::missing("data"))?;
        let app = self.call.app.clone();
        let stored = video.store(&app, &self.call.trace).await?;
        let operation = Operation::Publish(Publish {
            title,
            video: stored.video.clone(),
            cover: stored.cover.clone(),
        });
        match self.call.write(Some(caller.token), operation).await {
            Ok(written) => {
                // If this cannot be told now, the sweeper finds out.
                if let Ok(true) = is_repeat(&self.call, &written, &stored).await {
                    stored.remove(&app).await;
                }
                self.call.answer(&NoFields {})
            }
            Err(error) => {
                // With an unknown outcome, a video may name them already.
                if self.call.write_status() != WriteStatus::Unknown {
                    stored.remove(&app).await;
                }
                Err(error)
            }
        }
    }

    fn check(&self) -> Result<(Caller, String), ApiError> {
        let caller = self.caller.ok_or(Code::TokenMissing)?;
        let title = self.call.params.required("title")?.trim();
        check_line("title", title, TITLE_CHARACTERS_MAX)?;
        let app = &self.call.app;
        let title = app.filtered("title", title.to_owned(), |words| words.titles)?;
        Ok((caller, title))
    }
}

/// Returns whether the reply names an earlier video, which came with the same key. Then no video will
/// ever name the files that are stored now.
async fn is_repeat(call: &Call, written: &Written, stored: &StoredVideo) -> Result<bool, ApiError> {
    let Reply::Published { video, .. } = written.reply else {
        return Ok(false);
    };
    if call.idempotency_key.is_none() {
        return Ok(false);
    }
    let reader = call.read_after(written).await?;
    let named = video::blobs(&reader.view, video)?;
    Ok(named.is_some_and(|(video, _)| video.key != stored.video.key))
}

fn not_a_form(headers: &HeaderMap) -> ApiError {
    let body = params::describe_body(headers);
    ApiError::new(
        Code::ParameterMissing,
        format!(
            "{body} is not read: send data, title and token as multipart/form-data, not compressed"
        ),
    )
}

fn broke(error: multipart::Error<UploadBodyError>, bytes_max: u64) -> ApiError {
    match error {
        multipart::Error::Broken(why) => ApiError::new(Code::BodyMalformed, why),
        multipart::Error::Stream(UploadBodyError::TooLarge) => too_large(bytes_max),
        multipart::Error::Stream(UploadBodyError::Stalled | UploadBodyError::Trickled) => {
            Code::TooSlow.into()
        }
        multipart::Error::Stream(UploadBodyError::Cut) => ApiError::new(
            Code::BodyMalformed,
            "the upload broke off before its end: send it again",
        ),
    }
}

/// `GET /douyin/publish/list/`: a user's videos, newest first.
pub(crate) async fn list(call: Call) -> HandlerResult {
    let author = call.params.id("user_id", UserId)?;
    let reader = call.read().await?;
    let viewer = reader.viewer();
    list::answer(&call, reader.view, Published { author, viewer }).await
}

struct Published {
    author: UserId,
    viewer: Option<UserId>,
}

impl Listing for Published {
    type Item = VideoItem;
    const NAME: &'static str = "video_list";
    const MISSING: Code = Code::UserNotFound;

    fn page(&self, view: &SharedView, page: Page) -> Result<Option<Vec<VideoItem>>, Fault> {
        let after = page.after.map(VideoId);
        video::published_by(view, self.viewer, self.author, after, page.limit)
    }

    fn id(item: &VideoItem) -> u64 {
        item.id.0
    }

    fn size(&self, view: &SharedView) -> Result<u64, Fault> {
        let author = user::profile(view, None, self.author)?;
        Ok(author.map_or(0, |author| author.work_count))
    }
}
