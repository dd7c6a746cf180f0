//! Plays the lines of one script on a state machine in memory.
use std::collections::BTreeMap;
use std::fmt::Write as _;

use model::account::login::Proof;
use model::account::profile::{EditProfile, SetAvatar};
use model::account::registration::NameForms;
use model::account::registration::Register;
use model::account::token::{self, EndSession, SessionId};
use model::account::user::{self, Login, Logout, Profile};
use model::account::{
    ChangePassword, CodeHash, IssueResetCode, ResetPassword, SetEmail, SetRecoveryCodes,
    VerifyEmail,
};
use model::cluster::bucket::{self, Mark, MarkBucket};
use model::cluster::import::{Import, OldComment, OldMessage, OldRecord, OldUser, OldVideo};
use model::cluster::setting::{ChangeSettings, SettingEdit};
use model::cluster::traffic::{self, Place, ReportTraffic, Traffic};
use model::cluster::{
    self, AdmitNode, Bootstrap, CreateJoinToken, RenewNode, RetireNode, WithdrawJoinToken,
};
use model::engine::command::{Command, Operation, Reply};
use model::engine::idempotency::Idempotent;
use model::engine::level::RaiseLevel;
use model::engine::sweep::{RetireBlob, Sweep};
use model::id::{CommentId, MessageId, NodeId, UserId, VideoId};
use model::social::chat::{self, Part};
use model::social::comment::{AddComment, AddReply, DeleteComment};
use model::social::conversation::MarkRead;
use model::social::favorite::{self, Like, Unlike};
use model::social::message::SendMessage;
use model::social::relation::{self, Follow, Unfollow};
use model::time::{AdvanceClock, Timestamp};
use model::video::feed;
use model::video::{self, VideoItem};

use super::line::{Args, Line};
use super::transcript;
use crate::dates::{dated, reschedule};
use crate::samples::{self, blob, identity, node, renewal};
use crate::world::{World, idempotency_key, token as token_of};

#[derive(Default)]
pub(crate) struct Player {
    pub(crate) world: World,
    shows_all: bool,
    shows_only_replies: bool,
    last: Option<Command>,
    pub(super) users: BTreeMap<String, UserId>,
    videos: Vec<VideoId>,
    comments: Vec<CommentId>,
    messages: Vec<MessageId>,
    /// Ids and hashes, with the names that replace them.
    names: Vec<(String, String)>,
}

impl Player {
    /// Returns a player whose cluster is at the current feature level, with clock and request ids still at zero.
    pub(crate) fn at_latest_level() -> Self {
        Self::at_level(model::engine::level::LATEST)
    }

    pub(crate) fn at_level(to: u32) -> Self {
        Self {
            world: World::at_level(0, to),
            ..Self::default()
        }
    }

    pub(crate) fn play(&mut self, line: Line) -> String {
        let out = match line {
            Line::At(time) => {
                self.world.now = time;
                String::new()
            }
            Line::ShowAll => {
                self.shows_all = true;
                String::new()
            }
            Line::ShowReplies => {
                self.shows_only_replies = true;
                String::new()
            }
            Line::Command { actor, word, args } => self.command(actor.as_deref(), &word, &args),
            Line::Query { word, .. } if word == "backup" => self.world.back_up(),
            Line::Query { word, args } if word == "restore" => {
                let outcome = self.world.restore_with(args.has("undelete"));
                self.shortened(transcript(&outcome, false))
            }
            Line::Query { word, args } => {
                let out = self.remix_query(&word, &args);
                out.unwrap_or_else(|| self.query(&word, &args)) + "\n"
            }
        };
        self.named(out)
    }

    fn command(&mut self, actor: Option<&str>, word: &str, args: &Args) -> String {
        let mut command = match self.last.clone().filter(|_| word == "again") {
            Some(last) => last,
            None => {
                self.world.now += 1;
                let operation = self.operation(word, args);
                self.world.command(actor, operation)
            }
        };
        let own = args
            .words
            .first()
            .filter(|_| ["register", "login", "register_untracked"].contains(&word));
        let labels = actor.into_iter().chain(args.option("token"));
        for label in labels.chain(own.map(String::as_str)) {
            self.name(format!("{:?}", token_of(label)), format!("token({label})"));
            self.name(
                format!("{:?}", SessionId::from(token_of(label))),
                format!("session({label})"),
            );
        }
        for label in args.words.iter().filter(|label| label.len() == 2) {
            self.name(format!("{:?}", code(label)), format!("code({label})"));
        }
        if ["idempotent", "fingerprinted"].contains(&word) {
            let label = args.word(0);
            self.name(
                format!("{:?}", idempotency_key(label)),
                format!("key({label})"),
            );
        }
        command.stamp = Timestamp(args.number("stamp").unwrap_or(self.world.now));
        if let Some(issued) = args.number("issued") {
            command.issued = Timestamp(issued);
        }
        let request = u128::from_be_bytes(command.request.0);
        self.name(format!("{:?}", command.request), format!("#{request}"));
        self.last = Some(command.clone());
        let outcome = self.world.apply(command);
        self.meet(word, args, &outcome.reply);
        for id in crate::chat::announcements(&outcome) {
            self.meet_message(id);
        }
        if let (Reply::Published { video, .. }, Some(_)) = (&outcome.reply, args.option("imported"))
        {
            self.world.remove_media(*video);
        }
        self.shortened(transcript(&outcome, self.shows_all))
    }

    fn shortened(&self, transcript: String) -> String {
        match transcript.split_once('\n') {
            Some((reply, _)) if self.shows_only_replies => format!("{reply}\n"),
            _ => transcript,
        }
    }

    /// Names the objects that a command created.
    fn meet(&mut self, word: &str, args: &Args, reply: &Reply) {
        match reply {
            Reply::Registered { user } if word.starts_with("register") => {
                self.users.insert(args.word(0).to_owned(), *user);
                self.name(format!("{user:?}"), args.word(0).to_owned());
            }
            Reply::Recorded { id } if word == "create_group" => {
                self.users.insert(args.word(0).to_owned(), UserId(*id));
                self.name(format!("{:?}", UserId(*id)), args.word(0).to_owned());
            }
            Reply::Published { video, .. } if !self.videos.contains(video) => {
                self.videos.push(*video);
                self.name(format!("{video:?}"), format!("v{}", self.videos.len()));
            }
            Reply::Commented { comment } | Reply::Replied { comment, .. }
                if !self.comments.contains(&comment.id) =>
            {
                self.comments.push(comment.id);
                self.name(
                    format!("{:?}", comment.id),
                    format!("c{}", self.comments.len()),
                );
            }
            Reply::Imported { .. } => self.meet_imported(args),
            Reply::Sent { message, .. } => self.meet_message(*message),
            _ => {}
        }
    }

    fn meet_message(&mut self, message: MessageId) {
        self.messages.push(message);
        let count = message.0 >> model::id::SLOT_BITS;
        self.name(format!("{message:?}"), format!("m{count}"));
    }

    fn meet_imported(&mut self, args: &Args) {
        let memory = &self.world.memory;
        if args.word(0) == "user" {
            let name = args.word(2).to_owned();
            let account = user::account(memory, &name).unwrap().unwrap();
            self.users.insert(name.clone(), account.id);
            self.name(format!("{:?}", account.id), name);
        } else if args.word(0) == "video"
            && let Some(newest) = feed::before(memory, None, None, 1).unwrap().first()
            && !self.videos.contains(&newest.id)
        {
            self.videos.push(newest.id);
            self.name(
                format!("{:?}", newest.id),
                format!("v{}", self.videos.len()),
            );
        }
    }

    fn name(&mut self, bytes: String, name: String) {
        self.names.push((bytes, name));
    }

    pub(crate) fn named(&self, mut out: String) -> String {
        for (bytes, name) in &self.names {
            out = out.replace(bytes, name);
        }
        out
    }

    pub(super) fn user(&self, name: &str) -> UserId {
        self.users.get(name).copied().unwrap_or(UserId(999))
    }

    pub(crate) fn video(&self, name: &str) -> VideoId {
        nth(&self.videos, name).unwrap_or(VideoId(999))
    }

    pub(crate) fn comment(&self, name: &str) -> CommentId {
        nth(&self.comments, name).unwrap_or(CommentId(999))
    }

    fn subject(&self, args: &Args) -> super::moderation::Named {
        (
            args.option("video").map(|it| self.video(it)),
            args.option("comment").map(|it| self.comment(it)),
            args.option("user").map(|it| self.user(it)),
            args.option("message")
                .and_then(|it| nth(&self.messages, it)),
        )
    }

    fn operation(&self, word: &str, args: &Args) -> Operation {
        let text = |index: usize| args.word(index).to_owned();
        let video = || self.video(args.word(0));
        let user = || self.user(args.word(0));
        match word {
            "register" | "register_following" => register(args, word).into(),
            "login" => self.login(args).into(),
            "logout" => Operation::Logout(Logout {
                everywhere: args.words.iter().any(|it| it == "everywhere"),
            }),
            "publish_dated" => {
                dated(args.word(0), args.number("created"), args.number("at")).into()
            }
            "edit_schedule" => reschedule(video(), args.number("at")),
            "publish_due" => video::schedule::PublishDue {}.into(),
            "like" => Operation::Like(Like { video: video() }),
            "unlike" => Operation::Unlike(Unlike { video: video() }),
            "add_comment" => Operation::AddComment(AddComment {
                video: video(),
                text: text(1),
            }),
            "delete_comment" => {
                let comment = self.comment(args.word(1));
                Operation::DeleteComment(DeleteComment {
                    video: video(),
                    comment,
                })
            }
            "follow" => Operation::Follow(Follow { user: user() }),
            "unfollow" => Operation::Unfollow(Unfollow { user: user() }),
            "send_message" => Operation::SendMessage(SendMessage::text(user(), text(1))),
            "retire_blob" => Operation::RetireBlob(RetireBlob { key: text(0) }),
            "sweep" => {
                let limit = args.number("limit").unwrap_or(100);
                Operation::Sweep(Sweep {
                    limit: u32::try_from(limit).unwrap(),
                })
            }
            "idempotent" => Operation::Idempotent(Idempotent {
                key: idempotency_key(args.word(0)),
                operation: Box::new(self.operation(args.word(1), &args.after(2))),
                fingerprint: None,
            }),
            "fingerprinted" => Operation::Idempotent(Idempotent {
                key: idempotency_key(args.word(0)),
                operation: Box::new(self.operation(args.word(2), &args.after(3))),
                fingerprint: Some(args.word(1).parse().expect("a number")),
            }),
            "with_link" => Operation::WithLink(model::privacy::WithLink {
                link: args.word(0).parse().expect("a number"),
                operation: Box::new(self.operation(args.word(1), &args.after(2))),
            }),
            "import" => Operation::Import(Import {
                records: vec![old_record(args)],
            }),
            _ => self.account_operation(word, args),
        }
    }

    fn login(&self, args: &Args) -> Login {
        let Register {
            password_hash,
            token,
            ..
        } = register(args, "login");
        Login {
            user: self.user(args.word(0)),
            verified_hash: password_hash,
            rehashed: args.option("rehashed").map(str::to_owned),
            token,
            user_agent: "app".to_owned(),
            proof: Proof::Password,
            code: None,
        }
    }

    fn account_operation(&self, word: &str, args: &Args) -> Operation {
        let option = |name| args.option(name).map(str::to_owned);
        let verified_hash = option("hash").unwrap_or_else(|| "$old".to_owned());
        let first = args.words.first();
        let name = first.map_or("", String::as_str);
        let user = self.user(name);
        let password_hash = "$new".to_owned();
        let codes = |from: usize| args.words[from..].iter().map(|it| code(it)).collect();
        let code = || code(args.word(1));
        match word {
            "end_session" => EndSession {
                session: token_of(name).into(),
            }
            .into(),
            "edit_profile" | "edit_with_avatar" => EditProfile {
                display_name: option("display_name"),
                bio: option("bio"),
                avatar: first.map(|key| SetAvatar {
                    image: Some(blob(key, "image/jpeg")),
                }),
            }
            .into(),
            "set_avatar" => SetAvatar {
                image: first.map(|key| blob(key, "image/jpeg")),
            }
            .into(),
            "change_password" => ChangePassword {
                verified_hash,
                password_hash: name.to_owned(),
            }
            .into(),
            "set_recovery_codes" => SetRecoveryCodes {
                verified_hash,
                codes: codes(0),
            }
            .into(),
            "set_email" => SetEmail {
                verified_hash,
                pending: first.map(|it| (it.clone(), code())),
            }
            .into(),
            "verify_email" => VerifyEmail { user, code: code() }.into(),
            "issue_reset_code" => IssueResetCode {
                user,
                code: code(),
                mailed_to: option("to"),
            }
            .into(),
            "reset_password" => ResetPassword {
                user,
                code: code(),
                password_hash,
            }
            .into(),
            _ => crate::login::operation(word, args, user)
                .or_else(|| crate::federation::operation(word, args))
                .or_else(|| crate::secrets::operation(word, args.number("n").unwrap_or(0)))
                .unwrap_or_else(|| self.social_operation(word, args)),
        }
    }

    fn social_operation(&self, word: &str, args: &Args) -> Operation {
        let name = args.words.first().map_or("", String::as_str);
        let video = self.video(name);
        match word {
            "add_reply" => AddReply {
                video,
                reply_to: self.comment(args.word(1)),
                text: args.word(2).to_owned(),
            }
            .into(),
            "mark_read" => MarkRead {
                peer: self.user(name),
                up_to: args.words.get(1).and_then(|it| nth(&self.messages, it)),
            }
            .into(),
            _ => {
                let record = video::record(&self.world.memory, video).unwrap();
                let author = record.map_or(UserId(999), |it| it.author);
                let (post, comment, user, message) = self.subject(args);
                self.remix_operation(word, args, video)
                    .or_else(|| super::media::operation(word, args, video, author))
                    .or_else(|| crate::push::operation(word, args, self.user(name)))
                    .or_else(|| self.alert_operation(word, args))
                    .or_else(|| crate::upload::operation(word, args))
                    .or_else(|| crate::remote::operation(word, args, post, user))
                    .or_else(|| crate::saved::operation(word, args, video))
                    .or_else(|| crate::legacy::operation(word, args, self.user(name), video))
                    .or_else(|| crate::pins::operation(word, args, video))
                    .or_else(|| crate::comments::operation(word, args, video, comment))
                    .or_else(|| crate::messages::operation(word, args, self.user(name), message))
                    .or_else(|| crate::chat::operation(word, args, |it| self.user(it), message))
                    .or_else(|| crate::privacy::operation(word, args, self.user(name), video))
                    .or_else(|| crate::viewing::operation(word, args, video))
                    .or_else(|| crate::recall::operation(word, args, self.user(name), video))
                    .or_else(|| super::moderation::operation(word, args, self.subject(args)))
                    .or_else(|| {
                        super::deletion::operation(word, args, self.user(name), video, author)
                    })
                    .or_else(|| crate::admin::operation(word, args, self.user(name), video))
                    .or_else(|| crate::site::operation(word, args, self.user(name)))
                    .or_else(|| {
                        let shared = self.video(args.option("video").unwrap_or_default());
                        crate::notifications::operation(word, args, self.user(name), shared)
                    })
                    .unwrap_or_else(|| self.cluster_operation(word, args))
            }
        }
    }

    fn cluster_operation(&self, word: &str, args: &Args) -> Operation {
        let node_id = |text: &str| NodeId(text.parse().expect("a node id"));
        match word {
            "bootstrap" => Operation::Bootstrap(Bootstrap {
                identity: identity(),
                node: node(1),
            }),
            "create_join_token" => Operation::CreateJoinToken(CreateJoinToken {
                token: token_of(args.option("token").unwrap()),
                expires: Timestamp(args.number("expires").unwrap()),
                uses: u32::try_from(args.number("uses").unwrap_or(1)).unwrap(),
            }),
            "admit_node" => Operation::AdmitNode(AdmitNode {
                token: args.option("token").map(token_of),
                replaces: args.option("replaces").map(node_id),
                node: node(9),
            }),
            "retire_node" => Operation::RetireNode(RetireNode {
                node: node_id(args.word(0)),
            }),
            "configure" => self.world.setting(args.word(0), args.word(1)),
            "change_settings" => Operation::ChangeSettings(change_settings(args)),
            "raise_level" => Operation::RaiseLevel(RaiseLevel {
                to: match args.word(0) {
                    "latest" => model::engine::level::LATEST,
                    number => number.parse().expect("a level"),
                },
            }),
            "advance_clock" => Operation::AdvanceClock(AdvanceClock {
                to: Timestamp(args.word(0).parse().expect("a time")),
                is_ordered: args.words.iter().any(|it| it == "ordered"),
            }),
            "mark_bucket" => Operation::MarkBucket(MarkBucket {
                mark: mark(args.word(0)),
            }),
            "update_acme" => crate::acme::update(args.word(0).parse().expect("a revision")),
            "renew_node" => Operation::RenewNode(RenewNode {
                node: node_id(args.word(0)),
                renewal: renewal(args.word(1).parse().expect("a count")),
            }),
            "withdraw_join_token" => Operation::WithdrawJoinToken(WithdrawJoinToken {
                token: token_of(args.option("token").unwrap()),
            }),
            "report_traffic" => Operation::ReportTraffic(report_traffic(args)),
            "start_timeline" => Operation::StartTimeline(samples::start_timeline(
                args.word(0).parse().expect("a number"),
            )),
            "report_backup" => Operation::ReportBackup(samples::report_backup()),
            other => panic!("there is no operation `{other}`"),
        }
    }

    fn query(&self, word: &str, args: &Args) -> String {
        let view = &self.world.memory;
        let viewer = args.option("as").map(|name| self.user(name));
        let limit = usize::try_from(args.number("limit").unwrap_or(100)).unwrap();
        let user = || self.user(args.word(0));
        let after_video = args.option("after").map(|name| self.video(name));
        let after_user = args.option("after").map(|name| self.user(name));
        let place = |follower, followee| relation::place(view, follower, followee).unwrap();
        match word {
            "profile" => list(
                user::profile(view, viewer, user())
                    .unwrap()
                    .map(|it| vec![it]),
                profile,
            ),
            "account" => format!("{:?}", user::account(view, args.word(0)).unwrap()),
            "token" => format!("{:?}", token::user(view, token_of(args.word(0))).unwrap()),
            "video" => {
                let item = video::item(view, viewer, self.video(args.word(0))).unwrap();
                list(item.map(|it| vec![it]), item_line)
            }
            "published" => list(
                video::published_by(view, viewer, user(), after_video.map(|it| it.0), limit)
                    .unwrap(),
                item_line,
            ),
            "liked" => list(
                favorite::liked_by(
                    view,
                    viewer,
                    user(),
                    after_video.and_then(|it| favorite::place(view, user(), it).unwrap()),
                    limit,
                )
                .unwrap(),
                item_line,
            ),
            "feed" => {
                let bound = args.number("before").map(Timestamp);
                let newest = feed::newest(view).unwrap();
                let items = feed::before(view, viewer, bound, limit).unwrap();
                format!("newest {newest:?}\n") + &list(Some(items), item_line)
            }
            "comments" => self.comments(args, viewer, limit),
            "top" => self.top_comments(args, viewer),
            "following" => {
                let after = after_user.and_then(|it| place(user(), it));
                let page = relation::following(view, viewer, user(), after, limit);
                list(page.unwrap(), profile)
            }
            "followers" => {
                let after = after_user.and_then(|it| place(it, user()));
                let page = relation::followers(view, viewer, user(), after, limit);
                list(page.unwrap(), profile)
            }
            "friends" => {
                let viewer = viewer.unwrap_or_else(user);
                list(
                    relation::friends(view, viewer, user(), limit).unwrap(),
                    |it| {
                        let sent = if it.is_sent { "sent" } else { "received" };
                        let text = it.message.as_ref().map_or("", |it| &it.text);
                        format!("{} {text:?} {sent}", it.profile.name)
                    },
                )
            }
            "chat" => self.chat(args, limit),
            "messages" => crate::chat::messages(view, user(), self.user(args.word(1))),
            "inbox" => crate::chat::inbox(view, user()),
            _ => self.cluster_query(word, args),
        }
    }

    fn cluster_query(&self, word: &str, args: &Args) -> String {
        let view = &self.world.memory;
        match word {
            "sessions" => list(
                token::sessions(view, self.user(args.word(0)), None, 9).ok(),
                |it| format!("{it:?}"),
            ),
            "notifications" => crate::notifications::query(view, self.user(args.word(0))),
            "alerts" => self.alerts(self.user(args.word(0))),
            "bucket" => self.bucket(),
            "kept" => crate::moderation::holds::kept(view, self.user(args.word(0))),
            "cluster" => self.cluster(),
            "join_tokens" => list(cluster::join_tokens(view).ok(), |it| format!("{it:?}")),
            "traffic" => self.traffic(args),
            other => panic!("there is no query `{other}`"),
        }
    }

    fn chat(&self, args: &Args, limit: usize) -> String {
        let part = match args.number("after") {
            None => Part::Latest,
            Some(time) => Part::After {
                time: Timestamp(time),
                includes_own: args.option("own") == Some("yes"),
            },
        };
        let me = self.user(args.word(0));
        let peer = self.user(args.word(1));
        let messages = chat::between(&self.world.memory, me, peer, part, limit).unwrap();
        list(messages, |it| {
            format!(
                "{:?} {:?} -> {:?} {:?} at {}",
                it.id, it.from, it.to, it.text, it.created.0
            )
        })
    }

    fn traffic(&self, args: &Args) -> String {
        let first = args.word(0).parse().expect("an hour");
        let summary = traffic::since(&self.world.memory, first).unwrap();
        format!("{:?}\n{:?}", summary.hours, summary.traffic)
    }

    fn bucket(&self) -> String {
        let known = bucket::known(&self.world.memory).unwrap();
        format!("{} marks", known.marks.len())
    }

    fn cluster(&self) -> String {
        let view = &self.world.memory;
        let mut out = String::new();
        let identity = cluster::identity(view)
            .unwrap()
            .map(|identity| identity.cluster_id);
        write!(out, "{identity:?}\n{:?}", cluster::settings(view).unwrap()).unwrap();
        for (id, node) in cluster::nodes(view).unwrap() {
            let retired = if node.is_retired { " retired" } else { "" };
            let by = node
                .replaced_by
                .map_or_else(String::new, |by| format!(", replaced by {by}"));
            write!(out, "\n  node {id}{retired}{by}").unwrap();
        }
        for change in cluster::history(view, 10).unwrap() {
            write!(out, "\n  {change:?}").unwrap();
        }
        out
    }
}

fn register(args: &Args, word: &str) -> Register {
    Register {
        name: args.word(0).to_owned(),
        password_hash: args.option("hash").unwrap_or("$old").to_owned(),
        token: token_of(args.option("token").unwrap_or_else(|| args.word(0))),
        user_agent: "app".to_owned(),
        recovery_codes: args.words[1..].iter().map(|it| code(it)).collect(),
        invitation: args.option("invite").map(code),
        forms: NameForms {
            own: Vec::from_iter(args.number("form")),
            conflicting: Vec::from_iter(args.number("form")),
        },
        identity: None,
        follows_inviter: word == "register_following",
    }
}

/// Codes have labels of two characters.
fn code(label: &str) -> CodeHash {
    CodeHash(token_of(label).0)
}

/// Names and values in turn; `seen=` holds for all of them.
fn change_settings(args: &Args) -> ChangeSettings {
    let text = |name: &str| args.option(name).unwrap_or_default().to_owned();
    let edits = args.words.chunks(2).map(|pair| SettingEdit {
        name: pair[0].clone(),
        value: pair[1].clone(),
        seen: args.number("seen").unwrap_or(0),
    });
    ChangeSettings {
        edits: edits.collect(),
        author: text("author"),
        reason: text("reason"),
    }
}

/// Reads `NOUN OLD-ID … time=N`, with the ids of the other system.
fn old_record(args: &Args) -> OldRecord {
    let id = |index: usize| args.word(index).parse().expect("an old id");
    let text = |index: usize| args.word(index).to_owned();
    let time = || Timestamp(args.number("time").expect("a time"));
    match args.word(0) {
        "user" => OldRecord::User(OldUser {
            old: id(1),
            name: text(2),
            password_hash: "$old".to_owned(),
            registered: time(),
        }),
        "video" => {
            let video = OldVideo {
                old: id(1),
                author: id(2),
                title: text(3),
                video: blob(&(text(3) + ".mp4"), "video/mp4"),
                cover: blob(&(text(3) + ".jpg"), "image/jpeg"),
                published: time(),
            };
            match args.option("need") {
                Some(_) => OldRecord::ExaminedVideo(video, super::media::file_properties(args)),
                None => OldRecord::Video(video),
            }
        }
        "comment" => OldRecord::Comment(OldComment {
            old: id(1),
            video: id(2),
            author: id(3),
            text: text(4),
            created: time(),
        }),
        "message" => OldRecord::Message(OldMessage {
            old: id(1),
            from: id(2),
            to: id(3),
            text: text(4),
            created: time(),
        }),
        "like" => OldRecord::Like {
            user: id(1),
            video: id(2),
        },
        "follow" => OldRecord::Follow {
            follower: id(1),
            followee: id(2),
        },
        other => panic!("nothing imports a `{other}`"),
    }
}

fn mark(number: &str) -> Mark {
    Mark([number.parse().expect("a number"); 16])
}

fn nth<T: Copy>(all: &[T], name: &str) -> Option<T> {
    let number: usize = name.get(1..)?.parse().ok()?;
    all.get(number.checked_sub(1)?).copied()
}

pub(super) fn list<T>(
    items: Option<impl std::ops::Deref<Target = [T]>>,
    line: impl Fn(&T) -> String,
) -> String {
    match items {
        None => "there is none".to_owned(),
        Some(items) if items.is_empty() => "nothing".to_owned(),
        Some(items) => {
            let lines: Vec<_> = items
                .iter()
                .map(|item| format!("  {}", line(item)))
                .collect();
            lines.join("\n")
        }
    }
}

/// Reads `report_traffic HOUR node=1 part=7 Jinan=3 unknown=2`.
fn report_traffic(args: &Args) -> ReportTraffic {
    let number = |name: &str| args.number(name).unwrap_or(0);
    let place = |city: &str| Place {
        city: city.to_owned(),
        ..Place::default()
    };
    let cities = ["Jinan", "Lyon"].map(|city| (place(city), number(city)));
    let places = cities.into_iter().filter(|(_, count)| *count > 0);
    let mut traffic = Traffic {
        unknown: number("unknown"),
        places: places.collect(),
        ..Traffic::default()
    };
    traffic.total = traffic.recount();
    ReportTraffic {
        hour: args.word(0).parse().expect("an hour"),
        node: NodeId(number("node")),
        part: number("part"),
        traffic,
    }
}

fn profile(it: &Profile) -> String {
    let follow = if it.is_follow {
        ", followed by the viewer"
    } else {
        ""
    };
    format!(
        "{} follows {}, followed by {}, likes {}, liked {}, works {}{follow}",
        it.name,
        it.follow_count,
        it.follower_count,
        it.favorite_count,
        it.total_favorited,
        it.work_count
    )
}

fn item_line(it: &VideoItem) -> String {
    let favorite = if it.is_favorite {
        ", liked by the viewer"
    } else {
        ""
    };
    let follow = if it.author.is_follow {
        ", author followed"
    } else {
        ""
    };
    format!(
        "{:?} {:?} by {} at {}, likes {}, comments {}{favorite}{follow}",
        it.id, it.title, it.author.name, it.published.0, it.favorite_count, it.comment_count
    )
}
