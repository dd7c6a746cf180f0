//! Chooses commands about audiences, privacy settings, blocks and follow requests.
use harness::rng::Rng;
use model::engine::command::Operation;
use model::id::UserId;
use model::privacy::block::{SetBlock, SetMute};
use model::privacy::visibility::{Audience, Labels, MessagesFrom};
use model::privacy::{SetPrivacy, Sharing, WithLink};
use model::social::comment::AddComment;
use model::social::favorite::Like;
use model::social::relation::approval::ApproveRequests;
use model::social::relation::{AcceptFollower, Follow, RemoveFollower, Unfollow};
use model::video::EditVideo;
use model::video::Publish;

use super::{Oracle, Steps, user, video};

impl Steps {
    /// `me` is the actor. There are so few links that they often match.
    pub(super) fn privacy_operation(
        &mut self,
        rng: &mut Rng,
        oracle: &Oracle,
        me: UserId,
    ) -> Operation {
        let user = user(rng, oracle);
        let video = video(rng, oracle);
        let link = rng.below(3);
        let audiences = [
            Audience::Public,
            Audience::Unlisted,
            Audience::Followers,
            Audience::Friends,
            Audience::Private,
        ];
        let audience = audiences.get(rng.index(7)).copied();
        let sharing = Sharing {
            audience,
            comments_off: flag(rng),
            link,
        };
        let is_on = rng.in_thousand(400);
        let labels = Labels {
            is_sensitive: rng.in_thousand(200),
            is_ai_generated: rng.in_thousand(200),
        };
        match rng.below(16) {
            0..2 => Publish {
                sharing,
                labels,
                ..self.publish(rng)
            }
            .into(),
            2..4 => {
                let own = oracle
                    .videos()
                    .iter()
                    .rev()
                    .find(|it| it.author == me && !is_on);
                EditVideo {
                    video: own.map_or(video, |it| it.id),
                    title: rng.in_thousand(300).then(|| rng.below(1000).to_string()),
                    sharing,
                    labels,
                    details: None,
                    publish_at: None,
                    cover_ms: None,
                }
                .into()
            }
            4..6 => {
                let text = format!("{}", rng.below(1000));
                let operation = Box::new(if is_on {
                    AddComment { video, text }.into()
                } else {
                    Like { video }.into()
                });
                WithLink { link, operation }.into()
            }
            6 => set_privacy(rng, audience.filter(|_| is_on)).into(),
            7 => SetBlock { user, is_on }.into(),
            8 => SetMute { user, is_on }.into(),
            9..11 => AcceptFollower { user }.into(),
            11 if is_on && rng.in_thousand(500) => ApproveRequests {}.into(),
            11 => RemoveFollower { user }.into(),
            _ => change_friendship(rng, oracle, me, user),
        }
    }
}

/// Follows or unfollows a follower of `me` or an author of a video for friends, because random follows are rarely mutual.
fn change_friendship(rng: &mut Rng, oracle: &Oracle, me: UserId, fallback: UserId) -> Operation {
    let follows = oracle.follows().iter().filter(|it| it.1 == me);
    let videos = oracle
        .videos()
        .iter()
        .filter(|it| it.access.audience == Audience::Friends && it.author != me);
    let users = Vec::from_iter(follows.map(|it| it.0).chain(videos.map(|it| it.author)));
    let user = rng.choose(&users).copied().unwrap_or(fallback);
    if rng.in_thousand(800) {
        Follow { user }.into()
    } else {
        Unfollow { user }.into()
    }
}

fn flag(rng: &mut Rng) -> Option<bool> {
    [None, Some(false), Some(true)][rng.index(3)]
}

fn set_privacy(rng: &mut Rng, default_audience: Option<Audience>) -> SetPrivacy {
    let senders = [
        MessagesFrom::Everyone,
        MessagesFrom::Following,
        MessagesFrom::Nobody,
    ];
    SetPrivacy {
        is_private: flag(rng),
        hides_likes: flag(rng),
        messages_from: senders.get(rng.index(5)).copied(),
        default_audience,
        hides_sensitive: flag(rng),
        hides_ai_generated: flag(rng),
    }
}
