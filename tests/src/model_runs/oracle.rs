//! The reference model: a second, naive implementation of the state machine's rules, without keys,
//! indexes or counters. It shares only types with the model, and predicts the reply to every command.
mod abuse;
mod accounts;
mod admin;
mod alerts;
mod bars;
mod chat;
mod cluster;
mod comments;
mod dates;
mod decisions;
mod deletion;
mod details;
mod federation;
mod holds;
mod import;
mod labels;
mod login;
mod media;
mod messages;
mod moderation;
mod names;
mod pins;
mod privacy;
mod push;
mod regain;
mod remix;
mod saved;
mod secrets;
mod site;
mod social;
mod uploads;
mod viewing;

use std::collections::{BTreeMap, BTreeSet};

use model::account::api_token::Scopes;
use model::account::registration::Register;
use model::account::token::TokenHash;
use model::account::user::fold_name;
use model::engine::command::{Command, Operation, Reply, RequestId};
use model::engine::idempotency::{IdempotencyKey, Idempotent};
use model::engine::slot;
use model::error::Rejection;
use model::id::{CommentId, MessageId, UserId, VideoId};
use model::privacy::visibility::{Access, Standing};
use model::social::conversation::Folder;
use model::time::Timestamp;
use model::verify::Report;

pub(super) use holds::Possession;
pub(super) use social::set;

/// Repeats are recognised for an hour, as the contract says.
const HOUR_MS: u64 = 60 * MINUTE_MS;
const MINUTE_MS: u64 = 60 * 1000;
const DAY_MS: u64 = 24 * HOUR_MS;

#[derive(Debug)]
pub(super) struct User {
    pub(super) id: UserId,
    pub(super) name: String,
    password: String,
    pub(super) account: accounts::Account,
    pub(super) standing: Standing,
}

#[derive(Debug)]
pub(super) struct Video {
    pub(super) id: VideoId,
    pub(super) author: UserId,
    pub(super) published: Timestamp,
    pub(super) title: String,
    pub(super) file: String,
    /// The current one is the last.
    pub(super) covers: Vec<String>,
    pub(super) media: Option<model::video::media::Media>,
    pub(super) access: Access,
    /// Of `file`.
    hash: [u8; 32],
    is_barred: bool,
    arrived: Timestamp,
    pub(super) import: Option<String>,
    schedule: Option<(Timestamp, model::privacy::Sharing)>,
    is_dated: bool,
    pub(super) details: details::Details,
    remix: Option<remix::Remix>,
}

#[derive(Debug)]
pub(super) struct Comment {
    pub(super) id: CommentId,
    pub(super) video: VideoId,
    pub(super) author: UserId,
    pub(super) text: String,
    pub(super) reply_to: Option<CommentId>,
}

#[derive(Debug)]
pub(super) struct Message {
    pub(super) id: MessageId,
    pub(super) from: UserId,
    pub(super) to: UserId,
    pub(super) text: String,
    pub(super) created: Timestamp,
    pub(super) is_unread: bool,
    /// It does not announce a change of a group.
    is_ordinary: bool,
    has_content: bool,
    /// Those in whose range it is.
    pub(super) readers: Vec<UserId>,
    /// Those who could read it until they joined its group again.
    earlier_readers: Vec<UserId>,
}

/// A join token: its end, and its remaining uses.
#[derive(Clone, Copy, Debug)]
struct ValidJoinToken {
    expires: u64,
    uses: u32,
}

/// The first write with a client's own key.
#[derive(Debug)]
struct KeyedWrite {
    operation: Operation,
    reply: Reply,
    /// The key is forgotten together with this request.
    request: (Timestamp, RequestId),
}

/// The whole state, oldest objects first.
#[derive(Debug, Default)]
pub(super) struct Oracle {
    clock: u64,
    /// The feature level.
    level: u32,
    rotations: secrets::Rotations,
    /// The stamp of the last command that succeeded.
    stamped: u64,
    request_time: u64,
    remembered: BTreeMap<(Timestamp, RequestId), Reply>,
    keyed: BTreeMap<(UserId, IdempotencyKey), KeyedWrite>,
    users: Vec<User>,
    handles: BTreeMap<String, UserId>,
    opted_in: BTreeSet<UserId>,
    /// By token: its user, and when it expires.
    sessions: BTreeMap<TokenHash, (UserId, u64)>,
    /// The user agent of each session that has one.
    agents: BTreeMap<TokenHash, String>,
    /// The scopes of those sessions that are API tokens.
    scopes: BTreeMap<TokenHash, Scopes>,
    /// Whether the running command has an API token.
    is_api_token: bool,
    /// By subject: the last account of an identity, and whether its suspension holds the identity.
    identities: BTreeMap<String, (UserId, bool)>,
    join_tokens: BTreeMap<TokenHash, ValidJoinToken>,
    videos: Vec<Video>,
    comments: Vec<Comment>,
    /// All comments that ever were: a page may end at any of them.
    ever: Vec<(VideoId, CommentId)>,
    messages: Vec<Message>,
    pub(super) groups: BTreeMap<UserId, chat::Group>,
    /// By user and peer.
    pub(super) muted_chats: Vec<(UserId, UserId)>,
    /// The model's last sequence number, from which the id of a group derives. The oracle does not predict it.
    pub(super) sequence: u64,
    likes: Vec<(UserId, VideoId)>,
    follows: Vec<(UserId, UserId)>,
    /// By subscriber and author.
    pub(super) alerts: BTreeSet<(UserId, UserId)>,
    pub(super) relations: privacy::Relations,
    pub(super) bookmarks: Vec<(UserId, VideoId)>,
    /// Each with the number of videos at its time. User 0 stands for a schedule that has published the video.
    pub(super) reposts: Vec<(UserId, VideoId, usize)>,
    pub(super) comment_likes: Vec<(UserId, VideoId, CommentId)>,
    pub(super) pins: Vec<(VideoId, CommentId)>,
    /// Of all users, latest pin last. It includes videos that were deleted since.
    pinned_videos: Vec<VideoId>,
    /// By user and peer.
    folders: BTreeMap<(UserId, UserId), Folder>,
    /// The link of the running command.
    link: Option<u64>,
    /// Whether the running command is an import, which is exempt from quotas and review.
    is_import: bool,
    /// The only user who is ever imported.
    imported: Option<UserId>,
    imported_videos: BTreeSet<u64>,
    pub(super) purges: BTreeSet<model::privacy::purge::PurgeId>,
    pub(super) legal: holds::LegalHolds,
    pub(super) site: site::Site,
    used: BTreeSet<String>,
    retired: BTreeSet<String>,
    pub(super) uploads: BTreeMap<(UserId, u64), uploads::Upload>,
    processing: media::Processing,
    batches: viewing::Batches,
    moderation: moderation::Moderation,
    /// By id, counted from 1: is it retired?
    members: Vec<bool>,
    is_bootstrapped: bool,
    settings: BTreeMap<String, String>,
    /// By setting: the number of its last change.
    revisions: BTreeMap<String, u64>,
}

type Expected = Result<Reply, Rejection>;

impl Oracle {
    /// Returns whether this request was applied before.
    pub(super) fn remembers(&self, command: &Command) -> bool {
        let key = (command.issued, command.request);
        self.remembered.contains_key(&key)
    }

    /// Returns whether the command's idempotency key was used before.
    pub(super) fn remembers_key(&self, command: &Command) -> bool {
        let session = command.actor.and_then(|token| self.sessions.get(&token));
        match (&command.operation, session) {
            (Operation::Idempotent(it), Some((user, _))) => {
                self.keyed.contains_key(&(*user, it.key))
            }
            _ => false,
        }
    }

    /// Returns the totals that a recount must report.
    pub(super) fn report(&self) -> Report {
        Report {
            users: self.users.len() as u64,
            videos: self.videos.len() as u64,
            comments: self.comments.len() as u64,
            follows: self.follows.len() as u64,
            favorites: self.likes.len() as u64,
            messages: self.messages.len() as u64,
            ..Report::default()
        }
    }

    /// Applies a command. Returns the reply that the model must give.
    pub(super) fn apply(&mut self, command: &Command) -> Reply {
        let key = (command.issued, command.request);
        if let Some(reply) = self.remembered.get(&key) {
            return reply.clone();
        }
        let expired = Reply::Rejected(Rejection::RequestExpired);
        let issued = command.issued.0;
        if issued + HOUR_MS < self.request_time {
            return expired;
        }
        let now = self.clock.max(command.stamp.0);
        let request_time = if self.level == 0 {
            now
        } else {
            self.request_time + command.stamp.0.saturating_sub(self.stamped).min(MINUTE_MS)
        };
        let is_off = issued + HOUR_MS < request_time || request_time + HOUR_MS < issued;
        let is_early = self.level < command.operation.level();
        let reply = if is_early {
            Reply::Rejected(Rejection::LevelTooLow {
                needed: command.operation.level(),
            })
        } else if is_off {
            expired
        } else {
            let standings = self.users.iter().map(|it| (it.id, it.standing)).collect();
            let follows = self.follows.clone();
            match self.act(command, now, request_time) {
                Ok(reply) => {
                    self.follow_follows(&follows);
                    self.follow_standings(standings);
                    self.follow_sources();
                    self.follow_identities();
                    self.follow_files();
                    self.clock = self.clock.max(now);
                    self.stamped = command.stamp.0;
                    self.request_time = request_time;
                    reply
                }
                Err(no) => Reply::Rejected(no),
            }
        };
        self.remembered.insert(key, reply.clone());
        reply
    }

    fn act(&mut self, command: &Command, now: u64, request_time: u64) -> Expected {
        let stamp = command.stamp;
        self.site.now = now;
        self.scopes
            .retain(|token, _| self.sessions.contains_key(token));
        self.is_api_token = command
            .actor
            .is_some_and(|it| self.scopes.contains_key(&it));
        let actor = self.actor(command.actor, now);
        match &command.operation {
            Operation::Logout(it) => Ok(self.log_out(actor?, command, it.everywhere)),
            Operation::Like(it) => self.like(actor?, it.video, true),
            Operation::Unlike(it) => self.like(actor?, it.video, false),
            Operation::AddComment(it) => {
                let comment = self.add_comment(actor?, it.video, &it.text, None, stamp)?;
                Ok(Reply::Commented { comment })
            }
            Operation::AddReply(it) => self.add_reply(actor?, it, stamp),
            Operation::MarkRead(it) => self.mark_read(actor?, it),
            Operation::DeleteComment(it) => self.delete_comment(actor?, it),
            Operation::Follow(it) => self.follow(actor?, it.user),
            Operation::Unfollow(it) => {
                actor.and_then(|me| self.unfollow(me, it.user, (me, it.user)))
            }
            Operation::SendMessage(it) => {
                if let Some(video) = it.video {
                    self.usable(actor.clone()?, video)?;
                }
                self.send(actor?, it, stamp)
            }
            Operation::DeleteMessage(it) => self.delete_message(actor?, it),
            Operation::ResolveMessageRequest(it) => self.resolve_request(actor?, it),
            Operation::SetSaved(it) => self.set_saved(actor?, it),
            Operation::PinVideo(it) => self.pin_video(actor?, it),
            Operation::LikeComment(it) => self.like_comment(actor?, it),
            Operation::EditComment(it) => self.edit_comment(actor?, it),
            Operation::PinComment(it) => self.pin_comment(actor?, it),
            Operation::RankComments(_) => Ok(Reply::Done),
            Operation::ExtendSessions(it) => Ok(self.extend_sessions(&it.tokens, now)),
            Operation::ChangeName(it) => self.change_name(actor?, it, now),
            Operation::LimitReach(_)
            | Operation::SetLanguage(_)
            | Operation::MuteWords(_)
            | Operation::ReadNotifications(_)
            | Operation::SetNotifications(_) => actor.map(|_| Reply::Done),
            Operation::Administer(it) => self.administer(it, actor?, (now, request_time)),
            Operation::Import(it) => Ok(self.import(it, stamp)),
            Operation::RetireBlob(it) => Ok(self.retire(&it.key)),
            Operation::Sweep(it) => Ok(self.sweep(it.limit, now, request_time)),
            Operation::Idempotent(it) => self.act_once(command, it, actor?, now, request_time),
            other => self
                .act_on_media(other, &actor, (now, request_time))
                .or_else(|| self.act_on_details(other, &actor, request_time))
                .or_else(|| self.act_on_remixes(other, &actor, now))
                .or_else(|| self.act_on_chat(other, &actor, stamp))
                .or_else(|| self.act_on_alerts(other, &actor))
                .or_else(|| push::act(other, &actor))
                .or_else(|| self.act_on_uploads(command, now, request_time))
                .or_else(|| self.act_on_privacy(command, now, request_time))
                .or_else(|| self.act_on_views(command, now, request_time))
                .or_else(|| self.act_on_moderation(other, &actor, (stamp, now)))
                .or_else(|| self.act_on_login(command, now, request_time))
                .or_else(|| self.act_on_site(command, now))
                .or_else(|| self.act_on_secrets(command, now))
                .or_else(|| self.act_on_federation(other, &actor))
                .or_else(|| self.act_on_deletion(other, &actor, now))
                .unwrap_or_else(|| self.act_on_account(other, command.actor, actor, now)),
        }
    }

    fn log_out(&mut self, user: UserId, command: &Command, everywhere: bool) -> Reply {
        let own = command.actor;
        self.sessions
            .retain(|token, (whose, _)| *whose != user || (!everywhere && Some(*token) != own));
        Reply::Done
    }

    fn act_once(
        &mut self,
        command: &Command,
        it: &Idempotent,
        user: UserId,
        now: u64,
        request_time: u64,
    ) -> Expected {
        let key = (user, it.key);
        if let Some(first) = self.keyed.get(&key) {
            let is_repeat = is_same(&first.operation, &it.operation);
            let reply = is_repeat.then(|| first.reply.clone());
            return reply.ok_or(Rejection::KeyReused);
        }
        let operation = Operation::clone(&it.operation);
        let inner = Command {
            operation: operation.clone(),
            ..command.clone()
        };
        let reply = self.act(&inner, now, request_time)?;
        let first = KeyedWrite {
            operation,
            reply: reply.clone(),
            request: (command.issued, command.request),
        };
        self.keyed.insert(key, first);
        Ok(reply)
    }

    fn actor(&self, token: Option<TokenHash>, now: u64) -> Result<UserId, Rejection> {
        let session = token.and_then(|token| self.sessions.get(&token));
        let valid = session.filter(|(_, expires)| *expires > now);
        valid.map(|(user, _)| *user).ok_or(Rejection::InvalidToken)
    }

    fn is_token_free(&self, token: TokenHash) -> Result<(), Rejection> {
        if self.sessions.contains_key(&token) || self.join_tokens.contains_key(&token) {
            return Err(Rejection::InvalidToken);
        }
        Ok(())
    }

    fn grant(&mut self, user: UserId, token: TokenHash, agent: &str, now: u64) {
        let days = self.settings.get("token.lifetime_days");
        let days = days.map_or(90, |days| days.parse().unwrap_or(0));
        self.agents.insert(token, agent.to_owned());
        self.sessions.insert(token, (user, now + days * DAY_MS));
    }

    fn add_user(
        &mut self,
        name: &str,
        password: &str,
        token: Option<TokenHash>,
    ) -> Result<UserId, Rejection> {
        let folded = fold_name(name);
        if self.was_name(&folded) || self.handles.contains_key(&folded) {
            return Err(Rejection::NameTaken);
        }
        token.map_or(Ok(()), |token| self.is_token_free(token))?;
        let id = UserId(numbered(self.users.len() + 1, slot::of_name(&folded)));
        self.users.push(User {
            id,
            name: name.to_owned(),
            password: password.to_owned(),
            account: accounts::Account::default(),
            standing: Standing::default(),
        });
        Ok(id)
    }

    fn register(&mut self, it: &Register, now: u64) -> Expected {
        let id = self.add_user(&it.name, &it.password_hash, Some(it.token))?;
        self.user(id)?.account.codes.clone_from(&it.recovery_codes);
        self.grant(id, it.token, &it.user_agent, now);
        Ok(Reply::Registered { user: id })
    }

    /// Expired requests first, then tokens of both kinds; oldest first.
    fn sweep(&mut self, limit: u32, now: u64, request_time: u64) -> Reply {
        self.end_suspensions(now);
        self.queue_empty_groups(now);
        self.uploads.retain(|_, it| it.expires > now);
        let limit = limit as usize;
        let due = self.remembered.keys();
        let due: Vec<_> = due
            .filter(|(issued, _)| issued.0 + HOUR_MS < request_time)
            .take(limit)
            .copied()
            .collect();
        for key in &due {
            self.remembered.remove(key);
        }
        self.keyed.retain(|_, first| !due.contains(&first.request));
        let sessions = self.sessions.iter().map(|(token, it)| (it.1, *token));
        let join_tokens = self
            .join_tokens
            .iter()
            .map(|(token, it)| (it.expires, *token));
        let mut expired: Vec<_> = sessions.chain(join_tokens).collect();
        expired.retain(|(expires, _)| *expires <= now);
        expired.sort_unstable();
        expired.truncate(limit - due.len());
        for (_, token) in &expired {
            self.sessions.remove(token);
            self.join_tokens.remove(token);
        }
        Reply::Swept {
            removed: (due.len() + expired.len()) as u64,
        }
    }

    /// The time that an entry node gives a request; `None` in a new cluster.
    pub(super) fn request_time(&self) -> Option<u64> {
        (self.level > 0).then_some(self.request_time)
    }

    pub(super) fn level(&self) -> u32 {
        self.level
    }

    pub(super) fn users(&self) -> &[User] {
        &self.users
    }

    pub(super) fn user_ids(&self) -> Vec<UserId> {
        self.users.iter().map(|user| user.id).collect()
    }

    pub(super) fn password_of(&self, user: UserId) -> Option<String> {
        let user = self.users.iter().find(|it| it.id == user)?;
        Some(user.password.clone())
    }

    pub(super) fn user_of(&self, token: TokenHash) -> Option<UserId> {
        self.sessions.get(&token).map(|(user, _)| *user)
    }

    pub(super) fn tokens(&self) -> Vec<TokenHash> {
        self.sessions.keys().copied().collect()
    }
}

/// Returns whether the client has sent the same request. Each upload of a video gets new names and a new cover.
fn is_same(one: &Operation, other: &Operation) -> bool {
    let upload = |operation: &Operation| match operation {
        Operation::Publish(it) if !it.is_current && it.upload.is_none() => {
            Some((it.title.clone(), it.video.sha256))
        }
        _ => None,
    };
    match (one, other) {
        _ if upload(one).is_some() => upload(one) == upload(other),
        (Operation::EditVideo(one), Operation::EditVideo(other)) => {
            let mut one = one.clone();
            one.sharing.link = other.sharing.link;
            one == *other
        }
        (Operation::CreateUpload(one), Operation::CreateUpload(other)) => {
            one.length == other.length
        }
        (Operation::SetAvatar(one), Operation::SetAvatar(other)) => {
            one.image.as_ref().map(|it| it.sha256) == other.image.as_ref().map(|it| it.sha256)
        }
        _ => one == other,
    }
}

/// The id of an object with this number, counted from 1.
fn numbered(count: usize, slot: u64) -> u64 {
    (count as u64) << 10 | slot
}
