//! Sends codes and alerts over SMTP.
//!
//! Codes have no queue: a mail that the server does not accept is logged and lost, and the user requests
//! another. Links are built from `api.public_url`, never from a request's `Host` header.
pub(crate) mod alerts;
mod backoff;
mod relay;
pub(crate) mod texts;

use std::collections::HashSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use api_common::http::address::subnet;
use api_common::http::error::{ApiError, Code};
use api_common::limits::keyed_limit::KeyedLimit;
use api_common::limits::rejections::MAILS;
use api_common::options::InvalidSetting;
use lettre::message::Mailbox;
use lettre::message::header::ContentType;
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::extension::ClientId;
use lettre::{Address, Message};
use model::account::alert::Mail;
use model::id::UserId;
use parking_lot::Mutex;
use serde::Deserialize;
use sha2::{Digest as _, Sha256};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use url::{Host, Url};

use self::backoff::Backoff;
use self::relay::Relay;
use self::texts::Language;

/// How long the login may take, and how long a request waits for the server.
const TIMEOUT: Duration = Duration::from_secs(20);
/// How long the server may take for one mail. RFC 5321, section 4.5.3.2.6, asks for this much to avoid duplicates.
const DELIVERY_TIMEOUT: Duration = Duration::from_mins(10);
/// The replies by which a server rejects the login, or demands one.
const LOGIN_REJECTED: [u16; 4] = [530, 534, 535, 538];
/// The enhanced status with which Gmail rejects all mail until its daily quota is renewed.
const QUOTA_EXCEEDED: &str = "): 5.4.5 ";
/// Maximum number of mails that one node sends concurrently.
const SENDING_MAX: usize = 64;
/// Verification mails that one client address may request on one node: the burst, and the interval after it.
const PER_CLIENT: (u32, Duration) = (30, Duration::from_mins(1));
/// Verification mails that one node sends to one mailbox, for all accounts together.
const PER_RECIPIENT: (u32, Duration) = (10, Duration::from_hours(1));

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
pub(crate) enum MailKind {
    VerifyEmail,
    ResetPassword,
}

/// What became of a mail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    Accepted,
    /// The server will never accept this mail.
    Rejected,
    /// A later attempt may succeed.
    Deferred,
}

/// An SMTP client. Clones share the limits.
#[derive(Clone)]
pub struct Mailer {
    relay: Arc<Relay>,
    from: Mailbox,
    public_url: String,
    slots: Arc<Semaphore>,
    clients: Arc<KeyedLimit<IpAddr>>,
    recipients: Arc<KeyedLimit<String>>,
    /// The users who have a [`Turn`].
    verifying: Arc<Mutex<HashSet<UserId>>>,
    /// Servers lock an account, or ban an address, after many wrong passwords.
    login: Arc<Mutex<Backoff>>,
}

/// The right to mail a user's next verification code from this node.
pub(crate) struct Turn<'a> {
    mailer: &'a Mailer,
    user: UserId,
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.mailer.verifying.lock().remove(&self.user);
    }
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
        let invalid = |name, reason: &str| InvalidSetting {
            name,
            reason: reason.to_owned(),
        };
        let Some(host) = &options.host else {
            return match options.from.is_some() || options.user.is_some() {
                true => Err(invalid("host", "name the SMTP server, or remove [mail]")),
                false => Ok(None),
            };
        };
        if host.is_empty() || (host.contains([':', '/']) && host.parse::<IpAddr>().is_err()) {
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
        let own_name = own_name(public_url)
            .ok_or_else(|| invalid("host", "`api.public_url` names no host"))?;
        let credentials = match (options.user.clone(), password) {
            (Some(user), Some(password)) => Some(Credentials::new(user, password)),
            (None, None) => None,
            _ => {
                let reason = "give both a user and a password (`mail.password_file` or YIN_MAIL_PASSWORD), or neither";
                return Err(invalid("user", reason));
            }
        };
        let relay = Relay::new(host, options, own_name, credentials);
        Ok(Some(Self {
            relay: Arc::new(relay.map_err(|error| invalid("host", &error.to_string()))?),
            from,
            public_url: public_url.to_owned(),
            slots: Arc::new(Semaphore::new(SENDING_MAX)),
            clients: Arc::new(KeyedLimit::new(MAILS, PER_CLIENT)),
            verifying: Arc::default(),
            login: Arc::default(),
            recipients: Arc::new(KeyedLimit::new(MAILS, PER_RECIPIENT)),
        }))
    }

    /// Reserves the right to send one mail; `None` if too many are being sent.
    pub(crate) fn reserve(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.slots).try_acquire_owned().ok()
    }

    /// Checks that `client` may have a verification mail sent to `to`, and that the server accepts a connection.
    ///
    /// Anybody can create accounts and name any address, so the limit per account does not protect others.
    /// The connection is tested so that an outage or a wrong setting uses up none of a mailbox's allowance.
    ///
    /// # Errors
    /// [`Code::RateLimited`] or [`Code::MailFailed`].
    pub(crate) async fn admit_verification(
        &self,
        client: IpAddr,
        to: &Address,
    ) -> Result<(), ApiError> {
        self.clients.count(&subnet(client))?;
        let login = self.relay.log_in();
        let tested = self.attempt("a test of the connection", to, TIMEOUT, login);
        relay::quit(tested.await.map_err(|_| Code::MailFailed)?).await;
        self.recipients.count(&mailbox(to))
    }

    /// A code counts against its account's limit only once it is mailed and stored, so an account gets one at a time.
    ///
    /// # Errors
    /// [`Code::RateLimited`] while `user` has another turn.
    pub(crate) fn take_turn(&self, user: UserId) -> Result<Turn<'_>, ApiError> {
        if !self.verifying.lock().insert(user) {
            return Err(ApiError::from(Code::RateLimited).by(MAILS));
        }
        Ok(Turn { mailer: self, user })
    }

    /// Mails `code` for the account `name` on the site named `site`. Returns `false` if that has failed; a server
    /// that is slow to confirm may still deliver the mail, so the code must work.
    pub(crate) async fn send(
        &self,
        (site, slot): (&str, OwnedSemaphorePermit),
        kind: MailKind,
        language: Language,
        to: Address,
        name: &str,
        code: &str,
    ) -> bool {
        let link = link(&self.public_url, kind, name, code);
        let values = [
            ("site", site),
            ("url", &self.public_url),
            ("link", &link),
            ("code", code),
        ];
        let texts = language.code_mail(kind, &values);
        let site = site.to_owned();
        let mailer = self.clone();
        let sending = tokio::spawn(async move {
            let _slot = slot;
            mailer.deliver(&site, to, texts, rand::random()).await
        });
        match tokio::time::timeout(TIMEOUT, sending).await {
            Ok(delivery) => delivery.is_ok_and(|it| it == Delivery::Accepted),
            Err(_) => true,
        }
    }

    /// Mails an alert about the account `name` on the site named `site`. Each attempt has the same `Message-ID`.
    /// `language` is the account's BCP 47 tag.
    pub(crate) async fn send_alert(
        &self,
        site: &str,
        mail: &Mail,
        name: &str,
        language: Option<&str>,
    ) -> Delivery {
        let values = [
            ("site", site),
            ("url", self.public_url.trim_end_matches('/')),
            ("name", name),
        ];
        let texts = Language::default()
            .unless_set(language)
            .alert_mail(mail.alert, &values);
        let id = Sha256::digest(format!("{} {name} {mail:?}", self.public_url));
        match mail.address.parse() {
            Ok(to) => {
                self.deliver(site, to, texts, std::array::from_fn(|at| id[at]))
                    .await
            }
            Err(_) => Delivery::Rejected,
        }
    }

    async fn deliver(
        &self,
        site: &str,
        to: Address,
        (subject, text): (String, String),
        id: [u8; 16],
    ) -> Delivery {
        let mut from = self.from.clone();
        from.name.get_or_insert_with(|| site.to_owned());
        let id = format!(
            "<{:032x}@{}>",
            u128::from_be_bytes(id),
            self.from.email.domain()
        );
        let message = Message::builder()
            .message_id(Some(id))
            .from(from)
            .to(to.clone().into())
            .subject(format!("{site}: {subject}"))
            .header(ContentType::TEXT_PLAIN)
            .body(text);
        let message = match message {
            Ok(message) => message,
            Err(error) => {
                report(&subject, &to, &error.to_string());
                return Delivery::Rejected;
            }
        };
        let login = self.attempt(&subject, &to, TIMEOUT, self.relay.log_in());
        // A server that rejects this node before it has seen the mail says nothing about that.
        let Ok(mut connection) = login.await else {
            return Delivery::Deferred;
        };
        let data = message.formatted();
        let sending = connection.send(message.envelope(), &data);
        if let Err(delivery) = self.attempt(&subject, &to, DELIVERY_TIMEOUT, sending).await {
            return delivery;
        }
        *self.login.lock() = Backoff::default();
        metrics::counter!("yin_mails_total", "result" => "sent").increment(1);
        relay::quit(connection).await;
        Delivery::Accepted
    }

    /// Runs an exchange with the server, unless that has recently rejected the login. Logs and counts a failure.
    async fn attempt<T>(
        &self,
        subject: &str,
        to: &Address,
        limit: Duration,
        exchange: impl Future<Output = Result<T, lettre::transport::smtp::Error>>,
    ) -> Result<T, Delivery> {
        if self.login.lock().is_waiting() {
            report(
                subject,
                to,
                "the server has recently rejected the login (535)",
            );
            return Err(Delivery::Deferred);
        }
        let error = match tokio::time::timeout(limit, exchange).await {
            Ok(Ok(done)) => return Ok(done),
            Ok(Err(error)) => error,
            Err(_) => {
                report(subject, to, "timeout");
                return Err(Delivery::Deferred);
            }
        };
        report(subject, to, &error.to_string());
        if error
            .status()
            .is_some_and(|it| LOGIN_REJECTED.contains(&it.into()))
        {
            self.login.lock().fail();
            return Err(Delivery::Deferred);
        }
        let is_final = error.is_permanent() && !error.to_string().contains(QUOTA_EXCEEDED);
        match is_final || error.is_client() {
            true => Err(Delivery::Rejected),
            false => Err(Delivery::Deferred),
        }
    }
}

/// Returns the name with which this node greets the server (RFC 5321, section 4.1.4).
fn own_name(public_url: &str) -> Option<ClientId> {
    Some(match Url::parse(public_url).ok()?.host()? {
        Host::Domain(name) => ClientId::Domain(name.trim_end_matches('.').to_owned()),
        Host::Ipv4(address) => ClientId::Ipv4(address),
        Host::Ipv6(address) => ClientId::Ipv6(address),
    })
}

fn report(subject: &str, to: &Address, error: &str) {
    metrics::counter!("yin_mails_total", "result" => "failed").increment(1);
    let error = explain(error, to);
    tracing::error!(error, subject, "a mail could not be sent");
}

/// Returns `error` with advice for the operator, and without the user's address, which servers often quote.
fn explain(error: &str, to: &Address) -> String {
    let error = error.replace(&to.to_string(), "RECIPIENT");
    let advice = if error.contains("(535)") {
        "check `mail.user` and the password"
    } else if error.contains("peer certificate") {
        "`mail.host` must be a name in the server's certificate, and the system must trust its issuer"
    } else if error.starts_with("permanent error") || error.starts_with("transient error") {
        "if this happens for every recipient, check the [mail] settings"
    } else {
        "check `mail.host`, `mail.port` and `mail.tls`"
    };
    format!("{error}: {advice}")
}

/// Returns the same text for the common spellings of one mailbox: case, dots and a `+tag` are ignored.
fn mailbox(address: &Address) -> String {
    let user = address.user().split('+').next().unwrap_or_default();
    format!("{}@{}", user.replace(['.', '"'], ""), address.domain()).to_lowercase()
}

/// Returns the web app's URL for entering a code. The code is in the fragment, which browsers send to
/// no server.
pub(crate) fn link(public_url: &str, kind: MailKind, name: &str, code: &str) -> String {
    let page = match kind {
        MailKind::VerifyEmail => "verify-email",
        MailKind::ResetPassword => "reset-password",
    };
    let name = percent_encoding::utf8_percent_encode(name, percent_encoding::NON_ALPHANUMERIC);
    format!(
        "{}/#/{page}?name={name}&code={code}",
        public_url.trim_end_matches('/')
    )
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    /// Returns a client of a server that drops its first `outages` connections, and then accepts every command.
    async fn mailer(outages: u32) -> Mailer {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let options = MailOptions {
            host: Some("127.0.0.1".to_owned()),
            port: Some(listener.local_addr().unwrap().port()),
            tls: MailTls::None,
            from: Some("yin@example.org".to_owned()),
            ..MailOptions::default()
        };
        tokio::spawn(async move {
            for _ in 0..outages {
                drop(listener.accept().await);
            }
            while let Ok((mut stream, _)) = listener.accept().await {
                let (input, mut output) = stream.split();
                output.write_all(b"220 ready\r\n").await.unwrap();
                let mut lines = BufReader::new(input).lines();
                while let Ok(Some(_)) = lines.next_line().await {
                    output.write_all(b"250 ok\r\n").await.unwrap();
                }
            }
        });
        Mailer::new(&options, None, Some("https://yin.example"))
            .unwrap()
            .unwrap()
    }

    async fn admit(mailer: &Mailer, client: u32, to: &str) -> Result<(), Code> {
        let client = IpAddr::from(client.to_be_bytes());
        let to = to.parse().unwrap();
        mailer
            .admit_verification(client, &to)
            .await
            .map_err(|error| error.code)
    }

    #[tokio::test]
    async fn a_mailbox_is_limited_for_all_clients_and_an_outage_does_not_count() {
        let mailer = mailer(1).await;
        assert_eq!(admit(&mailer, 0, "anna@x.org").await, Err(Code::MailFailed));
        for client in 0..PER_RECIPIENT.0 {
            let to = format!("An.na+{client}@X.org");
            assert_eq!(admit(&mailer, client, &to).await, Ok(()));
        }
        assert_eq!(
            admit(&mailer, 99, "anna@x.org").await,
            Err(Code::RateLimited)
        );
        assert_eq!(admit(&mailer, 99, "berta@x.org").await, Ok(()));
    }

    #[tokio::test]
    async fn a_client_is_limited_for_all_mailboxes() {
        let mailer = mailer(0).await;
        for number in 0..PER_CLIENT.0 {
            assert_eq!(admit(&mailer, 1, &format!("{number}@x.org")).await, Ok(()));
        }
        assert_eq!(
            admit(&mailer, 1, "anna@x.org").await,
            Err(Code::RateLimited)
        );
        assert_eq!(admit(&mailer, 2, "anna@x.org").await, Ok(()));
    }

    #[tokio::test]
    async fn an_account_has_one_turn_at_a_time() {
        let mailer = mailer(0).await;
        let turn = mailer.take_turn(UserId(1)).unwrap();
        assert!(mailer.take_turn(UserId(1)).is_err() && mailer.take_turn(UserId(2)).is_ok());
        drop(turn);
        assert!(mailer.take_turn(UserId(1)).is_ok());
    }

    #[test]
    fn an_error_names_the_setting_and_not_the_recipient() {
        let to = "anna@x.org".parse().unwrap();
        for (error, expected) in [
            (
                "permanent error (550): 5.1.1 <anna@x.org>: User unknown",
                "<RECIPIENT>",
            ),
            (
                "permanent error (535): 5.7.8 Authentication credentials invalid",
                "`mail.user`",
            ),
            (
                "Connection error: invalid peer certificate: UnknownIssuer",
                "its issuer",
            ),
            (
                "Connection error: received corrupt message of type InvalidContentType",
                "`mail.tls`",
            ),
        ] {
            let text = explain(error, &to);
            assert!(text.contains(expected) && !text.contains("anna"), "{text}");
        }
    }
}
