//! The join token. It authorises a new node to join, and identifies the cluster that the node should trust.
use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use sha2::{Digest as _, Sha256};

use crate::identity::random;

const TOKEN_PREFIX: &str = "YINJOIN-1-";
/// base64url of 32 bytes, without padding.
const TOKEN_PART_CHARS: usize = 43;

/// The token as the new node gets it. The log stores only a hash of the secret. As text it is
/// `YINJOIN-1-<base64url anchor>-<base64url secret>`.
#[derive(Clone, PartialEq, Eq)]
pub struct PlainJoinToken {
    /// What the new node trusts: the SHA-256 of the CA's certificate or, after a key rotation, the issuer's public key.
    pub anchor: [u8; 32],
    pub secret: [u8; 32],
}

impl PlainJoinToken {
    /// Creates a token with a random secret for the cluster of this CA (DER).
    pub fn generate(ca_certificate: &[u8]) -> PlainJoinToken {
        PlainJoinToken {
            anchor: Sha256::digest(ca_certificate).into(),
            secret: random(),
        }
    }

    /// Returns the SHA-256 of the secret, which the cluster stores instead of the secret.
    pub fn hash(&self) -> [u8; 32] {
        hash_secret(&self.secret)
    }
}

/// Returns the SHA-256 of a token's secret, to compare with [`PlainJoinToken::hash`].
pub fn hash_secret(secret: &[u8; 32]) -> [u8; 32] {
    Sha256::digest(secret).into()
}

impl fmt::Display for PlainJoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digest = URL_SAFE_NO_PAD.encode(self.anchor);
        let secret = URL_SAFE_NO_PAD.encode(self.secret);
        write!(f, "{TOKEN_PREFIX}{digest}-{secret}")
    }
}

impl fmt::Debug for PlainJoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PlainJoinToken([hidden])")
    }
}

/// What is wrong with a join token. The message never repeats the token, because it is a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    #[error(
        "this is not a join token: it must begin with {TOKEN_PREFIX}; copy the whole line that the \
         cluster printed"
    )]
    Prefix,
    #[error(
        "the join token has {0} characters instead of {whole}: part of it is missing or \
         duplicated; copy the whole line that the cluster printed",
        whole = TOKEN_PREFIX.len() + 2 * TOKEN_PART_CHARS + 1
    )]
    Length(usize),
    #[error(
        "the join token's {0} is malformed (only letters, digits, '-' and '_' are allowed); copy \
         the whole line that the cluster printed"
    )]
    Part(&'static str),
}

impl FromStr for PlainJoinToken {
    type Err = TokenError;

    fn from_str(text: &str) -> Result<PlainJoinToken, TokenError> {
        let text = text.trim();
        let rest = text.strip_prefix(TOKEN_PREFIX).ok_or(TokenError::Prefix)?;
        // The secret may contain '-' itself, so the length separates the parts.
        if rest.len() != 2 * TOKEN_PART_CHARS + 1 || !rest.is_ascii() {
            return Err(TokenError::Length(text.chars().count()));
        }
        let (digest, rest) = rest.split_at(TOKEN_PART_CHARS);
        let secret = rest
            .strip_prefix('-')
            .ok_or(TokenError::Part("separator"))?;
        Ok(PlainJoinToken {
            anchor: decode_part(digest).ok_or(TokenError::Part("first half"))?,
            secret: decode_part(secret).ok_or(TokenError::Part("second half"))?,
        })
    }
}

fn decode_part(text: &str) -> Option<[u8; 32]> {
    URL_SAFE_NO_PAD.decode(text).ok()?.try_into().ok()
}
