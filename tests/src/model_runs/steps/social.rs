//! Chooses bookmarks, reposts, pins, muted words, and changes to comments and messages.
use harness::rng::Rng;
use model::engine::command::Operation;
use model::id::{CommentId, MessageId, UserId, VideoId};
use model::social::comment::change::{EditComment, LikeComment, PinComment};
use model::social::comment::ranking::RankComments;
use model::social::conversation::ResolveMessageRequest;
use model::social::message::DeleteMessage;
use model::social::saved::{Collection, SetSaved};
use model::video::pin::PinVideo;
use model::video::viewing::MuteWords;

use super::Oracle;

pub(super) fn operation(
    rng: &mut Rng,
    oracle: &Oracle,
    me: UserId,
    (peer, any): (UserId, VideoId),
) -> Operation {
    let comment = rng.choose(oracle.comments()).map(|it| (it.video, it.id));
    let (video, comment) = comment.unwrap_or((any, CommentId(3)));
    let message = rng
        .choose(&oracle.between(me, peer))
        .map_or(MessageId(3), |it| it.id);
    let is_on = rng.in_thousand(750);
    let text = rng.below(3).to_string();
    let collection = [
        Collection::Bookmarks,
        Collection::Reposts,
        Collection::Reposts,
    ][rng.index(3)];
    match rng.below(15) {
        0..5 => SetSaved {
            collection,
            video: any,
            is_on,
        }
        .into(),
        5 => MuteWords {
            words: Vec::from_iter(is_on.then_some(text)),
            personalize: Some(is_on),
        }
        .into(),
        6 if rng.in_thousand(200) => RankComments {}.into(),
        6 | 7 => LikeComment {
            video,
            comment,
            is_on,
        }
        .into(),
        8 => EditComment {
            video,
            comment,
            text,
        }
        .into(),
        9 => PinComment {
            video,
            comment,
            is_on,
        }
        .into(),
        10 => DeleteMessage { to: peer, message }.into(),
        11..14 => {
            let own = Vec::from_iter(oracle.videos().iter().filter(|it| it.author == me));
            let chosen = rng.choose(&own).map(|it| it.id);
            let video = chosen.filter(|_| rng.in_thousand(900)).unwrap_or(any);
            PinVideo { video, is_on }.into()
        }
        _ => ResolveMessageRequest {
            peer,
            is_accepted: !is_on,
        }
        .into(),
    }
}
