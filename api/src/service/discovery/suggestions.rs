//! Suggests people and hashtags from the viewer's trending feed, which already omits all that the viewer may not see.
use std::collections::{BTreeMap, BTreeSet};

use api_common::http::error::{ApiError, Code};
use index::search::{MutedWords, video_tags};
use model::account::user::Profile;
use model::error::Fault;
use model::video::{VideoItem, details};

use crate::service::app::App;
use crate::service::call::session::Reader;
use crate::service::discovery::ranking::{self, Walk};
use crate::service::discovery::search::{SearchRequest, Target};

/// The maximum length of a list of suggestions, over all its pages.
pub(crate) const SUGGESTIONS_MAX: usize = 50;
/// An author's further hashtags follow those of all others, so that a few descriptions cannot fill the list.
const LEADING_TAGS_MAX: usize = 5;

/// Returns the distinct authors whom the viewer could follow, in the order of the feed. It has no private accounts, so
/// none of them has a pending request.
pub(crate) async fn users(app: &App, reader: &Reader) -> Result<Vec<Profile>, Fault> {
    let mut known = BTreeSet::from_iter(reader.viewer());
    let authors = videos(app, reader).await?.into_iter().map(|it| it.author);
    let new = authors.filter(|it| !it.is_follow && known.insert(it.id));
    Ok(new.collect())
}

/// Returns at most [`SUGGESTIONS_MAX`] distinct hashtags, each with its number of public videos.
///
/// # Errors
/// [`Code::SearchUnavailable`] if no node's search index is ready.
pub(crate) async fn tags(app: &App, reader: &Reader) -> Result<Vec<(String, u64)>, ApiError> {
    let mut tags = Vec::<(String, u64)>::new();
    for text in written_tags(reader, &videos(app, reader).await?)? {
        let spellings = MutedWords::new([&format!("#{text}")]);
        let request = SearchRequest {
            target: Target::Tags,
            text,
            after: None,
            limit: 1,
            position: (reader.position.epoch, reader.position.index),
        };
        let found = app.search.find(&request).await;
        if let Some(tag) = found.ok_or(Code::SearchUnavailable)?.tags.first()
            && let Some(name) = tag.name(&reader.view)?
            // If the video is too old for the index, the best match can be another hashtag.
            && spellings.are_in(&format!("#{name}"))
            && tags.iter().all(|(known, _)| *known != name)
        {
            tags.push((name, tag.video_count));
        }
    }
    Ok(tags)
}

/// Returns the best [`SUGGESTIONS_MAX`] hashtags of `videos`. Some may be spellings of the same one.
fn written_tags(reader: &Reader, videos: &[VideoItem]) -> Result<Vec<String>, Fault> {
    let mut counts = BTreeMap::<_, usize>::new();
    let mut leading = Vec::new();
    let mut further = Vec::new();
    for video in videos {
        let description = details::get(&reader.view, video.id)?.description;
        let count = counts.entry(video.author.id).or_default();
        for tag in video_tags(&video.title, &description) {
            let tag = tag.to_ascii_lowercase();
            let list = match *count < LEADING_TAGS_MAX {
                true => &mut leading,
                false => &mut further,
            };
            if list.len() < SUGGESTIONS_MAX && !list.contains(&tag) {
                list.push(tag);
                *count += 1;
            }
        }
        if leading.len() == SUGGESTIONS_MAX {
            break;
        }
    }
    further.retain(|it| !leading.contains(it));
    leading.extend(further);
    leading.truncate(SUGGESTIONS_MAX);
    Ok(leading)
}

/// Returns the whole trending feed: at most [`ranking::SHOWN_MAX`] videos.
async fn videos(app: &App, reader: &Reader) -> Result<Vec<VideoItem>, Fault> {
    let mut walk = Walk::default();
    let (ranked, _) = ranking::page(app, reader, false, &mut walk, ranking::SHOWN_MAX).await?;
    Ok(ranked.into_iter().map(|(video, _)| video).collect())
}
