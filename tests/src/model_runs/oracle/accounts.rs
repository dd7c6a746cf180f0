//! The oracle's rules for sessions, profiles, passwords and account recovery.
use model::account::token::{SessionId, TokenHash};
use model::account::{CodeHash, IssueResetCode, ResetPassword, SetEmail};
use model::engine::command::{Operation, Reply};
use model::error::Rejection;
use model::id::UserId;
use model::privacy::visibility::{Role, UserState};
use model::video::BlobRef;

use super::login::Methods;
use super::{DAY_MS, Expected, HOUR_MS, Oracle, User};

/// What a user can edit. Times are expiry times.
#[derive(Debug, Default)]
pub(in super::super) struct Account {
    pub(in super::super) display_name: String,
    pub(in super::super) bio: String,
    pub(in super::super) avatar: Option<u64>,
    pub(super) reported_avatars: Vec<u64>,
    pub(super) avatars: Vec<(u64, String)>,
    pub(in super::super) codes: Vec<CodeHash>,
    resets: Vec<(CodeHash, u64)>,
    from_operator: Option<(CodeHash, u64)>,
    pub(in super::super) email: Option<String>,
    pub(in super::super) pending: Option<(String, CodeHash, u64)>,
    verification_mails: Vec<u64>,
    pub(super) methods: Methods,
    pub(super) names: super::names::Names,
    pub(super) next_renewal: u64,
}

impl Oracle {
    pub(super) fn extend_sessions(&mut self, tokens: &[TokenHash], now: u64) -> Reply {
        let is_fixed = self.settings.contains_key("token.lifetime_days");
        for token in tokens
            .iter()
            .filter(|it| !is_fixed && !self.scopes.contains_key(it))
        {
            if let Some((_, end)) = self.sessions.get_mut(token)
                && (now + 1..=now + 89 * DAY_MS).contains(end)
            {
                *end = now + 90 * DAY_MS;
            }
        }
        Reply::Done
    }

    /// `token` and `actor` are those of the command.
    pub(super) fn act_on_account(
        &mut self,
        operation: &Operation,
        token: Option<TokenHash>,
        actor: Result<UserId, Rejection>,
        now: u64,
    ) -> Expected {
        match operation {
            Operation::EndSession(it) => {
                let reply = self.end(actor?, |other| it.session == other.into());
                let is_none = reply
                    == Reply::SessionsEnded {
                        sessions: Vec::new(),
                    };
                return if is_none {
                    Err(Rejection::SessionNotFound)
                } else {
                    Ok(reply)
                };
            }
            Operation::EditProfile(it) => {
                let me = self.active(actor?)?;
                if let Some(avatar) = &it.avatar {
                    self.set_avatar(me, avatar.image.as_ref())?;
                }
                let own = &mut self.user(me)?.account;
                own.display_name = it
                    .display_name
                    .as_ref()
                    .unwrap_or(&own.display_name)
                    .clone();
                own.bio = it.bio.as_ref().unwrap_or(&own.bio).clone();
            }
            Operation::SetAvatar(it) => {
                self.set_avatar(self.active(actor?)?, it.image.as_ref())?;
            }
            Operation::ChangePassword(it) => {
                let user = actor?;
                self.verified(user, &it.verified_hash)?
                    .set_password(&it.password_hash);
                return Ok(self.end(user, |other| Some(other) != token));
            }
            Operation::SecureAccount(it) => {
                let user = self.verified(actor?, &it.verified_hash)?;
                user.set_password(&it.password_hash);
                user.account.codes.clone_from(&it.codes);
                user.account.verification_mails.clear();
                user.account.methods = Methods::default();
                user.account
                    .email
                    .take_if(|email| Some(&*email) != it.kept_email.as_ref());
                let user = user.id;
                self.end_grants(user);
                self.regain(user, false);
                return Ok(self.end(user, |_| true));
            }
            Operation::AckMail(_) => {}
            Operation::SetRecoveryCodes(it) => {
                self.verified(actor?, &it.verified_hash)?
                    .account
                    .codes
                    .clone_from(&it.codes);
            }
            Operation::SetEmail(it) => self.set_email(actor?, it, now)?,
            Operation::VerifyEmail(it) => {
                let own = &mut self.user(it.user).or(Err(Rejection::InvalidCode))?.account;
                let valid = own
                    .pending
                    .take_if(|(_, code, end)| *code == it.code && *end > now);
                own.email = Some(valid.ok_or(Rejection::InvalidCode)?.0);
                own.resets.clear();
            }
            Operation::IssueResetCode(it) => self.issue_reset(it, now)?,
            Operation::ResetPassword(it) => return self.reset(it, now),
            other => return self.act_on_cluster(other, now),
        }
        Ok(Reply::Done)
    }

    fn reset(&mut self, it: &ResetPassword, now: u64) -> Expected {
        let user = self.user(it.user).or(Err(Rejection::InvalidCode))?;
        let own = &mut user.account;
        let is_issued = own
            .resets
            .iter()
            .chain(&own.from_operator)
            .any(|&(code, end)| code == it.code && end > now);
        if !is_issued && !own.codes.contains(&it.code) {
            return Err(Rejection::InvalidCode);
        }
        let is_operators = own.from_operator.is_some_and(|(code, _)| code == it.code);
        if is_operators {
            own.codes = Vec::new();
            own.email = None;
            own.methods = Methods::default();
            own.from_operator = None;
        }
        own.verification_mails.clear();
        own.codes.retain(|code| *code != it.code);
        user.set_password(&it.password_hash);
        self.end_grants(it.user);
        self.regain(it.user, is_operators);
        Ok(self.end(it.user, |_| true))
    }

    fn end_grants(&mut self, user: UserId) {
        self.site.invitations.retain(|it| it.creator != Some(user));
        let is_staff = self.standing(user).role > Role::User;
        self.end_reset_links(|by, _| is_staff && by == user);
    }

    pub(super) fn end_reset_links(&mut self, is_ended: impl Fn(UserId, UserId) -> bool) {
        for (id, by, owner) in self.site.reset_links.clone() {
            if id + DAY_MS > self.site.now
                && is_ended(by, owner)
                && let Ok(user) = self.user(owner)
            {
                user.account.from_operator = None;
            }
        }
    }

    pub(super) fn user(&mut self, id: UserId) -> Result<&mut User, Rejection> {
        let found = self.users.iter_mut().find(|user| user.id == id);
        let found = found.filter(|user| user.standing.state != UserState::Deleted);
        found.ok_or(Rejection::UserNotFound)
    }

    pub(super) fn verified(&mut self, id: UserId, password: &str) -> Result<&mut User, Rejection> {
        if self.is_api_token {
            return Err(Rejection::InvalidToken);
        }
        let user = Some(self.user(id)?).filter(|user| user.password == password);
        user.ok_or(Rejection::PasswordChanged)
    }

    /// Returns the sessions of `user` with their expiry times, in order. Includes expired ones.
    fn sessions_of(&self, user: UserId) -> Vec<(u64, TokenHash)> {
        let own = self.sessions.iter().filter(|(_, it)| it.0 == user);
        let mut own: Vec<_> = own.map(|(token, it)| (it.1, *token)).collect();
        own.sort_unstable();
        own
    }

    /// Returns the expiry time, id and user agent of each valid session, latest first.
    pub(in super::super) fn valid_sessions(
        &self,
        user: UserId,
    ) -> Vec<(u64, SessionId, Option<String>)> {
        let valid = self
            .sessions_of(user)
            .into_iter()
            .rev()
            .filter(|it| it.0 > self.clock && !self.scopes.contains_key(&it.1));
        valid
            .map(|(end, token)| (end, token.into(), self.agents.get(&token).cloned()))
            .collect()
    }

    pub(super) fn end(&mut self, user: UserId, is_ended: impl Fn(TokenHash) -> bool) -> Reply {
        let mut ended = self.sessions_of(user);
        ended.retain(|(_, token)| is_ended(*token) && self.sessions.remove(token).is_some());
        let sessions = ended.into_iter().map(|(_, token)| token.into()).collect();
        Reply::SessionsEnded { sessions }
    }

    fn set_avatar(&mut self, user: UserId, image: Option<&BlobRef>) -> Result<(), Rejection> {
        let tag = image
            .and_then(|it| it.sha256.first_chunk().copied())
            .map(u64::from_be_bytes);
        if let Some((image, tag)) = image.zip(tag)
            && self
                .user(user)?
                .account
                .avatars
                .iter()
                .all(|it| it.0 != tag)
        {
            self.take_blob(&image.key)?;
            self.user(user)?
                .account
                .avatars
                .push((tag, image.key.clone()));
        }
        self.user(user)?.account.avatar = tag;
        self.release_avatars(user);
        Ok(())
    }

    fn set_email(&mut self, user: UserId, it: &SetEmail, now: u64) -> Result<(), Rejection> {
        let own = &mut self.verified(user, &it.verified_hash)?.account;
        let Some((address, code)) = it.pending.clone() else {
            own.email = None;
            own.pending = None;
            own.resets = Vec::new();
            return Ok(());
        };
        if own
            .verification_mails
            .iter()
            .filter(|end| **end > now)
            .count()
            == 5
        {
            return Err(Rejection::TooManyCodes);
        }
        own.verification_mails.push(now + DAY_MS);
        own.pending = Some((address, code, now + DAY_MS));
        Ok(())
    }

    fn issue_reset(&mut self, it: &IssueResetCode, now: u64) -> Result<(), Rejection> {
        let own = &mut self.user(it.user)?.account;
        if it.mailed_to.is_none() {
            own.resets = Vec::new();
            own.from_operator = Some((it.code, now + DAY_MS));
        } else if it.mailed_to != own.email {
            return Err(Rejection::UserNotFound);
        } else if own.resets.iter().filter(|(_, end)| *end > now).count() == 5 {
            return Err(Rejection::TooManyCodes);
        } else {
            own.resets.push((it.code, now + HOUR_MS));
        }
        Ok(())
    }
}

impl User {
    fn set_password(&mut self, hash: &str) {
        hash.clone_into(&mut self.password);
        self.account.methods.is_passwordless = false;
        self.cancel_pending();
    }

    pub(super) fn cancel_pending(&mut self) {
        if self.standing.state != UserState::Suspended {
            self.account.from_operator = None;
        }
        self.account.methods.is_totp_pending = false;
        self.account.pending = None;
        self.account.resets = Vec::new();
    }
}
