//! The leader's job that mails queued [alerts](alert), at least once each.
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use model::account::alert::{self, AckMail};
use model::account::user;
use model::cluster::site;
use model::id::UserId;
use model::time::Timestamp;
use raft::interface::Consistency;
use raft::replica::Replica;

use super::backoff::Backoff;
use super::{Delivery, Mailer};

const TIMEOUT: Duration = Duration::from_secs(10);
/// A mail is dropped if the server has not accepted it within this time.
const LIFETIME_MS: u64 = 24 * 60 * 60 * 1000;
const POLL_EVERY: Duration = Duration::from_secs(1);
/// The interval while mails wait for a retry, since each poll reads them all.
const POLL_DEFERRED_EVERY: Duration = Duration::from_secs(5);

/// Identifies a queued mail.
type MailId = (UserId, u64, Timestamp);

pub(crate) struct MailAlerts {
    replica: Replica,
    /// Without one, mails wait for another leader until they expire.
    mailer: Option<Mailer>,
    /// The position in the queue, so that a rejected address does not block the others.
    previous: Option<AckMail>,
    /// The mails that wait for a retry, as found in this pass through the queue and in the one before.
    deferred: BTreeMap<MailId, Backoff>,
    deferred_before: BTreeMap<MailId, Backoff>,
    /// A mail that is done, but still queued. It must not be sent again if its removal fails.
    settled: Option<AckMail>,
}

impl MailAlerts {
    pub(crate) fn job(replica: Replica, mailer: Option<Mailer>) -> Box<dyn Job> {
        Box::new(Self {
            replica,
            mailer,
            previous: None,
            deferred: BTreeMap::new(),
            deferred_before: BTreeMap::new(),
            settled: None,
        })
    }
}

impl Job for MailAlerts {
    fn spec(&self) -> Spec {
        Spec::leader("mail-alerts")
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            if let Some(ack) = self.settled.clone() {
                self.replica.propose(ack.into(), TIMEOUT).await?;
                self.settled = None;
            }
            let view = self.replica.read(Consistency::Local, TIMEOUT).await?.view;
            let Some((mail, ack)) = alert::next_mail(&view, self.previous.take().as_ref())? else {
                self.deferred_before = std::mem::take(&mut self.deferred);
                return Ok(Progress::Done);
            };
            self.previous = Some(ack.clone());
            let id = (ack.user, ack.tag, ack.created);
            let mut backoff = self.deferred_before.get(&id).copied().unwrap_or_default();
            if backoff.is_waiting() {
                self.deferred.insert(id, backoff);
                return Ok(Progress::More);
            }
            let has_expired = mail.created.0 + LIFETIME_MS < model::time::log_time(&view)?.0;
            let profile = user::profile(&view, Some(ack.user), ack.user)?;
            let site = site::value(&view, &site::NAME)?.unwrap_or_default();
            let language = model::account::profile::language(&view, ack.user)?;
            drop(view);
            let delivery = match (&self.mailer, profile) {
                (Some(mailer), Some(it)) => {
                    mailer
                        .send_alert(&site, &mail, &it.name, language.as_deref())
                        .await
                }
                (None, Some(_)) => Delivery::Deferred,
                (_, None) => Delivery::Rejected,
            };
            if delivery == Delivery::Deferred && !has_expired {
                backoff.fail();
                self.deferred.insert(id, backoff);
            } else {
                self.settled = Some(ack);
            }
            Ok(Progress::More)
        })
    }

    fn wait(&mut self) -> BoxFuture<'_, ()> {
        let is_idle = self.deferred_before.is_empty();
        Box::pin(tokio::time::sleep(if is_idle {
            POLL_EVERY
        } else {
            POLL_DEFERRED_EVERY
        }))
    }
}
