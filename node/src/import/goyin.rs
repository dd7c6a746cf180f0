//! Cleans up GoYin's data. Its tables have no foreign keys, and several quirks:
//!
//! - `video.play_url` contains the cover, and `cover_url` the video. Some videos exist only in Redis.
//! - Each like adds a row, and an unlike marks all rows of that user and video with 2.
//! - Follows are wrong in MySQL: a follow-back is missing, and an unfollow deletes the other user's row. The sets
//!   in Redis are correct but unordered, so the rows only determine the order.
//! - Timestamps are in seconds in some tables and in nanoseconds in others.
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;

use anyhow::{Result, bail, ensure};
use api::import::goyin_digest;
use model::cluster::import::{OldComment, OldMessage, OldRecord};
use model::text::is_visible;
use model::time::Timestamp;
use serde::Deserialize;

use crate::import::mysql_dump::{DumpedRow, read_rows};
use crate::import::redis_dump::{RedisValue, read_keys};
use crate::import::report::ImportTally;

const TABLES: [&str; 6] = [
    "user",
    "video",
    "favorite",
    "comment",
    "message",
    "concern_list",
];
/// An id has its time of creation in its upper bits: milliseconds since this moment.
const IDS_SINCE_MS: u64 = 1_288_834_974_657;
const IDS_TIME_SHIFT: u32 = 22;
/// A queue writes videos to MySQL and sets their time there. Up to this delay, the time in the id counts.
const QUEUE_DELAY_MS: u64 = 10 * 60 * 1000;
const LIKED: u64 = 1;

const NO_ID: &str = "an id is missing or invalid";
const BLANK: &str = "the text has no visible characters";

pub(crate) struct GoyinUser {
    pub(crate) old: u64,
    pub(crate) name: String,
    /// The MD5 of password and salt.
    pub(crate) digest: String,
    pub(crate) registered: Timestamp,
}

pub(crate) struct GoyinVideo {
    pub(crate) old: u64,
    pub(crate) author: u64,
    pub(crate) title: String,
    /// The key in GoYin's bucket.
    pub(crate) file: String,
    pub(crate) published: Timestamp,
}

impl GoyinVideo {
    /// Returns what an operator needs to find the video in GoYin.
    pub(crate) fn name(&self) -> String {
        let name = video_name(Some(self.old), Some(self.author), &self.title);
        format!("{name}, file {}", self.file)
    }
}

/// The rows of one pair of user and video.
#[derive(Default)]
struct GoyinLike {
    rows: u64,
    /// The time of the newest row that stands.
    liked: Option<u64>,
}

/// Records in the order in which they came about, and what was left out before.
pub(crate) struct Ordered<T> {
    pub(crate) rows: Vec<T>,
    pub(crate) tally: ImportTally,
}

/// All that was read.
pub(crate) struct GoyinData {
    users: BTreeMap<u64, GoyinUser>,
    videos: BTreeMap<u64, GoyinVideo>,
    /// Name and reason of the videos that cannot be used, by id, unless another source has a usable record.
    unusable_videos: BTreeMap<u64, (String, &'static str)>,
    comments: Vec<OldComment>,
    messages: Vec<OldMessage>,
    likes: BTreeMap<(u64, u64), GoyinLike>,
    /// Follower and followee as MySQL has them, with the number of the row.
    listed_follows: BTreeMap<(u64, u64), u64>,
    /// Follower and followee as Redis has them; `None` if no Redis was read.
    follows: Option<BTreeSet<(u64, u64)>>,
    tallies: BTreeMap<&'static str, ImportTally>,
}

/// A video as GoYin's Redis has it.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RedisVideo {
    #[serde(rename = "ID")]
    id: u64,
    author_id: u64,
    play_url: String,
    cover_url: String,
    title: String,
    create_time: u64,
}

impl Default for GoyinData {
    fn default() -> Self {
        let nouns = [
            "users", "videos", "comments", "likes", "follows", "messages",
        ];
        Self {
            users: BTreeMap::new(),
            videos: BTreeMap::new(),
            unusable_videos: BTreeMap::new(),
            comments: Vec::new(),
            messages: Vec::new(),
            likes: BTreeMap::new(),
            listed_follows: BTreeMap::new(),
            follows: None,
            tallies: nouns.map(|noun| (noun, ImportTally::of(noun))).into(),
        }
    }
}

impl GoyinData {
    /// Reads the tables in a dump of `mysqldump`.
    pub(crate) fn read_mysql(&mut self, dump: impl Read) -> Result<()> {
        read_rows(dump, &TABLES, |table, row| match table {
            "user" => self.add_user(row),
            "video" => self.add_video(row),
            "favorite" => self.add_like(row),
            "comment" => self.add_comment(row),
            "message" => self.add_message(row),
            _ => self.add_listed_follow(row),
        })
    }

    /// Reads follows and videos in a dump of Redis.
    pub(crate) fn read_redis(&mut self, dump: impl Read) -> Result<()> {
        self.follows.get_or_insert_default();
        read_keys(dump, |key, value| {
            let key = String::from_utf8_lossy(key);
            match value {
                RedisValue::Set(members) => {
                    if let Some(follower) = key.strip_prefix("user_follow:") {
                        self.add_follows(follower, &members);
                    }
                }
                RedisValue::Text(text) if key.starts_with("video:") => {
                    match serde_json::from_slice::<RedisVideo>(&text) {
                        Ok(video) => self.add_redis_video(video),
                        Err(_) => {
                            let id = key.trim_start_matches("video:").parse().ok();
                            let name = format!("the video under the key {key:?}");
                            self.skip_video(id, name, "its record in Redis cannot be read");
                        }
                    }
                }
                RedisValue::Text(_) | RedisValue::Other => {}
            }
            Ok(())
        })
    }

    /// Checks a known login, because a wrong salt would lock out every user.
    ///
    /// # Errors
    /// When there is no such user, or none of `salts` matches.
    pub(crate) fn check_login(&self, name: &str, password: &str, salts: &[String]) -> Result<()> {
        let Some(user) = self.users.values().find(|user| user.name == name) else {
            bail!("GoYin has no user {name}: specify the exact name in --try-login");
        };
        let is_right = |salt: &String| goyin_digest(password, salt) == user.digest;
        ensure!(
            salts.iter().any(is_right),
            "the password of {name} does not match with this salt: look up `mysql.salt` of GoYin's user service \
             in Nacos"
        );
        Ok(())
    }

    pub(crate) fn users(&mut self) -> Ordered<GoyinUser> {
        let rows = std::mem::take(&mut self.users).into_values().collect();
        self.ordered("users", rows)
    }

    pub(crate) fn videos(&mut self) -> Ordered<GoyinVideo> {
        let videos = std::mem::take(&mut self.videos);
        for (id, (name, reason)) in std::mem::take(&mut self.unusable_videos) {
            if !videos.contains_key(&id) {
                self.tally("videos").skip_named(&name, reason);
            }
        }
        let mut rows: Vec<_> = videos.into_values().collect();
        rows.sort_by_key(|video| (video.published, video.old));
        self.ordered("videos", rows)
    }

    pub(crate) fn comments(&mut self) -> Ordered<OldRecord> {
        let mut rows = std::mem::take(&mut self.comments);
        rows.sort_by_key(|comment| (comment.created, comment.old));
        self.ordered(
            "comments",
            rows.into_iter().map(OldRecord::Comment).collect(),
        )
    }

    pub(crate) fn messages(&mut self) -> Ordered<OldRecord> {
        let mut rows = std::mem::take(&mut self.messages);
        rows.sort_by_key(|message| (message.created, message.old));
        self.ordered(
            "messages",
            rows.into_iter().map(OldRecord::Message).collect(),
        )
    }

    pub(crate) fn likes(&mut self) -> Ordered<OldRecord> {
        let mut rows = Vec::new();
        for ((user, video), like) in std::mem::take(&mut self.likes) {
            let (extra, reason) = match like.liked {
                Some(time) => {
                    rows.push((time, user, video));
                    (like.rows - 1, "duplicate like")
                }
                None => (like.rows, "removed by its user"),
            };
            for _ in 0..extra {
                self.skip("likes", reason);
            }
        }
        rows.sort_unstable();
        let likes = rows.into_iter();
        let likes = likes.map(|(_, user, video)| OldRecord::Like { user, video });
        self.ordered("likes", likes.collect())
    }

    /// Returns the follows, and why they may be wrong, if that is so.
    pub(crate) fn follows(&mut self) -> (Ordered<OldRecord>, Option<&'static str>) {
        let listed = std::mem::take(&mut self.listed_follows);
        let doubt = match &self.follows {
            None => Some(
                "the follows come from MySQL, where GoYin stored some incorrectly and omitted others. Its Redis \
                 has the correct ones: see --redis",
            ),
            Some(sets) if sets.is_empty() && !listed.is_empty() => Some(
                "Redis has no follows, but MySQL has some: is this the dump of GoYin's Redis? You can repeat the \
                 import with the correct dump",
            ),
            Some(_) => None,
        };
        let follows = self
            .follows
            .take()
            .unwrap_or_else(|| listed.keys().copied().collect());
        // Follows without a row are follows back, or older than all rows.
        let place = |&(one, other): &(u64, u64)| {
            let rows = [listed.get(&(one, other)), listed.get(&(other, one))];
            rows.into_iter().flatten().min().copied()
        };
        let mut rows: Vec<_> = follows.into_iter().collect();
        rows.sort_by_key(|pair| (place(pair), !listed.contains_key(pair), *pair));
        let rows = rows.into_iter();
        let rows = rows.map(|(follower, followee)| OldRecord::Follow { follower, followee });
        (self.ordered("follows", rows.collect()), doubt)
    }

    fn ordered<T>(&mut self, noun: &'static str, rows: Vec<T>) -> Ordered<T> {
        let tally = self.tallies.remove(noun);
        let tally = tally.unwrap_or_else(|| ImportTally::of(noun));
        Ordered { rows, tally }
    }

    fn tally(&mut self, noun: &'static str) -> &mut ImportTally {
        let tally = self.tallies.entry(noun);
        tally.or_insert_with(|| ImportTally::of(noun))
    }

    fn skip(&mut self, noun: &'static str, reason: &str) {
        self.tally(noun).skip(reason);
    }

    fn skip_video(&mut self, id: Option<u64>, name: String, reason: &'static str) {
        match id {
            Some(id) => drop(self.unusable_videos.insert(id, (name, reason))),
            None => self.tally("videos").skip_named(&name, reason),
        }
    }

    fn add_user(&mut self, mut row: DumpedRow<'_>) -> Result<()> {
        let Some(old) = row.number("id")? else {
            self.skip("users", NO_ID);
            return Ok(());
        };
        let user = GoyinUser {
            old,
            name: row.text("username")?,
            digest: row.text("password")?,
            registered: Timestamp(time_in_id(old)),
        };
        self.users.insert(old, user);
        Ok(())
    }

    fn add_video(&mut self, mut row: DumpedRow<'_>) -> Result<()> {
        let ids = (row.number("id")?, row.number("author_id")?);
        let (Some(id), Some(author_id)) = ids else {
            let name = video_name(ids.0, ids.1, &row.text("title")?);
            self.skip_video(ids.0, name, NO_ID);
            return Ok(());
        };
        self.add_redis_video(RedisVideo {
            id,
            author_id,
            play_url: row.text("play_url")?,
            cover_url: row.text("cover_url")?,
            title: row.text("title")?,
            create_time: row.number("create_time")?.unwrap_or_default(),
        });
        Ok(())
    }

    /// Adds a video. The same one may come from MySQL, too.
    fn add_redis_video(&mut self, video: RedisVideo) {
        if self.videos.contains_key(&video.id) {
            return;
        }
        let Some(file) = file_key(&[video.play_url, video.cover_url]) else {
            let name = video_name(Some(video.id), Some(video.author_id), &video.title);
            self.skip_video(Some(video.id), name, "neither URL refers to a video");
            return;
        };
        let by_id = time_in_id(video.id);
        let stored = milliseconds(video.create_time);
        let is_near = by_id.abs_diff(stored) <= QUEUE_DELAY_MS;
        let video = GoyinVideo {
            old: video.id,
            author: video.author_id,
            title: line(&video.title),
            file,
            published: Timestamp(if is_near { by_id } else { stored }),
        };
        self.videos.insert(video.old, video);
    }

    fn add_like(&mut self, mut row: DumpedRow<'_>) -> Result<()> {
        let ids = (row.number("user_id")?, row.number("video_id")?);
        let (Some(user), Some(video)) = ids else {
            self.skip("likes", NO_ID);
            return Ok(());
        };
        let like = self.likes.entry((user, video)).or_default();
        like.rows += 1;
        if row.number("action_type")? == Some(LIKED) {
            let time = milliseconds(row.number("create_date")?.unwrap_or_default());
            like.liked = like.liked.max(Some(time));
        }
        Ok(())
    }

    fn add_comment(&mut self, mut row: DumpedRow<'_>) -> Result<()> {
        let ids = (
            row.number("id")?,
            row.number("user_id")?,
            row.number("video_id")?,
        );
        let text = lines(&row.text("comment_text")?);
        let (Some(old), Some(author), Some(video)) = ids else {
            self.skip("comments", NO_ID);
            return Ok(());
        };
        if !is_visible(&text) {
            self.skip("comments", BLANK);
            return Ok(());
        }
        self.comments.push(OldComment {
            old,
            video,
            author,
            text,
            created: Timestamp(milliseconds(row.number("create_date")?.unwrap_or_default())),
        });
        Ok(())
    }

    fn add_message(&mut self, mut row: DumpedRow<'_>) -> Result<()> {
        let ids = (
            row.number("id")?,
            row.number("from_user_id")?,
            row.number("to_user_id")?,
        );
        let text = lines(&row.text("content")?);
        let (Some(old), Some(from), Some(to)) = ids else {
            self.skip("messages", NO_ID);
            return Ok(());
        };
        if !is_visible(&text) {
            self.skip("messages", BLANK);
            return Ok(());
        }
        self.messages.push(OldMessage {
            old,
            from,
            to,
            text,
            created: Timestamp(milliseconds(row.number("create_time")?.unwrap_or_default())),
        });
        Ok(())
    }

    /// Adds a MySQL row. Despite the column names, it means that `user_id` follows `follower_id`.
    fn add_listed_follow(&mut self, mut row: DumpedRow<'_>) -> Result<()> {
        let pair = (row.number("user_id")?, row.number("follower_id")?);
        if let ((Some(follower), Some(followee)), Some(id)) = (pair, row.number("id")?) {
            let place = self.listed_follows.entry((follower, followee));
            let place = place.or_insert(id);
            *place = id.min(*place);
        }
        Ok(())
    }

    fn add_follows(&mut self, follower: &str, members: &[Vec<u8>]) {
        for member in members {
            let followee = String::from_utf8_lossy(member).parse::<u64>();
            match (follower.parse::<u64>(), followee) {
                (Ok(follower), Ok(followee)) => {
                    let follows = self.follows.get_or_insert_default();
                    follows.insert((follower, followee));
                }
                _ => self.skip("follows", NO_ID),
            }
        }
    }
}

fn video_name(id: Option<u64>, author: Option<u64>, title: &str) -> String {
    let [id, author] = [id, author].map(|id| id.map_or("?".to_owned(), |id| id.to_string()));
    format!("video {id} {title:?} of user {author}")
}

fn time_in_id(id: u64) -> u64 {
    (id >> IDS_TIME_SHIFT) + IDS_SINCE_MS
}

/// Turns seconds, microseconds or nanoseconds into milliseconds. Their size tells which one it is.
fn milliseconds(time: u64) -> u64 {
    match time {
        0..100_000_000_000 => time * 1_000,
        100_000_000_000..100_000_000_000_000 => time,
        100_000_000_000_000..100_000_000_000_000_000 => time / 1_000,
        100_000_000_000_000_000.. => time / 1_000_000,
    }
}

/// Returns the key of the video in GoYin's bucket: the last four parts of its URL. Covers end in `.png`.
fn file_key(urls: &[String; 2]) -> Option<String> {
    let is_video = |url: &&String| !url.is_empty() && !url.ends_with(".png");
    let path = urls.iter().find(is_video)?.split(['?', '#']).next()?;
    let mut parts: Vec<&str> = path.rsplit('/').take(4).collect();
    let is_name = |part: &&str| !part.is_empty() && !part.starts_with('.');
    if parts.len() < 4 || !parts.iter().all(is_name) {
        return None;
    }
    parts.reverse();
    Some(parts.join("/"))
}

/// Returns a text as the API would accept it: each line break is one `\n`, and other control characters are spaces.
fn lines(text: &str) -> String {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    text.replace(|it: char| it.is_control() && it != '\n', " ")
}

/// Like [`lines`], for a title or a name.
pub(crate) fn line(text: &str) -> String {
    lines(text).replace('\n', " ").trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_lose_their_control_characters() {
        let text = "a\x1b[2J\r\nb\u{9b}c\0";
        assert_eq!(lines(text), "a [2J\nb c ");
        assert_eq!(line(text), "a [2J b c");
    }

    /// 2023-08-20 09:20:00 UTC, as an id.
    const ID: u64 = (1_692_523_200_123 - IDS_SINCE_MS) << IDS_TIME_SHIFT;

    #[test]
    fn times_are_milliseconds_whatever_the_table_has() {
        for time in [
            1_692_523_200,
            1_692_523_200_000,
            1_692_523_200_000_000,
            1_692_523_200_000_000_000,
        ] {
            assert_eq!(milliseconds(time), 1_692_523_200_000);
        }
        assert_eq!(time_in_id(ID), 1_692_523_200_123);
    }

    #[test]
    fn the_video_is_found_whichever_url_has_it() {
        let urls = |play: &str, cover: &str| file_key(&[play.to_owned(), cover.to_owned()]);
        let video = "http://m/b/2023/08/20/7.mp4";
        let cover = "http://m/b/2023/08/20/7.png";
        assert_eq!(urls(cover, video).as_deref(), Some("2023/08/20/7.mp4"));
        assert_eq!(urls(video, cover).as_deref(), Some("2023/08/20/7.mp4"));
        for wrong in ["", "7.mp4", "http://m/a/../../b"] {
            assert_eq!(urls(wrong, cover), None, "{wrong}");
        }
    }

    #[test]
    fn rows_that_contradict_each_other_are_put_right() {
        let mut data = GoyinData::default();
        let dump = format!(
            "INSERT INTO `favorite` (`user_id`,`video_id`,`action_type`,`create_date`) VALUES \
             (1,9,1,30),(1,9,1,40),(2,9,2,10),(2,9,2,20),(3,9,1,35);\n\
             INSERT INTO `concern_list` (`id`,`user_id`,`follower_id`) VALUES (1,2,3),(2,1,2),(3,1,2);\n\
             INSERT INTO `video` (`id`,`author_id`,`play_url`,`cover_url`,`title`,`create_time`) VALUES \
             ({ID},1,'http://m/b/2023/08/20/7.png','http://m/b/2023/08/20/7.mp4',' t ',1692523201);\n"
        );
        data.read_mysql(dump.as_bytes()).unwrap();
        let like = |user| OldRecord::Like { user, video: 9 };
        assert_eq!(data.likes().rows, [like(3), like(1)]);
        let videos = data.videos().rows;
        assert_eq!(videos[0].published, Timestamp(1_692_523_200_123));
        assert_eq!((videos.len(), videos[0].title.as_str()), (1, "t"));

        // Redis knows that 2 follows 1 back, and that 2 no longer follows 3.
        data.follows = Some([(1, 2), (2, 1), (4, 1)].into());
        let (follows, doubt) = data.follows();
        let follow = |follower, followee| OldRecord::Follow { follower, followee };
        assert_eq!(follows.rows, [follow(4, 1), follow(1, 2), follow(2, 1)]);
        assert_eq!(doubt, None);

        data.listed_follows.insert((1, 2), 1);
        data.follows = Some(BTreeSet::new());
        let doubt = data.follows().1.expect("the wrong Redis");
        assert!(doubt.contains("MySQL has some"), "{doubt}");
    }
}
