//! The script syntax of remixes, and queries that summarize a video or do the background work.
use model::account::quota;
use model::engine::command::Operation;
use model::federation::change::{self, Kind as Change};
use model::id::VideoId;
use model::privacy::purge;
use model::privacy::visibility::{self, Access, Context};
use model::video::job::{self, Task};
use model::video::ladder::QueueJobs;
use model::video::remix::review::ReviewRemixes;
use model::video::remix::{self, Kind, RemoveSource};
use model::video::{self, details};

use super::line::Args;
use super::player::Player;
use crate::remix::{self as helpers, work};

impl Player {
    /// `publish_extended TITLE of=v1 duet` publishes a remix, and `copy=KEY` the same bytes as a remix's upload.
    /// `video` is the one that the first word names.
    pub(super) fn remix_operation(
        &self,
        word: &str,
        args: &Args,
        video: VideoId,
    ) -> Option<Operation> {
        Some(match word {
            "publish_extended" => {
                let mut publish = super::media::publish_video(args);
                publish.labels.is_sensitive = args.has("sensitive");
                if let Some(source) = args.option("of") {
                    let kind = Kind::ALL.into_iter().find(|it| args.has(it.name()));
                    publish.video = helpers::file(&publish.video.key);
                    publish.remix =
                        Some(helpers::of(self.video(source), kind.unwrap_or(Kind::Sound)));
                }
                if let Some(key) = args.option("copy") {
                    publish.video.sha256 = helpers::file(key).sha256;
                }
                publish.into()
            }
            "queue_missing" => QueueJobs {
                video,
                repeats_failed: false,
            }
            .into(),
            "remove_source" => RemoveSource { video }.into(),
            "review_remixes" => {
                let limit = args.number("limit").unwrap_or(100).try_into().unwrap();
                ReviewRemixes { limit }.into()
            }
            _ => return None,
        })
    }

    /// `work` finishes all jobs, and `settle` all reviews and the purges that need not wait.
    pub(super) fn remix_query(&mut self, word: &str, args: &Args) -> Option<String> {
        let out = match word {
            "work" => format!("finished {:?}", work::finish_jobs(&mut self.world)),
            "settle" => {
                work::settle(&mut self.world);
                let waiting = purge::pending(&self.world.memory).map(|it| it.unwrap().0);
                let waiting = waiting.map(|it| format!("{} {:?}", it.part.name(), it.owner));
                format!("waiting purges: [{}]", Vec::from_iter(waiting).join(", "))
            }
            "remix" => self.summary(self.video(args.word(0))),
            "files" => self.files(self.video(args.word(0))),
            "remixes" => self.remixes(args),
            "stored" => {
                let bytes = quota::stored_bytes(&self.world.memory, self.users[args.word(0)]);
                format!("{} bytes", bytes.unwrap())
            }
            "peers" => self.peers(),
            _ => return None,
        };
        assert_eq!(self.world.recount().differences, []);
        Some(out)
    }

    fn summary(&self, video: VideoId) -> String {
        let view = &self.world.memory;
        let users = self
            .users
            .iter()
            .map(|(name, id)| (name.as_str(), Some(*id)));
        let viewers = Vec::from_iter(users.chain([("guest", None)]));
        let allowed = |context| {
            let sees = |viewer| {
                visibility::video(view, viewer, video, context)
                    .unwrap()
                    .is_some()
            };
            let names = viewers.iter().filter(|it| sees(it.1)).map(|it| it.0);
            match Vec::from_iter(names) {
                all if all.len() == viewers.len() => "all".to_owned(),
                some => format!("[{}]", some.join(" ")),
            }
        };
        let record = video::record(view, video).unwrap().unwrap();
        let sources = Vec::from_iter(record.remix_sources().iter().map(|it| it.video));
        let marks = [
            (record.access.is_source_unavailable, ", unavailable"),
            (record.is_purged_remix(), ", purged"),
            (record.access.labels.is_sensitive, ", sensitive"),
        ];
        let marks = String::from_iter(marks.iter().filter(|it| it.0).map(|it| it.1));
        let opens = allowed(Context::Direct);
        let plays = allowed(Context::Media);
        let Access {
            state, audience, ..
        } = record.access;
        format!(
            "{state:?}, {audience:?}, of {sources:?}{marks}; opened by {opens}, played by {plays}"
        )
    }

    fn files(&self, video: VideoId) -> String {
        let view = &self.world.memory;
        let record = video::record(view, video).unwrap().unwrap();
        let status = record.media.as_ref().map(|it| &it.status);
        let files = Vec::from_iter(record.blobs().map(|it| it.key.as_str())).join(" ");
        let is_queued = |it: &Task| {
            job::get(view, it.of(record.author, video))
                .unwrap()
                .is_some()
        };
        let jobs = Vec::from_iter(Task::ALL.into_iter().filter(is_queued));
        let mut out = format!("{status:?}; files [{files}]; jobs {jobs:?}");
        for track in details::get(view, video).unwrap().tracks {
            let cues = details::cues(view, video, &track.language).unwrap();
            let times = Vec::from_iter(cues.0.iter().map(|it| it.start_ms..it.end_ms));
            let kind = ["own", "automatic"][usize::from(track.is_automatic)];
            out += &format!("; {kind} captions {times:?}");
        }
        out
    }

    fn remixes(&self, args: &Args) -> String {
        let view = &self.world.memory;
        let viewer = args.option("as").map(|it| self.users[it]);
        let source = self.video(args.word(0));
        let Some(page) = remix::list(view, viewer, source.into(), None, 100).unwrap() else {
            return "there is none".to_owned();
        };
        let count = video::item(view, viewer, source)
            .unwrap()
            .unwrap()
            .remix_count;
        let ids = Vec::from_iter(page.iter().map(|it| it.id));
        format!("count {count}, listed {ids:?}")
    }

    /// Returns the queued creations (`+`) and deletions (`-`) of posts.
    fn peers(&self) -> String {
        let changes =
            change::list(&self.world.memory, 0).filter_map(|it| match it.unwrap().1.kind {
                Change::Create { post, .. } => Some(format!("+{:?}", post.video)),
                Change::Delete { post, .. } => Some(format!("-{:?}", post.video)),
                _ => None,
            });
        format!("[{}]", Vec::from_iter(changes).join(" "))
    }
}
