//! Hashes and verifies passwords with argon2id on separate threads, with a concurrency limit and a bounded queue.
pub(crate) mod imported;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use api_common::http::error::{ApiError, Code};
use api_common::limits::queue::{PASSWORDS, QueueTimer};
use api_common::limits::scheduler::{FairScheduler, parallel};
use api_common::options::{InvalidSetting, PasswordOptions};
use api_common::runtime;
use api_common::runtime::{BlockingExecutor, Random};
use argon2::password_hash::phc::{Output, PasswordHash, Salt};
use argon2::{Algorithm, Argon2, Block, Params, Version, password_hash};
use parking_lot::Mutex;

/// The maximum number of requests that wait for a hash.
const WAITING_MAX: usize = 256;

const SALT_BYTES: usize = 16;
const OUTPUT_BYTES: usize = 32;

/// Makes and checks password hashes.
pub(crate) struct Hasher {
    argon: Arc<Argon>,
    /// A random hash that no password has, with today's parameters. It makes unknown users take as long as
    /// known ones.
    dummy: Arc<str>,
    scheduler: FairScheduler,
    wait: Duration,
    blocking: Arc<dyn BlockingExecutor>,
}

/// The result of a password check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PasswordCheck {
    pub(crate) is_right: bool,
    /// A hash with today's parameters, if the stored one has others.
    pub(crate) rehashed: Option<String>,
}

impl Hasher {
    pub(crate) fn check(options: &PasswordOptions) -> Result<(), InvalidSetting> {
        argon2(options).map(drop)
    }

    pub(crate) fn new(
        options: &PasswordOptions,
        blocking: Arc<dyn BlockingExecutor>,
        random: &dyn Random,
    ) -> Result<Self, InvalidSetting> {
        let argon = Argon::new(argon2(options)?);
        Ok(Self {
            dummy: argon
                .dummy(random)
                .map_err(|reason| invalid(&reason))?
                .into(),
            argon: Arc::new(argon),
            scheduler: FairScheduler::new(parallel(options.parallel_max), WAITING_MAX),
            wait: Duration::from_millis(options.wait_ms),
            blocking,
        })
    }

    /// The PHC string of a new password, for a client at `address`.
    pub(crate) async fn hash(
        &self,
        address: IpAddr,
        password: &str,
        random: &dyn Random,
    ) -> Result<String, ApiError> {
        let salt = runtime::random(random);
        let argon = Arc::clone(&self.argon);
        let password = password.to_owned();
        self.in_turn(address, move || argon.hash(&password, &salt))
            .await?
    }

    /// Checks a password against a stored hash, for a client at `address`. Without such a user it takes as
    /// long, and fails.
    pub(crate) async fn verify(
        &self,
        address: IpAddr,
        password: &str,
        stored: Option<&str>,
        random: &dyn Random,
    ) -> Result<PasswordCheck, ApiError> {
        let salt = runtime::random(random);
        let argon = Arc::clone(&self.argon);
        let password = password.to_owned();
        let stored: Arc<str> = stored.map_or_else(|| Arc::clone(&self.dummy), Into::into);
        self.in_turn(address, move || {
            // An unreadable hash matches no password.
            let is_right = argon.is_hash_of(&password, &stored).unwrap_or(false);
            let is_due = is_right && !argon.is_current(&stored);
            let rehashed = is_due.then(|| argon.hash(&password, &salt)).transpose()?;
            Ok(PasswordCheck { is_right, rehashed })
        })
        .await?
    }

    async fn in_turn<T: Send + 'static>(
        &self,
        address: IpAddr,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let waiting = QueueTimer::start(PASSWORDS);
        let permit = self.scheduler.next(address, self.wait).await;
        drop(waiting);
        let permit =
            permit.ok_or_else(|| ApiError::after(Code::Overloaded, self.wait).by(PASSWORDS))?;
        // The work continues if the client disconnects, so it keeps the permit.
        let held = move || {
            let result = work();
            drop(permit);
            result
        };
        Ok(runtime::run(&self.blocking, held).await?)
    }
}

fn argon2(options: &PasswordOptions) -> Result<Argon2<'static>, InvalidSetting> {
    Params::new(
        options.memory_kib,
        options.passes,
        Params::DEFAULT_P_COST,
        Some(OUTPUT_BYTES),
    )
    .map(|params| Argon2::new(Algorithm::Argon2id, Version::V0x13, params))
    .map_err(|error| invalid(&error))
}

fn invalid(reason: &impl ToString) -> InvalidSetting {
    InvalidSetting {
        name: "password",
        reason: reason.to_string(),
    }
}

/// Argon2id with today's parameters, and memory to reuse.
struct Argon {
    today: Argon2<'static>,
    /// Memory of finished hashes, for the next ones. If it were freed, the allocator would keep it for each
    /// thread that ever made a hash: 19 MB each.
    free: Mutex<Vec<Vec<Block>>>,
}

impl Argon {
    fn new(today: Argon2<'static>) -> Self {
        Self {
            today,
            free: Mutex::default(),
        }
    }

    /// Computes a hash. Memory of today's size is reused.
    fn output(
        &self,
        argon2: &Argon2<'_>,
        password: &str,
        salt: &[u8],
        bytes: usize,
    ) -> password_hash::Result<Output> {
        let blocks = argon2.params().block_count();
        let is_todays = blocks == self.today.params().block_count();
        let free = || self.free.lock();
        let used = if is_todays { free().pop() } else { None };
        let mut memory = used.unwrap_or_else(|| vec![Block::new(); blocks]);
        let mut buffer = [0; Output::MAX_LENGTH];
        let output = buffer
            .get_mut(..bytes)
            .ok_or(password_hash::Error::OutputSize)?;
        let done =
            argon2.hash_password_into_with_memory(password.as_bytes(), salt, output, &mut memory);
        if is_todays {
            free().push(memory);
        }
        done?;
        Output::new(output).map_err(password_hash::Error::from)
    }

    /// The PHC string of a hash with today's parameters.
    fn phc(&self, salt: &[u8], output: Output) -> password_hash::Result<String> {
        let hash = PasswordHash {
            algorithm: Algorithm::Argon2id.ident(),
            version: Some(Version::V0x13.into()),
            params: self.today.params().try_into()?,
            salt: Some(Salt::new(salt)?),
            hash: Some(output),
        };
        Ok(hash.to_string())
    }

    fn dummy(&self, random: &dyn Random) -> password_hash::Result<String> {
        let salt: [u8; SALT_BYTES] = runtime::random(random);
        let output: [u8; OUTPUT_BYTES] = runtime::random(random);
        self.phc(&salt, Output::new(&output)?)
    }

    fn hash(&self, password: &str, salt: &[u8; SALT_BYTES]) -> Result<String, ApiError> {
        self.output(&self.today, password, salt, OUTPUT_BYTES)
            .and_then(|output| self.phc(salt, output))
            .map_err(|error| {
                tracing::error!(%error, "a password could not be hashed");
                Code::Internal.into()
            })
    }

    /// Compares in constant time, with the parameters of the stored hash.
    fn is_hash_of(&self, password: &str, stored: &str) -> password_hash::Result<bool> {
        if let Some((digests, stored)) = imported::candidates(password, stored) {
            for digest in digests {
                if self.is_hash_of(&digest, stored)? {
                    return Ok(true);
                }
            }
            return Ok(false);
        }
        let stored = PasswordHash::new(stored)?;
        let (Some(salt), Some(expected)) = (&stored.salt, &stored.hash) else {
            return Ok(false);
        };
        let version = stored.version.map(Version::try_from).transpose()?;
        let argon2 = Argon2::new(
            Algorithm::try_from(stored.algorithm.as_str())?,
            version.unwrap_or_default(),
            Params::try_from(&stored)?,
        );
        let output = self.output(&argon2, password, salt, expected.len())?;
        Ok(output == *expected)
    }

    fn is_current(&self, stored: &str) -> bool {
        PasswordHash::new(stored).ok().is_some_and(|hash| {
            let params = Params::try_from(&hash);
            hash.algorithm == Algorithm::Argon2id.ident()
                && params.is_ok_and(|params| {
                    let today = self.today.params();
                    (params.m_cost(), params.t_cost(), params.p_cost())
                        == (today.m_cost(), today.t_cost(), today.p_cost())
                })
        })
    }
}

#[cfg(test)]
mod tests {
    use api_common::runtime::{SystemRandom, ThreadPool};

    use super::*;

    const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    fn hasher(memory_kib: u32, waiting_max: usize) -> Hasher {
        let mut hasher = {
            let options = PasswordOptions {
                memory_kib,
                passes: 1,

                parallel_max: 1,
                wait_ms: 20,
            };
            Hasher::new(&options, Arc::new(ThreadPool), &SystemRandom).unwrap()
        };
        hasher.scheduler = FairScheduler::new(1, waiting_max);
        hasher
    }

    #[tokio::test]
    async fn a_password_is_right_or_wrong() {
        let hasher = hasher(8, 10);
        let stored = hasher.hash(HERE, "geheim", &SystemRandom).await.unwrap();
        assert!(
            stored.starts_with("$argon2id$v=19$m=8,t=1,p=1$"),
            "{stored}"
        );
        let verify = async |password: &str, stored: Option<&str>| {
            hasher
                .verify(HERE, password, stored, &SystemRandom)
                .await
                .unwrap()
        };
        let right = PasswordCheck {
            is_right: true,
            rehashed: None,
        };
        let wrong = PasswordCheck {
            is_right: false,
            rehashed: None,
        };
        assert_eq!(verify("geheim", Some(&stored)).await, right);
        assert_eq!(verify("Geheim", Some(&stored)).await, wrong);
        assert_eq!(verify("geheim", None).await, wrong);
        assert_eq!(verify("geheim", Some("nonsense")).await, wrong);
    }

    #[tokio::test]
    async fn the_dummy_hash_costs_what_a_real_one_does() {
        let hasher = hasher(64, 10);
        let dummy = PasswordHash::new(&hasher.dummy).unwrap();
        let real = hasher.hash(HERE, "x", &SystemRandom).await.unwrap();
        let real = PasswordHash::new(&real).unwrap();
        assert_eq!(dummy.params, real.params);
        assert_eq!(dummy.version, real.version);
        assert_eq!(dummy.hash.unwrap().len(), real.hash.unwrap().len());
    }

    #[tokio::test]
    async fn other_parameters_make_a_new_hash() {
        let old = hasher(8, 10)
            .hash(HERE, "geheim", &SystemRandom)
            .await
            .unwrap();
        let check = hasher(16, 10)
            .verify(HERE, "geheim", Some(&old), &SystemRandom)
            .await
            .unwrap();
        assert!(check.is_right && check.rehashed.unwrap().contains("m=16,"));
        let wrong = hasher(16, 10)
            .verify(HERE, "falsch", Some(&old), &SystemRandom)
            .await
            .unwrap();
        assert_eq!(
            wrong,
            PasswordCheck {
                is_right: false,
                rehashed: None
            }
        );
    }

    #[tokio::test]
    async fn a_password_from_goyin_is_right_and_gets_a_new_hash() {
        let hasher = hasher(8, 10);
        // printf 'geheimsalt' | md5sum
        let old = "175cd1449e0790e6d6760a8b9d9073fa";
        let hash = hasher.hash(HERE, old, &SystemRandom).await.unwrap();
        let stored = imported::stored_form(&["x".to_owned(), "salt".to_owned()], &hash);
        let verify = async |password: &str| {
            hasher
                .verify(HERE, password, Some(&stored), &SystemRandom)
                .await
                .unwrap()
        };
        let right = verify("geheim").await;
        assert!(right.is_right && right.rehashed.unwrap().starts_with("$argon2id$"));
        assert!(!verify("falsch").await.is_right);
        assert!(!verify(old).await.is_right, "the MD5 itself is no password");
    }

    #[tokio::test]
    async fn hashes_of_all_threads_work_in_the_same_memory() {
        let hasher = hasher(64, 10);
        let stored = hasher.hash(HERE, "geheim", &SystemRandom).await.unwrap();
        for _ in 0..5 {
            let check = hasher.verify(HERE, "geheim", Some(&stored), &SystemRandom);
            assert!(check.await.unwrap().is_right, "in memory that was used");
        }
        assert_eq!(hasher.argon.free.lock().len(), 1);
    }

    #[tokio::test]
    async fn waiting_is_bounded_in_number_and_in_time() {
        let hasher = hasher(8, 1);
        let held = hasher.scheduler.next(HERE, hasher.wait).await.unwrap();
        let (first, second) = tokio::join!(
            hasher.hash(HERE, "a", &SystemRandom),
            hasher.hash(HERE, "b", &SystemRandom),
        );
        for rejected in [first, second] {
            assert_eq!(rejected.unwrap_err().code, Code::Overloaded);
        }
        drop(held);
        hasher.hash(HERE, "d", &SystemRandom).await.unwrap();
    }
}
