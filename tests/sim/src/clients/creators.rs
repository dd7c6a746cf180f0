//! Users whom other servers follow. They publish, edit, restrict and delete videos, and record which may leave.
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use api::federation::client::ALLOW_PRIVATE;
use harness::rng::Rng;
use model::account::registration::NameForms;
use model::account::token::TokenHash;
use model::cluster::setting::ChangeSettings;
use model::engine::command::{Operation, Reply};
use model::federation::member::Federate;
use model::federation::note::Note;
use model::federation::policy::MODE;
use model::federation::receive::{Activity, Post, Receive, Relation};
use model::federation::remote::{Actor, Endpoints};
use model::id::{UserId, VideoId};
use model::privacy::deletion::{DeleteVideo, ForceDelete};
use model::privacy::reach::LimitReach;
use model::privacy::visibility::{Audience, Labels};
use model::privacy::{SetPrivacy, Sharing};
use model::social::comment::{self, AddReply};
use model::time::{self, Timestamp};
use model::video::EditVideo;
use model::video::media::Need;
use raft::interface::{Consistency, Proposal};
use tokio::time::{sleep, timeout};

use super::ClientContext;
use super::stage::{proposal, token_hash};
use crate::clock;
use crate::peers::{DELETED_NOTE, KEPT_NOTE, LOST, PROXIED, Peers, RETURNING, TITLE_PREFIX};

const VIDEOS_MAX: usize = 4;
/// The texts of the answers to the two remote comments. Peers hold them like titles.
const KEPT_ANSWER: &str = "clipkept";
const DELETED_ANSWER: &str = "clipdeleted";

pub(crate) struct Creator {
    context: ClientContext,
    peers: Arc<Peers>,
    rng: Rng,
    id: UserId,
    token: TokenHash,
    /// A retry is recognised by its request id and this time.
    issued: Timestamp,
    videos: Vec<(VideoId, String, Audience)>,
    /// What hides all of the videos.
    hidden_by: Option<Restriction>,
    /// The titles that may leave, as of the last acknowledged request.
    permitted: BTreeSet<String>,
}

#[derive(Clone, Copy)]
enum Restriction {
    OptOut,
    LimitedReach,
    PrivateAccount,
}

impl Creator {
    /// Turns federation on, and returns three creators whom all peers follow. The last has answered remote comments.
    pub(crate) async fn prepare(
        context: ClientContext,
        peers: Arc<Peers>,
        seed: u64,
    ) -> Result<Vec<Self>, String> {
        let mut rng = Rng::for_purpose(seed, "federation");
        let mut creators = Vec::new();
        for (name, value) in [(ALLOW_PRIVATE.name, "true"), (MODE.name, "open")] {
            let change = ChangeSettings::one(name, value, 0);
            context.propose(proposal(&mut rng, change.into())).await?;
        }
        let reading = context.endpoints.on(1, |replica| async move {
            let reading = replica.read(Consistency::Local, Duration::from_secs(10));
            time::request_time(&reading.await.ok()?.view).ok()
        });
        let issued = reading.await.flatten().ok_or("node 1 cannot be read")?;
        for name in ["mei", "lin", "kai"] {
            let user = context.register(name).await?;
            let mut creator = Self {
                context: context.clone(),
                peers: peers.clone(),
                rng: Rng::for_purpose(seed, name),
                id: UserId(user.id),
                token: token_hash(&user.token)?,
                issued,
                videos: Vec::new(),
                hidden_by: None,
                permitted: BTreeSet::new(),
            };
            creator.restrict(Restriction::OptOut, false).await?;
            for inbox in LOST.into_iter().chain(RETURNING) {
                creator.commit(follow(inbox, creator.id).into()).await?;
            }
            if name == "kai" {
                creator.answer_comments().await?;
            }
            creators.push(creator);
        }
        Ok(creators)
    }

    /// Acts until the run has ended. Sometimes the account is then deleted.
    pub(crate) async fn run(mut self) -> Result<(), String> {
        while !self.context.is_over.load(Ordering::Relaxed) {
            sleep(Duration::from_millis(self.rng.between(0, 300))).await;
            match (self.rng.below(10), self.hidden_by) {
                (0..3, Some(restriction)) => self.restrict(restriction, false).await?,
                (0, None) => {
                    let all = [
                        Restriction::OptOut,
                        Restriction::LimitedReach,
                        Restriction::PrivateAccount,
                    ];
                    let restriction = all[self.rng.index(all.len())];
                    self.restrict(restriction, true).await?;
                }
                _ => self.change_video().await?,
            }
        }
        if self.rng.below(4) == 0 {
            self.videos.clear();
            self.commit(ForceDelete::Account(self.id).into()).await?;
        }
        Ok(())
    }

    /// Makes the leader check the remote comments. Of their answers, only that of the deleted one may then disappear.
    pub(crate) async fn start_checks(mut self) -> Result<(), String> {
        self.peers
            .permitted
            .lock()
            .restrict(DELETED_ANSWER, clock::now_ms());
        let change = ChangeSettings::one("erasure.deadline_s", "10", 0);
        self.commit(change.into()).await.map(drop)
    }

    async fn answer_comments(&mut self) -> Result<(), String> {
        let video = loop {
            self.change_video().await?;
            if let Some(public) = self.videos.iter().find(|it| it.2 == Audience::Public) {
                break public.0;
            }
        };
        for (id, answer) in [(KEPT_NOTE, KEPT_ANSWER), (DELETED_NOTE, DELETED_ANSWER)] {
            let note = Note {
                id: id.to_owned(),
                url: id.to_owned(),
                text: id.to_owned(),
                mentions: Vec::new(),
                updated: None,
            };
            let parent = Post::Video(video);
            let receive = Receive {
                activity: Activity::Create { parent, note },
                ..follow(PROXIED, self.id)
            };
            self.commit(receive.into()).await?;
            let newest = self.context.endpoints.on(1, move |replica| async move {
                let reading = replica.read(Consistency::Linearizable, Duration::from_secs(10));
                let page = comment::of_video(&reading.await.ok()?.view, None, video, None, 1);
                Some(page.ok()??.first()?.id)
            });
            let reply_to = newest
                .await
                .flatten()
                .ok_or("the remote comment cannot be read")?;
            self.peers.permitted.lock().permit(answer);
            let text = answer.to_owned();
            self.commit(
                AddReply {
                    video,
                    reply_to,
                    text,
                }
                .into(),
            )
            .await?;
        }
        Ok(())
    }

    async fn restrict(&mut self, restriction: Restriction, is_on: bool) -> Result<(), String> {
        self.hidden_by = is_on.then_some(restriction);
        let operation = match restriction {
            Restriction::OptOut => Operation::from(Federate {
                handle: (!is_on).then(|| format!("creator{}", self.id)),
                forms: NameForms::default(),
            }),
            Restriction::LimitedReach => LimitReach { is_on }.into(),
            Restriction::PrivateAccount => Operation::from(SetPrivacy {
                is_private: Some(is_on),
                ..SetPrivacy::default()
            }),
        };
        self.commit(operation).await.map(drop)
    }

    async fn change_video(&mut self) -> Result<(), String> {
        let title = format!("{TITLE_PREFIX}{}t{}", self.id, self.rng.next_u64());
        let restricted = [
            Audience::Private,
            Audience::Friends,
            Audience::Followers,
            Audience::Unlisted,
        ];
        let audience = restricted
            .get(self.rng.index(10))
            .copied()
            .unwrap_or(Audience::Public);
        let sharing = Sharing {
            audience: Some(audience),
            ..Sharing::default()
        };
        let index = self.rng.index(VIDEOS_MAX).min(self.videos.len());
        let operation = if index == self.videos.len() {
            let mut operation = self.context.upload("", &title).await?;
            if let Operation::Publish(publish) = &mut operation {
                publish.sharing = sharing;
                publish.properties.need = Need::Nothing;
            }
            self.videos.push((VideoId(0), title, audience));
            operation
        } else if self.rng.below(4) == 0 {
            let (video, ..) = self.videos.remove(index);
            DeleteVideo { video }.into()
        } else {
            let video = self.videos[index].0;
            self.videos[index] = (video, title.clone(), audience);
            Operation::from(EditVideo {
                video,
                title: Some(title),
                sharing,
                labels: Labels::default(),
                details: None,
                publish_at: None,
                cover_ms: None,
            })
        };
        if let Reply::Published { video, .. } = self.commit(operation).await? {
            self.videos[index].0 = video;
        }
        Ok(())
    }

    /// Commits an operation whose effect the fields already have. It is retried until its outcome is known.
    async fn commit(&mut self, operation: Operation) -> Result<Reply, String> {
        let public = self
            .videos
            .iter()
            .filter(|it| it.2 == Audience::Public && self.hidden_by.is_none());
        let permitted = BTreeSet::from_iter(public.map(|it| it.1.clone()));
        for title in &permitted {
            self.peers.permitted.lock().permit(title);
        }
        let has_actor = !matches!(
            operation,
            Operation::Receive(_) | Operation::ForceDelete(_) | Operation::ChangeSettings(_)
        );
        let proposal = Proposal {
            issued: Some(self.issued),
            actor: has_actor.then_some(self.token),
            ..proposal(&mut self.rng, operation)
        };
        let endpoints = &self.context.endpoints;
        let limit = Duration::from_millis(500);
        let reply = loop {
            let node = self.rng.pick(&endpoints.nodes()).copied();
            let proposal = proposal.clone();
            let writing = endpoints.on(node.unwrap_or(1), move |replica| async move {
                replica.write(proposal, limit).await
            });
            if let Ok(Some(Ok(written))) = timeout(limit, writing).await {
                break written.reply;
            }
            sleep(Duration::from_millis(20)).await;
        };
        for title in self.permitted.difference(&permitted) {
            self.peers.permitted.lock().restrict(title, clock::now_ms());
        }
        self.permitted = permitted;
        match reply {
            Reply::Rejected(rejection) => Err(format!("{:?}: {rejection}", proposal.operation)),
            reply => Ok(reply),
        }
    }
}

fn follow(inbox: &str, user: UserId) -> Receive {
    let actor = format!("{inbox}/actor");
    let document = Actor {
        name: inbox.rsplit('/').take(1).collect(),
        display_name: String::new(),
        bio: String::new(),
        is_suspended: false,
        endpoints: Endpoints {
            url: actor.clone(),
            inbox: inbox.to_owned(),
            shared_inbox: None,
            key_id: actor.clone(),
            key: vec![1],
        },
    };
    Receive {
        activity: Activity::Add {
            id: format!("{actor}/follows/{user}"),
            relation: Relation::Follow(user),
        },
        document: Some(Box::new(document)),
        actor,
    }
}
