//! Users and videos by number: their names, tokens, likes and follows.
//!
//! No data is stored outside the state. Ids are read back from it, and all other data follows from
//! the numbers. So a state that was built once can be measured again.
use anyhow::Result;
use model::account::registration::Register;
use model::account::token::TokenHash;
use model::engine::command::Operation;
use model::engine::key;
use model::engine::read::Read as _;
use model::id::{UserId, VideoId};
use model::video::{BlobRef, Publish};
use sha2::{Digest as _, Sha256};
use storage::state::SharedView;

use harness::rng::{Rng, mix};

/// Distance between neighbours of a [`Ring`] among the targets. It is a prime larger than any
/// number of targets, so each target appears once on the ring.
const STEP: u64 = 4_294_967_291;
/// Mixed into the seeds of tokens, to keep them apart from other mixed numbers.
const TOKENS: u64 = 0x746f_6b65_6e73;

/// All users and videos in order of creation.
pub struct World {
    pub users: Vec<UserId>,
    pub videos: Vec<VideoId>,
    /// By user; stored, since a hash costs more than some of the measured steps.
    pub tokens: Vec<TokenHash>,
}

impl World {
    /// Reads the ids, which are in ascending order.
    pub fn read(view: &SharedView) -> Result<Self> {
        let users = view.list::<key::UserById>((), None);
        let videos = view.list::<key::VideoById>((), None);
        let users = users
            .map(|entry| entry.map(|(key, _)| key.user))
            .collect::<Result<Vec<_>, _>>()?;
        Ok(Self {
            tokens: (0..users.len()).map(token).collect(),
            users,
            videos: videos
                .map(|entry| entry.map(|(key, _)| key.video))
                .collect::<Result<_, _>>()?,
        })
    }
}

/// Returns the token bytes that the client of user `number` sends.
#[must_use]
pub fn secret(number: usize) -> [u8; 32] {
    let mut rng = Rng::new(mix(number as u64 ^ TOKENS));
    let mut secret = [0; 32];
    for part in secret.as_chunks_mut::<8>().0 {
        part.copy_from_slice(&rng.next_u64().to_be_bytes());
    }
    secret
}

/// Returns the hash of that token, with which user `number` is registered.
#[must_use]
pub fn token(number: usize) -> TokenHash {
    TokenHash(Sha256::digest(secret(number)).into())
}

/// Returns the name of user `number`.
#[must_use]
pub fn name(number: usize) -> String {
    format!("user number {number}")
}

/// Returns the command that registers user `number`.
#[must_use]
pub fn register(number: usize) -> Operation {
    let password = format!("{:043x}", mix(number as u64));
    Operation::Register(Register::new(
        name(number),
        format!("$argon2id$v=19$m=19456,t=2,p=1$c2FsdHNhbHRzYWx0c2Fs${password}"),
        token(number),
    ))
}

/// Returns the command that publishes video `number`.
#[must_use]
pub fn publish(number: usize) -> Operation {
    let blob = |kind: &str, content_type: &str| {
        let mut sha256 = [0; 32];
        sha256[..8].copy_from_slice(&mix(number as u64).to_be_bytes());
        BlobRef {
            key: format!("{kind}/2026/11/{:032x}", mix(number as u64)),
            bytes: 1_000_000,
            sha256,
            content_type: content_type.to_owned(),
        }
    };
    Operation::Publish(Publish {
        title: format!("this is what video number {number} is called"),
        video: blob("video", "video/mp4"),
        cover: blob("cover", "image/jpeg"),
        ..Publish::default()
    })
}

/// The order in which each source (a user) meets its targets (such as videos).
///
/// All targets lie shuffled on a ring. Each source starts at its own place and moves along the
/// ring. So the targets that it has met after `taken` steps are known without storing them.
#[derive(Clone, Copy, Debug)]
pub struct Ring {
    pub targets: usize,
    /// Number of targets that each source has met.
    pub taken: usize,
    /// Gives each ring its own starting places.
    pub salt: u64,
}

impl Ring {
    /// Returns the `step`-th target of a source.
    #[must_use]
    pub fn target(&self, source: usize, step: usize) -> usize {
        self.at((self.begin(source) + step) % self.targets)
    }

    /// Returns the target at a place of the ring.
    #[must_use]
    pub fn at(&self, index: usize) -> usize {
        let shuffled = u128::from(STEP) * (index as u128) % (self.targets as u128);
        usize::try_from(shuffled).expect("below a usize")
    }

    /// Returns the place on the ring where a source starts.
    #[must_use]
    pub fn begin(&self, source: usize) -> usize {
        let place = mix(source as u64 ^ mix(self.salt)) % (self.targets as u64);
        usize::try_from(place).expect("below a usize")
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_source_visits_every_target_once() {
        let ring = Ring {
            targets: 250,
            taken: 100,
            salt: 1,
        };
        let all: BTreeSet<_> = (0..250).map(|step| ring.target(3, step)).collect();
        assert_eq!(all.len(), 250);
    }
}
