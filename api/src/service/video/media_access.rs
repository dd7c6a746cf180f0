//! Access to videos and covers that guests may not see.
//!
//! A `<video>` element sends no token, so the URLs of such files are signed: `?viewer=…&expires=…&signature=…`.
//! On a members-only site, that holds for all videos.
//! The signature only proves who the viewer is, and that the viewer had the video's current link. The visibility
//! rule is applied to that viewer on every request, so a URL stops working as soon as its viewer loses access.
use api_common::http::base_url::BaseUrl;
use api_common::http::error::ApiError;
use api_common::signing::SigningKey;
use api_video::delivery::{playlist, url};
use model::account::user::Profile;
use model::cluster::{access, secrets};
use model::engine::record;
use model::engine::view::View;
use model::id::{UserId, VideoId};
use model::privacy::visibility::{self, Context, VideoRef, VideoState};
use model::time::Timestamp;
use model::video::details::Track;
use model::video::media::Media;
use model::video::{self, BlobRef, VideoItem};

use crate::service::call::Call;

/// The parameter of a video file's URL that makes the response an attachment.
pub(crate) const DOWNLOAD: &str = "download=1";
const PURPOSE: &str = "media";
/// A URL expires at the end of the next period. It does not change within a period, so browsers can cache its file.
const PERIOD_S: u64 = 60 * 60;

/// Makes the URLs of videos and covers for one viewer.
#[derive(Clone)]
pub(crate) struct MediaUrls {
    base: BaseUrl,
    signer: Option<Box<Signer>>,
}

#[derive(Clone)]
struct Signer {
    key: SigningKey,
    /// Never a CDN.
    site: BaseUrl,
    viewer: Option<UserId>,
    expires_s: u64,
    /// Only a members-only site has one, and it signs the URLs of all videos.
    avatar_query: Option<String>,
}

/// The query of a signed URL, not yet verified.
pub(crate) struct Grant<'a> {
    viewer: Option<UserId>,
    expires_s: u64,
    signature: &'a str,
    received: Timestamp,
}

impl MediaUrls {
    /// For public videos only: the URL of any other would not work.
    pub(crate) fn public(base: BaseUrl) -> Self {
        Self { base, signer: None }
    }

    /// For the videos that every user may see.
    pub(crate) fn of_published(call: &Call) -> Self {
        match call.closed() {
            Some(it) => Self::with_key(call, it.media_key.clone(), call.trace.steps().user),
            None => Self::public(call.base().clone()),
        }
    }

    /// For any video that was read for `viewer`.
    pub(crate) fn signing(
        call: &Call,
        view: &impl View,
        viewer: Option<UserId>,
    ) -> Result<Self, ApiError> {
        Ok(Self::with_key(call, key(view)?, viewer))
    }

    fn with_key(call: &Call, key: SigningKey, viewer: Option<UserId>) -> Self {
        let now_s = call.app.parts.clock.now().0 / 1_000;
        let signer = Signer {
            key,
            site: call.site().clone(),
            viewer,
            expires_s: (now_s / PERIOD_S + 2) * PERIOD_S,
            avatar_query: call.closed().map(|it| it.avatar_query.clone()),
        };
        Self {
            base: call.base().clone(),
            signer: Some(Box::new(signer)),
        }
    }

    /// For `items`, which were read for `viewer`. It derives the key only if one of them needs it.
    pub(crate) fn of(
        call: &Call,
        view: &impl View,
        viewer: Option<UserId>,
        items: &[VideoItem],
    ) -> Result<Self, ApiError> {
        if !call.is_members_only() && items.iter().all(VideoItem::has_public_media) {
            return Ok(Self::public(call.base().clone()));
        }
        Self::signing(call, view, viewer)
    }

    /// Appends the URL of a file of `item`; see [`url::write`].
    pub(crate) fn write(&self, kind: &str, item: &VideoItem, file: &BlobRef, out: &mut Vec<u8>) {
        let Some(signer) = self.signer(item) else {
            return url::write(&self.base, kind, item.id, file, out);
        };
        url::write(&signer.site, kind, item.id, file, out);
        out.extend(signer.query(item).bytes());
    }

    /// Returns the URL of the WebVTT file of a track of `item`. It is on `site`, never on a CDN.
    pub(crate) fn captions(&self, site: &BaseUrl, item: &VideoItem, track: &Track) -> String {
        let query = self
            .signer(item)
            .map(|it| it.query(item))
            .unwrap_or_default();
        let site = site.as_str();
        let Track { tag, language, .. } = track;
        format!(
            "{site}/media/captions/{}-{tag:016x}.{language}.vtt{query}",
            item.id
        )
    }

    /// Returns the URL that saves the playable file of `item`; `None` if no file is served, or if it contains a source
    /// that may not be saved.
    ///
    /// It is on `site`, because a CDN may drop the parameter.
    pub(crate) fn download(&self, site: &BaseUrl, item: &VideoItem) -> Option<String> {
        let is_unavailable = item.media.as_ref().is_some_and(Media::is_unavailable);
        let is_restricted = item.access.is_source_unavailable
            || item.remix.as_ref().is_some_and(|it| !it.allows_downloads);
        if is_unavailable || is_restricted || item.access.state == VideoState::TakenDown {
            return None;
        }
        let mut url = Vec::with_capacity(site.as_str().len() + 64);
        url::write(site, "video", item.id, item.playable(), &mut url);
        match self.signer(item) {
            Some(signer) => url.extend(signer.query(item).bytes().chain(*b"&")),
            None => url.push(b'?'),
        }
        url.extend(DOWNLOAD.bytes());
        Some(String::from_utf8(url).expect("a URL is UTF-8"))
    }

    /// Returns the URL of the HLS playlist of `item`; `None` if it has no rendition for one.
    pub(crate) fn hls(&self, item: &VideoItem) -> Option<String> {
        playlist::renditions(item.media.as_ref()).next()?;
        let (base, query) = match self.signer(item) {
            Some(signer) => (signer.site.as_str(), signer.query(item)),
            None => (self.base.as_str(), String::new()),
        };
        Some(format!("{base}/media/video/{}-hls.m3u8{query}", item.id))
    }

    /// Returns the URL of a user's picture.
    pub(crate) fn avatar(&self, profile: &Profile) -> String {
        match self.signer.as_deref() {
            Some(Signer {
                site,
                avatar_query: Some(query),
                ..
            }) => url::avatar(site, profile, query),
            _ => url::avatar(&self.base, profile, ""),
        }
    }

    /// Returns whether the URLs of `item` work only for this viewer.
    pub(crate) fn signs(&self, item: &VideoItem) -> bool {
        self.signer(item).is_some()
    }

    fn signer(&self, item: &VideoItem) -> Option<&Signer> {
        let signer = self.signer.as_deref();
        signer.filter(|it| it.avatar_query.is_some() || !item.has_public_media())
    }

    /// Like [`Self::write`], as a string.
    pub(crate) fn url(&self, kind: &str, item: &VideoItem, file: &BlobRef) -> String {
        let mut url = Vec::with_capacity(self.base.as_str().len() + 48);
        self.write(kind, item, file, &mut url);
        String::from_utf8(url).expect("a URL is UTF-8")
    }
}

impl Signer {
    fn query(&self, item: &VideoItem) -> String {
        let signed = message(item.id, item.access.link, self.viewer, self.expires_s);
        query(
            self.viewer,
            self.expires_s,
            &self.key.sign(signed.as_flattened()),
        )
    }
}

impl<'a> Grant<'a> {
    /// Returns `None` if `query` has no signature, or it has expired at `now`.
    pub(crate) fn parse(query: &'a str, now: Timestamp) -> Option<Self> {
        let value = |name| {
            let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
            pairs.find(|(key, _)| *key == name).map(|(_, value)| value)
        };
        let grant = Self {
            viewer: Some(UserId(value("viewer")?.parse().ok()?)).filter(|it| it.0 != 0),
            expires_s: value("expires")?.parse().ok()?,
            signature: value("signature")?,
            received: now,
        };
        (grant.expires_s > now.0 / 1_000).then_some(grant)
    }

    /// Returns the query that grants the same for the video's other files. Verify it first, with [`Self::video`].
    pub(crate) fn query(&self) -> String {
        query(self.viewer, self.expires_s, self.signature)
    }

    /// Like [`Self::video`], on a members-only site. A suspended user gets only their own videos.
    pub(crate) fn video_for_member(
        &self,
        view: &impl View,
        id: VideoId,
    ) -> Result<Option<record::Video>, ApiError> {
        let (Some(viewer), Some(record)) = (self.viewer, self.video(view, id)?) else {
            return Ok(None);
        };
        Ok((viewer == record.author || access::is_member(view, viewer)?).then_some(record))
    }

    /// Returns the record of a video if the signature is valid and its viewer may fetch the video's files.
    pub(crate) fn video(
        &self,
        view: &impl View,
        id: VideoId,
    ) -> Result<Option<record::Video>, ApiError> {
        let link = video::record(view, id)?.map(|record| record.access.link);
        let signed = message(id, link.unwrap_or(0), self.viewer, self.expires_s);
        let is_signed_by = |key: SigningKey| key.verify(signed.as_flattened(), self.signature);
        let is_valid = is_signed_by(key(view)?)
            || secrets::playback_secret(view, id, self.received)?
                .is_some_and(|it| is_signed_by(SigningKey::derive(&it.0, PURPOSE)));
        if !is_valid {
            return Ok(None);
        }
        let video = VideoRef { id, link };
        let record = visibility::video(view, self.viewer, video, Context::Media)?;
        // Not even a moderator gets a cover or captions that may come from hidden parts.
        Ok(record.filter(|it| !it.is_undecided() || self.viewer == Some(it.author)))
    }
}

/// Returns the key that signs the URLs.
pub(crate) fn key(view: &impl View) -> Result<SigningKey, ApiError> {
    SigningKey::of(view, PURPOSE)
}

fn query(viewer: Option<UserId>, expires_s: u64, signature: &str) -> String {
    let viewer = viewer.map_or(0, |it| it.0);
    format!("?viewer={viewer}&expires={expires_s}&signature={signature}")
}

fn message(video: VideoId, link: u64, viewer: Option<UserId>, expires_s: u64) -> [[u8; 8]; 4] {
    [video.0, link, viewer.map_or(0, |it| it.0), expires_s].map(u64::to_be_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grant_expires() {
        let query = "viewer=7&expires=100&signature=s";
        assert!(Grant::parse(query, Timestamp(99_999)).is_some());
        assert!(Grant::parse(query, Timestamp(100_000)).is_none());
    }
}
