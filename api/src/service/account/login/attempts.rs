//! Throttles login attempts, to slow down password guessing.
//!
//! A [`Tally`] counts attempts on one node, using the policy in `throttle`. In a cluster, every node consults the
//! leader's tally, so a name has a single count.
mod throttle;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use api_common::http::address::subnet;
use api_common::http::error::{ApiError, Code};
use api_common::limits::fair_share::Pool;
use api_common::limits::rejections::WRONG_PASSWORDS;
use futures_util::future::BoxFuture;
use model::account::user::canonical_name;
use model::id::UserId;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use self::throttle::LoginThrottle;
use crate::service::app::App;

/// How long a try waits for others to end before the response is [`Verdict::Later`].
const WAIT: Duration = Duration::from_millis(200);
/// How many tries may wait on one node. The stream between two nodes takes twice as many.
const WAITING_MAX: u64 = 512;
/// `Retry-After` for a try that waited too long for others.
const AGAIN: Duration = Duration::from_secs(1);

/// A login attempt, as sent between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoginAttempt {
    /// Identifies the name: the first half of the SHA-256 of its folded form.
    pub name: [u8; 16],
    /// Where the client is: an IPv4 address or an IPv6 /64.
    pub address: IpAddr,
    /// Some node remembers an earlier login of this name from this address.
    pub is_known: bool,
}

/// Whether a password may be tried.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// The attempt may proceed. If the password is wrong, the next one must wait for `pause`.
    Pass { pause: Duration },
    /// The decision depends on attempts that are still in progress: retry.
    Later,
    /// The attempt is rejected, as are all others until `after` has elapsed.
    Rejected { after: Duration },
}

/// The outcome of a login attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoginOutcome {
    Right,
    Wrong,
    /// The password was not checked, or the client is gone. It does not count.
    GivenUp,
    /// Not a login: the name was registered from this address.
    Registered,
}

/// Counts login attempts.
pub trait Logins: Send + Sync + 'static {
    /// Returns whether this attempt may proceed. Completes within seconds, and returns
    /// [`Verdict::Later`] only after a short wait.
    fn begin(&self, attempt: LoginAttempt) -> BoxFuture<'_, Verdict>;

    /// Records the outcome of an admitted attempt, without waiting.
    fn end(&self, attempt: LoginAttempt, outcome: LoginOutcome);
}

/// The count of one node. It is lost when its process ends.
pub struct Tally {
    throttle: Mutex<LoginThrottle>,
    ended: Notify,
    waiting: Pool<IpAddr>,
}

impl Default for Tally {
    fn default() -> Self {
        Self {
            throttle: Mutex::default(),
            ended: Notify::new(),
            waiting: Pool::new(WAITING_MAX),
        }
    }
}

impl Tally {
    /// Returns whether this node remembers a login of the name from this address.
    pub fn knows(&self, attempt: LoginAttempt) -> bool {
        self.throttle().knows(attempt)
    }

    fn throttle(&self) -> MutexGuard<'_, LoginThrottle> {
        self.throttle.lock()
    }
}

impl Logins for Tally {
    fn begin(&self, attempt: LoginAttempt) -> BoxFuture<'_, Verdict> {
        Box::pin(async move {
            let until = Instant::now() + WAIT;
            let mut place = None;
            loop {
                // Subscribes first, so that it misses no end.
                let ended = self.ended.notified();
                let verdict = self.throttle().begin(attempt, Instant::now());
                if verdict != Verdict::Later {
                    return verdict;
                }
                place = place.or_else(|| self.waiting.slot(Some(attempt.address)));
                if place.is_none() {
                    return Verdict::Rejected { after: AGAIN };
                }
                if timeout_at(until, ended).await.is_err() {
                    return Verdict::Later;
                }
            }
        })
    }

    fn end(&self, attempt: LoginAttempt, outcome: LoginOutcome) {
        self.throttle().end(attempt, outcome, Instant::now());
        self.ended.notify_waiters();
    }
}

impl LoginAttempt {
    fn new(name: &str, address: IpAddr) -> Self {
        Self::keyed(canonical_name(name).as_bytes(), address)
    }

    /// All former names of an account have one count, so that each does not allow further guesses. It is separate from
    /// that of the current name, or a delay would reveal which name has replaced them.
    fn of_former_name(user: UserId, address: IpAddr) -> Self {
        // No name contains this byte.
        Self::keyed(&[&[0xfe][..], &user.0.to_be_bytes()].concat(), address)
    }

    fn keyed(key: &[u8], address: IpAddr) -> Self {
        let digest: [u8; 32] = Sha256::digest(key).into();
        Self {
            name: *digest.first_chunk().expect("16 of 32 bytes"),
            address: subnet(address),
            is_known: false,
        }
    }
}

/// Records that a client at `address` registered `name`.
pub(crate) fn registered(app: &App, name: &str, address: IpAddr) {
    let attempt = LoginAttempt::new(name, address);
    app.parts.logins.end(attempt, LoginOutcome::Registered);
}

/// Records that a client at `address` has recovered the account `user`, whose current name is `name`.
pub(crate) fn recovered(app: &App, user: UserId, name: &str, address: IpAddr) {
    registered(app, name, address);
    let attempt = LoginAttempt::of_former_name(user, address);
    app.parts.logins.end(attempt, LoginOutcome::Registered);
}

/// A try that passed. If it is dropped before its outcome is set, it does not count.
pub(crate) struct PendingLogin {
    logins: Arc<dyn Logins>,
    attempt: LoginAttempt,
    outcome: LoginOutcome,
    /// How long the next try has to wait if this one is wrong.
    pause: Duration,
}

impl PendingLogin {
    /// Begins a try. If others are trying the same name, it waits, but no longer than for a turn to hash.
    ///
    /// # Errors
    /// [`Code::RateLimited`] after too many wrong passwords.
    pub(crate) async fn begin(app: &App, name: &str, address: IpAddr) -> Result<Self, ApiError> {
        Self::admit(
            app,
            LoginAttempt::new(name, address),
            "passwords for this name",
        )
        .await
    }

    /// Like [`Self::begin`], for a former name of `user`.
    pub(crate) async fn begin_former(
        app: &App,
        user: UserId,
        address: IpAddr,
    ) -> Result<Self, ApiError> {
        let attempt = LoginAttempt::of_former_name(user, address);
        Self::admit(app, attempt, "passwords for this name").await
    }

    /// Begins a try of a second factor. These have a count of their own, which a right password does not reset.
    pub(crate) async fn begin_code(
        app: &App,
        user: UserId,
        address: IpAddr,
    ) -> Result<Self, ApiError> {
        // No name contains this byte.
        let key = [&[0xff][..], &user.0.to_be_bytes()].concat();
        Self::admit(
            app,
            LoginAttempt::keyed(&key, address),
            "codes for this account",
        )
        .await
    }

    async fn admit(app: &App, attempt: LoginAttempt, what: &str) -> Result<Self, ApiError> {
        let logins = Arc::clone(&app.parts.logins);
        let until = Instant::now() + Duration::from_millis(app.options().password.wait_ms);
        // If the client disconnects now, its try may stay open and count as wrong.
        let verdict = loop {
            match logins.begin(attempt).await {
                Verdict::Later if Instant::now() < until => {}
                verdict => break verdict,
            }
        };
        let after = match verdict {
            Verdict::Pass { pause } => {
                return Ok(Self {
                    logins,
                    attempt,
                    outcome: LoginOutcome::GivenUp,
                    pause,
                });
            }
            Verdict::Rejected { after } => after,
            Verdict::Later => AGAIN,
        };
        let error = ApiError::after(Code::RateLimited, after).by(WRONG_PASSWORDS);
        let seconds = error.retry_after_s().unwrap_or_default();
        Err(ApiError {
            message: format!("too many wrong {what}: try again in {seconds} s"),
            ..error
        })
    }

    /// Records whether the password for `name` was right. Each pause that begins is logged once.
    pub(crate) fn evaluate(&mut self, name: &str, is_right: bool) {
        self.outcome = if is_right {
            LoginOutcome::Right
        } else {
            LoginOutcome::Wrong
        };
        if !is_right && !self.pause.is_zero() {
            tracing::warn!(
                target: "audit",
                name,
                address = %self.attempt.address,
                pause_s = self.pause.as_secs_f64().round(),
                "many wrong passwords for one name: delaying the next attempt"
            );
        }
    }
}

impl Drop for PendingLogin {
    fn drop(&mut self) {
        self.logins.end(self.attempt, self.outcome);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from(address: u8) -> LoginAttempt {
        LoginAttempt::new("anna", [10, 0, 0, address].into())
    }

    /// With all free tries running.
    async fn busy() -> Tally {
        let tally = Tally::default();
        for address in 1..=10 {
            let verdict = tally.begin(from(address)).await;
            assert!(matches!(verdict, Verdict::Pass { .. }));
        }
        tally
    }

    #[test]
    fn a_name_is_one_however_it_is_written() {
        let attempt = |name, address: &str| LoginAttempt::new(name, address.parse().unwrap());
        assert_eq!(
            attempt("Straße", "2001:db8::1"),
            attempt("STRASSE", "2001:db8::2")
        );
        assert_ne!(attempt("anna", "10.0.0.1"), attempt("anne", "10.0.0.1"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_try_waits_for_how_others_end() {
        let tally = busy().await;
        let right = async { tally.end(from(1), LoginOutcome::Right) };
        let (verdict, ()) = tokio::join!(tally.begin(from(11)), right);
        assert!(matches!(verdict, Verdict::Pass { .. }), "{verdict:?}");

        let tally = busy().await;
        let wrong = async {
            for address in 1..=10 {
                tally.end(from(address), LoginOutcome::Wrong);
            }
        };
        let (verdict, ()) = tokio::join!(tally.begin(from(11)), wrong);
        let after = Duration::from_secs(1);
        assert_eq!(verdict, Verdict::Rejected { after });

        let tally = busy().await;
        assert_eq!(tally.begin(from(11)).await, Verdict::Later);
    }

    #[tokio::test(start_paused = true)]
    async fn one_address_does_not_fill_the_queue() {
        let tally = busy().await;
        let many = (0..WAITING_MAX).map(|_| tally.begin(from(11)));
        let (verdicts, other) =
            tokio::join!(futures_util::future::join_all(many), tally.begin(from(12)));
        let after = AGAIN;
        assert!(verdicts.contains(&Verdict::Rejected { after }));
        assert_eq!(other, Verdict::Later);
    }
}
