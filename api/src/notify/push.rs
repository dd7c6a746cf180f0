//! What the Web Push routes share with the job that sends the messages: the rule for endpoints, and the cluster's
//! VAPID key (RFC 8292).
mod encryption;
pub(crate) mod job;
mod limit;
mod retries;
mod sender;

use api_common::http::outgoing::is_public;
use api_common::signing::SigningKey;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use p256::elliptic_curve::sec1::ToSec1Point as _;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use url::{Host, Url};

/// Maximum length of an endpoint. Those of the browsers have 200 to 600 bytes.
pub(crate) const ENDPOINT_BYTES_MAX: usize = 2_048;

/// The URL to which a subscription's messages are sent.
#[derive(Debug)]
pub(crate) struct Endpoint {
    pub(crate) url: Url,
    /// Whether the operator has listed its origin. If not, the sender must resolve its host name with
    /// [`api_common::http::outgoing::PublicResolver`].
    pub(crate) is_trusted: bool,
}

/// The key with which the cluster identifies itself to push services. Subscriptions are bound to it.
pub(crate) struct VapidKey(EcdsaKeyPair);

impl Endpoint {
    /// Parses a URL from a user. `trusted_origins` is the setting `api.push_trusted_origins`.
    ///
    /// # Errors
    /// The requirement that the URL does not meet.
    pub(crate) fn parse(text: &str, trusted_origins: &[String]) -> Result<Self, &'static str> {
        if text.len() > ENDPOINT_BYTES_MAX {
            return Err("must have at most 2048 bytes");
        }
        let url = Url::parse(text).map_err(|_| "must be a URL")?;
        if !url.username().is_empty() || url.password().is_some() {
            return Err("must not contain a user name or password");
        }
        let is_trusted = trusted_origins.contains(&url.origin().ascii_serialization());
        let may_be_public = match url.host() {
            Some(Host::Domain(name)) => name.trim_end_matches('.').contains('.'),
            Some(Host::Ipv4(address)) => is_public(address.into()),
            Some(Host::Ipv6(address)) => is_public(address.into()),
            None => false,
        };
        if is_trusted || (url.scheme() == "https" && may_be_public) {
            return Ok(Self { url, is_trusted });
        }
        Err("must be a public HTTPS URL, or belong to the operator's api.push_trusted_origins")
    }
}

impl VapidKey {
    /// Derives the key from the secret in the cluster's identity, which a restore keeps. This is slow.
    #[must_use]
    pub(crate) fn of(position_key: &[u8; 32]) -> Self {
        let source = SigningKey::derive(position_key, "web push");
        // One value in 2^32 is not a valid scalar.
        let mut hashes = (0..=u8::MAX).map(|attempt| ring::hmac::sign(&source.0, &[attempt]));
        let secret = hashes.find_map(|it| p256::SecretKey::from_slice(it.as_ref()).ok());
        let secret = secret.expect("one of 256 hashes is a scalar");
        let pair = EcdsaKeyPair::from_private_key_and_public_key(
            &ECDSA_P256_SHA256_FIXED_SIGNING,
            &secret.to_bytes(),
            secret.public_key().to_sec1_point(false).as_bytes(),
            &SystemRandom::new(),
        );
        Self(pair.expect("the public key belongs to the secret"))
    }

    /// Returns the `applicationServerKey` for browsers, in base64url.
    #[must_use]
    pub(crate) fn public_key(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.0.public_key())
    }

    /// Returns the `Authorization` header for the push service at `origin`. `expires_s` is a Unix time, at most 24
    /// hours ahead.
    pub(crate) fn authorization(
        &self,
        origin: &str,
        contact: &str,
        expires_s: i64,
    ) -> Result<String, ring::error::Unspecified> {
        let claims = serde_json::json!({"aud": origin, "exp": expires_s, "sub": contact});
        let parts = [r#"{"typ":"JWT","alg":"ES256"}"#, &claims.to_string()];
        let signed = parts.map(|it| URL_SAFE_NO_PAD.encode(it)).join(".");
        let signature = self.0.sign(&SystemRandom::new(), signed.as_bytes())?;
        let signature = URL_SAFE_NO_PAD.encode(signature);
        let key = self.public_key();
        Ok(format!("vapid t={signed}.{signature}, k={key}"))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_endpoint_is_public_https_or_trusted() {
        let trusted = ["http://10.0.0.7:81".to_owned()];
        let parse = |url: &str| super::Endpoint::parse(url, &trusted).map(|it| it.is_trusted);
        assert_eq!(parse("http://10.0.0.7:81/up?a=1"), Ok(true));
        let public = "fcm.googleapis.com 172.32.0.1:8443 [2606:4700::1] [64:ff9b::808:808]";
        for host in public.split(' ') {
            assert_eq!(parse(&format!("https://{host}/a")), Ok(false), "{host}");
            assert!(parse(&format!("http://{host}/a")).is_err(), "{host}");
        }
        let others = "localhost localhost. 127.1 0x7f000001 0.0.0.0 10.0.0.7:81 172.31.0.1 192.168.0.1 100.64.0.1 \
            169.254.169.254 255.255.255.255 [::1] [::] [::ffff:10.0.0.1] [64:ff9b::a00:1] [2002:a00:1::] [fd00::1] \
            [fe80::1] [ff02::1] name@example.org";
        for host in others.split(' ') {
            assert!(parse(&format!("https://{host}/a")).is_err(), "{host}");
        }
        assert!(parse("http://10.0.0.7:82/").is_err());
        assert!(parse(&format!("https://example.org/{}", "a".repeat(2_048))).is_err());
    }
}
