//! The oracle's rules for second factors, external identities and API tokens.
use model::account::api_token::{NEVER, Scope};
use model::account::login::{Challenge, Proof, SecondFactor};
use model::account::methods::{ExternalIdentity, MethodChange};
use model::account::user::Login;
use model::engine::command::{Command, Operation, Reply};
use model::error::Rejection;
use model::id::UserId;
use model::moderation::Subject;
use model::privacy::visibility::UserState;

use super::{DAY_MS, Expected, MINUTE_MS, Oracle};

/// All histories use one TOTP secret.
#[derive(Clone, Debug, Default)]
pub(super) struct Methods {
    pub(super) is_passwordless: bool,
    pub(super) is_totp_pending: bool,
    totp_step: Option<u64>,
    passkeys: Vec<u64>,
    identity: Option<ExternalIdentity>,
}

impl Methods {
    fn is_strong(&self) -> bool {
        self.totp_step.is_some() || !self.passkeys.is_empty()
    }
}

impl Oracle {
    pub(super) fn act_on_login(
        &mut self,
        command: &Command,
        now: u64,
        request_time: u64,
    ) -> Option<Expected> {
        let challenge = match &command.operation {
            Operation::ConsumeChallenge(it) => Some(it.0),
            Operation::Register(it) => it.identity.as_ref().map(|it| it.1),
            Operation::Login(it) => match it.proof {
                Proof::Identity(_, challenge) | Proof::Passkey { challenge, .. } => Some(challenge),
                Proof::Password => None,
            },
            Operation::ChangeLoginMethod(it) => match it.change {
                MethodChange::AddPasskey(_, challenge) | MethodChange::Link(_, challenge) => {
                    Some(challenge)
                }
                _ => None,
            },
            Operation::ConfirmSession(_)
            | Operation::LinkIdentity(_)
            | Operation::IssueTicket(_)
            | Operation::ReleaseIdentity(_)
            | Operation::CreateApiToken(_) => None,
            _ => return None,
        };
        let is_spent = |it: Challenge| {
            !(it.issued.0..=it.issued.0 + 15 * MINUTE_MS).contains(&request_time)
                || self.remembered.contains_key(&(it.issued, it.id))
        };
        let fresh = match challenge.is_some_and(is_spent) {
            true => Err(Rejection::ChallengeExpired),
            false => Ok(()),
        };
        let result = self.login_command(command, fresh, now);
        if let Some(it) = challenge.filter(|_| result.is_ok()) {
            self.remembered.insert((it.issued, it.id), Reply::Done);
        }
        Some(result)
    }

    fn login_command(
        &mut self,
        command: &Command,
        fresh: Result<(), Rejection>,
        now: u64,
    ) -> Expected {
        let actor = self.actor(command.actor, now);
        match &command.operation {
            Operation::Login(it) => return self.authenticate(it, fresh, now),
            Operation::ChangeLoginMethod(it) => {
                let user = self.verified(actor?, &it.verified_hash)?;
                let old = user.account.methods.clone();
                let user = user.id;
                let new = self.changed(user, old.clone(), &it.change, fresh)?;
                let is_first = new.is_strong() && !old.is_strong();
                self.set_methods(user, new, is_first)?;
                if is_first {
                    let scopes = self.scopes.clone();
                    let may_moderate = |token| {
                        scopes
                            .get(&token)
                            .is_none_or(|it| it.allows(Scope::Moderate))
                    };
                    return Ok(self.end(user, |token| {
                        Some(token) != command.actor && may_moderate(token)
                    }));
                }
            }
            Operation::Register(it) => {
                // Histories give each of these an identity of its own.
                let reply = fresh.and_then(|()| self.join(it, now))?;
                let Some((identity, _)) = &it.identity else {
                    return Ok(reply);
                };
                let user = self.users.last_mut().expect("it has joined");
                let methods = &mut user.account.methods;
                methods.is_passwordless = true;
                methods.identity = Some(identity.clone());
                return Ok(reply);
            }
            Operation::LinkIdentity(it) => {
                self.user(it.user)?;
                self.check_identity(it.user, &it.identity)?;
                self.user(it.user)?.account.methods.identity = Some(it.identity.clone());
            }
            Operation::ConfirmSession(it) => {
                let user = actor
                    .ok()
                    .filter(|_| !self.is_api_token)
                    .ok_or(Rejection::InvalidToken)?;
                let is_other =
                    self.user_of(it.token) == Some(user) && Some(it.token) != command.actor;
                let agent = self
                    .agents
                    .get(&it.token)
                    .filter(|_| is_other && !self.scopes.contains_key(&it.token));
                let agent = agent.cloned().ok_or(Rejection::SessionNotFound)?;
                self.agents
                    .extend(command.actor.map(|token| (token, agent)));
                return Ok(self.end(user, |token| token == it.token));
            }
            Operation::CreateApiToken(it) => {
                let user = self.verified(actor?, &it.verified_hash)?.id;
                self.is_token_free(it.token)?;
                let end = it
                    .lifetime_days
                    .map_or(NEVER.0, |days| now + u64::from(days) * DAY_MS);
                self.sessions.insert(it.token, (user, end));
                self.scopes.insert(it.token, it.scopes);
            }
            Operation::ReleaseIdentity(it) => self.identities.retain(|key, _| *key != it.0.subject),
            _ => fresh?,
        }
        Ok(Reply::Done)
    }

    fn set_methods(&mut self, user: UserId, new: Methods, is_first: bool) -> Result<(), Rejection> {
        let user = self.user(user)?;
        user.account.methods = new;
        if is_first {
            user.account.codes.clear();
            user.cancel_pending();
        }
        Ok(())
    }

    fn authenticate(&mut self, login: &Login, fresh: Result<(), Rejection>, now: u64) -> Expected {
        if self.user(login.user)?.password != login.verified_hash {
            return Err(Rejection::PasswordChanged);
        }
        self.is_token_free(login.token).and(fresh)?;
        let user = self.user(login.user)?;
        let own = &mut user.account;
        match (&login.proof, login.code) {
            (Proof::Identity(sent, _), _) if own.methods.identity.as_ref() != Some(sent) => {
                return Err(Rejection::UserNotFound);
            }
            (Proof::Passkey { id, .. }, _) if own.methods.passkeys.contains(id) => {}
            (Proof::Passkey { .. }, _) => return Err(Rejection::UserNotFound),
            _ if !own.methods.is_strong() => {}
            (_, None) => return Err(Rejection::SecondFactorRequired),
            (_, Some(SecondFactor::Totp(sent)))
                if own.methods.totp_step.is_some_and(|it| it < sent.step) =>
            {
                own.methods.totp_step = Some(sent.step);
            }
            (_, Some(SecondFactor::RecoveryCode(sent))) if own.codes.contains(&sent) => {
                own.codes.retain(|it| *it != sent);
            }
            _ => return Err(Rejection::InvalidCode),
        }
        if let Some(new) = &login.rehashed {
            user.password.clone_from(new);
        }
        self.grant(login.user, login.token, &login.user_agent, now);
        Ok(Reply::LoggedIn { user: login.user })
    }

    fn changed(
        &self,
        user: UserId,
        mut own: Methods,
        change: &MethodChange,
        fresh: Result<(), Rejection>,
    ) -> Result<Methods, Rejection> {
        fresh?;
        let old = own.identity.clone();
        match change {
            MethodChange::BeginTotp(_) => own.is_totp_pending = true,
            MethodChange::ActivateTotp(_) if !own.is_totp_pending => {
                return Err(Rejection::InvalidCode);
            }
            MethodChange::ActivateTotp(it) => {
                own.is_totp_pending = false;
                own.totp_step = Some(it.step);
            }
            MethodChange::RemoveTotp => {
                own.is_totp_pending = false;
                own.totp_step = None;
            }
            MethodChange::AddPasskey(it, _) => own.passkeys.push(it.id),
            MethodChange::RemovePasskey(id) => own.passkeys.retain(|it| it != id),
            MethodChange::Link(identity, _) => own.identity = Some(identity.clone()),
            MethodChange::Unlink if own.is_passwordless => return Err(Rejection::LastLoginMethod),
            MethodChange::Unlink => own.identity = None,
        }
        if own.identity != old {
            self.active(user)?;
        }
        if let Some(identity) = own.identity.as_ref().filter(|_| own.identity != old) {
            self.check_identity(user, identity)?;
            if self
                .identities
                .get(&identity.subject)
                .is_some_and(|it| it.1)
            {
                return Err(Rejection::IdentityHeld);
            }
        }
        Ok(own)
    }

    pub(super) fn follow_identities(&mut self) {
        let users = self.users.iter();
        for user in users.filter(|it| it.standing.state != UserState::Deleted) {
            if let Some(identity) = &user.account.methods.identity {
                self.identities
                    .insert(identity.subject.clone(), (user.id, false));
            }
            for own in self.identities.values_mut().filter(|it| it.0 == user.id) {
                own.1 = user.standing.state == UserState::Suspended;
            }
        }
        for user in self
            .users
            .iter()
            .filter(|it| it.standing.state == UserState::Deleted)
        {
            let is_held = self.in_force(Subject::User(user.id)).is_some()
                || self.moderation.reports.iter().any(|it| it.1 == user.id);
            self.identities.retain(|_, own| {
                own.1 |= own.0 == user.id;
                own.0 != user.id || is_held
            });
        }
    }

    fn check_identity(&self, user: UserId, identity: &ExternalIdentity) -> Result<(), Rejection> {
        let mut others = self
            .users
            .iter()
            .filter(|it| it.id != user && it.standing.state != UserState::Deleted);
        match others.any(|it| it.account.methods.identity.as_ref() == Some(identity)) {
            true => Err(Rejection::IdentityTaken),
            false => Ok(()),
        }
    }
}
