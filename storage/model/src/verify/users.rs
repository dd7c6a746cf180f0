//! Checks users with their counters, names, sessions and lists, and follows.
use super::Audit;
use super::cursor::Cursor;
use crate::engine::key::{self, Newest};
use crate::engine::read::Read;
use crate::engine::record::{Account, Token, User, UserCounts};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{UserId, VideoId};
use crate::legacy;
use crate::privacy::purge::Part;
use crate::privacy::visibility::{UserState, VideoState};

/// How many videos of one author are read together.
const VIDEOS_MAX: usize = 512;

pub(super) fn recount<'v, V: View>(audit: &mut Audit<'v, V>) -> Result<(), Fault> {
    let mut lists = Lists::new(audit.view);
    for entry in audit.view.list((), None) {
        let (key, record): (key::UserById, User) = entry?;
        let is_member = !key.user.is_remote();
        audit.report.users += u64::from(is_member);
        audit.seen.users += u64::from(is_member);
        let is_deleted = record.standing.state == UserState::Deleted;
        if is_deleted {
            super::deletion::user(audit, key.user, &record)?;
        } else if is_member {
            let folded = legacy::names::indexed_form(audit.view, key.user, &record.name)?;
            audit.expect(&key, &key::UserByName { folded }, key.user)?;
        }
        if let Some(tag) = record.avatar {
            let avatar = key::AvatarOf {
                user: key.user,
                tag,
            };
            audit.expect_that(&key, &avatar, "the current avatar", |_| true)?;
        }
        lists.account(audit, key.user, is_member && !is_deleted)?;
        lists.counts(audit, key.user)?;
        lists.friends(audit, key.user)?;
        lists.inbox(audit, key.user)?;
    }
    lists.finish(audit)?;
    names(audit)?;
    edges(audit)
}

/// One cursor for each kind of key that is sorted by user.
struct Lists<'v> {
    accounts: Cursor<'v, key::AccountOf, UserId>,
    sessions: Cursor<'v, key::SessionOf, UserId>,
    counts: Cursor<'v, key::UserCount, UserId>,
    following: Cursor<'v, key::Following, UserId>,
    followers: Cursor<'v, key::Follower, UserId>,
    friends: Cursor<'v, key::Friend, UserId>,
    favorites: Cursor<'v, key::FavoriteBy, UserId>,
    published: Cursor<'v, key::PublishedBy, UserId>,
    /// The likes of a deleted video count for its author until they are purged.
    purged: Cursor<'v, key::QueuedPurge, UserId>,
    inbox: Cursor<'v, key::Inbox, UserId>,
}

impl<'v> Lists<'v> {
    fn new(view: &'v impl View) -> Self {
        Self {
            accounts: Cursor::new(view, |key| key.user),
            sessions: Cursor::new(view, |key| key.user),
            counts: Cursor::new(view, |key| key.user),
            following: Cursor::new(view, |key| key.user),
            followers: Cursor::new(view, |key| key.user),
            friends: Cursor::new(view, |key| key.user),
            favorites: Cursor::new(view, |key| key.user),
            published: Cursor::new(view, |key| key.author),
            purged: Cursor::within(view, Part::Video, |key| key.owner),
            inbox: Cursor::new(view, |key| key.user),
        }
    }

    fn account<V: View>(
        &mut self,
        audit: &mut Audit<'v, V>,
        user: UserId,
        has_account: bool,
    ) -> Result<(), Fault> {
        let mut account: Option<Account> = None;
        self.accounts.of(&user, audit, |_, _, value| {
            account = Some(value);
            Ok(())
        })?;
        let mut sessions = 0_u32;
        self.sessions.of(&user, audit, |audit, session, ()| {
            sessions = sessions.saturating_add(1);
            let key::SessionOf {
                user,
                expires,
                token,
            } = session;
            let is_same = move |it: &Token| (it.user, it.expires) == (user, expires);
            audit.expect_that(&session, &key::Session { token }, "this session", is_same)
        })?;
        let stored = account.map(|account| account.tokens);
        audit.compare(
            || format!("user {user} account tokens"),
            &stored,
            &has_account.then_some(sessions),
        );
        Ok(())
    }

    fn counts<V: View>(&mut self, audit: &mut Audit<'v, V>, user: UserId) -> Result<(), Fault> {
        let mut stored = UserCounts::default();
        self.counts.of(&user, audit, |_, _, value| {
            stored = value;
            Ok(())
        })?;
        let mut recounted = UserCounts::default();
        self.following.of(&user, audit, |audit, listed, followee| {
            recounted.follow_count += 1;
            let edge = key::Follows {
                follower: user,
                followee,
            };
            audit.expect(&listed, &edge, listed.sequence.0)
        })?;
        self.followers.of(&user, audit, |audit, listed, follower| {
            recounted.follower_count += 1;
            let edge = key::Follows {
                follower,
                followee: user,
            };
            audit.expect(&listed, &edge, listed.sequence.0)
        })?;
        self.favorites.of(&user, audit, |audit, listed, video| {
            recounted.favorite_count += 1;
            audit.expect(&listed, &key::Favorite { video, user }, listed.sequence.0)
        })?;
        let mut works = Vec::new();
        self.published.of(&user, audit, |audit, listed, ()| {
            let video = listed.video.0;
            works.push(video);
            if works.len() >= VIDEOS_MAX {
                count_works(audit, &std::mem::take(&mut works), &mut recounted)?;
            }
            let record = key::VideoById { video };
            audit.expect_that(&listed, &record, "a video of this author", move |record| {
                record.author == user && record.access.state != VideoState::Deleted
            })
        })?;
        self.purged.of(&user, audit, |audit, purge, _| {
            count_works(audit, &[purge.video], &mut recounted)
        })?;
        count_works(audit, &works, &mut recounted)?;
        compare_counts(audit, user, &stored, &recounted);
        Ok(())
    }

    fn friends<V: View>(&mut self, audit: &mut Audit<'v, V>, user: UserId) -> Result<(), Fault> {
        self.friends.of(&user, audit, |audit, listed, friend| {
            let there = key::Follows {
                follower: user,
                followee: friend,
            };
            let back = key::Follows {
                follower: friend,
                followee: user,
            };
            let since = listed.sequence.0;
            let what = key::describe(&key::Key::encode(&listed));
            audit.lookup(&there, move |audit, there| {
                audit.lookup(&back, move |audit, back| {
                    let recounted = there.zip(back).map(|(there, back)| there.max(back));
                    audit.compare(|| what, &Some(since), &recounted);
                    Ok(())
                })
            })
        })
    }

    fn inbox<V: View>(&mut self, audit: &mut Audit<'v, V>, user: UserId) -> Result<(), Fault> {
        self.inbox.of(&user, audit, |audit, listed, peer| {
            let head = key::ConversationOf {
                low: user.min(peer),
                high: user.max(peer),
            };
            let last = listed.last.0;
            audit.expect_that(
                &listed,
                &head,
                "a conversation with this last message",
                move |head| head.last == last,
            )
        })
    }

    fn finish<V: View>(self, audit: &mut Audit<'v, V>) -> Result<(), Fault> {
        self.accounts.finish(audit)?;
        self.sessions.finish(audit)?;
        self.counts.finish(audit)?;
        self.following.finish(audit)?;
        self.followers.finish(audit)?;
        self.friends.finish(audit)?;
        self.favorites.finish(audit)?;
        self.published.finish(audit)?;
        self.purged.finish(audit)?;
        self.inbox.finish(audit)
    }
}

/// Adds these videos and their likes to their author's counts. Wrong like counts are known from the walk through
/// the videos.
fn count_works<V: View>(
    audit: &Audit<'_, V>,
    videos: &[VideoId],
    author: &mut UserCounts,
) -> Result<(), Fault> {
    let records = videos.iter().map(|&video| key::VideoById { video });
    let records = audit.view.read_many(records)?.into_iter().flatten();
    author.work_count += records.filter(|it| it.access.is_published()).count() as u64;
    let counts = audit
        .view
        .read_many(videos.iter().map(|&video| key::VideoCount { video }))?;
    let counts = videos.iter().zip(counts).map(|(video, counts)| {
        let right = audit.wrong_favorites.get(video).copied();
        right.unwrap_or_else(|| counts.unwrap_or_default().favorite_count)
    });
    author.total_favorited += counts.sum::<u64>();
    Ok(())
}

fn compare_counts<V: View>(
    audit: &mut Audit<'_, V>,
    user: UserId,
    stored: &UserCounts,
    recounted: &UserCounts,
) {
    let what = |name: &'static str| move || format!("user {user} {name}");
    audit.compare(
        what("follow_count"),
        &stored.follow_count,
        &recounted.follow_count,
    );
    audit.compare(
        what("follower_count"),
        &stored.follower_count,
        &recounted.follower_count,
    );
    audit.compare(
        what("favorite_count"),
        &stored.favorite_count,
        &recounted.favorite_count,
    );
    audit.compare(
        what("work_count"),
        &stored.work_count,
        &recounted.work_count,
    );
    audit.compare(
        what("total_favorited"),
        &stored.total_favorited,
        &recounted.total_favorited,
    );
}

fn names<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key, user): (key::UserByName, UserId) = entry?;
        let folded = key.folded.clone();
        let record = key::UserById { user };
        audit.expect_that(&key, &record, "a user of this name", move |record| {
            record.standing.state != UserState::Deleted
                && legacy::names::all_forms(&record.name).contains(&folded)
        })?;
    }
    Ok(())
}

/// Checks that each follow is in both lists, and among the friends if it is mutual. Lists without a
/// user were reported before.
fn edges<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (edge, sequence): (key::Follows, u64) = entry?;
        let key::Follows { follower, followee } = edge;
        audit.report.follows += 1;
        audit.seen.sequence = audit.seen.sequence.max(sequence);
        let newest = Newest(sequence);
        audit.expect(
            &edge,
            &key::Following {
                user: follower,
                sequence: newest,
            },
            followee,
        )?;
        audit.expect(
            &edge,
            &key::Follower {
                user: followee,
                sequence: newest,
            },
            follower,
        )?;
        let back = key::Follows {
            follower: followee,
            followee: follower,
        };
        audit.lookup(&back, move |audit, back| match back {
            Some(back) => {
                let since = Newest(sequence.max(back));
                audit.expect(
                    &edge,
                    &key::Friend {
                        user: follower,
                        sequence: since,
                    },
                    followee,
                )
            }
            None => Ok(()),
        })?;
    }
    Ok(())
}
