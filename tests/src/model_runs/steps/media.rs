//! Chooses commands about renditions, jobs and replaced blobs.
use harness::rng::Rng;
use model::cluster::acme::{AcmeState, UpdateAcme};
use model::cluster::import::{Import, OldRecord, OldUser, OldVideo};
use model::engine::command::Operation;
use model::engine::compat::Rendition;
use model::engine::sweep::RetireBlob;
use model::id::{NodeId, UserId, VideoId};
use model::privacy::erasure::{Place, ReportErasure};
use model::time::Timestamp;
use model::video::BlobRef;
use model::video::consent::GiveConsent;
use model::video::details::{
    AnnounceTranscriber, Captions, Changes, Cue, Cues, Permissions, SetCaptions, Version,
};
use model::video::job::{
    AnnounceTranscoder, ClaimJob, FinishJob, JobId, JobResult, RenewJob, SettleJobs, Task,
};
use model::video::ladder::{QueueJobs, Transcoded};
use model::video::media::{ChooseCover, Need, Properties, RecordCleaning};
use model::video::original::ConfirmRenditions;
use model::video::remake::{ConfirmFile, RemakeFile};
use model::video::replaced::HoldBlobs;
use model::video::{EditVideo, Publish};

use super::{MINUTE_MS, Oracle, Steps, change_setting, video};

impl Steps {
    /// Imports a user and a new video of that user. Only imported videos need cleaning.
    fn import(&mut self, rng: &mut Rng) -> Operation {
        let name = "imported".to_owned();
        let password_hash = "$0".to_owned();
        let Publish {
            title,
            video,
            cover,
            ..
        } = self.publish(rng);
        let user = OldUser {
            old: 1,
            name,
            password_hash,
            registered: Timestamp(1),
        };
        let video = OldVideo {
            old: self.requests,
            author: 1,
            title,
            video,
            cover,
            published: Timestamp(u64::MAX),
        };
        let records = vec![OldRecord::User(user), OldRecord::Video(video)];
        Import { records }.into()
    }

    /// There are so few nodes and lease ids that they often match.
    pub(super) fn media_operation(&mut self, rng: &mut Rng, oracle: &Oracle) -> Operation {
        let video = video(rng, oracle);
        let file = self.blob(rng);
        let need = [Need::Nothing, Need::Smaller, Need::Playable, Need::Playable][rng.index(4)];
        let properties = Properties {
            width: 16,
            height: 9,
            duration_ms: 1,
            need,
        };
        let job = rng.choose(&oracle.jobs()).copied();
        let job = job.unwrap_or(JobId {
            task: Task::Cover,
            author: UserId(1),
            video,
        });
        let node = NodeId(rng.below(2));
        let lease = rng.below(2);
        let flag = rng.in_thousand(700);
        if rng.in_thousand(200) {
            return details_operation(rng, video, node);
        }
        if rng.in_thousand(150) {
            return consent_operation(rng, oracle, video, properties);
        }
        if rng.in_thousand(80) {
            return remake_operation(rng, oracle, file);
        }
        if rng.in_thousand(150) {
            return release_operation(rng, oracle, video, file, properties);
        }
        if rng.in_thousand(200) {
            let need = [need, Need::Exposed, Need::Withheld, Need::Undecided][rng.index(4)];
            let publish = Publish {
                properties: Properties { need, ..properties },
                ..self.publish(rng)
            };
            return match lease {
                0 => QueueJobs {
                    video,
                    repeats_failed: flag,
                }
                .into(),
                _ => Publish {
                    is_current: true,
                    ..publish
                }
                .into(),
            };
        }
        self.job_operation(
            rng,
            oracle,
            job,
            (video, file, properties),
            (node, lease, flag),
        )
    }

    fn job_operation(
        &mut self,
        rng: &mut Rng,
        oracle: &Oracle,
        job: JobId,
        (video, file, properties): (VideoId, BlobRef, Properties),
        (node, lease, flag): (NodeId, u64, bool),
    ) -> Operation {
        match rng.below(26) {
            0 | 25 => self.import(rng),
            1..3 => Publish {
                properties,
                needs_cover: !flag,
                ..self.publish(rng)
            }
            .into(),
            3..5 => RecordCleaning {
                video,
                cleaned: flag.then_some(file),
                properties,
            }
            .into(),
            5 => ChooseCover { video, time_ms: 1 }.into(),
            6..8 => AnnounceTranscoder {
                node,
                is_available: flag,
            }
            .into(),
            8..14 => ClaimJob {
                job,
                node,
                lease,
                lease_ms: [0, 100, MINUTE_MS][rng.index(3)],
            }
            .into(),
            14..16 => RenewJob {
                job,
                lease,
                percent: 50,
            }
            .into(),
            16..20 => {
                let result = result(rng, file, properties);
                FinishJob { job, lease, result }.into()
            }
            20 => SettleJobs {}.into(),
            21 => HoldBlobs {
                location: ["/a", "/b"][rng.index(2)].to_owned(),
                node: None,
                oldest: flag.then_some(Timestamp(self.now)),
            }
            .into(),
            24 if flag => update_acme(lease + 1),
            24 => ReportErasure {
                place: Place::Node(node),
                clean_before: Timestamp(self.now),
            }
            .into(),
            _ => RetireBlob {
                key: rng.choose(&oracle.replaced()).cloned().unwrap_or(file.key),
            }
            .into(),
        }
    }
}

/// Prefers the videos with hidden parts to `other`.
fn consent_operation(
    rng: &mut Rng,
    oracle: &Oracle,
    other: VideoId,
    properties: Properties,
) -> Operation {
    let need = [Need::Exposed, Need::Undecided][rng.index(2)];
    let videos = oracle.videos().iter().filter(|it| it.has_file_with(need));
    let videos = Vec::from_iter(videos.map(|it| it.id));
    let video = rng.choose(&videos).copied().unwrap_or(other);
    if need == Need::Undecided {
        return GiveConsent { video }.into();
    }
    let need = [properties.need, Need::Undecided][rng.index(2)];
    RecordCleaning {
        video,
        cleaned: None,
        properties: Properties { need, ..properties },
    }
    .into()
}

/// Prefers the files of videos that have renditions.
fn remake_operation(rng: &mut Rng, oracle: &Oracle, other: BlobRef) -> Operation {
    let files_min = [1, 2, 2, 3][rng.index(4)];
    let videos = oracle.videos().iter();
    let videos = videos.filter(|it| it.derived_files().count() >= files_min);
    let keys = Vec::from_iter(videos.flat_map(|it| it.derived_files()).cloned());
    let key = rng.choose(&keys).cloned().unwrap_or(other.key);
    match rng.index(5) {
        0 => ConfirmFile { key }.into(),
        _ => RemakeFile { key }.into(),
    }
}

/// Mostly takes the next step towards the release of an original, because all of them rarely happen by chance.
fn release_operation(
    rng: &mut Rng,
    oracle: &Oracle,
    other: VideoId,
    file: BlobRef,
    properties: Properties,
) -> Operation {
    const SETTING: &str = "media.release_originals_after";
    let mut videos = oracle.videos().iter();
    let video = videos.rfind(|it| it.has_redundant_original());
    let mut jobs = oracle.jobs().into_iter();
    let job = jobs.find(|it| matches!(it.task, Task::Transcode | Task::Backfill));
    if let (None, Some(job)) = (video, job) {
        let Some(lease) = oracle.latest_lease(job) else {
            return ClaimJob {
                job,
                node: NodeId(0),
                lease: 0,
                lease_ms: MINUTE_MS,
            }
            .into();
        };
        let result = transcoded(rng, file, properties);
        return FinishJob { job, lease, result }.into();
    }
    if oracle.revision(SETTING) == 0 || rng.in_thousand(200) {
        let value = ["0d", "0d", "0d", "1d", "never"][rng.index(5)];
        return change_setting(rng, oracle, SETTING, value);
    }
    let video = video.map_or(other, |it| it.id);
    ConfirmRenditions { video }.into()
}

fn details_operation(rng: &mut Rng, video: VideoId, node: NodeId) -> Operation {
    let mut text = |texts: [&str; 3]| texts.get(rng.index(4)).map(|it| (*it).to_owned());
    let changes = Changes {
        description: text(["", "a", "b"]),
        language: text(["", "en", "de"]),
        is_opted_out: [None, Some(false), Some(true)][rng.index(3)],
        permissions: Permissions {
            allows_downloads: [None, None, Some(false), Some(true)][rng.index(4)],
            allows_remixes: [None, None, Some(false), Some(true)][rng.index(4)],
        },
    };
    let edit = EditVideo::title(video, None);
    let captions = captions(rng);
    match rng.below(3) {
        0 => EditVideo {
            details: Some(changes),
            cover_ms: rng.in_thousand(300).then_some(1),
            ..edit
        }
        .into(),
        1 => {
            let edited = self::captions(rng).cues;
            let version = Version((!edited.0.is_empty()).then(|| edited.tag()));
            let replaces = rng.in_thousand(500).then_some(version);
            SetCaptions {
                video,
                captions,
                replaces,
            }
            .into()
        }
        _ => AnnounceTranscriber { node }.into(),
    }
}

fn captions(rng: &mut Rng) -> Captions {
    let cue = Cue {
        start_ms: 0,
        end_ms: 1,
        text: "c".to_owned(),
    };
    Captions {
        language: ["en", "de"][rng.index(2)].to_owned(),
        cues: Cues(vec![cue; rng.index(3)]),
    }
}

fn result(rng: &mut Rng, file: BlobRef, properties: Properties) -> JobResult {
    let (width, height) = (16, 9);
    let rendition = |file| Rendition {
        file,
        width,
        height,
    };
    match rng.below(8) {
        7 => JobResult::Transcript(captions(rng)),
        0 => JobResult::Failed("reason".to_owned()),
        1 | 2 => JobResult::Cover(file),
        3 => JobResult::Renditions(vec![rendition(file)]),
        4 => JobResult::Added(vec![rendition(file).into()]),
        _ => transcoded(rng, file, properties),
    }
}

pub(super) fn transcoded(rng: &mut Rng, file: BlobRef, properties: Properties) -> JobResult {
    let largest = Rendition {
        file,
        width: 16,
        height: 9,
    };
    JobResult::Transcoded(Box::new(Transcoded {
        properties,
        largest: Some(largest.into()),
        cover: None,
        needs_smaller: rng.in_thousand(500),
    }))
}

fn update_acme(revision: u64) -> Operation {
    let state = AcmeState {
        revision,
        ..AcmeState::default()
    };
    UpdateAcme { state }.into()
}
