//! Chooses the next command: any operation, mostly about the same few objects, sometimes an earlier
//! request again. Clocks jump and disagree.
mod chat;
mod dates;
mod deletion;
mod federation;
mod login;
mod media;
mod moderation;
mod privacy;
mod push;
mod remix;
mod secrets;
mod site;
mod social;
mod uploads;

use harness::rng::Rng;
use model::account::login::Proof;
use model::account::profile::{EditProfile, SetAvatar};
use model::account::registration::{NameForms, Register};
use model::account::rename::ChangeName;
use model::account::token::{EndSession, TokenHash};
use model::account::user::{Login, Logout};
use model::account::{
    ChangePassword, CodeHash, IssueResetCode, ResetPassword, SetEmail, SetRecoveryCodes,
    VerifyEmail,
};
use model::cluster::setting::{ChangeSettings, SettingEdit};
use model::cluster::{
    AdmitNode, Bootstrap, CreateJoinToken, Identity, NodeInfo, RenewNode, Renewal, RetireNode,
    WithdrawJoinToken,
};
use model::engine::command::{Command, Operation, RequestId};
use model::engine::idempotency::{IdempotencyKey, Idempotent, fingerprint};
use model::engine::level;
use model::engine::sweep::{RetireBlob, Sweep};
use model::id::{CommentId, NodeId, UserId, VideoId};
use model::social::comment::{AddComment, AddReply, DeleteComment};
use model::social::conversation::MarkRead;
use model::social::favorite::{Like, Unlike};
use model::social::message::SendMessage;
use model::social::relation::{Follow, Unfollow};
use model::time::{AdvanceClock, Timestamp};
use model::video::{BlobRef, Publish};

use super::oracle::Oracle;

/// A few names, some equal after folding.
const NAMES: [&str; 9] = [
    "alice",
    "Alice",
    "bob",
    "carol",
    "ＣＡＲＯＬ",
    "dora",
    "straße",
    "STRASSE",
    "李雷",
];
const MINUTE_MS: u64 = 60 * 1000;
const DAY_MS: u64 = 24 * 60 * MINUTE_MS;

/// Time, clocks and earlier requests.
pub(super) struct Steps {
    now: u64,
    /// How far the leader's clock is ahead of `now`.
    skew: i64,
    requests: u64,
    tokens: u64,
    blobs: u64,
    sent: Vec<Command>,
}

impl Steps {
    pub(super) fn new(rng: &mut Rng) -> Self {
        Self {
            now: 1_700_000_000_000 + rng.below(DAY_MS),
            skew: 0,
            requests: 0,
            tokens: 0,
            blobs: 0,
            sent: Vec::new(),
        }
    }

    pub(super) fn next(&mut self, rng: &mut Rng, oracle: &Oracle) -> Command {
        self.pass_time(rng);
        let stamp = Timestamp(self.now.saturating_add_signed(self.skew));
        if !self.sent.is_empty() && rng.in_thousand(140) {
            return self.repeat(rng, oracle, stamp);
        }
        let actor = self.actor(rng, oracle);
        let me = actor.and_then(|token| oracle.user_of(token));
        let me = me.unwrap_or(UserId(1));
        let mut operation = self.any_operation(rng, oracle, me);
        if oracle.level() == level::UNSET {
            // Some histories start at the previous level, and upgrade with existing data.
            let levels = [level::PREVIOUS, level::LATEST];
            operation = level::raise(levels[rng.index(levels.len())]);
        } else if rng.in_thousand(2) {
            operation = level::raise(level::LATEST);
        } else if rng.in_thousand(70) {
            operation = deletion::operation(rng, oracle, me);
        } else if rng.in_thousand(200) {
            operation = self.with_key(rng, operation);
        }
        let command = Command {
            request: self.request(),
            issued: self.issued(rng, oracle),
            stamp,
            actor,
            operation,
        };
        self.sent.push(command.clone());
        command
    }

    /// `me` is the actor.
    fn any_operation(&mut self, rng: &mut Rng, oracle: &Oracle, me: UserId) -> Operation {
        if rng.in_thousand(150) {
            self.privacy_operation(rng, oracle, me)
        } else if !oracle.join_tokens().is_empty() && rng.in_thousand(150) {
            // Few histories have a join token, and it expires soon.
            self.cluster_operation(rng, oracle)
        } else if rng.in_thousand(70) {
            self.dated_operation(rng, oracle, me)
        } else if rng.in_thousand(70) {
            self.remix_operation(rng, oracle, me)
        } else if rng.in_thousand(60) {
            federation::operation(rng, oracle)
        } else if rng.in_thousand(40) {
            let video = video(rng, oracle);
            oracle.views_operation(rng, video)
        } else if rng.in_thousand(60) {
            self.login_operation(rng, oracle, me)
        } else if rng.in_thousand(170) {
            self.moderation_operation(rng, oracle)
        } else if rng.in_thousand(100) {
            self.site_operation(rng, oracle)
        } else if rng.in_thousand(50) {
            let to = user(rng, oracle);
            let video = video(rng, oracle);
            super::notifications::operation(rng, to, video)
        } else if rng.in_thousand(120) {
            super::alerts::operation(rng, oracle, me)
        } else if rng.in_thousand(120) {
            let others = (user(rng, oracle), video(rng, oracle));
            social::operation(rng, oracle, me, others)
        } else if rng.in_thousand(100) {
            chat::operation(rng, oracle, me)
        } else if rng.in_thousand(40) {
            push::operation(rng, me)
        } else if rng.in_thousand(30) {
            secrets::operation(rng, oracle)
        } else if rng.in_thousand(100) {
            self.upload_operation(rng, oracle, me)
        } else if rng.in_thousand(350) {
            self.account_operation(rng, oracle, me)
        } else if rng.in_thousand(350) {
            self.media_operation(rng, oracle)
        } else {
            self.operation(rng, oracle)
        }
    }

    fn with_key(&self, rng: &mut Rng, operation: Operation) -> Operation {
        let key = rng.below(60);
        // Either form may repeat the other.
        let has_fingerprint = self.sent.len().is_multiple_of(4);
        Operation::Idempotent(Idempotent {
            key: IdempotencyKey(u128::from(key).to_be_bytes()),
            fingerprint: has_fingerprint.then(|| fingerprint(&operation)),
            operation: Box::new(operation),
        })
    }

    /// Returns an earlier command again.
    fn repeat(&mut self, rng: &mut Rng, oracle: &Oracle, stamp: Timestamp) -> Command {
        let back = if rng.in_thousand(700) {
            rng.index(self.sent.len().min(8))
        } else {
            rng.index(self.sent.len())
        };
        let mut again = self.sent[self.sent.len() - 1 - back].clone();
        again.stamp = stamp;
        if rng.in_thousand(300) {
            // The client repeats it, so its entry node makes a new request.
            again.request = self.request();
            again.issued = self.issued(rng, oracle);
            self.sent.push(again.clone());
        }
        again
    }

    fn request(&mut self) -> RequestId {
        self.requests += 1;
        RequestId(u128::from(self.requests).to_be_bytes())
    }

    fn pass_time(&mut self, rng: &mut Rng) {
        self.now += match rng.below(1000) {
            0..3 => rng.below(2 * DAY_MS),
            3..12 => 30 * MINUTE_MS + rng.below(90 * MINUTE_MS),
            12..60 => rng.below(5 * MINUTE_MS),
            60..160 => rng.below(3_000),
            _ => rng.below(30),
        };
        if rng.in_thousand(40) {
            let skew_max = if rng.in_thousand(100) {
                20 * MINUTE_MS
            } else {
                4_000
            };
            let skew = i64::try_from(rng.below(2 * skew_max)).unwrap_or(0);
            self.skew = skew - i64::try_from(skew_max).unwrap_or(0);
        }
    }

    /// The time that the entry node gives a request. Its clock may be wrong, and requests may wait.
    fn issued(&self, rng: &mut Rng, oracle: &Oracle) -> Timestamp {
        let now = oracle.request_time().unwrap_or(self.now);
        Timestamp(match rng.below(1000) {
            0..4 => now + 2 * 60 * MINUTE_MS,
            4..24 => now - 50 * MINUTE_MS - rng.below(20 * MINUTE_MS),
            24..324 => now - rng.below(2_500),
            _ => now,
        })
    }

    fn actor(&mut self, rng: &mut Rng, oracle: &Oracle) -> Option<TokenHash> {
        match rng.below(100) {
            0 => None,
            1 => Some(self.token()),
            _ => rng.choose(&oracle.tokens()).copied(),
        }
    }

    fn token(&mut self) -> TokenHash {
        self.tokens += 1;
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&self.tokens.to_le_bytes());
        TokenHash(bytes)
    }

    /// Mostly a new one.
    fn some_token(&mut self, rng: &mut Rng, oracle: &Oracle) -> TokenHash {
        match rng.choose(&oracle.tokens()) {
            Some(known) if rng.in_thousand(60) => *known,
            _ => self.token(),
        }
    }

    fn operation(&mut self, rng: &mut Rng, oracle: &Oracle) -> Operation {
        let user = user(rng, oracle);
        let video = video(rng, oracle);
        match rng.below(100) {
            0..8 => self.register(rng, oracle).into(),
            8..11 => self.login(rng, oracle).into(),
            11 => Operation::Logout(Logout {
                everywhere: rng.in_thousand(200),
            }),
            12..21 => self.publish(rng).into(),
            21..36 => Operation::Like(Like { video }),
            36..44 => Operation::Unlike(Unlike { video }),
            44..54 => Operation::AddComment(AddComment {
                video,
                text: format!("{}", rng.below(1000)),
            }),
            54..60 => comment(rng, oracle).into(),
            60..74 => Operation::Follow(Follow { user }),
            74..80 => Operation::Unfollow(Unfollow { user }),
            80..91 => {
                let number = rng.below(1000);
                Operation::SendMessage(SendMessage {
                    keeps_unread: number < 300,
                    ..SendMessage::text(user, number.to_string())
                })
            }
            91 => Operation::RetireBlob(RetireBlob {
                key: self.blob(rng).key,
            }),
            92..96 => Operation::Sweep(Sweep {
                limit: [0, 1, 5, 200][rng.index(4)],
            }),
            _ => self.cluster_operation(rng, oracle),
        }
    }

    /// Removes the avatar, or sets one whose hash consists of `byte`.
    fn avatar(&mut self, rng: &mut Rng, byte: u8) -> SetAvatar {
        let image = rng.in_thousand(600).then(|| BlobRef {
            sha256: [byte; 32],
            ..self.blob(rng)
        });
        SetAvatar { image }
    }

    /// `me` is the actor. There are so few codes, addresses and images that they often match.
    fn account_operation(&mut self, rng: &mut Rng, oracle: &Oracle, me: UserId) -> Operation {
        let user = user(rng, oracle);
        let known = oracle.password_of(me).filter(|_| rng.in_thousand(900));
        let verified_hash = known.unwrap_or_default();
        let password_hash = format!("${}", rng.below(100));
        let byte = [1, 2, 3][rng.index(3)];
        let code = CodeHash([byte; 32]);
        let text = format!("{}", rng.below(1000));
        let optional = rng.in_thousand(700).then(|| text.clone());
        let address = rng.in_thousand(850).then(|| format!("{}@x", rng.below(2)));
        match rng.below(35) {
            32.. => change_name(rng, verified_hash),
            0 => Register {
                user_agent: text,
                recovery_codes: vec![code],
                ..self.register(rng, oracle)
            }
            .into(),
            1..4 => Login {
                user_agent: text,
                ..self.login(rng, oracle)
            }
            .into(),
            4 => {
                let token = rng.choose(&oracle.tokens()).copied();
                let session = token.unwrap_or_else(|| self.token()).into();
                EndSession { session }.into()
            }
            5 => EditProfile {
                display_name: optional,
                bio: address,
                avatar: rng.in_thousand(400).then(|| self.avatar(rng, byte)),
            }
            .into(),
            6 => self.avatar(rng, byte).into(),
            7 => ChangePassword {
                verified_hash,
                password_hash,
            }
            .into(),
            8 => SetRecoveryCodes {
                verified_hash,
                codes: vec![code; rng.index(3)],
            }
            .into(),
            9..13 => SetEmail {
                verified_hash,
                pending: address.map(|it| (it, code)),
            }
            .into(),
            13..17 => VerifyEmail { user, code }.into(),
            17..21 => IssueResetCode {
                user,
                code,
                mailed_to: address,
            }
            .into(),
            21..23 => ResetPassword {
                user,
                code,
                password_hash,
            }
            .into(),
            _ => social_operation(rng, oracle, me),
        }
    }

    fn register(&mut self, rng: &mut Rng, oracle: &Oracle) -> Register {
        Register::new(
            NAMES[rng.index(NAMES.len())].to_owned(),
            "$0".to_owned(),
            self.some_token(rng, oracle),
        )
    }

    fn login(&mut self, rng: &mut Rng, oracle: &Oracle) -> Login {
        let user = user(rng, oracle);
        let known = oracle.password_of(user).unwrap_or_default();
        Login {
            user,
            verified_hash: if rng.in_thousand(850) {
                known
            } else {
                "$old".to_owned()
            },
            rehashed: rng.in_thousand(300).then(|| format!("${}", rng.below(100))),
            token: self.some_token(rng, oracle),
            user_agent: String::new(),
            proof: Proof::Password,
            code: None,
        }
    }

    fn publish(&mut self, rng: &mut Rng) -> Publish {
        let mut video = self.blob(rng);
        let mut cover = self.blob(rng);
        // A node never gives both files the same key.
        if cover.key == video.key {
            cover.key.push('c');
        }
        // Some uploads are copies, so that barred files occur.
        video.sha256[0] = 1 + rng.below(16).to_le_bytes()[0];
        let title = format!("{}", rng.below(1000));
        Publish {
            title,
            video,
            cover,
            ..Publish::default()
        }
    }

    /// Mostly a new one.
    fn blob(&mut self, rng: &mut Rng) -> BlobRef {
        let number = if self.blobs > 0 && rng.in_thousand(80) {
            rng.below(self.blobs)
        } else {
            self.blobs += 1;
            self.blobs
        };
        BlobRef {
            key: format!("v/{number}"),
            bytes: number,
            sha256: [0; 32],
            content_type: "video/mp4".to_owned(),
        }
    }

    fn cluster_operation(&mut self, rng: &mut Rng, oracle: &Oracle) -> Operation {
        let node = || NodeInfo {
            incarnation: [1; 16],
            zone: String::new(),
        };
        // Most of these operations need a member, so the first of them usually creates one.
        let is_first = oracle.nodes() == 0 && rng.in_thousand(700);
        match if is_first { 0 } else { rng.below(10) } {
            6 => level::raise([level::PREVIOUS, level::LATEST][usize::from(rng.in_thousand(250))]),
            8 => Operation::RenewNode(RenewNode {
                node: NodeId(rng.below(oracle.nodes() + 2)),
                renewal: Renewal {
                    count: rng.below(4),
                    key: [1; 32],
                },
            }),
            9 => Operation::WithdrawJoinToken(WithdrawJoinToken {
                token: rng
                    .choose(&oracle.join_tokens())
                    .copied()
                    .unwrap_or_else(|| self.token()),
            }),
            7 => Operation::AdvanceClock(AdvanceClock {
                to: Timestamp(self.now + rng.below(8 * DAY_MS)),
                is_ordered: rng.in_thousand(100),
            }),
            0 => Operation::Bootstrap(Bootstrap {
                identity: Identity {
                    cluster_id: "c".to_owned(),
                    epoch: 1,
                    position_key: [2; 32],
                    ca_certificate: Vec::new(),
                    sealed_ca_key: Vec::new(),
                },
                node: node(),
            }),
            1 => Operation::CreateJoinToken(CreateJoinToken {
                token: self.some_token(rng, oracle),
                expires: Timestamp(self.now - MINUTE_MS + rng.below(120 * MINUTE_MS)),
                uses: u32::try_from(rng.below(4)).unwrap_or(1),
            }),
            2 => Operation::AdmitNode(AdmitNode {
                token: rng.choose(&oracle.join_tokens()).copied(),
                replaces: rng
                    .in_thousand(400)
                    .then(|| NodeId(rng.below(oracle.nodes() + 2))),
                node: node(),
            }),
            3 => Operation::RetireNode(RetireNode {
                node: NodeId(rng.below(oracle.nodes() + 2)),
            }),
            _ => {
                let (name, value) = [
                    ("chat.friends_only", "true"),
                    ("chat.friends_only", " false"),
                    ("chat.friends_only", "no"),
                    ("token.lifetime_days", "1"),
                    ("token.lifetime_days", "30"),
                    ("cluster.voters", "5"),
                    ("no.such", "1"),
                ][rng.index(7)];
                change_setting(rng, oracle, name, value)
            }
        }
    }
}

fn social_operation(rng: &mut Rng, oracle: &Oracle, me: UserId) -> Operation {
    let text = format!("{}", rng.below(1000));
    match rng.below(9) {
        0..5 => {
            let DeleteComment {
                video,
                comment: reply_to,
            } = comment(rng, oracle);
            AddReply {
                video,
                reply_to,
                text,
            }
            .into()
        }
        5 => {
            let video = video(rng, oracle);
            let title = rng.in_thousand(800).then_some(text);
            model::video::EditVideo::title(video, title).into()
        }
        _ => {
            let peer = user(rng, oracle);
            let last = rng.choose(&oracle.between(me, peer)).map(|it| it.id);
            let up_to = last.filter(|_| rng.in_thousand(700));
            MarkRead { peer, up_to }.into()
        }
    }
}

/// Sometimes the author has not seen the latest value, and sometimes the default comes back.
fn change_setting(rng: &mut Rng, oracle: &Oracle, name: &str, value: &str) -> Operation {
    let value = if rng.in_thousand(250) { "" } else { value };
    let edit = SettingEdit {
        name: name.to_owned(),
        value: value.to_owned(),
        seen: oracle.revision(name) + u64::from(rng.in_thousand(100)),
    };
    Operation::ChangeSettings(ChangeSettings {
        edits: vec![edit],
        author: "anna".to_owned(),
        reason: String::new(),
    })
}

/// Mostly an existing one.
fn user(rng: &mut Rng, oracle: &Oracle) -> UserId {
    let known = rng.choose(&oracle.user_ids()).copied();
    known.filter(|_| !rng.in_thousand(20)).unwrap_or(UserId(1))
}

/// Mostly an existing one.
fn video(rng: &mut Rng, oracle: &Oracle) -> VideoId {
    let known = rng.choose(oracle.videos()).map(|video| video.id);
    known.filter(|_| !rng.in_thousand(20)).unwrap_or(VideoId(2))
}

/// Mostly an existing one.
fn comment(rng: &mut Rng, oracle: &Oracle) -> DeleteComment {
    let comment = rng.choose(oracle.comments());
    let (under, comment) = comment.map_or((VideoId(2), CommentId(3)), |it| (it.video, it.id));
    let video = if rng.in_thousand(50) {
        video(rng, oracle)
    } else {
        under
    };
    DeleteComment { video, comment }
}

fn change_name(rng: &mut Rng, verified_hash: String) -> Operation {
    // These two are also handles.
    let names = [&NAMES[..], &["a", "B"]].concat();
    Operation::ChangeName(ChangeName {
        verified_hash,
        name: names[rng.index(names.len())].to_owned(),
        forms: NameForms {
            own: vec![rng.below(8)],
            conflicting: vec![rng.below(8)],
        },
    })
}
