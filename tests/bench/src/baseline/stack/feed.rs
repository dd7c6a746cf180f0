//! Reads the newest page: each video with its author and counts, and whether the viewer likes the
//! video and follows the author.
//!
//! MariaDB alone needs one round trip. It reads the index of publish times backwards and joins each
//! of the thirty videos by primary key with its author, the viewer's like and the viewer's follow.
//!
//! With Redis there are two round trips. The first fetches the videos with authors and counts, which Redis
//! caches for a second as one value. When it expires, one request reloads it while the others wait. The
//! second checks which videos and authors are in the viewer's sets.
use std::borrow::Cow;

use anyhow::{Context, Result};
use axum::Json;
use axum::response::{IntoResponse as _, Response};
use mysql_async::prelude::{FromValue, Queryable as _};
use mysql_async::{Conn, Row};
use redis::AsyncCommands as _;
use serde::{Deserialize, Serialize};

use super::service::Service;
use super::{favorites, follows};
use crate::baseline::page::{Page, User, Video};

/// An anonymous viewer likes and follows nothing. The statement fixes the index and the order of
/// the joins. Otherwise the optimiser reads and sorts the whole of a small table.
const NEWEST: &str = "SELECT video.id, play_url, cover_url, video.favorite_count, comment_count, \
    title, published_at, user.id, name, follow_count, follower_count, avatar, background_image, \
    signature, total_favorited, work_count, user.favorite_count, \
    favorite.user_id IS NOT NULL, relation.follower IS NOT NULL \
    FROM video FORCE INDEX (by_time) STRAIGHT_JOIN user ON user.id = author_id \
    LEFT JOIN favorite ON favorite.user_id = ? AND favorite.video_id = video.id \
    LEFT JOIN relation ON relation.follower = ? AND relation.followee = author_id \
    ORDER BY published_at DESC LIMIT 30";
const NOBODY: i64 = 0;

const CACHED: &str = "feed:newest";
const CACHED_MS: u64 = 1_000;

/// A page without the viewer's likes and follows.
#[derive(Serialize, Deserialize)]
struct Newest<'a> {
    #[serde(borrow)]
    videos: Vec<Video<'a>>,
    next_time: i64,
}

impl Service {
    /// Responses from the database alone.
    pub(super) async fn feed(&self, viewer: i64) -> Result<Response> {
        let mut connection = self.mariadb.get_conn().await?;
        Ok(newest(&mut connection, viewer).await?.respond())
    }

    /// Responses from the cache while it has the page.
    pub(super) async fn cached_feed(&self, viewer: i64) -> Result<Response> {
        let kept = self.cached_newest().await?;
        let mut newest: Newest<'_> = serde_json::from_slice(&kept).context("in the cache")?;
        let videos: Vec<i64> = newest.videos.iter().map(|video| video.id).collect();
        let authors: Vec<i64> = newest.videos.iter().map(|video| video.author.id).collect();
        let mut request = redis::pipe();
        request.smismember(favorites(viewer), videos);
        request.smismember(follows(viewer), authors);
        let mut redis = self.redis.clone();
        let (liked, followed): (Vec<bool>, Vec<bool>) = request.query_async(&mut redis).await?;
        let flags = liked.into_iter().zip(followed);
        for (video, (is_liked, is_followed)) in newest.videos.iter_mut().zip(flags) {
            video.is_favorite = is_liked;
            video.author.is_follow = is_followed;
        }
        Ok(newest.respond())
    }

    async fn cached_newest(&self) -> Result<Vec<u8>> {
        let mut redis = self.redis.clone();
        if let Some(kept) = redis.get(CACHED).await? {
            return Ok(kept);
        }
        let _one = self.refreshing.lock().await;
        // Another request may have stored it meanwhile.
        if let Some(kept) = redis.get(CACHED).await? {
            return Ok(kept);
        }
        let mut connection = self.mariadb.get_conn().await?;
        let bytes = serde_json::to_vec(&newest(&mut connection, NOBODY).await?)?;
        let () = redis.pset_ex(CACHED, &bytes, CACHED_MS).await?;
        Ok(bytes)
    }
}

impl Newest<'_> {
    fn respond(self) -> Response {
        Json(Page::success(self.videos, self.next_time)).into_response()
    }
}

/// Returns the newest videos with their authors, as the viewer sees them.
async fn newest(connection: &mut Conn, viewer: i64) -> Result<Newest<'static>> {
    let rows: Vec<Row> = connection.exec(NEWEST, (viewer, viewer)).await?;
    let mut newest = Newest {
        videos: Vec::with_capacity(rows.len()),
        next_time: 0,
    };
    for mut row in rows {
        newest.next_time = take(&mut row, 6)?;
        newest.videos.push(video(&mut row)?);
    }
    Ok(newest)
}

/// Reads a row with the columns of [`NEWEST`].
fn video(row: &mut Row) -> Result<Video<'static>> {
    Ok(Video {
        id: take(row, 0)?,
        play_url: text(row, 1)?,
        cover_url: text(row, 2)?,
        favorite_count: take(row, 3)?,
        comment_count: take(row, 4)?,
        is_favorite: take(row, 17)?,
        title: text(row, 5)?,
        author: User {
            id: take(row, 7)?,
            name: text(row, 8)?,
            follow_count: take(row, 9)?,
            follower_count: take(row, 10)?,
            is_follow: take(row, 18)?,
            avatar: text(row, 11)?,
            background_image: text(row, 12)?,
            signature: text(row, 13)?,
            total_favorited: take(row, 14)?,
            work_count: take(row, 15)?,
            favorite_count: take(row, 16)?,
        },
    })
}

fn take<T: FromValue>(row: &mut Row, column: usize) -> Result<T> {
    row.take(column)
        .with_context(|| format!("column {column} is missing"))
}

fn text(row: &mut Row, column: usize) -> Result<Cow<'static, str>> {
    take::<String>(row, column).map(Cow::Owned)
}
