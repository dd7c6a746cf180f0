//! Signatures for URLs that grant access without a token. Any node can verify those of any other.
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model::cluster;
use model::engine::view::View;
use ring::hmac;

use crate::http::error::{ApiError, Code};

/// An HMAC-SHA-256 key for one purpose.
#[derive(Clone)]
pub struct SigningKey(pub hmac::Key);

impl SigningKey {
    /// Derives the key from the secret that a key rotation replaces. A signature is not valid for another `purpose`.
    pub fn of(view: &impl View, purpose: &str) -> Result<Self, ApiError> {
        let secret = cluster::secrets::signing_secret(view)?.ok_or(Code::Unavailable)?;
        Ok(Self::derive(&secret.0, purpose))
    }

    /// Derives a key that never changes. Every backup reveals it, so it must not grant access.
    pub fn permanent(view: &impl View, purpose: &str) -> Result<Self, ApiError> {
        let identity = cluster::identity(view)?.ok_or(Code::Unavailable)?;
        Ok(Self::derive(&identity.position_key, purpose))
    }

    pub fn derive(secret: &[u8; 32], purpose: &str) -> Self {
        let master = hmac::Key::new(hmac::HMAC_SHA256, secret);
        let derived = hmac::sign(&master, format!("signing key for {purpose}").as_bytes());
        Self(hmac::Key::new(hmac::HMAC_SHA256, derived.as_ref()))
    }

    /// Returns the signature of `message`: 43 characters that need no escaping in a URL.
    pub fn sign(&self, message: &[u8]) -> String {
        URL_SAFE_NO_PAD.encode(hmac::sign(&self.0, message))
    }

    /// Returns whether `signature` belongs to `message`, in constant time.
    pub fn verify(&self, message: &[u8], signature: &str) -> bool {
        let tag = URL_SAFE_NO_PAD.decode(signature);
        tag.is_ok_and(|tag| hmac::verify(&self.0, message, &tag).is_ok())
    }
}
