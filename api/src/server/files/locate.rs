//! Finds the file that a URL under `/media/` names, and applies the visibility rule.
use std::ops::Range;

use api_common::http::error::{ApiError, Code};
use api_video::captions;
use api_video::delivery::url;
use model::account::profile::{self, AvatarId};
use model::engine::record;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::privacy::visibility::{self, Context};
use model::video::{BlobRef, popular};
use storage::state::SharedView;

use super::{hls, name, sha256};
use crate::service::entrance;
use crate::service::video::media_access::Grant;

/// What a request presents, and whether the site is members-only.
#[derive(Clone, Copy)]
pub(super) struct Pass<'a> {
    pub(super) is_closed: bool,
    pub(super) grant: Option<&'a Grant<'a>>,
    pub(super) query: &'a str,
}

/// Finds what the name `file` of this `kind` stands for, if `pass` allows fetching it.
pub(super) fn find<'a>(
    view: &SharedView,
    kind: &str,
    file: &'a str,
    pass: Pass<'_>,
) -> Result<Option<Located<'a>>, ApiError> {
    let (id, tag) = name(file).ok_or(Code::FileNotFound)?;
    match kind {
        "video" if tag == "hls" => hls::locate(view, VideoId(id), file, pass),
        "video" | "cover" => locate(view, kind, VideoId(id), tag, pass),
        "captions" => locate_captions(view, VideoId(id), file, pass),
        "avatar" => locate_avatar(view, UserId(id), tag, pass),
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

/// Returns the record of a video if `pass` allows fetching its files.
pub(super) fn granted(
    view: &SharedView,
    id: VideoId,
    pass: Pass<'_>,
) -> Result<Option<record::Video>, ApiError> {
    match (public(view, id, pass)?, pass.grant) {
        (None, Some(grant)) if pass.is_closed => grant.video_for_member(view, id),
        (None, Some(grant)) => grant.video(view, id),
        (public, _) => Ok(public),
    }
}

/// Returns the record of a video whose files need no signature.
pub(super) fn public(
    view: &SharedView,
    id: VideoId,
    pass: Pass<'_>,
) -> Result<Option<record::Video>, Fault> {
    match pass.is_closed {
        true => Ok(None),
        false => visibility::video(view, None, id, Context::Media),
    }
}

fn locate_avatar(
    view: &SharedView,
    user: UserId,
    tag: &str,
    pass: Pass<'_>,
) -> Result<Option<Located<'static>>, ApiError> {
    // Comparing hashes takes no time that depends on the key.
    if pass.is_closed
        && sha256(pass.query.as_bytes()) != sha256(&entrance::avatar_query(view)?.as_bytes()[1..])
    {
        return Ok(None);
    }
    let tag = u64::from_str_radix(tag, 16).map_err(|_| Code::FileNotFound)?;
    let avatar = profile::current_avatar(view, AvatarId { user, tag })?;
    Ok(avatar.map(|it| Located::Current(it, None)))
}

fn locate_captions(
    view: &SharedView,
    id: VideoId,
    file: &str,
    pass: Pass<'_>,
) -> Result<Option<Located<'static>>, ApiError> {
    let Some(language) = granted(view, id, pass)?.and(file.split('.').nth(1)) else {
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
    pass: Pass<'_>,
) -> Result<Option<Located<'static>>, ApiError> {
    let Some(record) = granted(view, id, pass)? else {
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
