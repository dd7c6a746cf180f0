//! The script syntax of deletions and purges.
use model::engine::command::Operation;
use model::id::{UserId, VideoId};
use model::privacy::deletion::{DeleteAccount, DeleteVideo, ForceDelete};
use model::privacy::purge::{Part, Purge, PurgeId};

use super::line::Args;

/// The first word names `user` or `video`; `author` is that video's.
pub(super) fn operation(
    word: &str,
    args: &Args,
    user: UserId,
    video: VideoId,
    author: UserId,
) -> Option<Operation> {
    let part = Part::ALL
        .into_iter()
        .find(|it| args.option("part") == Some(it.name()));
    Some(match (word, part) {
        ("delete_video", _) => DeleteVideo { video }.into(),
        ("delete_account", _) => {
            let verified_hash = args.option("hash").unwrap_or("$old").to_owned();
            DeleteAccount { verified_hash }.into()
        }
        ("force_delete", Some(Part::Video)) => ForceDelete::Video(video).into(),
        ("force_delete", _) => ForceDelete::Account(user).into(),
        ("purge", Some(part)) => {
            let id = match part {
                Part::Video => PurgeId::of_video(author, video),
                Part::Remix => PurgeId::of_remix(author, video),
                Part::CommentIndex => PurgeId::of_user(part, UserId(0)),
                _ => PurgeId::of_user(part, user),
            };
            let limit = args.number("limit").unwrap_or(100).try_into().unwrap();
            Purge { id, limit }.into()
        }
        ("report_erasure", _) => crate::erasure::report(),
        _ => return None,
    })
}
