//! Runs random queries (profiles, lists and pages) on the model, and compares the results with the
//! oracle. Pages may start after an element that has since been deleted.
use std::cmp::Reverse;
use std::collections::BTreeMap;

use harness::rng::Rng;
use model::account::user::{self, Profile};
use model::account::{self, token};
use model::engine::memory::Memory;
use model::error::Fault;
use model::id::{MessageId, UserId, VideoId};
use model::privacy::block::Barrier;
use model::social::chat::{self, Part};
use model::social::{comment, conversation, favorite, relation};
use model::time::Timestamp;
use model::video::{self, feed};

use super::oracle::{Comment, Oracle};
use super::replicas::faulty;
use super::{Broken, same};

/// A limit that no list reaches.
const ALL: usize = 10_000;

/// Checks one random query.
pub(super) fn check(rng: &mut Rng, oracle: &Oracle, view: &Memory) -> Result<(), Broken> {
    let ids = oracle.user_ids();
    let (Some(&me), Some(&other)) = (rng.choose(&ids), rng.choose(&ids)) else {
        return Ok(());
    };
    if rng.in_thousand(100) && oracle.finds(Some(me), me) {
        super::saved::check(oracle, view, me)?;
        super::alerts::check(oracle, view, me)?;
        return super::notifications::check(rng, oracle, view, me);
    }
    let viewer = rng.in_thousand(850).then_some(me);
    let limit = [1, 2, 3, 4, ALL][rng.index(5)];
    let query = Query {
        oracle,
        view,
        viewer,
        user: other,
        limit,
    };
    if !oracle.finds(viewer, other) {
        return query.missing(other, VideoId(2));
    }
    match rng.below(12) {
        0 => query.profile(),
        1 => query.follows(rng),
        2 if viewer.is_some() && rng.in_thousand(300) => query.friends(me),
        2 => query.friends(other),
        3 => query.liked(rng),
        4 => query.feed(rng),
        5 => query.published(rng),
        6 => query.comments(rng),
        7 => query.unknown(),
        8 => query.account(rng),
        9 => query.threads(rng),
        10 => query.conversations(rng),
        _ if oracle.finds(Some(me), other) && oracle.finds(Some(me), me) => query.messages(rng, me),
        _ => Ok(()),
    }
}

/// A query by `viewer` about `user`.
struct Query<'a> {
    oracle: &'a Oracle,
    view: &'a Memory,
    viewer: Option<UserId>,
    user: UserId,
    limit: usize,
}

type Checked = Result<(), Broken>;

/// Maps the items of a list that must exist.
fn listed<T, U>(
    list: Result<Option<impl IntoIterator<Item = T>>, Fault>,
    map: impl FnMut(T) -> U,
) -> Result<Vec<U>, Broken> {
    let list = list
        .map_err(faulty)?
        .ok_or_else(|| ("lists", "a list is missing".to_owned()))?;
    Ok(list.into_iter().map(map).collect())
}

fn has(edges: &[(UserId, UserId)], from: Option<UserId>, to: Option<UserId>) -> bool {
    from.zip(to).is_some_and(|edge| edges.contains(&edge))
}

fn count<T>(all: &[T], is_one: impl Fn(&T) -> bool) -> u64 {
    all.iter().filter(|it| is_one(it)).count() as u64
}

/// Returns the part of a list after an element. `all` has the newest first.
fn page<T: Copy + PartialEq>(all: &[T], after: Option<T>, limit: usize) -> Vec<T> {
    let start = after.and_then(|after| all.iter().position(|it| *it == after));
    let skipped = start.map_or(0, |place| place + 1);
    all.iter().skip(skipped).take(limit).copied().collect()
}

impl Query<'_> {
    fn known_profile(&self, id: UserId) -> Option<Profile> {
        let likes = self.oracle.likes();
        let follows = self.oracle.follows();
        let videos = self.oracle.videos();
        let is_own = |video| videos.iter().any(|it| it.id == video && it.author == id);
        let user = self.oracle.users().iter().find(|user| user.id == id)?;
        let relations = &self.oracle.relations;
        let me = self
            .viewer
            .filter(|me| follows.contains(&(*me, id)) || relations.blocks.contains(&(id, *me)));
        Some(Profile {
            viewer: self.oracle.viewer_standing(me),
            id,
            name: user.name.clone(),
            display_name: user.account.display_name.clone(),
            bio: user.account.bio.clone(),
            avatar: user.account.avatar,
            follow_count: count(follows, |it| it.0 == id),
            follower_count: count(follows, |it| it.1 == id),
            is_follow: self.viewer.is_some_and(|me| follows.contains(&(me, id))),
            total_favorited: count(likes, |it| is_own(it.1)),
            work_count: count(videos, |it| it.author == id && it.access.is_published()),
            favorite_count: count(likes, |it| it.0 == id),
            standing: user.standing,
            remote_url: None,
            barrier: Barrier {
                blocks: has(&relations.blocks, self.viewer, Some(id)),
                mutes: has(&relations.mutes, self.viewer, Some(id)),
                is_blocked: has(&relations.blocks, Some(id), self.viewer),
                is_muted: has(&relations.mutes, Some(id), self.viewer),
            },
            is_requested: user.standing.privacy.is_private
                && has(&relations.requests, self.viewer, Some(id)),
        })
    }

    fn profile(&self) -> Checked {
        let seen = user::profile(self.view, self.viewer, self.user).map_err(faulty)?;
        same("profiles", &seen, &self.known_profile(self.user))?;
        let name = seen.map(|it| it.name.to_uppercase()).unwrap_or_default();
        let account = user::account(self.view, &name).map_err(faulty)?;
        same("accounts", &account.map(|it| it.id), &Some(self.user))
    }

    /// No object has an id below 1024.
    fn unknown(&self) -> Checked {
        let nobody = user::account(self.view, "nobody");
        same("accounts", &nobody.map(|it| it.is_none()), &Ok(true))?;
        let videos = self.oracle.videos().iter().map(|it| it.id);
        let mut hidden = videos.filter(|id| self.oracle.open(self.viewer, *id).is_err());
        self.missing(UserId(1), hidden.next_back().unwrap_or(VideoId(2)))
    }

    /// Checks a user and a video that are hidden or do not exist.
    fn missing(&self, user: UserId, video: VideoId) -> Checked {
        let Self { view, viewer, .. } = *self;
        same("profiles", &user::profile(view, viewer, user), &Ok(None))?;
        same(
            "published",
            &video::published_by(view, viewer, user, None, 1),
            &Ok(None),
        )?;
        same(
            "comments",
            &comment::of_video(view, viewer, video, None, 1),
            &Ok(None),
        )?;
        same("videos", &video::item(view, viewer, video), &Ok(None))
    }

    fn follows(&self, rng: &mut Rng) -> Checked {
        let Self {
            view,
            viewer,
            user,
            limit,
            ..
        } = *self;
        let lists = |other| self.oracle.lists(viewer, other);
        let edges = || {
            let all = self.oracle.follows().iter().rev();
            all.filter(|it| self.oracle.is_inside(viewer, user) && lists(it.0) && lists(it.1))
        };
        let place = |edge: Option<(UserId, UserId)>| {
            edge.map_or(Ok(None), |it| {
                relation::place(view, it.0, it.1).map_err(faulty)
            })
        };
        let known: Vec<_> = edges().filter(|it| it.0 == user).map(|it| it.1).collect();
        let after = cursor(rng, &known);
        let seen = listed(
            relation::following(
                view,
                viewer,
                user,
                place(after.map(|it| (user, it)))?,
                limit,
            ),
            |it| it.id,
        )?;
        same("following", &seen, &page(&known, after, limit))?;
        let known: Vec<_> = edges().filter(|it| it.1 == user).map(|it| it.0).collect();
        let after = cursor(rng, &known);
        let seen = listed(
            relation::followers(
                view,
                viewer,
                user,
                place(after.map(|it| (it, user)))?,
                limit,
            ),
            |it| it.id,
        )?;
        same("followers", &seen, &page(&known, after, limit))
    }

    /// Only the user's own list shows messages and is ordered by them.
    fn friends(&self, viewer: UserId) -> Checked {
        let user = self.user;
        let last = |friend| {
            self.oracle
                .between(user, friend)
                .pop()
                .filter(|_| viewer == user)
        };
        let mut friends = self.oracle.friends(user);
        let is_open = self.oracle.is_inside(Some(viewer), user);
        friends.retain(|it| is_open && self.oracle.lists(Some(viewer), *it));
        // The sort is stable: friends without messages keep the order of their friendship.
        friends.sort_by_key(|friend| Reverse(last(*friend).map(|it| it.id)));
        let known = friends.into_iter().take(self.limit).map(|friend| {
            match last(friend).filter(|it| it.readers.contains(&user)) {
                Some(it) => (friend, Some(it.text.clone()), it.from == user),
                None => (friend, None, false),
            }
        });
        let seen = relation::friends(self.view, viewer, user, self.limit);
        let seen = listed(seen, |it| {
            (it.profile.id, it.message.map(|it| it.text), it.is_sent)
        })?;
        same("friends", &seen, &known.collect())
    }

    fn liked(&self, rng: &mut Rng) -> Checked {
        let Self {
            view,
            viewer,
            user,
            limit,
            ..
        } = *self;
        let oracle = self.oracle;
        let is_open = oracle.is_inside(viewer, user)
            && (viewer == Some(user) || !oracle.standing(user).privacy.hides_likes);
        let shows = |id| {
            let mut videos = oracle.videos().iter().filter(|it| it.id == id);
            videos.any(|it| match viewer == Some(user) {
                true => oracle.recalls(user, it) && !oracle.shows_blocked(viewer, it),
                false => oracle.lists_video(viewer, it),
            })
        };
        let edges = oracle
            .likes()
            .iter()
            .rev()
            .filter(|it| is_open && shows(it.1));
        let known: Vec<_> = edges.filter(|it| it.0 == user).map(|it| it.1).collect();
        let after = cursor(rng, &known);
        let place = after.map_or(Ok(None), |it| favorite::place(view, user, it));
        let seen = listed(
            favorite::liked_by(view, viewer, user, place.map_err(faulty)?, limit),
            |it| it.id,
        )?;
        same("likes", &seen, &page(&known, after, limit))
    }

    fn feed(&self, rng: &mut Rng) -> Checked {
        let Self {
            oracle,
            view,
            viewer,
            limit,
            ..
        } = *self;
        // An approval moves a video to the front.
        let mut videos: Vec<_> = oracle.videos().iter().collect();
        videos.sort_by_key(|it| it.published);
        let times: Vec<_> = videos.iter().map(|it| it.published).collect();
        same("feed", &feed::newest(view), &Ok(oracle.newest()))?;
        let bound = cursor(rng, &times);
        let shown = feed::before(view, viewer, bound, limit).map_err(faulty)?;
        let hidden = viewer.map(|me| oracle.standing(me).privacy.hidden_labels);
        let newest = videos.into_iter().rev().filter(|it| {
            oracle.shows(None, it)
                && !it.media.as_ref().is_some_and(|it| it.is_unavailable())
                && oracle.lists_video(viewer, it)
                && !has(&oracle.relations.mutes, viewer, Some(it.author))
                && !it.access.labels.intersects(hidden.unwrap_or_default())
        });
        let known = newest.filter(|it| bound.is_none_or(|bound| it.published < bound));
        let known = known.take(limit).map(|it| {
            let likes = count(oracle.likes(), |like| like.1 == it.id);
            let comments = count(oracle.comments(), |comment| comment.video == it.id);
            let is_favorite = viewer.is_some_and(|me| oracle.likes().contains(&(me, it.id)));
            (
                it.id,
                it.published,
                self.known_profile(it.author),
                likes,
                comments,
                is_favorite,
            )
        });
        let seen = shown.iter().map(|it| {
            let author = Some(it.author.clone());
            (
                it.id,
                it.published,
                author,
                it.favorite_count,
                it.comment_count,
                it.is_favorite,
            )
        });
        same("feed", &seen.collect::<Vec<_>>(), &known.collect())?;
        let Some(item) = rng.choose(&shown) else {
            return Ok(());
        };
        same(
            "videos",
            &video::item(view, viewer, item.id),
            &Ok(Some(item.clone())),
        )?;
        let known = oracle.videos().iter().find(|it| it.id == item.id);
        same("titles", &Some(&item.title), &known.map(|it| &it.title))?;
        self.details(item.id)?;
        let files = known.map(|it| (it.original(), it.covers.last(), &it.media));
        let original = Some(&item.video.key).filter(|it| !it.is_empty());
        let cover = Some(&item.cover.key).filter(|it| !it.is_empty());
        same("media", &Some((original, cover, &item.media)), &files)?;
        let blobs = (item.video.clone(), item.cover.clone());
        same("videos", &video::blobs(view, item.id), &Ok(Some(blobs)))
    }

    fn details(&self, id: VideoId) -> Checked {
        let stored = video::details::get(self.view, id).map_err(faulty)?;
        let mut captions = BTreeMap::new();
        for track in stored.tracks {
            let cues = video::details::cues(self.view, id, &track.language).map_err(faulty)?;
            captions.insert(track.language, (track.is_automatic, cues));
        }
        let known = self.oracle.videos().iter().find(|it| it.id == id);
        same(
            "details",
            &Some((&stored.description, &captions)),
            &known.map(|it| (&it.details.description, &it.details.captions)),
        )?;
        same(
            "permissions",
            &Some((stored.allows_downloads, stored.allows_remixes)),
            &known.map(|it| (it.details.allows_downloads, it.details.allows_remixes)),
        )
    }

    fn published(&self, rng: &mut Rng) -> Checked {
        let Self {
            view,
            viewer,
            user,
            limit,
            ..
        } = *self;
        let mut videos = Vec::from_iter(self.oracle.videos());
        if self.oracle.is_dated(user) {
            videos.sort_by_key(|it| it.published);
        }
        let known: Vec<_> = videos
            .into_iter()
            .rev()
            .filter(|it| it.author == user && self.oracle.lists_video(viewer, it))
            .map(|it| it.id)
            .collect();
        let after = cursor(rng, &known);
        let seen = listed(
            video::published_by(view, viewer, user, after.map(|it| it.0), limit),
            |it| it.id,
        )?;
        same("published", &seen, &page(&known, after, limit))?;

        let mut pins = self.oracle.pins_of(user);
        pins.retain(|it| known.contains(&it.id));
        let seen = listed(video::pin::list(view, viewer, user), |it| it.id)?;
        same("pins", &seen, &Vec::from_iter(pins.iter().map(|it| it.id)))
    }

    fn comments(&self, rng: &mut Rng) -> Checked {
        let Some(&(video, last)) = rng.choose(self.oracle.comments_ever()) else {
            return Ok(());
        };
        if self.oracle.open(self.viewer, video).is_err() {
            return self.missing(UserId(1), video);
        }
        let host = self
            .oracle
            .open(self.viewer, video)
            .ok()
            .map(|it| it.author);
        let after = rng.in_thousand(800).then_some(last);
        let seen = comment::of_video(self.view, self.viewer, video, after, self.limit);
        let seen = listed(seen, |it| (it.id, it.author.id, it.text))?;
        let newest = self.oracle.comments().iter().rev();
        let known = newest
            .filter(|it| it.video == video && after.is_none_or(|after| it.id < after))
            .filter(|it| match host.filter(|_| host == self.viewer) {
                Some(me) => me == it.author || self.oracle.lists(None, it.author),
                None => self.oracle.lists(self.viewer, it.author),
            })
            .take(self.limit)
            .map(|it| (it.id, it.author, it.text.clone()));
        same("comments", &seen, &known.collect())
    }

    fn account(&self, rng: &mut Rng) -> Checked {
        let seen = account::recovery(self.view, self.user).map_err(faulty)?;
        let user = self.oracle.users().iter().find(|it| it.id == self.user);
        let known = user.map(|it| &it.account).map(|it| {
            (
                it.codes.clone(),
                it.email.clone(),
                it.pending.clone().map(|it| it.0),
            )
        });
        same(
            "recovery",
            &Some((seen.codes, seen.email, seen.pending_email)),
            &known,
        )?;
        let known = self.oracle.valid_sessions(self.user);
        let start = rng.index(known.len() + 1);
        let before = known[..start].last().map(|it| (Timestamp(it.0), it.1));
        let seen = token::sessions(self.view, self.user, before, self.limit).map(Some);
        let seen = listed(seen, |it| {
            (it.expires.0, it.id, it.origin.map(|it| it.user_agent))
        })?;
        same(
            "sessions",
            &seen,
            &known.into_iter().skip(start).take(self.limit).collect(),
        )
    }

    fn threads(&self, rng: &mut Rng) -> Checked {
        let Self {
            view,
            viewer,
            limit,
            ..
        } = *self;
        let all = self.oracle.comments();
        let Some(&Comment {
            id,
            video,
            reply_to,
            ..
        }) = rng.choose(all)
        else {
            return Ok(());
        };
        let mut thread = all.iter().filter(|it| it.video == video);
        // The other queries check hidden comments and videos.
        if self.oracle.open(viewer, video).is_err()
            || !thread.all(|it| self.oracle.lists(viewer, it.author))
        {
            return Ok(());
        }
        super::top_comments::check(self.oracle, view, viewer, video)?;
        let after = rng.in_thousand(700).then_some(id);
        let top = all
            .iter()
            .rev()
            .filter(|it| it.video == video && it.reply_to.is_none());

        let is_pinned = |id| self.oracle.pins.contains(&(video, id));
        let top = top.filter(|it| after.is_none_or(|after| it.id < after && !is_pinned(it.id)));
        let likes = |id| count(&self.oracle.comment_likes, |it| it.2 == id);
        let mut known: Vec<_> = top
            .map(|it| {
                (
                    it.id,
                    count(all, |reply| reply.reply_to == Some(it.id)),
                    likes(it.id),
                )
            })
            .collect();
        known.sort_by_key(|it| !is_pinned(it.0));
        let first = all.iter().map(|it| it.id).find(|id| is_pinned(*id));
        let from = after.map(|after| comment::Continuation { after, first });
        let seen = comment::top_level(view, viewer, video, from, limit).map_err(faulty)?;
        let has_more = seen.as_ref().is_some_and(|it| it.next.is_some());
        same("threads", &has_more, &(known.len() > limit))?;
        known.truncate(limit);
        same(
            "threads",
            &listed(Ok(seen.map(|it| it.items)), |it| {
                (it.id, it.reply_count, it.like_count)
            })?,
            &known,
        )?;
        let parent = reply_to.unwrap_or(id);
        let known: Vec<_> = all
            .iter()
            .filter(|it| it.reply_to == Some(parent))
            .map(|it| it.id)
            .collect();
        let seen = listed(
            comment::replies(view, viewer, video, parent, after, limit),
            |it| it.id,
        )?;
        same("replies", &seen, &page(&known, after, limit))
    }

    fn conversations(&self, rng: &mut Rng) -> Checked {
        let known = self.oracle.user_ids().into_iter().filter_map(|peer| {
            let all = self.oracle.seen(self.user, peer);
            Some((
                all.last()?.id,
                peer,
                count(&all, |it| it.is_unread && it.from == peer),
            ))
        });
        let mut known: Vec<_> = known.collect();
        let folder = conversation::Folder::ALL.get(rng.index(4)).copied();
        known.retain(|it| {
            self.oracle.receives(self.user, it.1)
                && folder.is_none_or(|folder| folder == self.oracle.folder(self.user, it.1))
        });
        known.sort_by_key(|it| Reverse(it.0));
        let after = cursor(rng, &known);
        let seen = conversation::of_user(
            self.view,
            self.user,
            folder,
            after.map(|it| it.0),
            self.limit,
        );
        let seen = listed(seen.map(Some), |it| {
            (it.last.id, it.peer.id, it.unread_count)
        })?;
        same("conversations", &seen, &page(&known, after, self.limit))
    }

    fn messages(&self, rng: &mut Rng, me: UserId) -> Checked {
        let Self {
            view, user, limit, ..
        } = *self;
        let all = self.oracle.seen(me, user).into_iter();
        let all: Vec<_> = all.map(|it| (it.id, it.from, it.to, it.created)).collect();
        let read = |part| {
            let seen = chat::between(view, me, user, part, limit);
            listed(seen, |it| (it.id, it.from, it.to, it.created))
        };
        let time = rng.choose(&all).map_or(Timestamp(0), |it| it.3);
        let includes_own = rng.in_thousand(500);
        let later = all
            .iter()
            .filter(|it| it.3 > time && (includes_own || it.1 != me));
        let seen = read(Part::After { time, includes_own })?;
        same("messages", &seen, &later.take(limit).copied().collect())?;
        let id = rng.choose(&all).map_or(MessageId(0), |it| it.0);
        let since = all.iter().filter(|it| it.0 > id).take(limit);
        same(
            "messages-since",
            &read(Part::Since(id))?,
            &since.copied().collect(),
        )?;
        let latest = all[all.len().saturating_sub(limit)..].to_vec();
        same("latest-messages", &read(Part::Latest)?, &latest)
    }
}

/// Returns a random element to start a page after; sometimes `None`, for the first page.
fn cursor<T: Copy>(rng: &mut Rng, all: &[T]) -> Option<T> {
    rng.choose(all).copied().filter(|_| rng.in_thousand(800))
}
