//! Publishing a video: receives a multipart form, stores the video, and writes the command.
mod bar;
pub(crate) mod comment;
mod commit;
pub(crate) mod dates;
pub(crate) mod details;
pub(crate) mod form;
pub(crate) mod media_access;
mod recall;
mod remix;
pub(crate) mod resumable;
pub mod views;

use std::convert::Infallible;
use std::net::IpAddr;
use std::time::Duration;

use api_common::http::address::ConnectionInfo;
use api_common::http::body::{compression, declared, too_large};
use api_common::http::error::{ApiError, Code};
use api_common::http::multipart;
use api_common::http::multipart::Multipart;
use api_common::limits::fair_share::Share;
use api_common::limits::rate_limit::LimitScope;
use api_common::options::{UPLOAD_TIMEOUT, UploadOptions};
use api_common::runtime;
use api_video::delivery::outage;
use api_video::upload::body::UploadBody;
use api_video::upload::edit::Edit;
use api_video::upload::pieces;
use api_video::upload::video::{IncomingVideo, ReceivedVideo, StoredVideo};
use axum::extract::Request;
use bytes::BytesMut;
use http::request;
use model::engine::command::{Operation, Reply};
use model::id::UserId;
use model::privacy::visibility::Labels;
use model::privacy::{Sharing, WithLink};
use model::video::{Publish, VideoItem};
use raft::interface::Written;
use sha2::{Digest as _, Sha256};
use storage::breaker::OUTAGE_AFTER;
use tokio::time;

use self::commit::{earlier_import, earlier_reply, write};
use self::form::{UploadForm, body_error, not_a_form};
use crate::service::app::App;
use crate::service::call::Call;
use crate::service::call::idempotency::fingerprint_of;
use crate::service::call::session::Caller;
use crate::service::text::check_line;
use crate::service::video::bar::check_bar;
use crate::service::video::dates::Dates;
use crate::service::video::resumable::Resumable;

const TITLE_CHARACTERS_MAX: usize = 100;
/// The maximum size of a text field. A description may have 2,200 characters of four bytes.
const FIELD_BYTES_MAX: usize = 16 << 10;
/// The maximum size of a form, excluding its video.
const FORM_BYTES_MAX: u64 = 1 << 20;
const REPORT_EVERY: Duration = Duration::from_millis(500);

/// Returns a secret for the link of an unlisted video.
pub(crate) fn new_link(app: &App) -> u64 {
    u64::from_be_bytes(runtime::random(&*app.parts.random))
}

/// Adds the secret of the link by which the caller came, if any, to an operation on a video.
pub(crate) fn with_link(link: Option<u64>, operation: impl Into<Operation>) -> Operation {
    let operation = operation.into();
    match link {
        Some(link) => {
            let operation = Box::new(operation);
            WithLink { link, operation }.into()
        }
        None => operation,
    }
}

/// Validates a title, and returns it as it is stored.
pub(crate) fn checked_title(app: &App, title: &str) -> Result<String, ApiError> {
    let title = title.trim();
    check_line("title", title, TITLE_CHARACTERS_MAX)?;
    app.filtered("title", title.to_owned(), |words| words.titles)
}

/// Returns the title for other sites and programs, which can show the label `ai_generated` only as text.
pub(crate) fn labelled_title(item: &VideoItem) -> String {
    let title = &item.title;
    if !item.access.labels.is_ai_generated {
        return title.clone();
    }
    // The reader's language is unknown. This wording is both Chinese and Japanese.
    match title.contains(|it| matches!(it, '\u{4e00}'..='\u{9fff}')) {
        true => format!("[AI 生成] {title}"),
        false => format!("[AI-generated] {title}"),
    }
}

/// Publishes the video in `request`. `begin` creates the form from the request's head. After an error, nothing
/// remains in the bucket unless the outcome is unknown.
pub(crate) async fn publish<F: UploadForm>(
    app: &App,
    request: Request,
    begin: impl FnOnce(&request::Parts) -> Result<F, ApiError>,
) -> Result<(F, Caller, Written), ApiError> {
    let (head, body) = request.into_parts();
    let options = app.options().upload.clone();
    let length = declared(&head.headers).unwrap_or(0);
    let mut bytes_max = options.bytes_max.saturating_add(FORM_BYTES_MAX);
    let admitted = if length > bytes_max {
        Err(too_large(options.bytes_max))
    } else {
        app.uploads.check_space_for_video(length, 0)
    };
    let form = begin(&head);
    // A retry must get its first response. Whether this is one is known once the token has arrived.
    let may_be_retry = form
        .as_ref()
        .is_ok_and(|it| it.call().idempotency_key.is_some());
    if may_be_retry {
        // The limit may have been lowered since the first request.
        bytes_max = bytes_max.max(UploadOptions::default().bytes_max);
    }
    let body = UploadBody::of(&head.headers, body, bytes_max, &options, &app.drain);
    let mut upload = Upload {
        form: form?,
        caller: None,
        bytes_min: length.saturating_sub(FORM_BYTES_MAX).max(1),
        user_slot: None,
        rejection: admitted.err(),
        is_over_quota: false,
        video: None,
        sha256: None,
        resumable: None,
    };
    if let Some(error) = upload.rejection.take_if(|_| !may_be_retry) {
        return Err(error);
    }
    let boundary = multipart::boundary(&head.headers)
        .map_err(|reason| ApiError::new(Code::BodyMalformed, reason))?
        .filter(|_| compression(&head.headers).is_none())
        .ok_or_else(|| not_a_form::<F>(&head.headers))?;
    upload.authenticate().await?;
    let bucket_wait = Duration::from_millis(options.bucket_wait_ms);
    outage::check(
        &app.parts.blobs,
        &app.parts.cluster,
        bucket_wait.max(OUTAGE_AFTER),
    )
    .await?;
    app.parts.blobs.check_writable().await?;
    let slot = app.uploads.enter(upload.form.call().origin.client).await?;
    let received = upload.receive(Multipart::new(body, &boundary));
    time::timeout(UPLOAD_TIMEOUT, received)
        .await
        .unwrap_or_else(|_| Err(Code::TooSlow.into()))?;
    complete(app, upload, slot, head.extensions.get()).await
}

/// Publishes the complete resumable upload `id`. If it was published before, the reply names that video.
pub(crate) async fn publish_resumable<F: UploadForm>(
    form: F,
    id: u64,
    connection: Option<&ConnectionInfo>,
) -> Result<(F, Caller, Written), ApiError> {
    let call = form.call();
    let app = form.call().app.clone();
    let caller = call.authenticate().await?;
    call.limit_user(LimitScope::UploadPerUser, caller)?;
    app.parts.blobs.check_writable().await?;
    let user_slot = Some(app.uploads.enter_as(caller.user).await?);
    let slot = app.uploads.enter(call.origin.client).await?;
    let upload = Upload {
        form,
        caller: Some(caller),
        bytes_min: 0,
        user_slot,
        rejection: None,
        is_over_quota: false,
        video: None,
        sha256: None,
        resumable: Some(id),
    };
    complete(&app, upload, slot, connection).await
}

/// Stores and publishes a video that has arrived.
async fn complete<F: UploadForm>(
    app: &App,
    mut upload: Upload<F>,
    slot: Share<IpAddr>,
    connection: Option<&ConnectionInfo>,
) -> Result<(F, Caller, Written), ApiError> {
    // In a separate task, so that a client that disconnects leaves either a video or nothing.
    let finished = tokio::spawn(async move {
        let (caller, written) = upload.finish().await?;
        let uploads = &upload.form.call().app.uploads;
        match upload.resumable {
            Some(id) => pieces::remove_published(uploads, caller.user, id, slot).await,
            None => drop(slot),
        }
        Ok::<_, ApiError>((upload.form, caller, written))
    });
    let finished = tokio::select! {
        biased;
        finished = finished => finished,
        never = report_work(app, connection) => match never {},
    };
    finished.unwrap_or_else(|error| {
        tracing::error!(%error, "an upload task was aborted");
        Err(Code::Internal.into())
    })
}

/// Reports progress while a video is stored, so that a shutdown does not close the connection as stalled. Reports
/// nothing while the bucket hangs.
async fn report_work(app: &App, connection: Option<&ConnectionInfo>) -> Infallible {
    loop {
        time::sleep(REPORT_EVERY).await;
        if let Some(connection) = connection
            && app.parts.blobs.silence().is_zero()
        {
            connection.usage.note_work();
        }
    }
}

/// An upload in progress.
struct Upload<F> {
    form: F,
    caller: Option<Caller>,
    /// A lower bound of the video's size, from the request's `Content-Length`.
    bytes_min: u64,
    user_slot: Option<Share<UserId>>,
    /// Why a new video would be rejected. The file is then only hashed, to compare it with the first request.
    rejection: Option<ApiError>,
    /// An ordinary upload would be rejected, but the form may turn out to be an import.
    is_over_quota: bool,
    video: Option<ReceivedVideo>,
    /// Of the file in the form, once it has arrived.
    sha256: Option<[u8; 32]>,
    /// The id of the resumable upload that has the video.
    resumable: Option<u64>,
}

impl<F: UploadForm> Upload<F> {
    async fn receive(&mut self, mut multipart: Multipart<UploadBody>) -> Result<(), ApiError> {
        let bytes_max = self.form.call().app.options().upload.bytes_max;
        let failed = |error| body_error(error, bytes_max);
        while let Some(head) = multipart.next_field().await.map_err(failed)? {
            let name = head.name.as_str();
            if name == F::FILE && self.sha256.is_none() {
                // A short request may still have its import key behind the file.
                if self.bytes_min > 1 {
                    self.check_quota().await?;
                }
                let received = self.receive_video(&mut multipart).await;
                if received.is_err() {
                    self.check_quota().await?;
                }
                self.sha256 = Some(received?);
            } else if F::TEXTS.contains(&name) || F::OPTIONAL.contains(&name) {
                let mut value = BytesMut::new();
                while let Some(chunk) = multipart.chunk().await.map_err(failed)? {
                    if value.len() + chunk.len() > FIELD_BYTES_MAX {
                        let message = format!("{name} is too long");
                        return Err(ApiError::invalid(Code::TextInvalid, name, message));
                    }
                    value.extend_from_slice(&chunk);
                }
                self.form.add(head, value.freeze());
                self.authenticate().await?;
            }
        }
        Ok(())
    }

    /// Returns the SHA-256 of the file.
    async fn receive_video(
        &mut self,
        multipart: &mut Multipart<UploadBody>,
    ) -> Result<[u8; 32], ApiError> {
        let Call { app, origin, .. } = self.form.call();
        let options = app.options().upload.clone();
        let is_proven = self.caller.is_some();
        let failed = |error| body_error(error, options.bytes_max);
        match &self.rejection {
            // Only a known retry may exceed the size limit.
            Some(error) if !is_proven && error.code != Code::DiskLow => return Err(error.clone()),
            Some(_) => {
                let mut hash = Sha256::new();
                while let Some(chunk) = multipart.chunk().await.map_err(failed)? {
                    hash.update(chunk);
                }
                return Ok(hash.finalize().into());
            }
            None => {}
        }
        let can_convert = self.form.call().can_convert().await?;
        let mut video = IncomingVideo::new(
            &app.uploads,
            &options,
            origin.client,
            is_proven,
            can_convert,
        )?;
        while let Some(chunk) = multipart.chunk().await.map_err(failed)? {
            video.write(chunk).await?;
        }
        Ok(self.video.insert(video.end().await?).sha256())
    }

    /// Verifies the token and the quotas as soon as the token has arrived, so that a rejection ends the upload early.
    async fn authenticate(&mut self) -> Result<(), ApiError> {
        let call = self.form.call();
        if self.caller.is_none() && !call.credential.is_missing() {
            let caller = call.authenticate().await?;
            call.limit_user(LimitScope::UploadPerUser, caller)?;
            let first = call
                .first_write(caller.user)
                .await?
                .map(|(_, written)| written.reply);
            if first
                .as_ref()
                .is_some_and(|it| !matches!(it, Reply::Published { .. }))
            {
                return Err(Code::IdempotencyKeyReused.into());
            } else if first.is_none() {
                self.rejection.clone().map_or(Ok(()), Err)?;
                match call.precheck_upload(caller, self.bytes_min, None).await {
                    Err(_) if F::OPTIONAL.contains(&"import_key") => self.is_over_quota = true,
                    checked => checked?,
                }
            } else {
                self.rejection
                    .get_or_insert_with(|| Code::Unavailable.into());
            }
            self.user_slot = Some(call.app.uploads.enter_as(caller.user).await?);
            self.caller = Some(caller);
        }
        Ok(())
    }

    /// Repeats a failed check of the quotas with the fields that have arrived since.
    async fn check_quota(&mut self) -> Result<(), ApiError> {
        if let Some(caller) = self.caller.filter(|_| self.is_over_quota) {
            let call = self.form.call();
            let source = self.form.dates()?.import;
            let source = source.as_ref();
            if earlier_import(call, caller, source, None).await?.is_none() {
                call.precheck_upload(caller, self.bytes_min, source).await?;
            }
            self.is_over_quota = false;
        }
        Ok(())
    }

    async fn finish(&mut self) -> Result<(Caller, Written), ApiError> {
        let caller = self.caller.ok_or(Code::TokenMissing)?;
        let (sharing, labels) = self.form.choices()?;
        let choices = [
            sharing.audience.map_or(0, |it| it as u8 + 1),
            sharing.comments_off.map_or(2, u8::from),
            labels.is_sensitive.into(),
            labels.is_ai_generated.into(),
        ];
        let trim = self.form.trim()?;
        let changes = self.form.details()?;
        let mut details = serde_json::to_vec(&changes).expect("texts are JSON");
        let extended = (changes.permissions, self.form.remix()?);
        if extended != Default::default() {
            details.extend(serde_json::to_vec(&extended).expect("numbers are JSON"));
        }
        let dates = self.form.dates()?;
        if dates != Dates::default() {
            details.extend(serde_json::to_vec(&dates).expect("dates are JSON"));
        }
        let sent = fingerprint_of(&[
            &self.sha256.unwrap_or_default(),
            &choices,
            [trim.start_ms, trim.end_ms.unwrap_or(0)]
                .map(u64::to_be_bytes)
                .as_flattened(),
            &details,
            self.form.title()?.trim().as_bytes(),
        ]);
        if let Some(written) = earlier_import(
            self.form.call(),
            caller,
            dates.import.as_ref(),
            self.resumable,
        )
        .await?
        {
            return Ok((caller, written));
        }
        let stored = self.store(caller, sharing, labels, dates).await;
        let call = self.form.call();
        let written = match (stored, self.resumable) {
            (Ok((operation, stored)), _) => write(call, caller, sent, operation, stored).await?,
            // An earlier or a concurrent request may have published the video.
            (Err(error), Some(id)) => earlier_reply(call, caller, id).await?.ok_or(error)?,
            (Err(error), None) => call.write_checked(caller, sent, Err(error)).await?,
        };
        Ok((caller, written))
    }

    /// Validates and stores the video. Returns the command that publishes it.
    async fn store(
        &mut self,
        caller: Caller,
        mut sharing: Sharing,
        mut labels: Labels,
        dates: Dates,
    ) -> Result<(Operation, StoredVideo), ApiError> {
        self.rejection.take().map_or(Ok(()), Err)?;
        self.check_quota().await?;
        let call = self.form.call();
        let title = checked_title(&call.app, self.form.title()?)?;
        let details = details::checked(&call.app, &self.form.details()?)?;
        let trim = self.form.trim()?;
        dates.check(call, caller, None, sharing).await?;
        let remix = match self.form.remix()? {
            Some(sent) => Some(remix::checked(call, caller, sent).await?),
            None => None,
        };
        let edit = Edit {
            trim,
            remix: remix.map(|it| it.recipe),
        };
        let source = dates.import.as_ref();
        let video = match (self.video.take(), self.resumable) {
            (Some(video), _) => video,
            (None, None) => return Err(ApiError::missing(F::FILE)),
            (None, Some(id)) => Resumable::assemble(call, caller, id, source).await?,
        };
        // The command sees only the hash of the cleaned file, and cleaning changes a rendition.
        check_bar(call, video.sha256()).await?;
        call.announce_transcoder().await?;
        let captions = details::embedded(&call.app, &video, edit, &details).await?;
        let options = call.app.options().upload.clone();
        let stored = video
            .store(
                &call.app.uploads,
                &call.trace,
                &options,
                edit,
                F::CAN_CONSENT,
            )
            .await?;
        labels.is_ai_generated |= stored.declares_ai;
        sharing.link = new_link(&call.app);
        let video = Publish {
            title,
            video: stored.video.clone(),
            cover: stored.cover.clone(),
            properties: stored.properties,
            needs_cover: stored.needs_cover,
            sharing,
            labels,
            upload: self.resumable,
            is_current: true,
            trim,
            details,
            captions,
            import: dates.import,
            publish_at: dates.publish_at,
            remix,
        };
        Ok((video.into(), stored))
    }
}
