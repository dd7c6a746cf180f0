//! Nothing of a withdrawn source is served, nothing of a deleted or removed one is referenced, and uploads stay.
//!
//! The key of each remixer's upload ends with a *mark*, such as `_7-2_`. The [processor](crate::processor) passes the
//! marks of its inputs on to its results, and a file contains its key. So each file shows what it was made from.
use model::engine::record::Video;
use model::id::VideoId;
use model::privacy::visibility::VideoState;
use model::video::{self, details};
use storage::state::SharedView;

use super::Checked;
use crate::clients::remixes::reference::{Clip, Story};

/// Separates the title of a remix from the mark of its source, which is not in the upload.
const OF: &str = "of";

/// Returns the title of a new clip, which is also the end of its upload's key. `name` is unique, and has no letters.
pub(crate) fn title(name: &str, source: Option<&Clip>) -> String {
    let source = source.map_or("", |it| marks(&it.upload).trim_matches('_'));
    format!("{source}{OF}_{name}_")
}

/// Returns the marks in a key or a title.
pub(crate) fn marks(text: &str) -> &str {
    text.find('_').map_or("", |start| &text[start..])
}

/// Checks the `source` with which a job wants to render `video`.
pub(crate) fn check_source(video: &Video, source: Option<&Video>) -> Checked {
    let title = &video.title;
    let source = match (video.remix_sources(), source) {
        ([], None) => return Ok(()),
        ([_, ..], Some(source)) if source.access.state == VideoState::Deleted => return Ok(()),
        ([_, ..], Some(source)) => source,
        _ => return Err(format!("{title} is rendered with {source:?}")),
    };
    // A source was ready once. Only a remix can lose its files after that, together with its own source.
    let has_lost_files = source.is_purged_remix() || source.remix_sources().is_empty();
    let is_withheld = source.media.as_ref().is_none_or(|it| it.is_unavailable());
    if is_withheld && !(source.remix.is_some() && has_lost_files) {
        return Err(format!("{title} is rendered with the withheld {source:?}"));
    }
    match title.split(OF).next() == Some(marks(&source.title).trim_matches('_')) {
        true => Ok(()),
        false => Err(format!("{title} is rendered with {}", source.title)),
    }
}

/// Checks the `contents` of a file of clip `number` that a guest has received.
pub(crate) fn check_served(story: &Story, number: usize, contents: &str) -> Checked {
    let clip = &story.clips[number];
    if !story.is_public(number) || (clip.is_remix && contents == clip.upload) {
        return Err(format!("serves {contents} of {clip:?}"));
    }
    check_contents(story, number, contents)
}

/// Checks a state without pending reviews and purges.
pub(crate) fn check_state(story: &Story, view: &SharedView) -> Checked {
    let fault = |fault: model::error::Fault| fault.to_string();
    for (number, clip) in story.clips.iter().enumerate() {
        let id = VideoId(clip.id);
        let record = video::record(view, id).map_err(fault)?;
        let record = record.ok_or_else(|| format!("{clip:?} has no record"))?;
        for blob in record.blobs() {
            check_contents(story, number, &blob.key)?;
        }
        for track in details::get(view, id).map_err(fault)?.tracks {
            for cue in details::cues(view, id, &track.language).map_err(fault)?.0 {
                check_contents(story, number, &cue.text)?;
            }
        }
        if clip.is_deleted {
            continue;
        }
        if !clip.sources.is_empty() && record.video.key != clip.upload {
            return Err(format!("{clip:?} has lost its upload"));
        }
        if record.access.is_source_unavailable == story.permits(&clip.sources, clip.author) {
            return Err(format!("{clip:?} has {:?}", record.access));
        }
    }
    Ok(())
}

/// Checks that a file of clip `number` has only that clip and its sources, and that none of them is deleted.
fn check_contents(story: &Story, number: usize, contents: &str) -> Checked {
    let clip = &story.clips[number];
    for (other, it) in story.clips.iter().enumerate() {
        let is_allowed = !it.is_deleted && (other == number || clip.sources.contains(&other));
        if !is_allowed && contents.contains(marks(&it.upload)) {
            return Err(format!("has {it:?} in {contents} of {clip:?}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::remixes::reference::Restriction;

    #[test]
    fn uploads_and_withdrawn_sources_are_found() {
        let source = Clip {
            upload: title("1", None),
            ..Clip::default()
        };
        let remix = Clip {
            author: 1,
            upload: title("2", Some(&source)),
            sources: vec![0],
            is_remix: true,
            ..Clip::default()
        };
        let mut story = Story {
            clips: vec![source, remix],
            ..Story::default()
        };
        let files = ["a_2__1_", "b_2_", "1of_2_"];
        let served = |story: &Story| files.map(|it| check_served(story, 1, it).is_ok());
        assert_eq!(served(&story), [true, true, false]);
        story.restrictions.insert(Restriction::Block(0, 1));
        assert_eq!(served(&story), [false; 3]);
        story.clips[1].sources.clear();
        assert_eq!(served(&story), [false, true, false]);

        story.clips[1].sources.push(0);
        story.clips[0].is_deleted = true;
        let kept = files.map(|it| check_contents(&story, 1, it).is_ok());
        assert_eq!(kept, [false, true, true]);
    }
}
