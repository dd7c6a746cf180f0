//! The indexes that level 9 added: comments by author, and the sizes of videos. Release 0.9.0 filled them in the
//! background, and may have stopped halfway.
use crate::account::quota;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::Comment;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{UserId, VideoId};
use crate::privacy::deletion;
use crate::privacy::purge::{Part, PurgeId};
use crate::privacy::visibility::{self, UserState};
use crate::video;

/// The purge that fills the index of comments.
pub(super) const COMMENT_INDEX: PurgeId = PurgeId::of_user(Part::CommentIndex, UserId(0));
/// The number of records that [`complete`] has in memory at once.
const BATCH: usize = 1_000;

/// Returns whether the purge `id` has to wait for the index of comments. Only replayed steps do.
pub(crate) fn delays(tx: &Transaction<'_, impl View>, id: PurgeId) -> Result<bool, Fault> {
    Ok(!tx.has_v0_10() && id.part == Part::Comments && tx.db.has(&COMMENT_INDEX.key())?)
}

/// Adds a comment to the index by author.
pub(crate) fn add_comment(
    tx: &mut Transaction<'_, impl View>,
    key: &key::CommentOn,
    record: &Comment,
) {
    tx.db.put(&entry_of(key, record), &key.video);
}

/// Adds what is missing in both indexes. It reads all comments and videos.
pub(super) fn complete(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    complete_comments(tx)?;
    let mut after = VideoId(0);
    loop {
        let batch = video::records(&tx.db, after).take(BATCH);
        let batch = batch.collect::<Result<Vec<_>, _>>()?;
        for (video, record) in &batch {
            let user = record.author;
            if !tx.db.has(&key::SizeOf {
                user,
                video: *video,
            })? {
                quota::count(tx, *video, record)?;
            }
        }
        match batch.last() {
            Some((last, _)) => after = *last,
            None => return Ok(()),
        }
    }
}

fn complete_comments(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    tx.db.delete(&COMMENT_INDEX.key());
    let mut after = None;
    loop {
        let batch = tx.db.list::<key::CommentOn>((), after.as_ref()).take(BATCH);
        let mut batch = batch.collect::<Result<Vec<_>, _>>()?;
        for (key, record) in &batch {
            if tx.db.has(&entry_of(key, record))? {
                continue;
            }
            add_comment(tx, key, record);
            // From level 11 on, the purge of an account did not wait for the index.
            if visibility::standing(&tx.db, record.author)?.state == UserState::Deleted {
                deletion::remove_comments_of(tx, record.author)?;
            }
        }
        match batch.pop() {
            Some((last, _)) => after = Some(last),
            None => return Ok(()),
        }
    }
}

fn entry_of(key: &key::CommentOn, record: &Comment) -> key::CommentBy {
    key::CommentBy {
        author: record.author,
        comment: key.comment.0,
    }
}
