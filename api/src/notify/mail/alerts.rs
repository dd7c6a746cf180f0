//! The leader's job that mails queued [alerts](alert), at least once each.
use std::time::Duration;

use anyhow::Result;
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use model::account::alert::{self, AckMail};
use model::account::user;
use model::cluster::site;
use raft::interface::Consistency;
use raft::replica::Replica;

use super::Mailer;

const TIMEOUT: Duration = Duration::from_secs(10);
/// A mail is dropped if the server has not accepted it within this time.
const LIFETIME_MS: u64 = 24 * 60 * 60 * 1000;
const POLL_EVERY: Duration = Duration::from_secs(1);
const RETRY_AFTER: Duration = Duration::from_mins(1);

pub(crate) struct MailAlerts {
    replica: Replica,
    /// Without one, mails wait for another leader until they expire.
    mailer: Option<Mailer>,
    /// The position in the queue, so that a rejected address does not block the others.
    previous: Option<AckMail>,
    has_failed: bool,
}

impl MailAlerts {
    pub(crate) fn job(replica: Replica, mailer: Option<Mailer>) -> Box<dyn Job> {
        Box::new(Self {
            replica,
            mailer,
            previous: None,
            has_failed: false,
        })
    }
}

impl Job for MailAlerts {
    fn spec(&self) -> Spec {
        Spec::leader("mail-alerts")
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let view = self.replica.read(Consistency::Local, TIMEOUT).await?.view;
            let Some((mail, ack)) = alert::next_mail(&view, self.previous.take().as_ref())? else {
                return Ok(Progress::Done);
            };
            let has_expired = mail.created.0 + LIFETIME_MS < model::time::log_time(&view)?.0;
            let profile = user::profile(&view, Some(ack.user), ack.user)?;
            let site = site::value(&view, &site::NAME)?.unwrap_or_default();
            let language = model::account::profile::language(&view, ack.user)?;
            drop(view);
            self.previous = Some(ack.clone());
            let is_settled = match (&self.mailer, profile) {
                (Some(mailer), Some(it)) => {
                    mailer
                        .send_alert(&site, &mail, &it.name, language.as_deref())
                        .await
                }
                (_, profile) => profile.is_none(),
            };
            if is_settled || has_expired {
                self.replica.propose(ack.into(), TIMEOUT).await?;
            } else {
                self.has_failed = true;
            }
            Ok(Progress::More)
        })
    }

    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let has_failed = std::mem::take(&mut self.has_failed);
            tokio::time::sleep(if has_failed { RETRY_AFTER } else { POLL_EVERY }).await;
        })
    }
}
