//! Sends verification and password reset mails over SMTP.
//!
//! There is no queue: a mail that the server does not accept is logged and lost, and the user requests
//! another. Links are built from `api.public_url`, never from a request's `Host` header.
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use lettre::message::Mailbox;
use lettre::message::header::ContentType;
use lettre::transport::smtp::authentication::Credentials;
use lettre::{Address, AsyncSmtpTransport, AsyncTransport, Message, Tokio1Executor};
use serde::Deserialize;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::options::InvalidSetting;

/// Time limit for sending one mail.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of mails that one node sends concurrently.
const SENDING_MAX: usize = 64;

/// The node's `[mail]` settings. Without `host`, mail is disabled.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MailOptions {
    /// Name of the SMTP server.
    pub host: Option<String>,
    /// Default: 587 for STARTTLS, 465 for implicit TLS, 25 without TLS.
    pub port: Option<u16>,
    pub tls: MailTls,
    /// The sender, for example `Yin <no-reply@yin.example>`.
    pub from: Option<String>,
    /// Default: no authentication.
    pub user: Option<String>,
    pub password_file: Option<PathBuf>,
}

/// How the SMTP connection is encrypted. Certificates are verified against the system's roots.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MailTls {
    /// Sending fails if the server does not offer STARTTLS.
    #[default]
    Starttls,
    Implicit,
    None,
}

/// The purpose of a mailed code.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Letter {
    VerifyEmail,
    ResetPassword,
}

/// An SMTP client. Clones share the concurrency limit.
#[derive(Clone)]
pub struct Mailer {
    transport: AsyncSmtpTransport<Tokio1Executor>,
    from: Mailbox,
    public_url: String,
    slots: Arc<Semaphore>,
}

impl Mailer {
    /// Returns `None` if mail is not configured. Does not connect to the server.
    ///
    /// # Errors
    /// [`InvalidSetting`], named relative to `[mail]`, if a setting is missing or malformed.
    pub fn new(
        options: &MailOptions,
        password: Option<String>,
        public_url: Option<&str>,
    ) -> Result<Option<Self>, InvalidSetting> {
        let invalid = |name, why: &str| InvalidSetting {
            name,
            why: why.to_owned(),
        };
        let Some(host) = &options.host else {
            return match options.from.is_some() || options.user.is_some() {
                true => Err(invalid("host", "name the SMTP server, or remove [mail]")),
                false => Ok(None),
            };
        };
        if host.is_empty()
            || (host.contains([':', '/']) && host.parse::<std::net::IpAddr>().is_err())
        {
            return Err(invalid(
                "host",
                "give only the host name, and the port in `mail.port`",
            ));
        }
        let public_url = public_url
            .ok_or_else(|| invalid("host", "links in mails need `api.public_url`: set it"))?;
        let from = options.from.as_deref().and_then(|from| from.parse().ok());
        let from = from
            .ok_or_else(|| invalid("from", "give an address, such as `Yin <yin@example.org>`"))?;
        let builder = match options.tls {
            MailTls::Starttls => AsyncSmtpTransport::<Tokio1Executor>::starttls_relay(host),
            MailTls::Implicit => AsyncSmtpTransport::<Tokio1Executor>::relay(host),
            MailTls::None => Ok(AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(
                host,
            )),
        };
        let mut builder = builder.map_err(|error| invalid("host", &error.to_string()))?;
        if let Some(port) = options.port {
            builder = builder.port(port);
        }
        match (options.user.clone(), password) {
            (Some(user), Some(password)) => {
                builder = builder.credentials(Credentials::new(user, password));
            }
            (None, None) => {}
            _ => {
                let why = "give both a user and a password (`mail.password_file` or YIN_MAIL_PASSWORD), or neither";
                return Err(invalid("user", why));
            }
        }
        Ok(Some(Self {
            transport: builder.build(),
            from,
            public_url: public_url.to_owned(),
            slots: Arc::new(Semaphore::new(SENDING_MAX)),
        }))
    }

    /// Reserves the right to send one mail; `None` if too many are being sent.
    pub(crate) fn reserve(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.slots).try_acquire_owned().ok()
    }

    /// Mails `code` for the account `name`, and returns whether the server accepted the mail.
    pub(crate) async fn send(&self, letter: Letter, to: Address, name: &str, code: &str) -> bool {
        let (subject, purpose, lifetime) = match letter {
            Letter::VerifyEmail => (
                "Confirm your email address",
                "confirm this address",
                "24 hours",
            ),
            Letter::ResetPassword => ("Reset your password", "choose a new password", "one hour"),
        };
        let link = link(&self.public_url, letter, name, code);
        let text = format!(
            "Open this link to {purpose} for your account at {site}:\n\n{link}\n\nOr enter this code in the \
             app: {code}\n\nIt is valid for {lifetime}. If you did not request it, ignore this mail.\n",
            site = self.public_url
        );
        let sending = async {
            let message = Message::builder()
                .message_id(Some(format!(
                    "<{:032x}@{}>",
                    rand::random::<u128>(),
                    self.from.email.domain()
                )))
                .from(self.from.clone())
                .to(to.into())
                .subject(subject)
                .header(ContentType::TEXT_PLAIN)
                .body(text);
            let message = message.map_err(|error| error.to_string())?;
            let sent = self.transport.send(message).await;
            sent.map(drop).map_err(|error| error.to_string())
        };
        let sent = tokio::time::timeout(TIMEOUT, sending).await;
        let sent = sent.unwrap_or_else(|_| Err("timeout".to_owned()));
        let result = if sent.is_ok() { "sent" } else { "failed" };
        metrics::counter!("yin_mails_total", "result" => result).increment(1);
        if let Err(error) = &sent {
            tracing::error!(
                error,
                ?letter,
                "a mail could not be sent: check the [mail] settings"
            );
        }
        sent.is_ok()
    }
}

/// Returns the web app's URL for entering a code. The code is in the fragment, which browsers send to
/// no server.
pub(crate) fn link(public_url: &str, letter: Letter, name: &str, code: &str) -> String {
    let page = match letter {
        Letter::VerifyEmail => "verify-email",
        Letter::ResetPassword => "reset-password",
    };
    let name = percent_encoding::utf8_percent_encode(name, percent_encoding::NON_ALPHANUMERIC);
    format!(
        "{}/#/{page}?name={name}&code={code}",
        public_url.trim_end_matches('/')
    )
}
