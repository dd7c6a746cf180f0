//! Session positions: the highest log index that a client has observed.
//!
//! Clients hold positions, so positions are authenticated. A forged position would make a node wait for an
//! index that may never exist. A position from before a restore would refer to data that has been lost.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::Mutex;
use ring::hmac;

/// A session position: the client has seen the log of `epoch` up to `index`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub epoch: u32,
    pub index: u64,
}

/// Why a position that a client sent is not valid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    #[error("the session position does not belong to this cluster: retry without it")]
    Forged,
    #[error(
        "the session position predates the restore of this cluster from a backup: discard it and \
         log in again"
    )]
    OldEpoch,
    /// This node does not have the cluster's identity yet, so it cannot check. Try another node.
    #[error(
        "this node is still joining and cannot validate session positions yet: use another node"
    )]
    NotReady,
}

/// The last position that was sent out, and its text. Between two writes all clients get the same
/// one and send it back, and most of the cost is its HMAC.
#[derive(Debug, Default)]
pub(crate) struct PositionCache(Mutex<Option<(Position, String)>>);

impl PositionCache {
    /// As [`Position::encode`].
    pub(crate) fn encode(&self, position: Position, key: &[u8; 32]) -> String {
        let mut cache = self.0.lock();
        match &*cache {
            Some((last, text)) if *last == position => text.clone(),
            _ => {
                let text = position.encode(key);
                *cache = Some((position, text.clone()));
                text
            }
        }
    }

    /// As [`Position::decode`].
    pub(crate) fn decode(
        &self,
        text: &str,
        key: &[u8; 32],
        epoch: u32,
    ) -> Result<Position, Invalid> {
        let cache = self.0.lock();
        match &*cache {
            Some((last, known))
                if last.epoch == epoch && is_same(known.as_bytes(), text.as_bytes()) =>
            {
                Ok(*last)
            }
            _ => {
                drop(cache);
                Position::decode(text, key, epoch)
            }
        }
    }
}

const PREFIX: &str = "v1.";
const BODY_BYTES: usize = 4 + 8;
const MAC_BYTES: usize = 16;

impl Position {
    /// Encodes the position as text: `v1.` and base64url of epoch (u32, big endian), index (u64,
    /// big endian) and the first 16 bytes of their HMAC-SHA256 under `key`.
    pub fn encode(&self, key: &[u8; 32]) -> String {
        let body = self.body();
        let mut bytes = Vec::with_capacity(BODY_BYTES + MAC_BYTES);
        bytes.extend_from_slice(&body);
        bytes.extend_from_slice(&mac(key, &body));
        format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(bytes))
    }

    /// Reads the text that [`Position::encode`] wrote, in a cluster with this `epoch`.
    ///
    /// # Errors
    /// [`Invalid::Forged`] when it was not written under `key`, [`Invalid::OldEpoch`] when it has
    /// another epoch than `epoch`.
    pub fn decode(text: &str, key: &[u8; 32], epoch: u32) -> Result<Self, Invalid> {
        let encoded = text.strip_prefix(PREFIX).ok_or(Invalid::Forged)?;
        let bytes = URL_SAFE_NO_PAD
            .decode(encoded)
            .map_err(|_| Invalid::Forged)?;
        if bytes.len() != BODY_BYTES + MAC_BYTES {
            return Err(Invalid::Forged);
        }
        let mut number = [0; 4];
        number.copy_from_slice(&bytes[..4]);
        let mut index = [0; 8];
        index.copy_from_slice(&bytes[4..BODY_BYTES]);
        let position = Self {
            epoch: u32::from_be_bytes(number),
            index: u64::from_be_bytes(index),
        };
        if !is_same(&mac(key, &position.body()), &bytes[BODY_BYTES..]) {
            return Err(Invalid::Forged);
        }
        if position.epoch != epoch {
            return Err(Invalid::OldEpoch);
        }
        Ok(position)
    }

    fn body(&self) -> [u8; BODY_BYTES] {
        let mut body = [0; BODY_BYTES];
        body[..4].copy_from_slice(&self.epoch.to_be_bytes());
        body[4..].copy_from_slice(&self.index.to_be_bytes());
        body
    }
}

fn mac(key: &[u8; 32], body: &[u8]) -> [u8; MAC_BYTES] {
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), body);
    let mut mac = [0; MAC_BYTES];
    mac.copy_from_slice(&tag.as_ref()[..MAC_BYTES]);
    mac
}

/// Compares in constant time, so that the duration does not reveal the first difference.
/// `ring::hmac::verify` needs the whole tag, and positions carry half of it.
fn is_same(left: &[u8], right: &[u8]) -> bool {
    let difference = left
        .iter()
        .zip(right)
        .fold(0u8, |all, (a, b)| all | (a ^ b));
    std::hint::black_box(difference) == 0 && right.len() == left.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_last_position_hits_the_cache() {
        let key = [7; 32];
        let cache = PositionCache::default();
        for index in [5, 5, 6] {
            let position = Position { epoch: 2, index };
            let text = cache.encode(position, &key);
            assert_eq!(text, position.encode(&key));
            assert_eq!(cache.decode(&text, &key, 2), Ok(position));
            assert_eq!(cache.decode(&text, &key, 3), Err(Invalid::OldEpoch));
            let mut longer = text.clone();
            longer.push('A');
            for wrong in [&longer, &text[..text.len() - 1], "", "v1."] {
                assert_eq!(cache.decode(wrong, &key, 2), Err(Invalid::Forged));
            }
        }
        let earlier = Position { epoch: 2, index: 5 };
        assert_eq!(cache.decode(&earlier.encode(&key), &key, 2), Ok(earlier));
    }
}
