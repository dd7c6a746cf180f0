//! The export of a user's data: a secret URL, and the ZIP archive that any node streams for it.
//!
//! The state has only a hash of the URL's random secret. That hash also covers the password hash, so a URL stops working
//! when the password changes. The secret is the query parameter `signature`, which access logs omit.
mod archive;
mod chat;
mod contents;
#[cfg(test)]
mod coverage;
mod history;

use std::io::{self, Write};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use api_common::http::address::Origin;
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::http::response::Unbuffered;
use api_common::limits::fair_share::Share;
use api_common::limits::rate_limit::LimitScope;
use api_common::runtime;
use api_video::delivery::generation::Generation;
use api_video::delivery::player::{Player, Viewer};
use api_video::delivery::slice::MediaFile;
use axum::body::Body;
use axum::response::IntoResponse;
use bytes::Bytes;
use flate2::Compression;
use futures_util::{StreamExt, TryStreamExt, stream};
use http::Method;
use http::header::{CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_TYPE};
use index::feed::UserBatches;
use model::account::export_link::{self, CreateExportLink};
use model::account::{self, CodeHash};
use model::error::Fault;
use model::id::UserId;
use model::privacy::visibility::{self, UserState};
use model::time::Timestamp;
use raft::interface::Consistency;
use serde::Serialize;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use storage::blob;
use storage::state::SharedView;
use utoipa::ToSchema;

use self::archive::Archive;
use self::contents::{Document, LISTS, Page};
use crate::service::account::confirm_password;
use crate::service::app::App;
use crate::service::text::Input;
use crate::v1::account::PasswordConfirmation;
use crate::v1::call::{V1Call, created};
use crate::v1::scalar::Time;

/// The maximum number of concurrent downloads on a node. One client address gets at most half of them.
pub(super) const DOWNLOADS_MAX: u64 = 16;
/// How long a download can be started. It may then take as long as it needs.
const URL_LIFETIME_MS: u64 = 15 * 60 * 1_000;
/// How long a download waits for its turn to read a page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(30);

/// Where to download your data.
#[derive(Serialize, ToSchema)]
struct Export {
    /// A `GET` without a token returns a ZIP archive. Anybody who has this URL can download it.
    url: String,
    /// The download must begin before this time.
    #[schema(value_type = String, format = DateTime)]
    expires_at: Time,
}

/// A download in progress.
struct Download {
    app: App,
    origin: Origin,
    user: UserId,
    /// The hash at the creation of the URL.
    password_hash: String,
    _slot: Share<IpAddr>,
}

/// Export your data
///
/// Returns a URL that is valid for 15 minutes, unless your password changes, or this session ends or requests another
/// export.
#[utoipa::path(
    post, path = "/v1/me/exports", tag = "accounts", request_body = PasswordConfirmation,
    responses((status = 201, description = "The URL of the archive", body = Export))
)]
pub(super) async fn create_export(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let PasswordConfirmation { password } = call.json()?;
    let password_hash = confirm_password(&call, caller, Input::new("password", &password)).await?;
    let user = caller.user;
    let expires = call.app.parts.clock.now().0 + URL_LIFETIME_MS;
    let message = message(user, expires, &password_hash);
    let signature = format!(
        "{:032x}",
        u128::from_be_bytes(runtime::random(&*call.app.parts.random))
    );
    let hash = link_hash(&message, &signature);
    call.write(Some(caller.token), CreateExportLink { hash }.into())
        .await?;
    tracing::info!(target: "audit", user = user.0, "an export was requested");
    let site = call.site().as_str();
    Ok(created(&Export {
        url: format!("{site}/v1/exports/{user}?expires={expires}&signature={signature}"),
        expires_at: Time(Timestamp(expires)),
    }))
}

/// `GET|HEAD /v1/exports/{id}?expires=&signature=`
pub(super) async fn download(method: Method, call: V1Call) -> HandlerResult {
    call.limit_address(LimitScope::ReadPerAddress)?;
    let invalid = || {
        let reason = "this export link has expired or is not valid: request a new export";
        ApiError::new(Code::FileNotFound, reason)
    };
    let user = call.id("id", UserId)?;
    let now = call.app.parts.clock.now();
    let expires = call.query("expires")?.and_then(|it| it.parse().ok());
    let expires = expires.filter(|it| now.0 < *it).ok_or_else(invalid)?;
    let signature = call.query("signature")?.ok_or_else(invalid)?;
    // The password may have been changed through another node.
    let view = call.read_behind_barrier().await?.view;
    let password_hash = current_hash(&view, user)?.ok_or_else(invalid)?;
    let message = message(user, expires, &password_hash);
    if !export_link::is_valid(&view, user, link_hash(&message, signature))? {
        return Err(invalid());
    }
    let slot = call.api.downloads.slot(call.origin.client);
    let download = Download {
        app: call.app.clone(),
        origin: call.origin,
        user,
        password_hash,
        _slot: slot.ok_or_else(|| ApiError::after(Code::Overloaded, Duration::from_secs(30)))?,
    };
    let body = match method {
        Method::HEAD => Body::from_stream(stream::empty::<io::Result<Bytes>>()),
        _ => archive::body(now, |archive| download.fill(archive)),
    };
    let disposition = format!("attachment; filename=\"yin-export-{user}.zip\"");
    let headers = [
        (CONTENT_TYPE, "application/zip"),
        (CONTENT_DISPOSITION, &disposition),
        (CACHE_CONTROL, "no-store"),
    ];
    let mut response = (headers, body).into_response();
    response.extensions_mut().insert(Unbuffered);
    Ok(response)
}

fn link_hash(message: &[u8], secret: &str) -> CodeHash {
    CodeHash(Sha256::digest([message, b" ", secret.as_bytes()].concat()).into())
}

/// Returns what a URL's secret is valid for.
fn message(user: UserId, expires: u64, password_hash: &str) -> Vec<u8> {
    format!("{user} {expires} {password_hash}").into_bytes()
}

/// Returns the password hash of `user`, unless the account is missing or deleted.
fn current_hash(view: &SharedView, user: UserId) -> Result<Option<String>, Fault> {
    match account::password_hash(view, user)? {
        Some(hash) if visibility::standing(view, user)?.state != UserState::Deleted => {
            Ok(Some(hash))
        }
        _ => Ok(None),
    }
}

impl Download {
    async fn fill(self, mut archive: Archive) -> io::Result<Archive> {
        let readme = include_str!("export/README.txt").to_owned();
        archive.add_text("README.txt", readme).await?;
        let account = self.read(contents::account).await?;
        self.add_document(&mut archive, "", "account.json", account)
            .await?;
        for &(path, list) in LISTS {
            self.add_list(&mut archive, path, list).await?;
        }
        let batches = Arc::new(self.view_batches().await?);
        let list = move |view: &SharedView, user, from| history::page(view, user, &batches, from);
        self.add_list(&mut archive, history::PATH, list).await?;
        for peer in self.read(chat::peers).await? {
            let list = move |view: &SharedView, user, from| chat::messages(view, user, peer, from);
            self.add_list(&mut archive, &format!("messages/{peer}.json"), list)
                .await?;
        }
        let mut next = Some(Vec::new());
        while let Some(from) = next {
            let page = self
                .read(|view, user| contents::videos(view, user, from))
                .await?;
            for id in page.items {
                // Read only now, because the video may have been taken down since the download began.
                if let Some(video) = self
                    .read(move |view, user| contents::video(view, user, id))
                    .await?
                {
                    self.add_document(&mut archive, &format!("videos/{id}/"), "video.json", video)
                        .await?;
                }
                for (name, file) in self
                    .read(move |view, user| contents::captions(view, user, id))
                    .await?
                {
                    archive
                        .add_text(&format!("videos/{id}/{name}"), file)
                        .await?;
                }
            }
            next = page.next;
        }
        Ok(archive)
    }

    /// Returns what this node's index knows about the batches with the user's views.
    async fn view_batches(&self) -> io::Result<UserBatches> {
        let replica = &self.app.parts.replica;
        let reading = replica.read(Consistency::Local, PAGE_TIMEOUT).await;
        let position = reading.map_err(io::Error::other)?.position;
        let index = &self.app.views.index;
        let known = index.read(position, |it| it.batches_of(self.user)).await;
        Ok(known.unwrap_or_default())
    }

    /// Adds a JSON array with one element per line.
    async fn add_list<L>(&self, archive: &mut Archive, path: &str, list: L) -> io::Result<()>
    where
        L: Fn(&SharedView, UserId, Vec<u8>) -> Result<Page<Value>, Fault> + Clone + Send + 'static,
    {
        let pages = stream::try_unfold(
            (list, Some(Vec::new()), ""),
            move |(list, from, mut comma)| async move {
                let Some(from) = from else {
                    return Ok(None);
                };
                let read = list.clone();
                let page = self.read(move |view, user| read(view, user, from)).await?;
                let mut text = Vec::new();
                for item in page.items {
                    write!(text, "{comma}\n{item}")?;
                    comma = ",";
                }
                Ok(Some((text.into(), (list, page.next, comma))))
            },
        );
        let literal = |text: &'static str| stream::iter([Ok(Bytes::from(text))]);
        let array = literal("[").chain(pages).chain(literal("\n]\n"));
        archive.add(path, Compression::fast(), array).await
    }

    async fn add_document(
        &self,
        archive: &mut Archive,
        folder: &str,
        name: &str,
        (json, files): Document,
    ) -> io::Result<()> {
        archive
            .add_text(&format!("{folder}{name}"), format!("{json:#}\n"))
            .await?;
        for (name, blob) in files {
            // Without a video, the file bypasses the media cache.
            let range = 0..blob.bytes;
            let file = MediaFile {
                owner: None,
                blob,
                generation: Generation::default(),
            };
            let viewer = Viewer {
                client: self.origin.client,
                slot: None,
            };
            let path = format!("{folder}{name}");
            match Player::new(&self.app.fetcher, file, range, viewer)
                .play()
                .await
            {
                // One such file must not cost the user the whole export.
                Err(blob::Error::NotFound { .. }) => {
                    let note =
                        "The stored file is missing or corrupt: ask the operator to restore it.\n";
                    let path = path + ".missing.txt";
                    archive.add_text(&path, note.to_owned()).await?;
                }
                played => {
                    let content = played.map_err(io::Error::other)?.map_err(io::Error::other);
                    archive.add(&path, Compression::none(), content).await?;
                }
            }
        }
        Ok(())
    }

    /// Runs `query` on a new view, on a low-priority thread. Fails if the URL has been revoked: the purge of a
    /// deleted account would otherwise yield an archive that looks complete.
    async fn read<T: Send + 'static>(
        &self,
        query: impl FnOnce(&SharedView, UserId) -> Result<T, Fault> + Send + 'static,
    ) -> io::Result<T> {
        let app = &self.app;
        let user = self.user;
        let permit = app
            .list_scheduler
            .next(self.origin.address, PAGE_TIMEOUT)
            .await;
        let permit = permit.ok_or_else(|| io::Error::other("this node is overloaded"))?;
        let reading = app
            .parts
            .replica
            .read(Consistency::Local, PAGE_TIMEOUT)
            .await;
        let view = reading.map_err(io::Error::other)?.view;
        let signed = self.password_hash.clone();
        let work = move || {
            let _permit = permit;
            let is_valid = current_hash(&view, user)? == Some(signed);
            is_valid.then(|| query(&view, user)).transpose()
        };
        let result = runtime::run(&app.parts.hashing, work)
            .await
            .map_err(io::Error::other)?;
        let revoked = || io::Error::other("the password was changed or the account was deleted");
        result.map_err(io::Error::other)?.ok_or_else(revoked)
    }
}
