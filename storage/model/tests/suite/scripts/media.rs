//! The script syntax of the commands about renditions, jobs and replaced blobs.
use model::engine::command::Operation;
use model::id::{NodeId, UserId, VideoId};
use model::moderation::copies::Fingerprint;
use model::time::Timestamp;
use model::video::Publish;
use model::video::consent::GiveConsent;
use model::video::details::Changes;
use model::video::job::{
    AnnounceTranscoder, ClaimJob, FinishJob, JobId, JobResult, RenewJob, SettleJobs, Task,
};
use model::video::media::{ChooseCover, Need, Properties, RecordCleaning};
use model::video::original::ConfirmRenditions;
use model::video::replaced::HoldBlobs;

use super::line::Args;
use crate::samples::{blob, properties, rendition};

/// `video` is the one that the first word names, and `author` is its author.
pub(super) fn operation(
    word: &str,
    args: &Args,
    video: VideoId,
    author: UserId,
) -> Option<Operation> {
    let properties = file_properties(args);
    let task = Task::ALL
        .into_iter()
        .find(|it| args.option("task") == Some(it.name()));
    let task = task.unwrap_or(Task::Transcode);
    let job = JobId {
        task,
        author,
        video,
    };
    let node = NodeId(1);
    let lease = args.number("lease").unwrap_or(1);
    Some(match word {
        "record_cleaning" => {
            let cleaned = args.option("file").map(|key| blob(key, "video/mp4"));
            RecordCleaning {
                video,
                cleaned,
                properties,
            }
            .into()
        }
        "choose_cover" => ChooseCover {
            video,
            time_ms: args.number("time")?,
        }
        .into(),
        "give_consent" => GiveConsent { video }.into(),
        "confirm_renditions" => ConfirmRenditions { video }.into(),
        "remake_file" => crate::derived::remake(args.option("file")?),
        "confirm_file" => crate::derived::confirm_file(args.option("file")?),
        "announce_transcoder" => AnnounceTranscoder {
            node,
            is_available: args.word(0) == "yes",
        }
        .into(),
        "claim_job" => ClaimJob {
            job,
            node,
            lease,
            lease_ms: args.number("ms").unwrap_or(100),
        }
        .into(),
        "renew_job" => RenewJob {
            job,
            lease,
            percent: 40,
        }
        .into(),
        "finish_job" => {
            let result = result(args, task);
            FinishJob { job, lease, result }.into()
        }
        "publish_video" if !args.words.is_empty() => publish_video(args).into(),
        "publish_video" => crate::ladder::trimmed(),
        "queue_jobs" => crate::ladder::retry(video),
        "settle_jobs" => SettleJobs {}.into(),
        "hold_blobs" => HoldBlobs {
            location: args.word(0).to_owned(),
            node: None,
            oldest: args.number("oldest").map(Timestamp),
        }
        .into(),
        _ => return crate::details::operation(word, args, video),
    })
}

fn result(args: &Args, task: Task) -> JobResult {
    match (args.option("file"), args.option("cover")) {
        (Some(key), _) => JobResult::Renditions(vec![rendition(key)]),
        (_, Some(key)) => JobResult::Cover(blob(key, "image/jpeg")),
        _ if args.option("ladder").is_some() => crate::ladder::transcoded(),
        _ if task == Task::Fingerprint => {
            JobResult::Fingerprint(Fingerprint::new(vec![[1; 32]; 2]))
        }
        _ if task == Task::Transcribe => {
            JobResult::Transcript(crate::details::captions("en", args.option("text")))
        }
        _ => JobResult::Failed("undecodable".to_owned()),
    }
}

pub(super) fn publish_video(args: &Args) -> Publish {
    Publish {
        is_current: true,
        details: Changes {
            description: args.option("description").map(str::to_owned),
            permissions: crate::details::permissions(args),
            ..Changes::default()
        },
        ..publish(args)
    }
}

pub(crate) fn publish(args: &Args) -> Publish {
    let title = args.word(0).to_owned();
    let video = format!("{title}.mp4");
    let cover = format!("{title}.jpg");
    let own_cover = args.option("cover").filter(|it| *it != "poster");
    Publish {
        video: blob(args.option("video").unwrap_or(&video), "video/mp4"),
        cover: blob(own_cover.unwrap_or(&cover), "image/jpeg"),
        title,
        properties: file_properties(args),
        needs_cover: args.option("cover") == Some("poster"),
        ..Publish::default()
    }
}

/// Returns the properties of a file with the option `need`.
pub(super) fn file_properties(args: &Args) -> Properties {
    properties(need(args))
}

fn need(args: &Args) -> Need {
    match args.option("need") {
        Some("playable") => Need::Playable,
        Some("smaller") => Need::Smaller,
        Some("exposed") => Need::Exposed,
        Some("undecided") => Need::Undecided,
        _ => Need::Nothing,
    }
}
