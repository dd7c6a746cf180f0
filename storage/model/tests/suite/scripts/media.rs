//! The script syntax of the commands about renditions, jobs and replaced blobs.
use model::command::Operation;
use model::id::{NodeId, UserId, VideoId};
use model::job::{
    AnnounceTranscoder, ClaimJob, FinishJob, JobId, JobResult, RenewJob, SettleJobs, Task,
};
use model::media::{ChooseCover, Need, Properties, PublishVideo, RecordCleaning};
use model::replaced::HoldBlobs;
use model::time::Timestamp;
use model::video::Publish;

use super::line::Args;
use crate::samples::{blob, properties, rendition};

/// `video` is the one that the first word names, and `author` is its author.
pub(super) fn operation(
    word: &str,
    args: &Args,
    video: VideoId,
    author: UserId,
) -> Option<Operation> {
    let need = match args.option("need") {
        Some("playable") => Need::Playable,
        Some("smaller") => Need::Smaller,
        _ => Need::Nothing,
    };
    let properties = properties(need);
    let task = Task::ALL
        .into_iter()
        .find(|it| args.option("task") == Some(it.name()));
    let task = task.unwrap_or(Task::Transcode);
    let job = JobId {
        task,
        author,
        video,
    };
    let (node, lease) = (NodeId(1), args.number("lease").unwrap_or(1));
    Some(match word {
        "publish_video" => publish_video(args, properties).into(),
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
            let result = match (args.option("file"), args.option("cover")) {
                (Some(key), _) => JobResult::Renditions(vec![rendition(key)]),
                (_, Some(key)) => JobResult::Cover(blob(key, "image/jpeg")),
                _ => JobResult::Failed("undecodable".to_owned()),
            };
            FinishJob { job, lease, result }.into()
        }
        "settle_jobs" => SettleJobs {}.into(),
        "hold_blobs" => HoldBlobs {
            location: args.word(0).to_owned(),
            node: None,
            oldest: args.number("oldest").map(Timestamp),
        }
        .into(),
        _ => return None,
    })
}

pub(crate) fn publish_video(args: &Args, properties: Properties) -> PublishVideo {
    let title = args.word(0).to_owned();
    let publish = Publish {
        video: blob(&format!("{title}.mp4"), "video/mp4"),
        cover: blob(&format!("{title}.jpg"), "image/jpeg"),
        title,
    };
    let needs_cover = args.option("cover") == Some("poster");
    PublishVideo {
        publish,
        properties,
        needs_cover,
    }
}
