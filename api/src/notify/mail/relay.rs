//! Connects to the SMTP server. lettre's transport has one future for the login, the mail and the farewell, but each needs
//! its own timeout.
use std::time::Duration;

use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{AsyncSmtpConnection, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::transport::smtp::{Error, SMTP_PORT, SUBMISSION_PORT, SUBMISSIONS_PORT};

use super::{MailOptions, MailTls};

const QUIT_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Relay {
    address: (String, u16),
    implicit_tls: Option<TlsParameters>,
    starttls: Option<TlsParameters>,
    own_name: ClientId,
    credentials: Option<Credentials>,
}

impl Relay {
    pub(super) fn new(
        host: &str,
        options: &MailOptions,
        own_name: ClientId,
        credentials: Option<Credentials>,
    ) -> Result<Self, Error> {
        let tls = || TlsParameters::new(host.to_owned());
        let (port, implicit_tls, starttls) = match options.tls {
            MailTls::Starttls => (SUBMISSION_PORT, None, Some(tls()?)),
            MailTls::Implicit => (SUBMISSIONS_PORT, Some(tls()?), None),
            MailTls::None => (SMTP_PORT, None, None),
        };
        Ok(Self {
            address: (host.to_owned(), options.port.unwrap_or(port)),
            implicit_tls,
            starttls,
            own_name,
            credentials,
        })
    }

    pub(super) async fn log_in(&self) -> Result<AsyncSmtpConnection, Error> {
        let tls = self.implicit_tls.clone();
        let name = &self.own_name;
        let mut connection =
            AsyncSmtpConnection::connect_tokio1(&self.address, None, name, tls, None).await?;
        if let Some(tls) = self.starttls.clone() {
            connection.starttls(tls, name).await?;
        }
        if let Some(credentials) = &self.credentials {
            connection.auth(DEFAULT_MECHANISMS, credentials).await?;
        }
        Ok(connection)
    }
}

/// The reply says nothing about a mail that was accepted before.
pub(super) async fn quit(mut connection: AsyncSmtpConnection) {
    if tokio::time::timeout(QUIT_TIMEOUT, connection.abort())
        .await
        .is_err()
    {
        tracing::debug!("the mail server did not reply to QUIT");
    }
}
