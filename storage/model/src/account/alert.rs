//! Alerts: what a user must not miss. Each is a notification, and a mail to the verified address.
//!
//! The mail is queued by the command that causes it, so neither a lost connection nor a failed node suppresses it.
use serde::{Deserialize, Serialize};

use crate::account;
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self};
use crate::engine::read::Read;
use crate::engine::slot;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::UserId;
use crate::social::notification::{self, Kind, Topic};
use crate::time::Timestamp;

crate::named! {
    /// The order of variants is a stored format: append only.
    #[derive(Serialize, Deserialize)]
    pub enum Alert {
        PasswordChanged = "password_changed",
        PasswordReset = "password_reset",
        RecoveryCodesChanged = "recovery_codes_changed",
        /// Another address awaits its verification.
        EmailRequested = "email_requested",
        /// The address was set, replaced or removed.
        EmailChanged = "email_changed",
        UrgentReport = "urgent_report": "for staff",
        SiteWarning = "site_warning": "for admins: `yin status` has a new warning",
        /// An admin has created a link that resets the password.
        ResetLinkCreated = "reset_link_created",
        /// A passkey, an authenticator app or an external identity was added or removed.
        LoginMethodsChanged = "login_methods_changed",
        /// A recovery code replaced the second factor in a login.
        RecoveryCodeUsed = "recovery_code_used",
        ApiTokenCreated = "api_token_created",
        /// The secret of the authenticator app may have been stolen from the site.
        TotpExposed = "totp_exposed",
        NameChanged = "name_changed",
        NameReset = "name_reset": "by a moderator; only sent by mail",
    }
}

/// A queued mail. A later one with the same alert and address replaces it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mail {
    pub alert: Alert,
    pub address: String,
    /// Log time.
    pub created: Timestamp,
}

/// The leader removes a mail that it has sent or given up, unless it was replaced since.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AckMail {
    pub user: UserId,
    pub tag: u64,
    pub created: Timestamp,
}

impl Mail {
    pub(crate) fn tag(&self) -> u64 {
        slot::fnv1a(self.address.as_bytes()) ^ self.alert as u64
    }
}

impl Alert {
    pub(crate) fn of(topic: Topic) -> Option<Self> {
        let mut all = Self::ALL.into_iter();
        all.find(|it| topic.kind == Kind::Alert && *it as u64 == topic.detail)
    }

    /// Alerts `user`. Call it before the address changes, so that the previous one gets the mail.
    pub(crate) fn send(
        self,
        tx: &mut Transaction<'_, impl View>,
        user: UserId,
    ) -> Result<(), Fault> {
        if !tx.has_v0_10() {
            return Ok(());
        }
        notification::add(tx, user, Kind::Alert.about(None, self as u64), None)?;
        // Reports and warnings can come in bursts, so their mails have the rate of the notification.
        let is_due = !matches!(self, Self::UrgentReport | Self::SiteWarning)
            || matches!(tx.events.last(), Some(Event::Notified { is_new: true, .. }));
        if is_due {
            self.mail(tx, user)?;
        }
        Ok(())
    }

    /// Queues the mail alone, if `user` has a verified address.
    pub(super) fn mail(
        self,
        tx: &mut Transaction<'_, impl View>,
        user: UserId,
    ) -> Result<(), Fault> {
        if let Some(address) = account::recovery(&tx.db, user)?.email {
            let mail = Mail {
                alert: self,
                address,
                created: tx.now,
            };
            let tag = mail.tag();
            tx.db.put(&key::QueuedMail { user, tag }, &mail);
        }
        Ok(())
    }
}

/// Returns the queued mail after the one of `previous`, with the command that removes it.
pub fn next_mail(
    view: &impl View,
    previous: Option<&AckMail>,
) -> Result<Option<(Mail, AckMail)>, Fault> {
    let after = previous.map(|&AckMail { user, tag, .. }| key::QueuedMail { user, tag });
    let next = view.list((), after.as_ref()).next().transpose()?;
    Ok(next.map(|(key::QueuedMail { user, tag }, mail)| {
        let created = mail.created;
        (mail, AckMail { user, tag, created })
    }))
}

impl AckMail {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self { user, tag, created } = self;
        let key = key::QueuedMail { user, tag };
        if tx.db.read(&key)?.is_some_and(|it| it.created == created) {
            tx.db.delete(&key);
        }
        Ok(Reply::Done)
    }
}
