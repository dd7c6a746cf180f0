//! Cryptographically secure random bytes from the operating system.
use ring::rand::{SecureRandom as _, SystemRandom};

/// Returns `N` random bytes, good enough for secrets.
pub fn bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SystemRandom::new()
        .fill(&mut bytes)
        .expect("the operating system gives random bytes");
    bytes
}

/// Returns a random id: 32 hexadecimal digits.
pub fn new_cluster_id() -> String {
    let bytes = bytes::<16>();
    hex::encode(bytes)
}
