//! The forms of the commands that send and report messages.
use serde::{Deserialize, Serialize};

use super::Form;
use crate::id::{MessageId, UserId, VideoId};
use crate::moderation::FileReport;
use crate::social::message::SendMessage;

#[derive(Deserialize)]
pub(in crate::engine) struct SendVideo(SendMessage, VideoId);

impl Form for SendVideo {
    type Command = SendMessage;

    fn encode(it: &SendMessage) -> Option<impl Serialize> {
        Some((it, it.video?))
    }

    fn decode(self) -> SendMessage {
        let Self(base, video) = self;
        SendMessage {
            video: Some(video),
            ..base
        }
    }
}

#[derive(Deserialize)]
pub(in crate::engine) struct SendKeepingUnread(SendMessage, Option<VideoId>);

impl Form for SendKeepingUnread {
    type Command = SendMessage;

    fn encode(it: &SendMessage) -> Option<impl Serialize> {
        it.keeps_unread.then_some((it, it.video))
    }

    fn decode(self) -> SendMessage {
        let Self(base, video) = self;
        SendMessage {
            video,
            keeps_unread: true,
            ..base
        }
    }
}

#[derive(Deserialize)]
pub(in crate::engine) struct SendReply(SendMessage, Option<VideoId>, bool, MessageId);

impl Form for SendReply {
    type Command = SendMessage;

    fn encode(it: &SendMessage) -> Option<impl Serialize> {
        Some((it, it.video, it.keeps_unread, it.reply_to?))
    }

    fn decode(self) -> SendMessage {
        let Self(base, video, keeps_unread, reply_to) = self;
        SendMessage {
            video,
            keeps_unread,
            reply_to: Some(reply_to),
            ..base
        }
    }
}

#[derive(Deserialize)]
pub(in crate::engine) struct ReportInGroup(FileReport, UserId);

impl Form for ReportInGroup {
    type Command = FileReport;

    fn encode(it: &FileReport) -> Option<impl Serialize> {
        Some((it, it.group?))
    }

    fn decode(self) -> FileReport {
        let Self(base, group) = self;
        FileReport {
            group: Some(group),
            ..base
        }
    }
}
