//! The encodings that commands have gained over time, and the earlier forms of their fields.
mod chat;
mod invitation;
mod profile;
mod push;
mod video;

use serde::{Deserialize, Serialize};

pub(super) use self::chat::{ReportInGroup, SendKeepingUnread, SendReply, SendVideo};
pub(super) use self::invitation::{InviteToFollow, RegisterFollowing};
pub(super) use self::profile::EditWithAvatar;
pub(super) use self::push::SettleAlertPushes;
pub(super) use self::video::{EditPermissions, EditWithCover, PublishExtended, ReplaceCaptions};
use crate::account::login::{Challenge, Proof, SecondFactor};
use crate::account::methods::ExternalIdentity;
use crate::account::registration::Register;
use crate::account::user::Login;
use crate::engine::idempotency::Idempotent;
use crate::federation::receive::Receive;
use crate::moderation::Decide;
use crate::moderation::action::Measure;
use crate::time::Timestamp;
use crate::video::details::{Captions, Changes};
use crate::video::import::Source;
use crate::video::media::{self, Properties, Status, Trim};
use crate::video::schedule::PublishAt;
use crate::video::statistics::PlayList;
use crate::video::upload::AppendUpload;
use crate::video::viewing::{RecordViews, Signal};
use crate::video::{BlobRef, EditVideo, Publish};

/// A further encoding of a command, with its own tag and feature level.
///
/// A command's struct encodes only its original fields; later ones have `#[serde(skip)]`, and a form adds them. A command
/// that leaves them unset keeps its original bytes and level, so older nodes can decode it during an upgrade.
///
/// A decoded command must encode to the same bytes again: the leader encodes forwarded commands anew, and
/// [fingerprints](crate::engine::idempotency::fingerprint) of the bytes are stored.
pub(super) trait Form {
    type Command;

    /// Returns the fields of `Self` in their order, or `None` if the command does not need this form.
    fn encode(command: &Self::Command) -> Option<impl Serialize>;
    fn decode(self) -> Self::Command;
}

#[derive(Deserialize)]
pub(super) struct ExtendUpload(AppendUpload, u64);

impl Form for ExtendUpload {
    type Command = AppendUpload;

    fn encode(it: &AppendUpload) -> Option<impl Serialize> {
        Some((it, it.added?))
    }

    fn decode(self) -> AppendUpload {
        let Self(base, added) = self;
        AppendUpload {
            added: Some(added),
            ..base
        }
    }
}

#[derive(Deserialize)]
pub(super) struct ReceiveSuspended(Receive);

impl Form for ReceiveSuspended {
    type Command = Receive;

    fn encode(it: &Receive) -> Option<impl Serialize> {
        it.is_suspension().then_some(it)
    }

    fn decode(self) -> Receive {
        let Self(mut base) = self;
        if let Some(actor) = &mut base.document {
            actor.is_suspended = true;
        }
        base
    }
}

#[derive(Deserialize)]
pub(super) struct PublishUpload(u64, Publish);

impl Form for PublishUpload {
    type Command = Publish;

    fn encode(it: &Publish) -> Option<impl Serialize> {
        Some((it.upload?, it))
    }

    fn decode(self) -> Publish {
        let Self(upload, base) = self;
        Publish {
            upload: Some(upload),
            ..base
        }
    }
}

#[derive(Deserialize)]
pub(super) struct PublishVideo(Publish, Option<u64>, Trim, Changes, Vec<Captions>);

impl Form for PublishVideo {
    type Command = Publish;

    fn encode(it: &Publish) -> Option<impl Serialize> {
        it.is_current
            .then_some((it, it.upload, it.trim, &it.details, &it.captions))
    }

    fn decode(self) -> Publish {
        let Self(base, upload, trim, details, captions) = self;
        Publish {
            upload,
            is_current: true,
            trim,
            details,
            captions,
            ..base
        }
    }
}

#[derive(Deserialize)]
pub(super) struct PublishDated(PublishVideo, Option<Source>, Option<Timestamp>);

impl Form for PublishDated {
    type Command = Publish;

    fn encode(it: &Publish) -> Option<impl Serialize> {
        let fields = (PublishVideo::encode(it)?, &it.import, it.publish_at);
        (it.import.is_some() || it.publish_at.is_some()).then_some(fields)
    }

    fn decode(self) -> Publish {
        let Self(base, import, publish_at) = self;
        Publish {
            import,
            publish_at,
            ..base.decode()
        }
    }
}

#[derive(Deserialize)]
pub(super) struct EditSchedule(EditVideo, Option<Changes>, PublishAt);

impl Form for EditSchedule {
    type Command = EditVideo;

    fn encode(it: &EditVideo) -> Option<impl Serialize> {
        Some((it, &it.details, it.publish_at?))
    }

    fn decode(self) -> EditVideo {
        let Self(base, details, publish_at) = self;
        EditVideo {
            details,
            publish_at: Some(publish_at),
            ..base
        }
    }
}

#[derive(Deserialize)]
pub(super) struct Fingerprinted(u64, Idempotent);

impl Form for Fingerprinted {
    type Command = Idempotent;

    fn encode(it: &Idempotent) -> Option<impl Serialize> {
        Some((it.fingerprint?, it))
    }

    fn decode(self) -> Idempotent {
        let Self(fingerprint, base) = self;
        Idempotent {
            fingerprint: Some(fingerprint),
            ..base
        }
    }
}

#[derive(Deserialize)]
pub(super) struct DecideUnchanged(u64, Decide);

impl Form for DecideUnchanged {
    type Command = Decide;

    fn encode(it: &Decide) -> Option<impl Serialize> {
        Some((it.version?, it))
    }

    fn decode(self) -> Decide {
        let Self(version, base) = self;
        Decide {
            version: Some(version),
            ..base
        }
    }
}

/// A decision whose measure nodes of level 11 cannot decode.
#[derive(Deserialize)]
pub(super) struct DecideExtended(Option<u64>, Decide);

impl Form for DecideExtended {
    type Command = Decide;

    fn encode(it: &Decide) -> Option<impl Serialize> {
        use Measure::{LiftBar, TakeDownPost, Warn};
        matches!(it.measure, TakeDownPost | LiftBar | Warn).then_some((it.version, it))
    }

    fn decode(self) -> Decide {
        let Self(version, base) = self;
        Decide { version, ..base }
    }
}

/// A decision whose measure nodes of level 12 cannot decode.
#[derive(Deserialize)]
pub(super) struct DecideName(DecideExtended);

impl Form for DecideName {
    type Command = Decide;

    fn encode(it: &Decide) -> Option<impl Serialize> {
        (it.measure == Measure::ResetName).then_some((it.version, it))
    }

    fn decode(self) -> Decide {
        self.0.decode()
    }
}

#[derive(Deserialize)]
pub(super) struct EditDetails(EditVideo, Changes);

impl Form for EditDetails {
    type Command = EditVideo;

    fn encode(it: &EditVideo) -> Option<impl Serialize> {
        Some((it, it.details.as_ref()?))
    }

    fn decode(self) -> EditVideo {
        let Self(base, details) = self;
        EditVideo {
            details: Some(details),
            ..base
        }
    }
}

#[derive(Deserialize)]
pub(super) struct Authenticate(Login, Proof, Option<SecondFactor>);

impl Form for Authenticate {
    type Command = Login;

    fn encode(it: &Login) -> Option<impl Serialize> {
        (it.proof != Proof::Password || it.code.is_some()).then_some((it, &it.proof, it.code))
    }

    fn decode(self) -> Login {
        let Self(base, proof, code) = self;
        Login {
            proof,
            code,
            ..base
        }
    }
}

#[derive(Deserialize)]
pub(super) struct RegisterIdentity(Register, ExternalIdentity, Challenge);

impl Form for RegisterIdentity {
    type Command = Register;

    fn encode(it: &Register) -> Option<impl Serialize> {
        Some((it, it.identity.as_ref()?))
    }

    fn decode(self) -> Register {
        let Self(base, identity, challenge) = self;
        Register {
            identity: Some((identity, challenge)),
            ..base
        }
    }
}

#[derive(Deserialize)]
pub(super) struct RecordPlays(RecordViews, PlayList);

impl Form for RecordPlays {
    type Command = RecordViews;

    fn encode(it: &RecordViews) -> Option<impl Serialize> {
        Some((it, it.plays.as_ref()?))
    }

    fn decode(self) -> RecordViews {
        let Self(base, plays) = self;
        RecordViews {
            plays: Some(plays),
            ..base
        }
    }
}

/// A batch with signals that release 0.10.0 cannot decode.
#[derive(Deserialize)]
pub(super) struct RecordImpressions(RecordViews, Option<PlayList>);

impl Form for RecordImpressions {
    type Command = RecordViews;

    fn encode(it: &RecordViews) -> Option<impl Serialize> {
        let mut signals = it.groups.iter().flat_map(|group| &group.signals);
        let is_needed =
            signals.any(|(_, signal)| matches!(signal, Signal::LeftEarly | Signal::Repeated));
        is_needed.then_some((it, &it.plays))
    }

    fn decode(self) -> RecordViews {
        let Self(base, plays) = self;
        RecordViews { plays, ..base }
    }
}

/// A [`media::Rendition`] without fragments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rendition {
    pub file: BlobRef,
    pub width: u32,
    pub height: u32,
}

/// [`media::Media`] in versions 2 and 3 of a video's record.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Media(Properties, Status, Vec<Rendition>);

impl From<Rendition> for media::Rendition {
    fn from(
        Rendition {
            file,
            width,
            height,
        }: Rendition,
    ) -> Self {
        Self {
            file,
            width,
            height,
            fragments: None,
        }
    }
}

impl From<media::Rendition> for Rendition {
    fn from(
        media::Rendition {
            file,
            width,
            height,
            ..
        }: media::Rendition,
    ) -> Self {
        Self {
            file,
            width,
            height,
        }
    }
}

impl From<Media> for media::Media {
    fn from(Media(original, status, renditions): Media) -> Self {
        Self {
            renditions: renditions.into_iter().map(Into::into).collect(),
            ..Self::new(original, status)
        }
    }
}

impl From<media::Media> for Media {
    fn from(new: media::Media) -> Self {
        Self(
            new.original,
            new.status,
            new.renditions.into_iter().map(Into::into).collect(),
        )
    }
}
