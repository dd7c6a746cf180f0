//! Random commands about notifications, and the properties of their queries.
use harness::rng::Rng;
use model::engine::command::Operation;
use model::engine::memory::Memory;
use model::id::{MessageId, UserId, VideoId};
use model::social::conversation;
use model::social::message::SendMessage;
use model::social::notification::{
    self, Kind, NotificationItem, ReadNotifications, SetNotifications,
};

use super::oracle::Oracle;
use super::replicas::faulty;
use super::{Broken, same};

pub(super) fn operation(rng: &mut Rng, to: UserId, video: VideoId) -> Operation {
    let kind = [Kind::Like, Kind::Comment, Kind::Follow, Kind::Post][rng.index(4)];
    let kinds = vec![(kind, rng.in_thousand(700))];
    let up_to = Some(rng.below(200));
    let message = SendMessage::text(to, String::new());
    match rng.below(3) {
        0 => ReadNotifications { up_to }.into(),
        1 => SetNotifications { kinds }.into(),
        _ => SendMessage {
            video: Some(video),
            ..message
        }
        .into(),
    }
}

/// Checks what the event stream and the inbox of `me` would show.
pub(super) fn check(
    rng: &mut Rng,
    oracle: &Oracle,
    view: &Memory,
    me: UserId,
) -> Result<(), Broken> {
    let items = notification::list(view, me, None, usize::MAX).map_err(faulty)?;
    let wrong = items.iter().find(|it| !is_true(oracle, me, it));
    same("a notification that is untrue or hidden", &wrong, &None)?;
    let unread = items.iter().filter(|it| !it.is_read).count() as u64;
    let counted = notification::unread_count(view, me).map_err(faulty)?;
    same("unread notifications", &counted, &unread)?;

    let peers = oracle
        .user_ids()
        .into_iter()
        .filter(|it| oracle.receives(me, *it));
    let groups = oracle.groups.keys().copied();
    let peers = peers.chain(groups.filter(|it| oracle.is_member(me, *it)));
    let mut all: Vec<_> = peers.flat_map(|peer| oracle.seen(me, peer)).collect();
    all.sort_by_key(|it| it.id);
    let folder = conversation::Folder::ALL[rng.index(3)];
    let unread = all
        .iter()
        .filter(|it| it.to == me && it.is_unread && oracle.folder(me, it.from) == folder)
        .filter(|it| !oracle.muted_chats.contains(&(me, it.from)))
        .count() as u64;
    let counted = conversation::unread_total(view, me, folder).map_err(faulty)?;
    same("unread messages", &counted, &unread)?;
    let after = rng.choose(&all).map_or(MessageId(0), |it| it.id);
    let later = all.iter().map(|it| it.id).filter(|id| *id > after).take(3);
    let found = conversation::messages_since(view, me, after, 3).map_err(faulty)?;
    let found: Vec<_> = found.iter().flatten().map(|it| it.id).collect();
    same("messages since an id", &found, &later.collect())
}

fn is_true(oracle: &Oracle, me: UserId, item: &NotificationItem) -> bool {
    let id = item.video.as_ref().map(|it| it.id);
    let video = oracle.videos().iter().find(|it| Some(it.id) == id);
    let is_true_of = |actor: UserId| {
        let stands = match (item.kind, video) {
            (Kind::Like, Some(it)) => it.author == me && oracle.likes().contains(&(actor, it.id)),
            (Kind::Post, Some(it)) => oracle.may_alert(me, actor, it.id),
            (Kind::Follow, _) => oracle.follows().contains(&(actor, me)),
            (Kind::FollowAccepted, _) => oracle.follows().contains(&(me, actor)),
            (Kind::FollowRequest, _) => oracle.relations.requests.contains(&(actor, me)),
            _ => item.comment.iter().all(|shown| {
                let mut all = oracle.comments().iter();
                all.any(|it| (it.id, it.author) == (shown.id, actor))
            }),
        };
        let is_muted = oracle.relations.mutes.contains(&(me, actor));
        stands && actor != me && !is_muted && oracle.lists(Some(me), actor)
    };
    video.is_none_or(|it| oracle.recalls(me, it)) && item.actor.iter().all(|it| is_true_of(it.id))
}
