//! Imports passwords and videos from another system, on behalf of `yin import`.
use std::fmt::Display;
use std::net::{IpAddr, Ipv4Addr};

use api_common::http::error::ApiError;
use api_common::http::trace::RequestTrace;
use api_common::limits::scheduler::parallel;
use api_video::upload::edit::Edit;
use api_video::upload::video::IncomingVideo;
use bytes::Bytes;
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use model::video::BlobRef;
use model::video::media::Properties;

use crate::service::account::password::imported;
use crate::service::app::App;

/// Hashes are scheduled by client address. All imports count as one client.
const HERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// Hashes passwords and stores videos for imports, with the same limits as for clients.
#[derive(Clone)]
pub struct Importer(App);

/// Why a password or video was not imported.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImportError {
    /// The data is invalid, so a retry would fail too.
    #[error("{0}")]
    Rejected(String),
    /// A temporary failure on this node.
    #[error("{0}")]
    Unavailable(String),
}

/// Returns what GoYin stored for `password`: the MD5 of password and salt, in lower-case hex.
#[must_use]
pub fn goyin_digest(password: &str, salt: &str) -> String {
    imported::digest(password, salt.as_bytes())
}

impl Importer {
    #[must_use]
    pub fn new(app: App) -> Self {
        Self(app)
    }

    /// Hashes GoYin's MD5s ([`goyin_digest`]), in the same order. A login with the old password then
    /// succeeds if one of `salts` is the right one.
    ///
    /// # Errors
    /// [`ImportError`] when this node is too busy.
    pub async fn hash(
        &self,
        digests: Vec<String>,
        salts: &[String],
    ) -> Result<Vec<String>, ImportError> {
        let app = &self.0;
        let random = &*app.parts.random;
        let parallel = parallel(app.options().password.parallel_max);
        let hashes = stream::iter(digests)
            .map(|digest| async move { app.hasher.hash(HERE, &digest, random).await })
            .buffered(parallel);
        let hashes: Vec<String> = hashes.try_collect().await?;
        let stored = hashes.iter().map(|hash| imported::stored_form(salts, hash));
        Ok(stored.collect())
    }

    /// Stores a video and a new cover for it in the bucket, as an upload of a user. Returns both, and the
    /// properties of the file.
    ///
    /// # Errors
    /// [`ImportError`] when the file is not a playable video, it is too large, or the bucket fails.
    pub async fn store_video<E: Display>(
        &self,
        mut file: impl Stream<Item = Result<Bytes, E>> + Unpin,
    ) -> Result<(BlobRef, BlobRef, Properties), ImportError> {
        let app = &self.0;
        let mut options = app.options().upload.clone();
        options.duration_s_max = 0;
        let mut video = IncomingVideo::new(&app.uploads, &options, None, true, false)?;
        while let Some(chunk) = file.next().await {
            let chunk = chunk.map_err(|error| {
                ImportError::Unavailable(format!("the video was interrupted: {error}"))
            })?;
            video.write(chunk).await?;
        }
        // A file with hidden parts is imported, and then withheld.
        let can_consent = true;
        let trace = RequestTrace::default();
        let stored = video
            .end()
            .await?
            .store(&app.uploads, &trace, &options, Edit::default(), can_consent)
            .await?;
        Ok((stored.video, stored.cover, stored.properties))
    }
}

impl From<ApiError> for ImportError {
    fn from(error: ApiError) -> Self {
        if error.code.status().is_server_error() {
            return Self::Unavailable(error.message);
        }
        Self::Rejected(error.message)
    }
}
