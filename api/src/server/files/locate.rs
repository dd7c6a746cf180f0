//! Finds the file that a URL under `/media/` names, and applies the visibility rule.
use std::ops::Range;

use api_common::http::error::{ApiError, Code};
use api_video::captions;
use api_video::delivery::url;
use model::account::profile::{self, AvatarId};
use model::engine::record;
use model::id::{UserId, VideoId};
use model::privacy::visibility::{self, Context};
use model::video::{BlobRef, popular};
use storage::state::SharedView;

use super::{hls, name};
use crate::service::video::media_access::Grant;

/// Finds what the name `file` of this `kind` stands for, if a guest or the viewer of `grant` may fetch it.
pub(super) fn find<'a>(
    view: &SharedView,
    kind: &str,
    file: &'a str,
    grant: Option<&Grant<'_>>,
) -> Result<Option<Located<'a>>, ApiError> {
    let (id, tag) = name(file).ok_or(Code::FileNotFound)?;
    match kind {
        "video" if tag == "hls" => hls::locate(view, VideoId(id), file, grant),
        "video" | "cover" => locate(view, kind, VideoId(id), tag, grant),
        "captions" => locate_captions(view, VideoId(id), file, grant),
        "avatar" => locate_avatar(view, UserId(id), tag),
        _ => Err(Code::FileNotFound.into()),
    }
}

pub(super) enum Located<'a> {
    /// A file, or the part of it that the URL names.
    Current(BlobRef, Option<Range<u64>>),
    /// The initialization segment of a rendition, for HLS.
    Initialization(BlobRef, Range<u64>),
    ReplacedBy(BlobRef),
    /// A replaced file that is still served. A restore or a move of the bucket leaves it behind, and it then leads to `best`.
    Superseded {
        old: BlobRef,
        best: BlobRef,
    },
    /// Their tag if their URL has one, and their WebVTT file.
    Captions(Option<u64>, String),
    Playlist(Box<hls::Playlist<'a>>),
}

/// Returns the record of a video if a guest, or the viewer of `grant`, may fetch its files.
pub(super) fn granted(
    view: &SharedView,
    id: VideoId,
    grant: Option<&Grant<'_>>,
) -> Result<Option<record::Video>, ApiError> {
    let public = visibility::video(view, None, id, Context::Media)?;
    match grant {
        Some(grant) if public.is_none() => grant.video(view, id),
        _ => Ok(public),
    }
}

fn locate_avatar(
    view: &SharedView,
    user: UserId,
    tag: &str,
) -> Result<Option<Located<'static>>, ApiError> {
    let tag = u64::from_str_radix(tag, 16).map_err(|_| Code::FileNotFound)?;
    let avatar = profile::current_avatar(view, AvatarId { user, tag })?;
    Ok(avatar.map(|it| Located::Current(it, None)))
}

fn locate_captions(
    view: &SharedView,
    id: VideoId,
    file: &str,
    grant: Option<&Grant<'_>>,
) -> Result<Option<Located<'static>>, ApiError> {
    let Some(language) = granted(view, id, grant)?.and(file.split('.').nth(1)) else {
        return Ok(None);
    };
    let published = captions::published(view, id, language)?;
    Ok(published.map(|(tag, vtt)| Located::Captions(Some(tag), vtt)))
}

/// Finds the file of a video that a URL names, if the URL grants access to it; `kind` is `video` or `cover`.
fn locate(
    view: &SharedView,
    kind: &str,
    id: VideoId,
    tag: &str,
    grant: Option<&Grant<'_>>,
) -> Result<Option<Located<'static>>, ApiError> {
    let Some(record) = granted(view, id, grant)? else {
        return Ok(None);
    };
    let is_named = |blob: &&BlobRef| url::tag(blob) == tag.as_bytes();
    let (found, best) = if kind == "cover" {
        (record.covers().find(is_named), record.covers().next())
    } else {
        let best = model::video::media::playable(&record.video, record.media.as_ref());
        // Its URL was the `play_url` until there was a rendition.
        if let Some(media) = record.media.as_ref().filter(|it| it.is_withheld())
            && is_named(&&record.video)
        {
            return Ok(media
                .renditions
                .first()
                .map(|it| Located::ReplacedBy(it.file.clone())));
        }
        // A remix whose source was removed has former files, but none to serve yet.
        let is_unavailable = record.media.as_ref().is_some_and(|it| it.is_unavailable());
        (
            record.sources().find(is_named),
            (!is_unavailable).then_some(best),
        )
    };
    Ok(match (found, u64::from_str_radix(tag, 16)) {
        (Some(blob), _) => Some(Located::Current(blob.clone(), None)),
        (None, Ok(tag)) if model::video::media::is_former(view, id, tag)? => {
            let superseded = popular::superseded(view, id)?.map(|it| it.file);
            match superseded.filter(|it| kind == "video" && is_named(&it)) {
                Some(old) => best.cloned().map(|best| Located::Superseded { old, best }),
                None => best.cloned().map(Located::ReplacedBy),
            }
        }
        (None, _) => None,
    })
}
