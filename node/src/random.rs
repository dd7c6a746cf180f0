//! Cryptographically secure random bytes from the operating system.
use ring::rand::{SecureRandom as _, SystemRandom};

/// Returns `N` random bytes, good enough for secrets.
pub(crate) fn bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SystemRandom::new()
        .fill(&mut bytes)
        .expect("the operating system gives random bytes");
    bytes
}
