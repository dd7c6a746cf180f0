//! A state for `bench routes`: a site in which every list of a few users and videos grows with the number of users.
//!
//! The users of [`CAST`] have these lists, and all others are the crowd that fills them.
use anyhow::{Context as _, Result, ensure};
use harness::rng::Rng;
use model::account::registration::Register;
use model::engine::command::{Operation, Reply};
use model::engine::level;
use model::id::{CommentId, VideoId};
use model::moderation::action::Measure;
use model::moderation::report::Category;
use model::moderation::{Decide, FileReport, Subject};
use model::privacy::SetPrivacy;
use model::privacy::block::{SetBlock, SetMute};
use model::privacy::visibility::Role;
use model::social::comment::change::LikeComment;
use model::social::comment::{AddComment, AddReply};
use model::social::favorite::Like;
use model::social::group::CreateGroup;
use model::social::message::SendMessage;
use model::social::post_alert::SetAlerts;
use model::social::relation::Follow;
use model::social::saved::{Collection, SetSaved};
use model::video::viewing::{Group, RecordViews, Signal};
use serde_json::{Value, json};

use crate::discovery::{count_views, word};
use crate::fill::Filler;
use crate::roster;
use crate::world::{World, publish, token};
use crate::zipf::skewed;

/// The names of the first users. `tests/bench/src/routes/steps.txt` describes them.
const CAST: [&str; 7] = ["star", "fan", "admin", "hermit", "spammer", "anna", "bert"];
const STAR: usize = 0;
const FAN: usize = 1;
const ADMIN: usize = 2;
const HERMIT: usize = 3;
const SPAMMER: usize = 4;
/// With fewer users, the lists have no full page, and the roster lacks strangers.
const USERS_MIN: usize = 100;
/// The crowd has ten kinds of users, by their number. The first five are friends of the star.
const KINDS: usize = 10;
const STRANGER: usize = 5;
const MUTED: usize = 7;
const BLOCKED: usize = 8;
const SUSPENDED: usize = 9;
const PASSWORD: &str = "a long password";
/// The hash of [`PASSWORD`] with the default costs.
const PASSWORD_HASH: &str = "$argon2id$v=19$m=19456,t=2,p=1$c2FsdHNhbHRzYWx0c2FsdA$\
                             FvuAx6W4ieJcSPCVFTLhelCQo/AVm2SZsdcJdRr0Fso";
/// An upper bound of the commands for one user.
pub const COMMANDS_PER_USER: usize = 30;

struct Site<'a> {
    filler: &'a mut Filler,
    world: World,
    rng: Rng,
    /// The star's video that everybody likes, comments on and reports.
    hit: VideoId,
    /// The comment on `hit` that everybody likes.
    top: CommentId,
}

/// Adds `users` users, one and a half times as many videos, and about 22 interactions for each user. Returns the
/// variables of the benchmark's steps.
pub fn fill(filler: &mut Filler, users: usize, seed: u64) -> Result<Value> {
    ensure!(users >= USERS_MIN, "a site needs {USERS_MIN} users");
    let mut rng = Rng::new(seed);
    for user in 0..users {
        let name = CAST.get(user).map(|it| (*it).to_owned());
        let name = name.unwrap_or_else(|| format!("member{user}"));
        let register = Register::new(name, PASSWORD_HASH.to_owned(), token(user));
        filler.push(None, register.into())?;
    }
    // Video `n` belongs to user `n`, and the star has the remaining ones. The fan has none, so their export needs no file.
    let authors = (0..users).map(|it| if it == FAN { STAR } else { it });
    let authors = authors.chain(std::iter::repeat_n(STAR, users / 2));
    for (number, author) in authors.enumerate() {
        let mut operation = publish(number);
        if let Operation::Publish(it) = &mut operation {
            let [text, tag] = [word(&mut rng), word(&mut rng)];
            it.title = format!("dance {text} #{tag} #viral");
            it.properties.duration_ms = 15_000;
        }
        filler.push(Some(token(author)), operation)?;
    }
    let world = filler.world(0, 0)?;
    let hit = world.videos[STAR];
    let top = comment(filler, FAN, hit)?;
    let mut site = Site {
        filler,
        world,
        rng,
        hit,
        top,
    };
    site.introduce_cast()?;
    let mut crowd = Vec::from_iter(CAST.len()..users);
    site.rng.shuffle(&mut crowd);
    let has_alerts = level::of(&site.filler.store.view()?)? >= level::V0_14;
    for &user in &crowd {
        site.admire(user, has_alerts)?;
        site.be_admired(user)?;
        site.watch(user)?;
    }
    for &user in &crowd {
        site.moderate(user)?;
    }
    count_views(site.filler)?;
    site.variables(&crowd)
}

fn comment(filler: &mut Filler, user: usize, video: VideoId) -> Result<CommentId> {
    filler.flush()?;
    let text = text();
    let operation = AddComment { video, text }.into();
    match filler.store.apply_one(Some(token(user)), operation)? {
        Reply::Commented { comment } => Ok(comment.id),
        reply => anyhow::bail!("a comment got the reply {reply:?}"),
    }
}

fn text() -> String {
    "a text that is about as long as most of them".to_owned()
}

fn report(subject: Subject) -> FileReport {
    FileReport {
        subject,
        link: None,
        category: Category::Spam,
        text: text(),
        is_guest: false,
        group: None,
    }
}

impl Site<'_> {
    fn act(&mut self, user: usize, operation: impl Into<Operation>) -> Result<()> {
        self.filler.push(Some(token(user)), operation.into())
    }

    fn follow(&mut self, follower: usize, followee: usize) -> Result<()> {
        let user = self.world.users[followee];
        self.act(follower, Follow { user })
    }

    fn send(&mut self, from: usize, to: usize) -> Result<()> {
        self.act(from, SendMessage::text(self.world.users[to], text()))
    }

    fn decide(&mut self, user: usize, measure: Measure) -> Result<()> {
        let decide = Decide {
            subject: Some(Subject::User(self.world.users[user])),
            appeal: None,
            measure,
            reason: "spam".to_owned(),
            is_operator: true,
            version: None,
        };
        self.filler.push(None, decide.into())
    }

    fn introduce_cast(&mut self) -> Result<()> {
        self.decide(ADMIN, Measure::SetRole(Role::Admin))?;
        let privacy = SetPrivacy {
            is_private: Some(true),
            ..SetPrivacy::default()
        };
        self.act(HERMIT, privacy)?;
        for pair in [[STAR, FAN], [CAST.len() - 2, CAST.len() - 1]] {
            self.follow(pair[0], pair[1])?;
            self.follow(pair[1], pair[0])?;
        }
        Ok(())
    }

    /// Adds `user` to the lists of the star, the hit and the hermit.
    fn admire(&mut self, user: usize, has_alerts: bool) -> Result<()> {
        let video = self.hit;
        let is_on = true;
        self.follow(user, STAR)?;
        self.follow(user, HERMIT)?;
        if user % KINDS < STRANGER {
            self.follow(STAR, user)?;
        }
        if has_alerts {
            let star = self.world.users[STAR];
            self.act(user, SetAlerts { user: star, is_on })?;
        }
        self.send(user, STAR)?;
        self.act(user, Like { video })?;
        self.act(
            user,
            AddComment {
                video,
                text: text(),
            },
        )?;
        let comment = self.top;
        self.act(
            user,
            LikeComment {
                video,
                comment,
                is_on,
            },
        )?;
        // A comment has at most 1,000 replies.
        if user < 900 {
            self.act(
                user,
                AddReply {
                    video,
                    reply_to: comment,
                    text: text(),
                },
            )?;
        }
        Ok(())
    }

    /// Adds `user` and their video to the lists of the fan and the spammer.
    fn be_admired(&mut self, user: usize) -> Result<()> {
        let video = self.world.videos[user];
        let id = self.world.users[user];
        let is_on = true;
        self.follow(FAN, user)?;
        self.send(FAN, user)?;
        self.send(FAN, STAR)?;
        self.act(FAN, Like { video })?;
        self.act(
            SPAMMER,
            AddComment {
                video,
                text: text(),
            },
        )?;
        let collection = [Collection::Bookmarks, Collection::Reposts][user % 2];
        self.act(
            FAN,
            SetSaved {
                collection,
                video,
                is_on,
            },
        )?;
        match user % KINDS {
            MUTED => self.act(FAN, SetMute { user: id, is_on }),
            BLOCKED => self.act(FAN, SetBlock { user: id, is_on }),
            // A user is in at most 100 groups.
            0 if user < 900 => {
                let members = vec![self.world.users[STAR]];
                self.act(
                    user,
                    CreateGroup {
                        name: "a group".to_owned(),
                        members,
                    },
                )
            }
            _ => Ok(()),
        }
    }

    /// Lets `user` watch ten videos and like one, and lets the fan watch theirs.
    fn watch(&mut self, user: usize) -> Result<()> {
        let videos = &self.world.videos;
        let mut pick = || videos[videos.len() - 1 - skewed(&mut self.rng, videos.len() / 3)];
        let watched = Vec::from_iter((0..9).map(|_| pick()).chain([self.hit]));
        let video = watched[0];
        let groups = [(user, watched), (FAN, vec![videos[user]])].map(|(user, videos)| Group {
            user: self.world.users[user],
            generation: 0,
            signals: Vec::from_iter(videos.into_iter().map(|it| (it, Signal::Watched))),
        });
        let views = RecordViews {
            groups: groups.into(),
            plays: None,
        };
        self.filler.push(None, views.into())?;
        self.act(user, Like { video })
    }

    /// Adds a report to the case of the hit. Some users also get a case of their own, or open one about the star.
    fn moderate(&mut self, user: usize) -> Result<()> {
        self.act(user, report(Subject::Video(self.hit)))?;
        let others = &self.world.videos[self.world.users.len()..];
        match user % KINDS {
            0 | 1 => self.act(
                user,
                report(Subject::Video(others[user / 2 % others.len()])),
            ),
            2..STRANGER => self.act(FAN, report(Subject::Video(self.world.videos[user]))),
            MUTED => self.decide(STAR, Measure::ResetBio),
            SUSPENDED => self.decide(user, Measure::Suspend(None)),
            _ => Ok(()),
        }
    }

    /// A list has one value for each round.
    fn variables(&self, crowd: &[usize]) -> Result<Value> {
        let id = |user: usize| self.world.users[user].to_string();
        let strangers = crowd.iter().copied();
        let strangers = Vec::from_iter(
            strangers
                .filter(|it| (STRANGER..MUTED).contains(&(it % KINDS)))
                .take(16),
        );
        let latest = self.world.videos.last().context("no video")?;
        let mut variables = json!({
            "password": PASSWORD,
        "hit": self.hit.to_string(),
            "top": self.top.to_string(),
            "latest": latest.to_string(),
            "stranger": Vec::from_iter(strangers.iter().map(|it| id(*it))),
            "stranger_token": Vec::from_iter(strangers.iter().map(|it| roster::token(*it))),
            "stranger_video": Vec::from_iter(strangers.iter().map(|it| self.world.videos[*it].to_string())),
        });
        for (user, name) in CAST.into_iter().enumerate() {
            variables[name] = id(user).into();
            variables[format!("{name}_token")] = roster::token(user).into();
        }
        Ok(variables)
    }
}
