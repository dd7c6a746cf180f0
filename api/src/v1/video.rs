//! Videos and likes.
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_video::delivery::url;
use model::account::user::mentioned_name;
use model::engine::view::View;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::page::Page;
use model::privacy::visibility::{Labels, VideoRef};
use model::social::favorite::{self, Like, Unlike};
use model::social::marks;
use model::social::saved::{self, Saved};
use model::video::details::{self, Track};
use model::video::job::{self, Task};
use model::video::media::{Need, Status};
use model::video::{self, VideoItem};
use raft::interface::Written;
use serde::Serialize;
use utoipa::ToSchema;

use crate::service::call::Call;
use crate::service::call::session::{Caller, Reader};
use crate::service::video::media_access::MediaUrls;
use crate::service::video::with_link;
use crate::v1::call::{Link, V1Call, ok};
use crate::v1::caption::{CaptionTrack, SpokenMatch};
use crate::v1::discovery::FeedReason;
use crate::v1::paging::{Paging, page};
use crate::v1::remix::Remix;
use crate::v1::scalar::{Id, Time};
use crate::v1::source::{Source, sources};
use crate::v1::user::User;
use crate::v1::video_state::{
    Label, LabelReason, VideoStatus, VideoWarning, label_names, omit_files, status,
};

/// A published video.
// The feeds' caches rely on the order of the members from `author` on, and on those after it being absent for guests.
#[derive(Serialize, ToSchema)]
pub(super) struct Video {
    #[schema(value_type = String)]
    id: Id,
    title: String,
    /// May have line breaks. Empty if there is none.
    description: String,
    /// The spoken language according to the author, as a BCP 47 tag.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    language: Option<String>,
    pub(super) captions: Vec<CaptionTrack>,
    /// Whether the author allows captions by speech recognition.
    automatic_captions: bool,
    /// Only in search results whose words are in the captions, and not all in the title.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) spoken: Option<SpokenMatch>,
    /// The hashtags in the title and the description, as written and without `#`.
    tags: Vec<String>,
    /// The names that they mention, as written and without `@`. They need not exist.
    pub(super) mentions: Vec<String>,
    #[schema(value_type = String, format = DateTime)]
    created_at: Time,
    /// When an imported video arrived. `created_at` is then the date that its author has stated.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, value_type = Option<String>, format = DateTime)]
    imported_at: Option<Time>,
    /// Only for the author, and not in all feeds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    import_key: Option<String>,
    /// When this private video will be published. Only for the author.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, value_type = Option<String>, format = DateTime)]
    publish_at: Option<Time>,
    /// The audience that it gets at `publish_at`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    publish_audience: Option<&'static str>,
    /// This, `width` and `height` are absent until the file has been examined.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    duration_ms: Option<u64>,
    /// Of the upload, in pixels as displayed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    width: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    height: Option<u64>,
    /// Present if the upload was an AVI file that shows each frame for 3 seconds, like the web app's photo posts.
    /// Uploads from before 0.14 lack it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    photo_post: Option<bool>,
    /// Known values: `{VideoStatus}`. Lists show a video to other users only if it is `ready`.
    status: &'static str,
    /// Known values: `{Audience}`.
    audience: &'static str,
    comments_enabled: bool,
    /// Whether the author lets viewers save the video. Absent if not. It does not prevent copying `play_url`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    downloads_enabled: bool,
    /// Whether other users may use its sound, and make duets and stitches of it.
    remixes_enabled: bool,
    /// Only if this video contains another.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    remix: Option<Box<Remix>>,
    /// Known values: `{Label}`.
    labels: Vec<&'static str>,
    /// Only in the response to publishing, if the video has the label `ai_generated` although the request did not set
    /// it. Known values: `{LabelReason}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    label_reason: Option<&'static str>,
    /// From 0 to 100. Only while `processing`, and not in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    progress_percent: Option<u64>,
    /// Why processing has failed, with the status `failed` or `needs_consent`. With `source_unavailable`, it is present
    /// once a deleted source has been removed for good.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    failure_reason: Option<String>,
    /// Only in the response to publishing or editing. Known values: `{VideoWarning}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    warning: Option<&'static str>,
    /// The best file that plays everywhere, or the original if there is none yet. It supports range requests.
    /// This URL may change; earlier ones keep working. If guests cannot see the video, its media URLs are signed for
    /// the viewer and expire after one to two hours.
    play_url: String,
    /// The file of `play_url` as an attachment, signed in the same way. Only for the author, or with `downloads_enabled`.
    /// Absent while there is no file to save, after a takedown, and in a remix of another user's video that may not be saved.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) download_url: Option<String>,
    /// An HLS playlist with the H.264 renditions and the captions, signed like `play_url`. If it is absent, use `play_url`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    hls_url: Option<String>,
    /// The original, the renditions from the largest to the smallest, and AV1. The original is omitted if it was trimmed
    /// or could not be cleaned; `play_url` then works only once the video is `ready`.
    sources: Vec<Source>,
    cover_url: String,
    /// The cover in at most 270x480, for grids and slow links. If it is absent, use `cover_url`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    thumbnail_url: Option<String>,
    /// The page of this video. That of an unlisted video ends in its `key`.
    share_url: String,
    /// Each user who has watched it counts once in 6 days, by default. It may lag by a minute.
    view_count: u64,
    /// Plays without a login that lasted as long as a view. They are not part of `view_count`, nor of any ranking.
    guest_play_count: u64,
    like_count: u64,
    /// Includes replies.
    comment_count: u64,
    /// The number of public videos that contain this one.
    remix_count: u64,
    author: User,
    /// Whether the viewer likes this video. Absent without a token.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    liked: Option<bool>,
    /// Whether the viewer has bookmarked it. Absent without a token.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    bookmarked: Option<bool>,
    /// Whether the viewer has reposted it. Absent without a token.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    reposted: Option<bool>,
    /// Only in the for-you feed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    reason: Option<FeedReason>,
    /// Only in the following feed, if it has the video because this user has reposted it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(super) reposted_by: Option<User>,
}

page!(VideoPage of Video);

/// How a viewer is related to a video, besides what its [`VideoItem`] has.
#[derive(Clone, Copy)]
pub(super) struct Marks {
    pub(super) follows_you: bool,
    pub(super) saved: Saved,
    viewer: UserId,
}

impl Marks {
    pub(super) fn read(
        view: &impl View,
        viewer: UserId,
        videos: &[VideoId],
        authors: &[UserId],
    ) -> Result<Vec<Self>, Fault> {
        let both = marks::saved(view, viewer, videos)?
            .into_iter()
            .zip(marks::followed_by(view, viewer, authors)?);
        Ok(both
            .map(|(saved, follows_you)| Self {
                follows_you,
                saved,
                viewer,
            })
            .collect())
    }

    /// Returns those of each item; always `None` without a viewer.
    pub(super) fn of(
        reader: &Reader,
        items: &[VideoItem],
    ) -> Result<impl Iterator<Item = Option<Self>> + use<>, Fault> {
        let read = |viewer| {
            let (videos, authors): (Vec<_>, Vec<_>) =
                items.iter().map(|it| (it.id, it.author.id)).unzip();
            let mut all = Self::read(&reader.view, viewer, &videos, &authors)?;
            for (marks, item) in all.iter_mut().zip(items) {
                if saved::is_bookmark_expired(&reader.view, viewer, item, marks.saved)? {
                    marks.saved.bookmark = 0;
                }
            }
            Ok::<_, Fault>(all)
        };
        let marks = reader.viewer().map(read).transpose()?.into_iter().flatten();
        Ok(marks.map(Some).chain(std::iter::repeat(None)))
    }
}

impl Video {
    /// `marks` is `None` if there is no viewer.
    pub(super) fn new(
        call: &Call,
        view: &impl View,
        urls: &MediaUrls,
        mut item: VideoItem,
        marks: Option<Marks>,
    ) -> Result<Self, Fault> {
        let is_own = marks.is_some_and(|it| it.viewer == item.author.id);
        let mut details = details::get(view, item.id)?;
        if is_own && item.access.is_source_unavailable {
            omit_files(&mut item, &mut details);
        }
        let original = item
            .media
            .as_ref()
            .map(|media| media.original)
            .filter(|it| it.width > 0);
        let thumbnail = item.media.as_ref().and_then(|it| it.thumbnail.as_ref());
        let (status, failure_reason) = status(view, &item)?;
        let track = |it: &Track| CaptionTrack::new(it, urls.captions(call.site(), &item, it));
        let schedule = item.schedule.filter(|_| is_own);
        let import_key = item.origin.import_key().filter(|_| is_own);
        let may_save = is_own || (details.allows_downloads && item.has_clean_file());
        Ok(Self {
            id: Id(item.id.0),
            created_at: Time(item.published),
            imported_at: item.origin.imported().map(Time),
            import_key: import_key.map(str::to_owned),
            publish_at: schedule.map(|it| Time(it.at)),
            publish_audience: schedule.map(|it| it.audience.name()),
            duration_ms: original.map(|it| it.duration_ms),
            width: original.map(|it| it.width.into()),
            height: original.map(|it| it.height.into()),
            photo_post: (item.video.content_type == media::Container::PHOTOS.content_type)
                .then_some(true),
            status: status.name(),
            progress_percent: None,
            failure_reason,
            warning: None,
            label_reason: None,
            thumbnail_url: thumbnail.map(|it| urls.url("cover", &item, it)),
            audience: item.access.audience.name(),
            comments_enabled: !item.access.comments_off,
            downloads_enabled: details.allows_downloads,
            remixes_enabled: details.allows_remixes,
            labels: label_names(item.access.labels),
            play_url: urls.url("video", &item, item.playable()),
            download_url: may_save
                .then(|| urls.download(call.site(), &item))
                .flatten(),
            hls_url: urls.hls(&item),
            sources: sources(urls, &item),
            cover_url: urls.url("cover", &item, &item.cover),
            share_url: url::video_page(call.site(), &item),
            tags: owned(index::search::video_tags(&item.title, &details.description)),
            mentions: mentions(view, &format!("{}\n{}", item.title, details.description))?,
            captions: details.tracks.iter().map(track).collect(),
            automatic_captions: !details.is_opted_out,
            spoken: None,
            description: details.description,
            language: Some(details.language).filter(|it| !it.is_empty()),
            title: item.title,
            view_count: item.view_count,
            guest_play_count: item.guest_play_count,
            like_count: item.favorite_count,
            comment_count: item.comment_count,
            remix_count: item.remix_count,
            remix: item.remix.map(|it| Box::new(Remix::new(call, *it))),
            author: User::new(call, item.author, marks.map(|it| it.follows_you)),
            liked: marks.map(|_| item.is_favorite),
            bookmarked: marks.map(|it| it.saved.bookmark != 0),
            reposted: marks.map(|it| it.saved.repost != 0),
            reason: None,
            reposted_by: None,
        })
    }

    /// Converts a video that was read for the viewer of `reader`.
    pub(super) fn of(call: &Call, reader: &Reader, item: VideoItem) -> Result<Self, ApiError> {
        let urls = MediaUrls::of(
            call,
            &reader.view,
            reader.viewer(),
            std::slice::from_ref(&item),
        )?;
        let marks = Marks::of(reader, std::slice::from_ref(&item))?
            .next()
            .flatten();
        let transcode = Task::Transcode.of(item.author.id, item.id);
        let mut video = Self::new(call, &reader.view, &urls, item, marks)?;
        if video.status == VideoStatus::Processing.name() {
            let lease = job::get(&reader.view, transcode)?.and_then(|it| it.lease);
            video.progress_percent = Some(lease.map_or(0, |it| it.percent.into()));
        }
        Ok(video)
    }

    /// Explains the label of a new video whose uploader has asked only for `requested`.
    pub(super) fn with_label_reason(self, requested: Labels) -> Self {
        let is_added =
            self.labels.contains(&Label::AiGenerated.name()) && !requested.is_ai_generated;
        Self {
            label_reason: is_added.then_some(LabelReason::FileMetadata.name()),
            ..self
        }
    }

    /// Reads the video `id` after the caller has written it.
    pub(super) async fn written(
        call: &Call,
        caller: Caller,
        written: &Written,
        id: VideoId,
    ) -> Result<Self, ApiError> {
        let reader = call.read_on(caller, written).await?;
        let item = video::item(&reader.view, Some(caller.user), id)?.ok_or(Code::VideoNotFound)?;
        let need = item.media.as_ref().map(|it| it.original.need);
        let video = Self::of(call, &reader, item)?;
        let has_hidden_parts = video.status == VideoStatus::NeedsConsent.name()
            || matches!(need, Some(Need::Exposed | Need::Agreed));
        Ok(Self {
            warning: has_hidden_parts.then_some(VideoWarning::HiddenContent.name()),
            ..video
        })
    }
}

pub(super) fn owned(texts: Vec<&str>) -> Vec<String> {
    texts.into_iter().map(str::to_owned).collect()
}

/// Returns whether lists show a video to `viewer`.
pub(super) fn is_listed(item: &VideoItem, viewer: Option<UserId>) -> bool {
    *item.status() == Status::Ready || viewer == Some(item.author.id)
}

/// Reads pages with `read(after, limit)` until they have `limit` videos that are listed for `viewer`. The result
/// includes the others.
pub(super) fn fill<E>(
    (after, limit): (Option<u64>, usize),
    viewer: Option<UserId>,
    mut read: impl FnMut(Option<u64>, usize) -> Result<Page<VideoItem>, E>,
) -> Result<Page<VideoItem>, E> {
    let unlisted = |page: &[VideoItem]| page.iter().filter(|it| !is_listed(it, viewer)).count();
    let mut page = read(after, limit)?;
    let mut missing = unlisted(&page);
    while missing > 0 && page.next.is_some() && page.len() < model::page::SKIPPED_MAX {
        let more = read(page.next, missing)?;
        missing = unlisted(&more);
        page.next = more.next;
        page.items.extend(more);
    }
    Ok(page)
}

/// Responds with a page of videos that were read for the viewer of `reader`, without those that are not listed.
pub(super) fn respond(
    call: &Call,
    reader: &Reader,
    paging: &Paging<'_>,
    Page { mut items, next }: Page<VideoItem>,
) -> HandlerResult {
    let next_cursor = paging.cursor(reader, next);
    items.retain(|item| is_listed(item, reader.viewer()));
    let items = render(call, reader, items)?;
    Ok(ok(&VideoPage { items, next_cursor }))
}

/// Returns the names that `text` mentions.
pub(super) fn mentions(view: &impl View, text: &str) -> Result<Vec<String>, Fault> {
    let names = model::account::user::mentions(view, text)?.into_iter();
    names
        .map(|it| mentioned_name(view, it).map(str::to_owned))
        .collect()
}

/// Converts videos that were read for the viewer of `reader`.
pub(super) fn render(
    call: &Call,
    reader: &Reader,
    items: Vec<VideoItem>,
) -> Result<Vec<Video>, ApiError> {
    let urls = MediaUrls::of(call, &reader.view, reader.viewer(), &items)?;
    let marks = Marks::of(reader, &items)?;
    let items = items.into_iter().zip(marks);
    Ok(items
        .map(|(item, mark)| Video::new(call, &reader.view, &urls, item, mark))
        .collect::<Result<_, _>>()?)
}

/// Get a video
#[utoipa::path(
    get, path = "/v1/videos/{id}", tag = "videos", params(Link),
    responses((status = 200, description = "The video", body = Video))
)]
pub(super) async fn get_video(call: V1Call) -> HandlerResult {
    let id = call.video()?;
    let found = call.find(Code::VideoNotFound, |view, viewer| {
        video::item(view, viewer, id)
    });
    let (reader, item) = found.await?;
    Ok(ok(&Video::of(&call, &reader, item)?))
}

/// Like a video
#[utoipa::path(
    put, path = "/v1/videos/{id}/like", tag = "videos", params(Link),
    responses((status = 204, description = "You like the video"))
)]
pub(super) async fn like_video(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let VideoRef { id: video, link } = call.video()?;
    let like = with_link(link, Like { video });
    let response = call.write_and_respond(caller, like).await?;
    call.rank_like(caller.user, video).await;
    Ok(response)
}

/// Remove your like from a video
#[utoipa::path(
    delete, path = "/v1/videos/{id}/like", tag = "videos", params(Link),
    responses((status = 204, description = "You do not like the video"))
)]
pub(super) async fn unlike_video(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let VideoRef { id: video, link } = call.video()?;
    call.write_and_respond(caller, with_link(link, Unlike { video }))
        .await
}

/// List a user's videos
#[utoipa::path(
    get, path = "/v1/users/{id}/videos", tag = "videos", params(Paging),
    responses((status = 200, description = "Newest first", body = VideoPage))
)]
pub(super) async fn list_user_videos(call: V1Call) -> HandlerResult {
    let id = call.id("id", UserId)?;
    let paging = Paging::of(&call)?;
    let reader = paging.read().await?;
    let page = fill(paging.range(), reader.viewer(), |after, limit| {
        let page = video::published_by(&reader.view, reader.viewer(), id, after, limit)?;
        page.ok_or_else(|| ApiError::from(Code::UserNotFound))
    });
    respond(&call, &reader, &paging, page?)
}

/// List the videos that a user likes
#[utoipa::path(
    get, path = "/v1/users/{id}/likes", tag = "videos", params(Paging),
    responses((status = 200, description = "Most recently liked first", body = VideoPage))
)]
pub(super) async fn list_user_likes(call: V1Call) -> HandlerResult {
    let id = call.id("id", UserId)?;
    let paging = Paging::of(&call)?;
    let reader = paging.read().await?;
    let page = fill(paging.range(), reader.viewer(), |after, limit| {
        let page = favorite::liked_by(&reader.view, reader.viewer(), id, after, limit)?;
        page.ok_or_else(|| ApiError::from(Code::UserNotFound))
    });
    respond(&call, &reader, &paging, page?)
}
