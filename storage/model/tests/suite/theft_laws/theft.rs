//! What the thief and the moderator do. The thief knows the password, and every secret that it adds.
use model::account::api_token::{CreateApiToken, Scope};
use model::account::login::{Challenge, Proof, SecondFactor};
use model::account::methods::{
    self, ChangeLoginMethod, ExternalIdentity, MethodChange, Passkey, Totp, TotpSecret,
};
use model::account::rename::INTERVAL_MS;
use model::account::user::Login;
use model::account::{self, ChangePassword, CodeHash, ResetPassword, SecureAccount};
use model::engine::command::RequestId;
use model::engine::key;
use model::engine::read::Read;
use model::moderation::Subject;
use model::moderation::action::{self, Measure};
use model::privacy::visibility::Audience;
use model::social::comment::AddComment;
use model::social::relation::Follow;
use model::time::{self, Timestamp};
use model::video::media::{ChooseCover, Need};
use model::video::schedule::{PublishAt, PublishDue};
use model::video::upload::CreateUpload;
use model::video::{EditVideo, Publish};

use super::{History, OWN_ADDRESS};
use crate::samples::blob;
use crate::world::token;

const SECRET: TotpSecret = TotpSecret([7; 20]);
const THIEFS_CODE: CodeHash = CodeHash([2; 32]);

impl History {
    pub(super) fn step(&mut self) {
        let account = Subject::User(self.user);
        match self.rng.below(40) {
            0..9 => self.rename_somehow(),
            9..14 => self.wait(),
            14..18 => self.reset_name(),
            18..23 => self.contest_a_decision(),
            23..27 => self.change_credentials(),
            27 => self.recover_as_thief(),
            28 if self.rng.in_thousand(300) => self.decide(account, Measure::Suspend(None)),
            28 => self.decide(account, Measure::Unsuspend),
            29 => self.finish_jobs(),
            30 | 31 => drop(self.comment()),
            _ => self.arrange(),
        }
    }

    /// Takes a new name, an earlier one, or another spelling of one of these.
    pub(super) fn rename_somehow(&mut self) {
        let earlier = Vec::from_iter(self.names.iter().cloned());
        let name = match self.rng.below(6) {
            0 => self.name().to_uppercase(),
            1 | 2 => earlier[self.rng.index(earlier.len())].clone(),
            _ => self.unique("name"),
        };
        self.rename(&name);
    }

    /// Lets up to two intervals between changes pass.
    pub(super) fn wait(&mut self) {
        self.world.now += self.rng.below(2 * INTERVAL_MS);
        self.operate(PublishDue {});
        self.log_in();
    }

    fn contest_a_decision(&mut self) {
        let notices = self.notices();
        let Some(&action) = self.rng.choose(&notices) else {
            return;
        };
        self.appeal(action);
        match self.rng.below(3) {
            0 => self.decide_appeal(action, Measure::Dismiss),
            1 => self.decide_appeal(action, Measure::Restore),
            _ => {}
        }
    }

    fn change_credentials(&mut self) {
        let verified_hash = self.password();
        match self.rng.below(8) {
            0 => {
                let password_hash = self.unique("$");
                self.act(ChangePassword {
                    verified_hash,
                    password_hash,
                });
            }
            1 => self.set_codes(THIEFS_CODE),
            2 => self.set_address("thief@x"),
            3 => drop(self.request_address("thief@x")),
            4 => {
                let token = token(&self.unique("api"));
                self.act(CreateApiToken {
                    verified_hash,
                    token,
                    name: String::new(),
                    scopes: Scope::ALL.into_iter().collect(),
                    lifetime_days: None,
                });
            }
            _ => self.add_login_method(),
        }
    }

    fn add_login_method(&mut self) {
        let totp = Totp {
            secret: SECRET,
            step: 0,
        };
        let passkey = Passkey {
            id: 1,
            name: String::new(),
            domain: String::new(),
            credential: String::new(),
            created: Timestamp(0),
            last_used: None,
        };
        let identity = ExternalIdentity {
            issuer: "https://i".to_owned(),
            subject: "thief".to_owned(),
        };
        let changes = match self.rng.below(3) {
            0 => vec![
                MethodChange::BeginTotp(SECRET),
                MethodChange::ActivateTotp(totp),
            ],
            1 => vec![MethodChange::AddPasskey(passkey, self.challenge())],
            _ => vec![MethodChange::Link(identity, self.challenge())],
        };
        for change in changes {
            self.act(ChangeLoginMethod {
                verified_hash: self.password(),
                change,
            });
        }
    }

    fn recover_as_thief(&mut self) {
        self.is_contested = true;
        if self.rng.in_thousand(500) {
            self.secure();
        } else {
            self.set_codes(THIEFS_CODE);
            self.operate(ResetPassword {
                user: self.user,
                code: THIEFS_CODE,
                password_hash: "$thief".to_owned(),
            });
        }
        self.log_in();
    }

    /// Starts something that takes effect later. A moderator may take a video down meanwhile.
    fn arrange(&mut self) {
        let videos = Vec::from_iter(self.audiences().into_keys());
        let video = videos[self.rng.index(videos.len())];
        let later = Timestamp(self.world.now + self.rng.below(2 * INTERVAL_MS));
        let mut publish = Publish {
            video: blob(&self.unique("video"), "video/mp4"),
            cover: blob(&self.unique("cover"), "image/jpeg"),
            ..Publish::default()
        };
        match self.rng.below(8) {
            0 => publish.publish_at = Some(later),
            1 => publish.properties.need = Need::Withheld,
            2 => {
                let mut edit = EditVideo::title(video, None);
                edit.sharing.audience = Some(Audience::Private);
                self.act(edit.clone());
                edit.sharing.audience = Some(Audience::Public);
                edit.publish_at = Some(PublishAt::Time(later));
                self.act(edit);
            }
            3 => drop(self.act(ChooseCover { video, time_ms: 5 })),
            4 => drop(self.act(Follow { user: self.friend })),
            5 => drop(self.act(CreateUpload {
                upload: self.serial,
                length: Some(9),
                metadata: String::new(),
                lifetime_ms: INTERVAL_MS,
            })),
            // The first video stays, because comments need one.
            6 if video != videos[0] => self.decide(Subject::Video(video), Measure::TakeDownPost),
            _ => {}
        }
        self.act(publish);
    }

    pub(super) fn comment(&mut self) -> bool {
        let video = *self.audiences().keys().next().unwrap();
        let text = self.unique("text");
        self.act(AddComment { video, text })
    }

    pub(super) fn secure(&mut self) -> bool {
        let password_hash = self.unique("$");
        self.act(SecureAccount {
            verified_hash: self.password(),
            password_hash,
            codes: Vec::new(),
            kept_email: Some(OWN_ADDRESS.to_owned()),
        })
    }

    /// Begins a new session, with a second factor if there is one.
    pub(super) fn log_in(&mut self) {
        let methods = methods::of(&self.world.memory, self.user).unwrap();
        let proof = match methods.passkeys.first() {
            Some(passkey) => Proof::Passkey {
                id: passkey.id,
                credential: String::new(),
                challenge: self.challenge(),
            },
            None => Proof::Password,
        };
        let next = |it: Totp| Totp {
            step: it.step + 1,
            ..it
        };
        assert!(self.begin_session(proof, methods.totp.map(next).map(SecondFactor::Totp)));
    }

    /// Returns whether the password alone begins a new session.
    pub(super) fn log_in_plainly(&mut self) -> bool {
        self.begin_session(Proof::Password, None)
    }

    fn begin_session(&mut self, proof: Proof, code: Option<SecondFactor>) -> bool {
        self.session = self.unique("session");
        self.operate(Login {
            user: self.user,
            verified_hash: self.password(),
            rehashed: None,
            token: token(&self.session),
            user_agent: String::new(),
            proof,
            code,
        })
    }

    fn challenge(&mut self) -> Challenge {
        self.serial += 1;
        Challenge {
            issued: time::request_time(&self.world.memory).unwrap(),
            id: RequestId((u128::MAX - u128::from(self.serial)).to_be_bytes()),
        }
    }

    pub(super) fn unique(&mut self, prefix: &str) -> String {
        self.serial += 1;
        format!("{prefix}{}", self.serial)
    }

    pub(super) fn name(&self) -> String {
        let record = self.world.memory.read(&key::UserById { user: self.user });
        record.unwrap().unwrap().name
    }

    pub(super) fn password(&self) -> String {
        let hash = account::password_hash(&self.world.memory, self.user);
        hash.unwrap().unwrap()
    }

    pub(super) fn notices(&self) -> Vec<u64> {
        let notices = action::notices(&self.world.memory, self.user, None);
        notices.map(|it| it.unwrap().id).collect()
    }

    pub(super) fn log_time(&self) -> Timestamp {
        time::log_time(&self.world.memory).unwrap()
    }
}
