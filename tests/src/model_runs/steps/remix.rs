//! Chooses commands about remixes.
use harness::rng::Rng;
use model::engine::command::Operation;
use model::id::{NodeId, UserId, VideoId};
use model::privacy::deletion::ForceDelete;
use model::video::Publish;
use model::video::job::{ClaimJob, FinishJob};
use model::video::media::Properties;
use model::video::remix::review::ReviewRemixes;
use model::video::remix::{Kind, NewRemix, Recipe, RemoveSource};

use super::{MINUTE_MS, Oracle, Steps, media, video};

impl Steps {
    /// Mostly takes a step that can succeed, because a remix needs several of them. `me` is the actor.
    pub(super) fn remix_operation(
        &mut self,
        rng: &mut Rng,
        oracle: &Oracle,
        me: UserId,
    ) -> Operation {
        let remixes = Vec::from_iter(oracle.videos().iter().filter(|it| !it.sources().is_empty()));
        let other = video(rng, oracle);
        let mut jobs = oracle.jobs().into_iter();
        let job = jobs.find(|job| remixes.iter().any(|it| it.id == job.video));
        match (rng.below(12), rng.choose(&remixes), job) {
            (0, ..) => ReviewRemixes { limit: 200 }.into(),
            (1, remix, _) => {
                let own = remixes.iter().find(|it| it.author == me);
                let video = own.or(remix).map_or(other, |it| it.id);
                RemoveSource { video }.into()
            }
            (2, Some(remix), _) => ForceDelete::Video(remix.sources()[0]).into(),
            (3..8, _, Some(job)) => match oracle.latest_lease(job) {
                Some(lease) => {
                    let file = self.blob(rng);
                    let result = media::transcoded(rng, file, Properties::default());
                    FinishJob { job, lease, result }.into()
                }
                None => ClaimJob {
                    job,
                    node: NodeId(0),
                    lease: 0,
                    lease_ms: MINUTE_MS,
                }
                .into(),
            },
            _ => self.publish_remix(rng, oracle, me, other).into(),
        }
    }

    /// Prefers the latest possible source to `other`. Without one, it mostly publishes a video that can become one.
    fn publish_remix(
        &mut self,
        rng: &mut Rng,
        oracle: &Oracle,
        me: UserId,
        other: VideoId,
    ) -> Publish {
        let kind = Kind::ALL[rng.index(Kind::ALL.len())];
        let recipe = Recipe {
            kind,
            start_ms: 0,
            end_ms: (kind == Kind::Stitch).then_some(1),
            own_volume: 100,
            source_volume: 100,
        };
        let of = |source| NewRemix { source, recipe };
        let mut all = oracle.videos().iter().map(|it| of(it.id));
        let possible = all.rfind(|it| oracle.admit_remix(me, *it).is_ok());
        let mut publish = self.publish(rng);
        publish.is_current = true;
        publish.remix = if rng.in_thousand(200) {
            Some(of(other))
        } else {
            possible
        };
        publish.details.permissions.allows_remixes = Some(rng.in_thousand(850));
        publish
    }
}
