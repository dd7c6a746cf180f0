//! The rules for what legal holds have kept. The journal has already placed and released the holds themselves.
use crate::cluster::bucket;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault};
use crate::id::{UserId, VideoId};
use crate::privacy::visibility::VideoState;
use crate::video::replaced::{self, ReplacedFile};

/// Adds the later copies of a user who is still held.
pub(super) fn copy<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::KeptCopy,
) -> Result<(), Error> {
    if let Some(copy) = latest.read(&key)?
        && is_held(tx, key.user)?
    {
        tx.db.put(&key, &copy);
    }
    Ok(())
}

/// Adds the later files of a user who is still held. Forgets the owner of a file that was deleted since, so that no
/// hold claims to keep it.
pub(super) fn file<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    stored: key::ReplacedOf,
) -> Result<(), Error> {
    let record = latest.read(&stored)?;
    let key::ReplacedOf { user, key } = stored;
    match record {
        Some(record) => {
            if is_held(tx, user)? && !bucket::is_known(&tx.db, &key)? {
                replaced::add(tx, user, record);
            }
        }
        None => {
            if latest.has(&key::RetiredBlob { key: key.clone() })? {
                replaced::forget_owner(tx, &key)?;
            }
        }
    }
    Ok(())
}

/// Keeps the files of a video that a held user has both published and deleted after the restored moment.
pub(super) fn deleted_video<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    video: VideoId,
) -> Result<(), Fault> {
    if let Some(record) = latest.read(&key::VideoById { video })?
        && record.access.state == VideoState::Deleted
        && is_held(tx, record.author)?
    {
        for file in record.blobs() {
            if bucket::is_used(latest, &file.key)? && !bucket::is_known(&tx.db, &file.key)? {
                let file = ReplacedFile {
                    video: Some(video),
                    file: file.clone(),
                };
                replaced::add(tx, record.author, file);
            }
        }
    }
    Ok(())
}

fn is_held(tx: &Transaction<'_, impl View>, user: UserId) -> Result<bool, Fault> {
    Ok(tx.has_v0_14() && tx.db.has(&key::LegalHold { user })?)
}
