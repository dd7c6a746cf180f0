//! A video's statistics, for its author.
use api_common::http::error::{Code, HandlerResult};
use model::engine::view::View;
use model::error::Fault;
use model::id::VideoId;
use model::time::Timestamp;
use model::video::statistics::{self, DAY_MS, DAYS_MAX};
use model::video::{self, VideoItem};
use serde::Serialize;
use utoipa::ToSchema;

use crate::v1::call::{V1Call, ok};

/// Sums that may lag by a minute. They do not tell who has watched.
#[derive(Serialize, ToSchema)]
pub(super) struct VideoStats {
    view_count: u64,
    guest_play_count: u64,
    like_count: u64,
    comment_count: u64,
    /// Over the plays in `retention`, each counted up to the video's duration. Absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    average_watched_ms: Option<u64>,
    /// Each day since the video was published, but at most the last 90. Oldest first.
    days: Vec<DayStats>,
    /// 11 numbers: how many plays lasted for 0, 1, … 10 tenths of the video or longer. They include skips and the plays
    /// of guests, but not yours.
    retention: Vec<u64>,
}

#[derive(Serialize, ToSchema)]
struct DayStats {
    /// In UTC.
    #[schema(format = Date)]
    date: String,
    views: u64,
    guest_plays: u64,
}

impl VideoStats {
    pub(super) fn read(view: &impl View, item: &VideoItem, now: Timestamp) -> Result<Self, Fault> {
        let stored = statistics::of(view, item.id)?;
        let ends = stored.plays.ends;
        let retention: Vec<u64> = (0..ends.len())
            .map(|tenths| ends[tenths..].iter().sum())
            .collect();
        let today = now.0 / DAY_MS;
        let first = stored
            .days
            .keys()
            .copied()
            .fold(today.min(item.published.0 / DAY_MS), u64::min);
        let days = (first.max(today.saturating_sub(DAYS_MAX - 1))..=today).map(|day| {
            let (views, guest_plays) = stored.days.get(&day).copied().unwrap_or_default();
            let time = i64::try_from(day * DAY_MS)
                .ok()
                .and_then(|it| jiff::Timestamp::from_millisecond(it).ok());
            let date = time
                .unwrap_or(jiff::Timestamp::MAX)
                .strftime("%F")
                .to_string();
            DayStats {
                date,
                views,
                guest_plays,
            }
        });
        Ok(Self {
            view_count: item.view_count,
            guest_play_count: item.guest_play_count,
            like_count: item.favorite_count,
            comment_count: item.comment_count,
            average_watched_ms: stored.plays.watched_ms.checked_div(retention[0]),
            days: days.collect(),
            retention,
        })
    }
}

/// Get the statistics of your video
#[utoipa::path(
    get, path = "/v1/videos/{id}/stats", tag = "videos",
    responses((status = 200, description = "The statistics", body = VideoStats))
)]
pub(super) async fn get_video_stats(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let item = video::item(&reader.view, Some(caller.user), call.id("id", VideoId)?)?;
    let item = item.ok_or(Code::VideoNotFound)?;
    if item.author.id != caller.user {
        return Err(Code::NotTheAuthor.into());
    }
    Ok(ok(&VideoStats::read(
        &reader.view,
        &item,
        call.now(&reader.view)?,
    )?))
}
