//! The words of a video's description and captions, and the cue in which a query is spoken.
use std::collections::BTreeSet;

use model::engine::view::View;
use model::error::Fault;
use model::id::VideoId;
use model::video::details::{self, Cue, Details};

use super::table::Kind;
use super::{Query, text};

/// The size limit of a document. Each byte adds at most one gram, so this bounds the memory for one video.
pub(super) const DOCUMENT_BYTES_MAX: usize = 4_000;
/// The part of a document that the title and the description may take, so that the captions always have space.
const WRITTEN_BYTES_MAX: usize = 2_000;
/// Only this much text of a video's captions is read. It bounds the time for an update, and for each search result.
const READ_BYTES_MAX: usize = 12_000;

/// Returns the distinct folded words of a video's title, description and captions, as far as they fit. It is empty for
/// a video that has only a title.
pub(super) fn document(view: &impl View, video: VideoId, title: &str) -> Result<String, Fault> {
    let details = details::get(view, video)?;
    let mut document = String::new();
    let mut seen = BTreeSet::new();
    let mut add = |text: &str, bytes_max: usize| {
        for word in fold(text).split_whitespace() {
            // Chinese has no spaces, so a word may be a paragraph.
            let space = bytes_max.saturating_sub(document.len() + 1);
            let word = &word[..word.floor_char_boundary(space)];
            if !word.is_empty() && seen.insert(word.to_owned()) {
                document.extend([word, " "]);
            }
        }
    };
    if !details.description.is_empty() || !details.tracks.is_empty() {
        add(title, WRITTEN_BYTES_MAX);
        add(&details.description, WRITTEN_BYTES_MAX);
        for (_, cue) in cues(view, video, details)? {
            add(&cue.text, DOCUMENT_BYTES_MAX);
        }
    }
    Ok(document)
}

impl Query {
    /// Returns the first cue of a video that has the most terms, with its language. Returns `None` if no cue has a term,
    /// or if `title` has all.
    pub fn find_cue(
        &self,
        view: &impl View,
        video: VideoId,
        title: &str,
    ) -> Result<Option<(String, Cue)>, Fault> {
        if (self.check(&text::document(title, []), Kind::Titles)).is_some() {
            return Ok(None);
        }
        let mut best = None;
        let mut most = 0;
        for (language, cue) in cues(view, video, details::get(view, video)?)? {
            let (found, missing) = self.count_terms(&fold(&cue.text));
            if found > most {
                best = Some((language, cue));
                most = found;
            }
            if missing == 0 {
                break;
            }
        }
        Ok(best)
    }
}

/// Folds a text, and appends its Arabic words without their article.
fn fold(text: &str) -> String {
    let folded: String = text::folded(text).take(READ_BYTES_MAX).collect();
    let stems = folded.split(' ').filter_map(text::without_article);
    Vec::from_iter([&folded[..]].into_iter().chain(stems)).join(" ")
}

/// Returns the cues that are searched, with their languages. The spoken language comes first.
fn cues(view: &impl View, video: VideoId, details: Details) -> Result<Vec<(String, Cue)>, Fault> {
    let mut tracks = details.tracks;
    let spoken = details::primary(&details.language);
    tracks.sort_by_key(|it| !it.is_automatic && details::primary(&it.language) != spoken);
    let mut cues = Vec::new();
    let mut bytes = 0;
    for track in tracks {
        let stored = details::cues(view, video, &track.language)?.0;
        if crate::telemetry::is_log(&stored) {
            continue;
        }
        for cue in stored {
            bytes += cue.text.len();
            if bytes > READ_BYTES_MAX {
                return Ok(cues);
            }
            cues.push((track.language.clone(), cue));
        }
    }
    Ok(cues)
}
