//! Resumable uploads. The bytes are immutable *pieces* in the bucket; the state lists them in order.
//!
//! A piece is appended only at the current offset, so of two concurrent requests one wins, without a lock. All pieces
//! of an upload have a common key prefix. An upload that has ended never accepts a piece again, so everything under
//! that prefix can then be deleted.
use serde::{Deserialize, Serialize};

use crate::account::quota::{self, Daily};
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::overlay::Overlay;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{UserId, VideoId};
use crate::time::Timestamp;

/// The maximum number of uploads of one user.
pub const UPLOADS_MAX: usize = 32;
/// A smaller piece is rewritten together with later bytes. This bounds the number of pieces for any chunk size.
pub const PIECE_BYTES_MIN: u64 = 1 << 20;
/// A smaller piece is rewritten even for one more byte.
const KEPT_BYTES_MIN: u64 = 256;
/// The maximum number of uploads that one sweep removes.
const SWEPT_MAX: usize = 100;

/// An upload. After its publication it only remembers the video, so that a retry gets the same one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upload {
    /// In log time.
    pub expires: Timestamp,
    /// The size of the whole file in bytes, once the client has declared it.
    pub length: Option<u64>,
    /// The client's `Upload-Metadata`, which is returned to it. The key `import` announces an import.
    pub metadata: String,
    pub pieces: Vec<Piece>,
    /// The video and its publish time.
    pub published: Option<(VideoId, Timestamp)>,
}

/// An object in the bucket with consecutive bytes of an upload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece {
    /// The random end of its key.
    pub tag: u64,
    pub bytes: u64,
    /// The first 8 bytes of its SHA-256.
    pub checksum: u64,
}

/// The actor begins an upload. The reply is `Recorded` with its id.
///
/// The actor's oldest uploads end if [`UPLOADS_MAX`] or the storage quota requires it. Otherwise abandoned uploads,
/// whose ids are lost, would lock their owner out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateUpload {
    /// A random number from the entry node.
    pub upload: u64,
    pub length: Option<u64>,
    pub metadata: String,
    pub lifetime_ms: u64,
}

/// Declares the length of an upload of the actor, or adds a piece, provided that the upload has `offset` bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendUpload {
    pub upload: u64,
    pub offset: u64,
    pub length: Option<u64>,
    /// Begins with the bytes of the [`Upload::tail`], which it replaces.
    pub piece: Option<Piece>,
    /// How many bytes of `piece` are new, which determines the tail.
    #[serde(skip)]
    pub added: Option<u64>,
}

/// The actor abandons an unfinished upload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndUpload {
    pub upload: u64,
}

impl Piece {
    /// Returns whether this piece is large enough to stay before one of `bytes` bytes.
    pub(crate) fn may_precede(self, bytes: u64) -> bool {
        self.bytes
            >= bytes
                .saturating_mul(2)
                .clamp(KEPT_BYTES_MIN, PIECE_BYTES_MIN)
    }
}

impl Upload {
    /// Returns the number of stored bytes.
    #[must_use]
    pub fn offset(&self) -> u64 {
        self.pieces.iter().map(|piece| piece.bytes).sum()
    }

    #[must_use]
    pub fn is_unfinished(&self) -> bool {
        self.published.is_none()
    }

    /// Returns the last pieces, which are rewritten together with `added` new bytes. For `None`, these are all below
    /// [`PIECE_BYTES_MIN`].
    ///
    /// A piece stays if it is at least twice as large as what follows it. An upload therefore has at most 13 small
    /// pieces, and the bytes that are written are proportional to those that arrive.
    #[must_use]
    pub fn tail(&self, added: Option<u64>) -> &[Piece] {
        let mut merged = added.unwrap_or(PIECE_BYTES_MIN);
        for (index, piece) in self.pieces.iter().enumerate().rev() {
            if piece.may_precede(merged) {
                return &self.pieces[index + 1..];
            }
            merged = merged.saturating_add(piece.bytes);
        }
        &self.pieces
    }

    /// Returns the bytes that count against the owner's storage quota.
    fn reserved(&self) -> u64 {
        self.length.unwrap_or_else(|| self.offset())
    }

    /// Returns the upload after `append`.
    ///
    /// # Errors
    /// `UploadOffset` if the upload is at another offset. `UploadLength` if its length would change or be exceeded.
    pub fn after(&self, append: AppendUpload) -> Result<Self, Rejection> {
        let offset = self.offset();
        let mut next = self.clone();
        next.length = self.length.or(append.length);
        if let Some(piece) = append.piece {
            next.pieces
                .truncate(self.pieces.len() - self.tail(append.added).len());
            next.pieces.push(piece);
        }
        // Offsets only grow, so an offset identifies the pieces before it.
        if append.offset != offset || (append.piece.is_some() && next.offset() <= offset) {
            return Err(Rejection::UploadOffset { offset });
        }
        if append
            .added
            .is_some_and(|added| next.offset() - offset != added)
        {
            return Err(Rejection::UploadOffset { offset });
        }
        match next.length {
            Some(length) if length < next.offset() || append.length.unwrap_or(length) != length => {
                Err(Rejection::UploadLength)
            }
            _ => Ok(next),
        }
    }
}

/// Returns an upload of `user`, also a published one, unless it has expired at the log time `now`.
pub fn get(
    view: &impl View,
    user: UserId,
    upload: u64,
    now: Timestamp,
) -> Result<Option<Upload>, Fault> {
    let stored = view.read(&key::UploadOf { user, upload })?;
    Ok(stored.filter(|it| it.expires > now))
}

/// Returns the total size of the unfinished uploads of `user`: their declared lengths, or else their stored bytes.
pub fn reserved_bytes(view: &impl View, user: UserId, now: Timestamp) -> Result<u64, Fault> {
    let own = list(view, user)?.into_iter().map(|(_, upload)| upload);
    let sizes = own.filter(|it| it.expires > now).map(|it| it.reserved());
    Ok(sizes.fold(0, u64::saturating_add))
}

/// Returns the bytes that unfinished uploads have announced but not sent, of those that expire after `expires_min`.
/// Reads at most 1,000 uploads.
pub fn expected_bytes(view: &impl View, expires_min: Timestamp) -> Result<u64, Fault> {
    let first = <key::UploadExpiry as key::Key>::prefix(expires_min);
    view.list_from::<key::UploadExpiry>((), first)
        .take(1_000)
        .try_fold(0_u64, |sum, entry| {
            let (key, ()) = entry?;
            let upload = get(view, key.user, key.upload, expires_min)?;
            Ok(sum.saturating_add(upload.map_or(0, |it| it.reserved() - it.offset())))
        })
}

/// Removes the uploads whose keys begin with `parts`: those of a deleted user, or all.
pub(crate) fn forget(
    db: &mut Overlay<'_, impl View>,
    parts: impl key::KeyPart,
) -> Result<(), Fault> {
    for (key, upload) in list(db, parts)? {
        remove(db, &key, upload.expires);
    }
    Ok(())
}

/// Removes the unfinished uploads of `user` that have not expired, and returns their number.
pub(crate) fn end_unfinished(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
) -> Result<u64, Fault> {
    let mut own = list(&tx.db, user)?;
    own.retain(|(_, it)| it.is_unfinished() && it.expires > tx.now);
    for (key, upload) in &own {
        remove(&mut tx.db, key, upload.expires);
    }
    Ok(own.len() as u64)
}

/// Removes expired uploads.
pub(crate) fn sweep(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    let first = tx.db.list::<key::UploadExpiry>((), None).take(SWEPT_MAX);
    for (key, ()) in first.collect::<Result<Vec<_>, _>>()? {
        let user = key.user;
        let upload = key.upload;
        if key.expires <= tx.now {
            remove(&mut tx.db, &key::UploadOf { user, upload }, key.expires);
        }
    }
    Ok(())
}

fn list(view: &impl View, parts: impl key::KeyPart) -> Result<Vec<(key::UploadOf, Upload)>, Fault> {
    view.list(parts, None).collect()
}

pub(crate) fn expiry(key: &key::UploadOf, expires: Timestamp) -> key::UploadExpiry {
    key::UploadExpiry {
        expires,
        user: key.user,
        upload: key.upload,
    }
}

fn remove(db: &mut Overlay<'_, impl View>, key: &key::UploadOf, expires: Timestamp) {
    db.delete(key);
    db.delete(&expiry(key, expires));
}

/// Returns an unfinished upload of the actor.
fn own(tx: &Transaction<'_, impl View>, upload: u64) -> Result<(key::UploadOf, Upload), Error> {
    let user = tx.actor()?;
    let found = get(&tx.db, user, upload, tx.now)?.filter(Upload::is_unfinished);
    let found = found.ok_or(Rejection::UploadNotFound)?;
    Ok((key::UploadOf { user, upload }, found))
}

impl CreateUpload {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = tx.active_actor()?;
        let upload = self.upload;
        let key = key::UploadOf { user, upload };
        if tx.db.has(&key)? {
            return Err(Rejection::RequestExpired.into());
        }
        let mut own = list(&tx.db, user)?;
        let bytes = self.length.unwrap_or(0);
        own.sort_by_key(|(_, it)| (it.is_unfinished(), it.expires));
        for (index, (key, old)) in own.iter().enumerate() {
            let fits = match quota::check_storage(&tx.db, user, bytes, tx.now) {
                Err(Error::Fault(fault)) => return Err(fault.into()),
                checked => checked.is_ok(),
            };
            if own.len() - index >= UPLOADS_MAX || (!fits && old.is_unfinished()) {
                remove(&mut tx.db, key, old.expires);
            }
        }
        // A rejection also undoes the removals.
        let check = |daily| quota::check_upload(&tx.db, user, bytes, daily, tx.now);
        let mut names = self
            .metadata
            .split(',')
            .map(|it| it.split_ascii_whitespace().next());
        let is_import = tx.has_v0_11() && names.any(|it| it == Some("import"));
        match check(Daily::Uploads) {
            // Its date, which decides between the two quotas, is not known yet.
            Err(Error::Rejected(_)) if is_import => check(Daily::Imports)?,
            checked => checked?,
        }

        let record = Upload {
            expires: Timestamp(tx.now.0.saturating_add(self.lifetime_ms)),
            length: self.length,
            metadata: self.metadata,
            ..Upload::default()
        };
        tx.db.put(&key, &record);
        tx.db.put(&expiry(&key, record.expires), &());
        Ok(Reply::Recorded { id: upload })
    }
}

impl AppendUpload {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        tx.active_actor()?;
        let (key, old) = own(tx, self.upload)?;
        let new = old.after(self)?;
        if new.reserved() > old.reserved() {
            quota::check_storage(&tx.db, key.user, new.reserved() - old.reserved(), tx.now)?;
        }

        tx.db.put(&key, &new);
        Ok(Reply::Done)
    }
}

impl EndUpload {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let (key, upload) = own(tx, self.upload)?;

        remove(&mut tx.db, &key, upload.expires);
        Ok(Reply::Done)
    }
}

/// Ends the actor's complete upload `id` with the video that `insert` publishes. A repeat gets the first reply.
pub(super) fn publish<'a, V: View>(
    tx: &mut Transaction<'a, V>,
    id: u64,
    insert: impl FnOnce(&mut Transaction<'a, V>) -> RuleResult,
) -> RuleResult {
    let earlier = get(&tx.db, tx.actor()?, id, tx.now)?;
    if let Some((video, published)) = earlier.and_then(|it| it.published) {
        return Ok(Reply::Published { video, published });
    }
    let (key, upload) = own(tx, id)?;
    let offset = upload.offset();
    if upload.length != Some(offset) {
        return Err(Rejection::UploadOffset { offset }.into());
    }

    let mut stub = Upload {
        expires: upload.expires,
        ..Upload::default()
    };
    // First, so that the upload and its video do not both count against the quota.
    tx.db.put(&key, &stub);
    let reply = insert(tx)?;
    if let Reply::Published { video, published } = reply {
        stub.published = Some((video, published));
    }
    tx.db.put(&key, &stub);
    Ok(reply)
}
