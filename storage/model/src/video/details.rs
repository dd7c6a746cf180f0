//! A video's description, language and captions, and whether viewers may save or remix it.
//!
//! They are stored apart from the video's record, which every feed reads. Captions are text in the state and not files
//! in the bucket, so that search can index them, and backups and erasure cover them like comments.
use serde::{Deserialize, Serialize};

use crate::account::{quota, user};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::read::Read;
use crate::engine::record::{Record as _, Video};
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::engine::{key, slot};
use crate::error::{Error, Fault, Rejection};
use crate::id::{NodeId, VideoId};
use crate::social::notification;
use crate::video::job::{self, Task, Transcoders};
use crate::video::{self, ladder};
use crate::{moderation, time};

/// The maximum number of languages in which a video has captions.
pub const TRACKS_MAX: usize = 10;

/// What a video has besides its record. The default is not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Details {
    /// In the order in which they were added. Each has a `CaptionsOf` key.
    pub tracks: Vec<Track>,
    /// Empty if unset.
    pub description: String,
    /// The spoken language according to the author, as a BCP 47 tag; empty if unset.
    pub language: String,
    /// The author wants no automatic captions.
    pub is_opted_out: bool,
    /// [`Task::Transcribe`] has finished for this `language`, with or without finding speech.
    pub is_transcribed: bool,
    /// Viewers are offered the file for saving. This field and the next one came with version 2.
    pub allows_downloads: bool,
    /// Other users may make new [remixes](super::remix) of the video.
    pub allows_remixes: bool,
}

/// Describes the captions in one language.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Track {
    pub language: String,
    /// Made by speech recognition, and not corrected since.
    pub is_automatic: bool,
    /// See [`Cues::tag`].
    pub tag: u64,
}

/// A text and when it is shown, in milliseconds from the start of the published video.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cue {
    pub start_ms: u64,
    pub end_ms: u64,
    /// Plain text, in lines that are not empty.
    pub text: String,
}

/// Cues in the order of their start. They may overlap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cues(pub Vec<Cue>);

/// The captions in one language. The entry node has validated them, and limited their size.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Captions {
    /// A BCP 47 tag in its canonical case.
    pub language: String,
    pub cues: Cues,
}

/// Validated changes to [`Details`]. `None` leaves a field unchanged, and an empty text clears it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    pub description: Option<String>,
    pub language: Option<String>,
    pub is_opted_out: Option<bool>,
    #[serde(skip)]
    pub permissions: Permissions,
}

/// Changes to what viewers may do with a video. `None` leaves a permission unchanged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Permissions {
    pub allows_downloads: Option<bool>,
    pub allows_remixes: Option<bool>,
}

/// The author replaces the captions in one language. Without cues, this removes them, if there are any.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetCaptions {
    pub video: VideoId,
    pub captions: Captions,
    /// The version that the author has edited. Any other is replaced only by equal cues. `None` replaces any.
    #[serde(skip)]
    pub replaces: Option<Version>,
}

/// The [`Track::tag`] of the captions in one language; `None` if there are none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version(pub Option<u64>);

/// Records that a node works on [`Task::Transcribe`]. It repeats this within [`job::TRANSCODER_MS`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnnounceTranscriber {
    pub node: NodeId,
}

impl Cues {
    /// Returns a hash of the cues, which identifies their version.
    #[must_use]
    pub fn tag(&self) -> u64 {
        slot::fnv1a(&self.encode())
    }
}

impl Details {
    /// Returns whether the video should be transcribed. Captions by the author make that unnecessary, unless they are
    /// known to be a translation.
    #[must_use]
    pub fn wants_transcript(&self) -> bool {
        let is_covered = match self.language.as_str() {
            "" => !self.tracks.is_empty(),
            language => self.has_language(language),
        };
        !(self.is_opted_out || self.is_transcribed || is_covered)
    }

    fn has_language(&self, language: &str) -> bool {
        let mut tracks = self.tracks.iter();
        tracks.any(|it| primary(&it.language) == primary(language))
    }
}

/// Returns the language of a BCP 47 tag without its script and region.
#[must_use]
pub fn primary(language: &str) -> &str {
    language.split('-').next().unwrap_or_default()
}

/// Returns the details of a video. The caller applies the visibility rule.
pub fn get(view: &impl View, video: VideoId) -> Result<Details, Fault> {
    Ok(view.read(&key::DetailsOf { video })?.unwrap_or_default())
}

/// Returns the cues of a video in one language; none if it has no such track. The caller applies the visibility rule.
pub fn cues(view: &impl View, video: VideoId, language: &str) -> Result<Cues, Fault> {
    let language = language.to_owned();
    let stored = view.read_once(&key::CaptionsOf { video, language })?;
    Ok(stored.unwrap_or_default())
}

/// Returns the nodes that have recently announced that they transcribe.
pub fn transcribers(view: &impl View) -> Result<Transcoders, Fault> {
    let nodes = view.read(&key::Transcribing {})?.unwrap_or_default();
    Ok(nodes.current(time::request_time(view)?))
}

/// Returns all that the author has written: the title, the description and the captions that are not automatic.
pub(crate) fn written(view: &impl View, video: VideoId, title: String) -> Result<String, Fault> {
    let details = get(view, video)?;
    let mut text = title;
    if !details.description.is_empty() {
        text.extend(["\n\n", &details.description]);
    }
    for track in details.tracks.iter().filter(|it| !it.is_automatic) {
        text.extend(["\n\n", &track.language, ":"]);
        for cue in cues(view, video, &track.language)?.0 {
            text.extend([" ", &cue.text]);
        }
    }
    Ok(text)
}

/// Stores the details and the captions of a video that was just published.
pub(super) fn insert(
    tx: &mut Transaction<'_, impl View>,
    (video, record): (VideoId, &Video),
    changes: Changes,
    captions: Vec<Captions>,
) -> Result<(), Error> {
    let mut details = Details::default();
    changes.apply_to(tx, (video, record), &mut details)?;
    for captions in captions {
        set_track(tx, video, &mut details, captions, false);
    }
    store(tx, video, &details)?;
    if !record.is_import() && !user::mentions(&tx.db, &details.description)?.is_empty() {
        quota::spend_as_new(tx, record.author, &details.description)?;
        notification::shown(tx, video, record)?;
    }
    Ok(())
}

/// Stores the result of [`Task::Transcribe`]. It never replaces captions.
pub(super) fn add_transcript(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    captions: Captions,
) -> Result<(), Fault> {
    let mut details = get(&tx.db, video)?;
    if !details.has_language(&captions.language) && details.tracks.len() < TRACKS_MAX {
        set_track(tx, video, &mut details, captions, true);
    }
    details.is_transcribed = true;
    store(tx, video, &details).map(drop)
}

/// Removes the automatic captions of a video whose sound changes. They are made again once it is ready.
pub(super) fn remove_transcript(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
) -> Result<(), Fault> {
    let mut details = get(&tx.db, video)?;
    // Those that the author has removed stay removed.
    if details.tracks.iter().any(|it| it.is_automatic) {
        remove_automatic(tx, video, &mut details, |_| true);
        details.is_transcribed = false;
        store(tx, video, &details)?;
    }
    Ok(())
}

/// Adjusts the author's captions to a video that loses its first `removed_ms`. Cues that end within them are removed.
pub(super) fn remove_start(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    removed_ms: u64,
) -> Result<(), Fault> {
    let mut details = get(&tx.db, video)?;
    for Track {
        language,
        is_automatic,
        ..
    } in details.tracks.clone()
    {
        if is_automatic || removed_ms == 0 {
            continue;
        }
        let mut cues = cues(&tx.db, video, &language)?;
        cues.0.retain(|it| it.end_ms > removed_ms);
        for cue in &mut cues.0 {
            cue.start_ms = cue.start_ms.saturating_sub(removed_ms);
            cue.end_ms -= removed_ms;
        }
        set_track(tx, video, &mut details, Captions { language, cues }, false);
    }
    store(tx, video, &details).map(drop)
}

/// Removes or replaces the texts and permissions of a restored video that `latest` no longer has: see
/// [`crate::restore`].
pub(crate) fn repeat_removals(
    tx: &mut Transaction<'_, impl View>,
    latest: &impl View,
    video: VideoId,
    record: &Video,
) -> Result<(), Fault> {
    let mut details = get(&tx.db, video)?;
    let Details {
        tracks,
        description,
        is_opted_out,
        is_transcribed,
        allows_downloads,
        allows_remixes,
        language: _,
    } = get(latest, video)?;
    crate::restore::revise(&mut details.description, description);
    for Track { language, .. } in details.tracks.clone() {
        let is_automatic = tracks
            .iter()
            .any(|it| it.language == language && it.is_automatic);
        let cues = cues(latest, video, &language)?;
        set_track(
            tx,
            video,
            &mut details,
            Captions { language, cues },
            is_automatic,
        );
    }
    details.is_opted_out |= is_opted_out;
    details.allows_downloads &= allows_downloads;
    details.allows_remixes &= allows_remixes;
    // Automatic captions that the author has removed or corrected must not be made again.
    details.is_transcribed |= is_transcribed && !tracks.iter().any(|it| it.is_automatic);
    if !details.wants_transcript() {
        job::cancel(tx, Task::Transcribe.of(record.author, video))?;
    }
    store(tx, video, &details).map(drop)
}

/// Adds or replaces a track, or removes it if it has no cues.
fn set_track(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    details: &mut Details,
    Captions { language, cues }: Captions,
    is_automatic: bool,
) {
    let place = details.tracks.iter().position(|it| it.language == language);
    let track = (!cues.0.is_empty()).then(|| Track {
        language: language.clone(),
        is_automatic,
        tag: cues.tag(),
    });
    let key = key::CaptionsOf { video, language };
    let end = details.tracks.len();
    match (&track, place) {
        (Some(_), _) => tx.db.put(&key, &cues),
        (None, Some(_)) => tx.db.delete(&key),
        (None, None) => {}
    }
    let replaced = place.map_or(end..end, |place| place..place + 1);
    details.tracks.splice(replaced, track);
}

/// Removes the automatic captions if `is_obsolete` accepts their language.
fn remove_automatic(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    details: &mut Details,
    is_obsolete: impl Fn(&str) -> bool,
) {
    let is_removed = |it: &mut Track| it.is_automatic && is_obsolete(&it.language);
    for Track { language, .. } in details.tracks.extract_if(.., is_removed) {
        tx.db.delete(&key::CaptionsOf { video, language });
    }
}

/// Returns whether the details have changed.
fn store(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    details: &Details,
) -> Result<bool, Fault> {
    if get(&tx.db, video)? == *details {
        return Ok(false);
    }
    match *details == Details::default() {
        true => tx.db.delete(&key::DetailsOf { video }),
        false => tx.db.put(&key::DetailsOf { video }, details),
    }
    tx.emit(Event::DetailsEdited { video });
    Ok(true)
}

impl Changes {
    /// Opting out, or naming another language, discards the automatic captions and their job.
    fn apply_to(
        self,
        tx: &mut Transaction<'_, impl View>,
        (video, record): (VideoId, &Video),
        details: &mut Details,
    ) -> Result<(), Fault> {
        let before = (details.language.clone(), details.is_opted_out);
        if let Some(description) = self.description {
            details.description = description;
        }
        details.language = self.language.unwrap_or_else(|| before.0.clone());
        details.is_opted_out = self.is_opted_out.unwrap_or(before.1);
        let Permissions {
            allows_downloads,
            allows_remixes,
        } = self.permissions;
        details.allows_downloads = allows_downloads.unwrap_or(details.allows_downloads);
        details.allows_remixes = allows_remixes.unwrap_or(details.allows_remixes);
        if (&details.language, details.is_opted_out) != (&before.0, before.1) {
            let stated = details.language.clone();
            let is_opted_out = details.is_opted_out;
            remove_automatic(tx, video, details, |it| {
                is_opted_out || ![it, ""].contains(&&*stated)
            });
            details.is_transcribed = false;
            job::cancel(tx, Task::Transcribe.of(record.author, video))?;
        }
        Ok(())
    }
}

/// Changes the details of one of the actor's videos.
pub(super) fn edit(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    changes: Changes,
) -> RuleResult {
    let mut record = video::own(tx, video)?;
    let mut details = get(&tx.db, video)?;

    let description = changes.description.as_ref();
    if description.is_some_and(|it| !it.is_empty() && *it != details.description) {
        moderation::review_again(tx, video, &mut record)?;
    }
    changes.apply_to(tx, (video, &record), &mut details)?;
    if store(tx, video, &details)? {
        ladder::queue_transcript(tx, video, &record)?;
    }
    Ok(Reply::Done)
}

impl SetCaptions {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self {
            video,
            captions,
            replaces,
        } = self;
        tx.active_actor()?;
        let mut record = video::own(tx, video)?;
        let mut details = get(&tx.db, video)?;

        let has_text = !captions.cues.0.is_empty();
        if let Some(edited) = replaces {
            let track = details
                .tracks
                .iter()
                .find(|it| it.language == captions.language);
            let current = Version(track.map(|it| it.tag));
            if current != edited && current != Version(has_text.then(|| captions.cues.tag())) {
                return Err(Rejection::CaptionsChanged.into());
            }
        }
        if has_text {
            let language = primary(&captions.language);
            remove_automatic(tx, video, &mut details, |it| primary(it) == language);
        }
        set_track(tx, video, &mut details, captions, false);
        if details.tracks.len() > TRACKS_MAX {
            return Err(Rejection::TooManyCaptions.into());
        }
        if !details.wants_transcript() {
            job::cancel(tx, Task::Transcribe.of(record.author, video))?;
        }
        if store(tx, video, &details)? && has_text {
            moderation::review_again(tx, video, &mut record)?;
        }
        Ok(Reply::Done)
    }
}

impl AnnounceTranscriber {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let mut nodes = transcribers(&tx.db)?;

        nodes.0.insert(self.node, tx.request_time);
        tx.db.put(&key::Transcribing {}, &nodes);
        Ok(Reply::Done)
    }
}
