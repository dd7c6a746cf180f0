//! Resumable uploads: turns request bodies into pieces, and the pieces of a complete upload into a file.
//!
//! A piece is durable in the bucket before a command lists it, and only listed bytes are acknowledged. A node keeps
//! only disposable copies between requests, so any node can continue any upload.
use std::time::Duration;

use api_common::http::body::too_large;
use api_common::http::error::{ApiError, Code};
use api_common::http::trace::WriteStatus;
use api_common::limits::rate_limit::Cost;
use api_video::upload::body::{UploadBody, UploadBodyError};
use api_video::upload::picture::{SNIFF_BYTES, sniff};
use api_video::upload::pieces::Pieces;
use api_video::upload::video::{IncomingVideo, ReceivedVideo};
use bytes::Bytes;
use futures_util::StreamExt as _;
use model::video::import::Source;
use model::video::upload::{self, AppendUpload, EndUpload, Piece, Upload};
use storage::blob::buffer::Buffer;
use storage::state::SharedView;
use tokio::time;

use crate::service::call::Call;
use crate::service::call::session::Caller;

/// Received bytes are stored when there are this many. It bounds a request's memory, and the loss if its node dies.
const PIECE_BYTES: usize = 4 << 20;
/// They are also stored after this much silence. A phone in a tunnel does not close its connection, and when it
/// returns, its old request must have nothing left to store.
const SILENCE: Duration = Duration::from_secs(1);
/// A larger upload is read back only when it is published. Files without a picture are rarely larger.
/// One that is shorter than any header is not worth a temporary file.
const CHECKED_BYTES: std::ops::RangeInclusive<u64> = 8..=32 << 20;

/// An unfinished upload of the caller.
pub(crate) struct Resumable<'a> {
    call: &'a Call,
    caller: Caller,
    id: u64,
    pieces: Pieces<'a>,
    pub(crate) state: Upload,
}

impl<'a> Resumable<'a> {
    /// Reads the upload with all bytes that any node has acknowledged.
    ///
    /// # Errors
    /// [`Code::UploadNotFound`] if it has ended, or belongs to another user.
    pub(crate) async fn find(call: &'a Call, caller: Caller, id: u64) -> Result<Self, ApiError> {
        Self::find_in(&call.read_behind_barrier().await?.view, call, caller, id)
    }

    /// Like [`Self::find`], with the bytes that `view` lists.
    pub(crate) fn find_in(
        view: &SharedView,
        call: &'a Call,
        caller: Caller,
        id: u64,
    ) -> Result<Self, ApiError> {
        let state = upload::get(view, caller.user, id, call.now(view)?)?;
        let state = state.filter(Upload::is_unfinished);
        Ok(Self {
            call,
            caller,
            id,
            pieces: Pieces::of(&call.app.uploads, caller.user, id),
            state: state.ok_or(Code::UploadNotFound)?,
        })
    }

    /// Checks that a body of `size` bytes fits at `offset`, and records `length` if it is new.
    pub(crate) async fn begin(
        &mut self,
        offset: u64,
        length: Option<u64>,
        size: u64,
    ) -> Result<(), ApiError> {
        if offset != self.state.offset() {
            return Err(Code::UploadOffset.into());
        }
        self.check_size(length.or(self.state.length), size)?;
        if self.call.app.parts.blobs.on_disk().is_some() {
            let total = length
                .or(self.state.length)
                .unwrap_or(offset.saturating_add(size));
            self.call
                .app
                .uploads
                .check_space_for_video(total, total - offset)?;
        }
        if length.is_some() && length != self.state.length {
            self.commit(length, None, None).await?;
        }
        Ok(())
    }

    /// Appends `body`. If it is interrupted, what has arrived is kept.
    pub(crate) async fn append(&mut self, mut body: UploadBody) -> Result<(), ApiError> {
        let mut buffer = Buffer::new(PIECE_BYTES)?;
        loop {
            let Ok(next) = time::timeout(SILENCE, body.next()).await else {
                // Otherwise one request could write a command every second.
                if buffer.filled() > 0 {
                    self.call.charge(self.caller.user, Cost::Request)?;
                }
                self.store(&mut buffer).await?;
                continue;
            };
            match next {
                Some(Ok(mut chunk)) => {
                    self.check_size(self.state.length, (buffer.filled() + chunk.len()) as u64)?;
                    while !chunk.is_empty() {
                        if buffer.filled() == PIECE_BYTES {
                            self.store(&mut buffer).await?;
                        }
                        chunk = buffer.fill(chunk);
                    }
                }
                Some(Err(UploadBodyError::TooLarge)) => return Err(Code::TooLarge.into()),
                Some(Err(_)) => {
                    self.store(&mut buffer).await?;
                    return Err(Code::UploadInterrupted.into());
                }
                None => return self.store(&mut buffer).await,
            }
        }
    }

    /// Ends the upload, and deletes its bytes.
    pub(crate) async fn end(&self) -> Result<(), ApiError> {
        let end = EndUpload { upload: self.id };
        self.call.write(Some(self.caller.token), end.into()).await?;
        self.pieces.remove_all().await;
        Ok(())
    }

    /// Copies a complete upload to the spool, with the checks of a direct upload.
    pub(crate) async fn assemble(
        call: &'a Call,
        caller: Caller,
        id: u64,
        source: Option<&Source>,
    ) -> Result<ReceivedVideo, ApiError> {
        // A complete upload can only end, which the command detects. A stale view is therefore enough.
        let local = Self::find_in(&call.read_locally().await?.view, call, caller, id);
        let upload = match local {
            Ok(upload) if upload.is_complete() => upload,
            _ => Self::find(call, caller, id).await?,
        };
        if !upload.is_complete() {
            return Err(Code::UploadIncomplete.into());
        }
        // The upload's bytes are already counted.
        call.precheck_upload(caller, 0, source).await?;
        upload.copy_to_spool().await
    }

    /// Ends a complete upload that cannot become a video, so that its sender learns it before writing a title.
    pub(crate) async fn reject_if_invalid(&self) -> Result<(), ApiError> {
        if !self.is_complete() || !CHECKED_BYTES.contains(&self.state.offset()) {
            return Ok(());
        }
        let checked = async {
            self.copy_to_spool()
                .await?
                .check(&self.call.app.uploads)
                .await
        };
        match checked.await {
            Err(error) if error.code == Code::NotAVideo => self.end().await.and(Err(error)),
            // The bytes are stored, and publishing checks them again.
            _ => Ok(()),
        }
    }

    async fn copy_to_spool(&self) -> Result<ReceivedVideo, ApiError> {
        let Call { app, origin, .. } = self.call;
        app.uploads.check_space_for_video(self.state.offset(), 0)?;
        let can_convert = self.call.can_convert().await?;
        let options = app.options().upload.clone();
        let mut video =
            IncomingVideo::new(&app.uploads, &options, origin.client, true, can_convert)?;
        for piece in &self.state.pieces {
            let bytes = self.read(*piece).await?;
            // The spool copies whatever it is given.
            for chunk in bytes.chunks(256 << 10) {
                video.write(bytes.slice_ref(chunk)).await?;
            }
        }
        video.end().await
    }

    fn is_complete(&self) -> bool {
        self.state.length == Some(self.state.offset())
    }

    fn check_size(&self, length: Option<u64>, more: u64) -> Result<(), ApiError> {
        let end = self.state.offset().saturating_add(more);
        let bytes_max = self.call.app.options().upload.bytes_max;
        match length {
            Some(length) if end > length => Err(Code::UploadLength.into()),
            None if end > bytes_max => Err(too_large(bytes_max)),
            _ => Ok(()),
        }
    }

    /// Makes the bytes in `buffer` a part of the upload, and empties it.
    async fn store(&mut self, buffer: &mut Buffer) -> Result<(), ApiError> {
        if buffer.filled() == 0 {
            return Ok(());
        }
        let mut bytes = std::mem::replace(buffer, Buffer::new(PIECE_BYTES)?).freeze();
        let offset = self.state.offset();
        let new_bytes = bytes.len() as u64;
        let completes_header = (offset + 1..=offset + new_bytes).contains(&(SNIFF_BYTES as u64));
        // The header is checked as a whole, so all of its pieces are merged.
        let added = (!completes_header).then_some(new_bytes);
        let tail = self.state.tail(added).to_vec();
        if !tail.is_empty() {
            bytes = self.merge(&tail, bytes).await?;
        }
        // The sender of another kind of file learns it now, and not after the last byte.
        if completes_header {
            sniff(&bytes, self.call.can_convert().await?)?;
        }
        let bucket_wait = Duration::from_millis(self.call.app.options().upload.bucket_wait_ms);
        let put = self.pieces.put(bytes, bucket_wait);
        let piece = self.call.trace.time_bucket("bucket write", put).await?;
        if let Err(error) = self.commit(None, Some(piece), added).await {
            // After an unknown outcome, the upload may list either the piece or the tail.
            if self.call.write_status() != WriteStatus::Unknown {
                self.pieces.remove(piece).await;
            }
            // The tail remains, so the client could have it rewritten any number of times.
            if error.code.status().is_client_error() {
                let rewritten = Cost::WrittenBytes(piece.bytes - new_bytes);
                self.call.charge(self.caller.user, rewritten)?;
            }
            return Err(error);
        }
        for replaced in tail {
            self.pieces.remove(replaced).await;
        }
        Ok(())
    }

    /// Returns the bytes of `tail`, followed by `new`.
    async fn merge(&self, tail: &[Piece], new: Bytes) -> Result<Bytes, ApiError> {
        let mut parts = Vec::new();
        for piece in tail {
            parts.push(self.read(*piece).await?);
        }
        parts.push(new);
        let mut merged = Buffer::new(parts.iter().map(Bytes::len).sum())?;
        for part in parts {
            merged.fill(part);
        }
        Ok(merged.freeze())
    }

    async fn commit(
        &mut self,
        length: Option<u64>,
        piece: Option<Piece>,
        added: Option<u64>,
    ) -> Result<(), ApiError> {
        let append = AppendUpload {
            upload: self.id,
            offset: self.state.offset(),
            length,
            piece,
            added,
        };
        let written = self.call.write(Some(self.caller.token), append.into());
        written.await.map_err(|error| match error.code {
            // Another request was faster. The client's offset was right, and some clients give up after a 409.
            Code::UploadOffset => Code::UploadInterrupted.into(),
            _ => error,
        })?;
        self.state = self.state.after(append)?;
        Ok(())
    }

    /// Reads a piece. If the bucket has lost it, ends the upload, so that the client starts again.
    async fn read(&self, piece: Piece) -> Result<Bytes, ApiError> {
        if let Some(bytes) = self.pieces.get(piece).await? {
            return Ok(bytes);
        }
        let current = Self::find(self.call, self.caller, self.id).await?;
        if !current.state.pieces.contains(&piece) {
            return Err(Code::UploadInterrupted.into());
        }
        tracing::error!(self.id, "a piece of an upload is missing or corrupt");
        self.end().await?;
        Err(Code::UploadNotFound.into())
    }
}
