//! The users and videos that requests refer to, and the next likes and follows to send.
mod extras;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join_all;
use http::HeaderValue;
use serde_json::Value;

use crate::client::{ApiRequest, Client, Node};
use crate::drive::{Pace, Plan, Until, drive};
use crate::error::LoadError;
use crate::liked::Liked;
use crate::rng::Rng;
use crate::scenario::{Scenario, sign_up};
use crate::work::Api;

/// The default video to publish: a copy of `tests/fixtures/clip3.mp4`.
pub const CLIP: &[u8] = include_bytes!("../clip.mp4");

pub(crate) const PASSWORD: &str = "load-password";

/// Attempts at a request while the server is busy; the pause grows with each attempt.
const ATTEMPTS: u32 = 8;
const PAUSE: Duration = Duration::from_millis(250);

/// Highest number of authors that publish the videos; each author's list is read once.
pub const AUTHORS_MAX: usize = 500;

const BOUNDARY: &str = "yin-load-5c8e1d";

/// How much data to load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sizes {
    /// At least 2.
    pub users: usize,
    /// At least 2, since one of them is the hot video.
    pub videos: usize,
    pub likes: u64,
    pub follows: u64,
}

#[derive(Clone, Debug)]
pub struct User {
    pub id: i64,
    pub name: String,
    pub token: String,
}

#[derive(Clone, Debug)]
pub struct Video {
    pub id: i64,
    /// Path from which the video is served.
    pub path: String,
}

pub trait Progress {
    /// Called when a stage begins; the stage is done when `done` reaches `total`.
    fn stage(&self, name: &str, total: u64, done: &Arc<AtomicU64>);
}

/// The users and videos on the servers, either loaded from here or known beforehand.
pub struct World {
    prefix: String,
    clip: Bytes,
    users: Vec<User>,
    videos: Vec<Video>,
    /// Names of the users for [`Scenario::Login`].
    login_names: Vec<String>,
    /// Set only for data that was on the servers before.
    liked: Option<Liked>,
    likes: AtomicU64,
    hot_likes: AtomicU64,
    follows: AtomicU64,
    names: AtomicU64,
    done: Arc<AtomicU64>,
}

impl World {
    fn new(prefix: String, clip: Bytes) -> Self {
        Self {
            prefix,
            clip,
            users: Vec::new(),
            videos: Vec::new(),
            login_names: Vec::new(),
            liked: None,
            likes: AtomicU64::new(0),
            hot_likes: AtomicU64::new(0),
            follows: AtomicU64::new(0),
            names: AtomicU64::new(0),
            done: Arc::default(),
        }
    }

    /// Describes data that is already on the servers: at least one user, and more videos than each
    /// user likes. Passwords and video addresses are not known, so it serves reads and
    /// [`Scenario::Like`] only.
    pub fn known(users: Vec<User>, videos: Vec<i64>, liked: Liked) -> Self {
        let video = |id| Video {
            id,
            path: String::new(),
        };
        Self {
            users,
            videos: videos.into_iter().map(video).collect(),
            liked: Some(liked),
            ..Self::new("known".to_owned(), CLIP.into())
        }
    }

    /// Registers users with names that begin with `prefix` (at most 16 letters and digits). Then
    /// publishes `clip` once for each video and lets the users like and follow. Blocks until done.
    pub fn load(
        nodes: &[Node],
        connections: usize,
        sizes: Sizes,
        prefix: &str,
        clip: Bytes,
        progress: &dyn Progress,
    ) -> Result<Arc<Self>, LoadError> {
        let mut world = Self::new(prefix.to_owned(), clip);
        let runtime = runtime()?;
        let crowd = Loader { nodes, connections };
        world.begin(progress, "users", sizes.users as u64);
        world.users =
            runtime.block_on(crowd.each(sizes.users, &world.done, async |client, n| {
                sign_up(client, &format!("{prefix}u{n}")).await
            }))?;
        world.login_names = world.users.iter().map(|user| user.name.clone()).collect();
        world.begin(progress, "videos", sizes.videos as u64);
        let authors = sizes.users.clamp(1, AUTHORS_MAX);
        runtime.block_on(crowd.each(sizes.videos, &world.done, async |client, n| {
            client.send(world.publish(&world.users[n % authors])).await
        }))?;
        world.begin(progress, "video lists", authors as u64);
        let lists = runtime.block_on(crowd.each(authors, &world.done, async |client, n| {
            published(client, &world.users[n]).await
        }))?;
        let mut known = BTreeSet::new();
        world.videos = lists.into_iter().flatten().collect();
        world.videos.retain(|video| known.insert(video.id));
        if world.videos.len() < sizes.videos {
            return Err(LoadError::Wrong("published videos are missing"));
        }
        let world = Arc::new(world);
        world.fill(&crowd, Scenario::Like, sizes.likes, progress)?;
        world.fill(&crowd, Scenario::Follow, sizes.follows, progress)?;
        Ok(world)
    }

    /// Registers `count` new users for [`Scenario::Login`], which replace the earlier ones there.
    /// Their passwords are hashed with the servers' current settings.
    pub fn enrol(&mut self, nodes: &[Node], count: usize) -> Result<(), LoadError> {
        let runtime = runtime()?;
        let crowd = Loader {
            nodes,
            connections: nodes.len(),
        };
        let enrolled = crowd.each(count, &self.done, async |client, _| {
            sign_up(client, &self.next_name()).await
        });
        let users = runtime.block_on(enrolled)?;
        self.login_names = users.into_iter().map(|user| user.name).collect();
        Ok(())
    }

    fn begin(&self, progress: &dyn Progress, name: &str, total: u64) {
        self.done.store(0, Ordering::Relaxed);
        progress.stage(name, total, &self.done);
    }

    fn fill(
        self: &Arc<Self>,
        crowd: &Loader<'_>,
        scenario: Scenario,
        count: u64,
        progress: &dyn Progress,
    ) -> Result<(), LoadError> {
        self.begin(progress, scenario.name(), count);
        let plan = Plan {
            connections: crowd.connections,
            pace: Pace::Closed,
            until: Until::Count(count),
            warm_up: Duration::ZERO,
            threads: 1,
            seed: 1,
        };
        let work = Api {
            nodes: crowd.nodes.to_vec(),
            world: Arc::clone(self),
            scenario,
        };
        let stats = drive(&plan, &work, &mut |_| {})?;
        match stats.errors.into_keys().next() {
            None => Ok(()),
            Some(error) => Err(LoadError::Broken(format!("loading: {error}"))),
        }
    }

    pub(crate) fn count_done(&self) {
        self.done.fetch_add(1, Ordering::Relaxed);
    }

    pub fn user(&self, number: usize) -> &User {
        &self.users[number % self.users.len()]
    }

    pub(crate) fn any_user(&self, rng: &mut Rng) -> &User {
        &self.users[rng.index(self.users.len())]
    }

    pub(crate) fn video_count(&self) -> usize {
        self.videos.len()
    }

    pub(crate) fn any_video(&self, rng: &mut Rng) -> &Video {
        &self.videos[rng.index(self.videos.len())]
    }

    pub(crate) fn login_name(&self, chance: u64) -> &str {
        let count = self.login_names.len() as u64;
        let number = usize::try_from(chance % count).expect("below a usize");
        &self.login_names[number]
    }

    pub(crate) fn next_name(&self) -> String {
        let number = self.names.fetch_add(1, Ordering::Relaxed);
        format!("{}n{number}", self.prefix)
    }

    /// Returns the user, the video and the action: 1 likes it, 2 takes the like back.
    pub(crate) fn next_like(&self) -> (&User, i64, u8) {
        let number = self.likes.fetch_add(1, Ordering::Relaxed);
        let (user, video, is_on) = match &self.liked {
            Some(liked) => liked.next(number, self.videos.len()),
            // The last video is the hot one.
            None => pair(number, self.users.len(), self.videos.len() - 1),
        };
        (&self.users[user], self.videos[video].id, action(is_on))
    }

    pub(crate) fn next_hot_like(&self) -> (&User, i64, u8) {
        let number = self.hot_likes.fetch_add(1, Ordering::Relaxed);
        let (user, _, is_on) = pair(number, self.users.len(), 1);
        let hot = self.videos.last().expect("there are videos");
        (&self.users[user], hot.id, action(is_on))
    }

    /// Returns the follower, the id of the followed user and the action: 1 follows, 2 unfollows.
    pub(crate) fn next_follow(&self) -> (&User, i64, u8) {
        let number = self.follows.fetch_add(1, Ordering::Relaxed);
        let (user, whom, is_on) = two_of(number, self.users.len());
        (&self.users[user], self.users[whom].id, action(is_on))
    }

    pub(crate) fn publish(&self, author: &User) -> ApiRequest {
        let mut body = Vec::with_capacity(self.clip.len() + 512);
        for (name, value) in [("token", author.token.as_str()), ("title", "under load")] {
            body.extend_from_slice(
                format!(
                    "--{BOUNDARY}\r\ncontent-disposition: form-data; name=\"{name}\"\r\n\r\n\
                     {value}\r\n"
                )
                .as_bytes(),
            );
        }
        body.extend_from_slice(
            format!(
                "--{BOUNDARY}\r\ncontent-disposition: form-data; name=\"data\"; \
                 filename=\"clip.mp4\"\r\ncontent-type: video/mp4\r\n\r\n"
            )
            .as_bytes(),
        );
        body.extend_from_slice(&self.clip);
        body.extend_from_slice(format!("\r\n--{BOUNDARY}--\r\n").as_bytes());
        let content_type = format!("multipart/form-data; boundary={BOUNDARY}");
        ApiRequest {
            content_type: Some(HeaderValue::try_from(content_type).expect("plain letters")),
            body: Bytes::from(body),
            ..ApiRequest::post("/douyin/publish/action/".to_owned())
        }
    }
}

fn runtime() -> Result<tokio::runtime::Runtime, LoadError> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| LoadError::Broken(format!("starting a runtime: {error}")))
}

fn action(is_on: bool) -> u8 {
    if is_on { 1 } else { 2 }
}

/// Returns pair `number` of one of `lefts` and one of `rights`, and whether to set it (`true`) or
/// undo it. Consecutive pairs differ on both sides. All pairs are set once, then all are undone,
/// and so on.
pub fn pair(number: u64, lefts: usize, rights: usize) -> (usize, usize, bool) {
    let lefts = lefts.max(1) as u64;
    let rights = rights.max(1) as u64;
    let remainder = number % (lefts * rights);
    let left = remainder % lefts;
    let right = (remainder / lefts + left) % rights;
    let index = |number| usize::try_from(number).expect("below a usize");
    let is_on = (number / (lefts * rights)).is_multiple_of(2);
    (index(left), index(right), is_on)
}

/// The same for pairs of two different numbers below `count`, which is at least 2.
pub fn two_of(number: u64, count: usize) -> (usize, usize, bool) {
    let (one, step, is_on) = pair(number, count, count - 1);
    // For each `one`, `step` takes every value below `count - 1` once, so all pairs come.
    (one, (one + 1 + step) % count, is_on)
}

async fn published(client: &mut Client, author: &User) -> Result<Vec<Video>, LoadError> {
    let path = format!(
        "/douyin/publish/list/?user_id={}&token={}",
        author.id, author.token
    );
    let body = client.send(ApiRequest::get(path).kept()).await?;
    let body: Value =
        serde_json::from_slice(&body).map_err(|_| LoadError::Wrong("invalid JSON"))?;
    let videos = body["video_list"].as_array();
    videos
        .ok_or(LoadError::Wrong("video_list is missing"))?
        .iter()
        .map(|video| {
            let id = video["id"].as_i64();
            // `http://host/path`: the path begins at the third slash.
            let url = video["play_url"].as_str();
            let path = url.and_then(|url| Some(format!("/{}", url.splitn(4, '/').nth(3)?)));
            match (id, path) {
                (Some(id), Some(path)) => Ok(Video { id, path }),
                (Some(_) | None, _) => Err(LoadError::Wrong("a video has no id or URL")),
            }
        })
        .collect()
}

struct Loader<'a> {
    nodes: &'a [Node],
    connections: usize,
}

impl Loader<'_> {
    /// Calls `work` with each number below `count` and returns the results in that order.
    async fn each<T>(
        &self,
        count: usize,
        done: &AtomicU64,
        work: impl AsyncFn(&mut Client, usize) -> Result<T, LoadError>,
    ) -> Result<Vec<T>, LoadError> {
        let next = AtomicUsize::new(0);
        let clients = (0..self.connections.clamp(1, count.max(1))).map(async |index| {
            let node = self.nodes[index % self.nodes.len()].clone();
            let mut client = Client::new(index, node, 0);
            let mut made = Vec::new();
            loop {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= count {
                    return Ok(made);
                }
                made.push((number, insist(&mut client, number, &work).await?));
                done.fetch_add(1, Ordering::Relaxed);
            }
        });
        let mut made: Vec<(usize, T)> =
            try_join_all(clients).await?.into_iter().flatten().collect();
        made.sort_by_key(|(number, _)| *number);
        Ok(made.into_iter().map(|(_, thing)| thing).collect())
    }
}

/// Tries again while the server is busy (429 or 503).
async fn insist<T>(
    client: &mut Client,
    number: usize,
    work: &impl AsyncFn(&mut Client, usize) -> Result<T, LoadError>,
) -> Result<T, LoadError> {
    for attempt in 1..ATTEMPTS {
        match work(client, number).await {
            Err(LoadError::Http(429 | 503)) => tokio::time::sleep(PAUSE * attempt).await,
            other => return other,
        }
    }
    work(client, number).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_pairs_come_once_and_are_then_undone() {
        let lefts = 6_u64;
        let rights = 4_u64;
        for round in 0..4 {
            let pairs: BTreeSet<(usize, usize, bool)> = (0..lefts * rights)
                .map(|number| pair(round * lefts * rights + number, 6, 4))
                .collect();
            assert_eq!(pairs.len(), 24);
            assert!(pairs.iter().all(|(.., is_on)| *is_on == (round % 2 == 0)));
        }
        let first = pair(0, 6, 4);
        let second = pair(1, 6, 4);
        assert!(first.0 != second.0 && first.1 != second.1);
    }
}
