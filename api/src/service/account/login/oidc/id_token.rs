//! Verifies ID tokens with `openidconnect`.
//!
//! That library rejects a token if any standard claim has an unexpected type. So it verifies the signature of the
//! original bytes, and then the claims of a copy that has only those that matter.
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use openidconnect::core::{
    CoreIdToken, CoreIdTokenVerifier, CoreJsonWebKey, CoreJsonWebKeySet,
    CoreJwsSigningAlgorithm as Algorithm,
};
use openidconnect::{ClientId, IssuerUrl, JsonWebKey as _, JwsSigningAlgorithm as _, Nonce};
use serde_json::{Value, json};

use super::client::Document;

/// OpenID Connect Core 1.0, section 2.
const SUBJECT_BYTES_MAX: usize = 255;

/// A token whose signature is not verified yet.
pub(super) struct UnverifiedToken {
    header: Document,
    algorithm: Algorithm,
    claims: Document,
    message: String,
    signature: Vec<u8>,
}

/// The claims of a token whose signature is valid.
pub(super) struct SignedClaims<'a>(pub(super) &'a Document);

impl UnverifiedToken {
    /// `metadata` is the discovery document.
    pub(super) fn parse(text: &str, metadata: &Document) -> Result<Self, &'static str> {
        const MALFORMED: &str = "the ID token is malformed";
        let (header, claims, signature) = match text.split('.').collect::<Vec<_>>()[..] {
            [header, claims, signature] => (header, claims, signature),
            [_, _, _, _, _] => {
                return Err("the ID token is encrypted: turn that off at the provider");
            }
            _ => return Err(MALFORMED),
        };
        let message = format!("{header}.{claims}");
        let decode = |part: &str| {
            URL_SAFE_NO_PAD
                .decode(part.trim_end_matches('='))
                .or(Err(MALFORMED))
        };
        let header = Document::parse(&decode(header)?).ok_or(MALFORMED)?;
        let [name, kind] = ["alg", "typ"].map(|it| header.get::<String>(it).unwrap_or_default());
        // RFC 7515, section 4.1.11, and RFC 8725, section 3.11.
        let is_other = ["at+jwt", "logout+jwt"]
            .iter()
            .any(|it| kind.to_lowercase().ends_with(it));
        if is_other || header.get::<Value>("crit").is_some_and(|it| !it.is_null()) {
            return Err("the ID token has another type, or a critical extension");
        }
        let is_announced = !metadata.excludes("id_token_signing_alg_values_supported", &name);
        let algorithm = header
            .get("alg")
            .filter(|it| is_announced && *it != Algorithm::None);
        Ok(Self {
            algorithm: algorithm.ok_or(
                "the ID token's algorithm is unsupported, or not in the discovery document",
            )?,
            header,
            claims: Document::parse(&decode(claims)?).ok_or(MALFORMED)?,
            message,
            signature: decode(signature)?,
        })
    }

    pub(super) fn uses_client_secret(&self) -> bool {
        self.algorithm.uses_shared_secret()
    }

    pub(super) fn signed_with_secret(&self, secret: &str) -> Option<SignedClaims<'_>> {
        // The library requires a signature of the hash's length.
        let digest = match self.algorithm {
            Algorithm::HmacSha256 => 32,
            Algorithm::HmacSha384 => 48,
            _ => 64,
        };
        let key =
            (self.signature.len() == digest).then(|| CoreJsonWebKey::new_symmetric(secret.into()));
        self.signed_with(&key?)
    }

    /// Skips the keys that cannot be parsed. Without a key id in the token, it tries all.
    pub(super) fn signed_with_one_of(&self, key_set: &Document) -> Option<SignedClaims<'_>> {
        let id = self.header.get::<String>("kid");
        let keys = key_set.get::<Vec<Value>>("keys")?.into_iter();
        keys.filter(|it| id.as_ref().is_none_or(|id| it["kid"] == *id))
            .find_map(|it| self.signed_with(&serde_json::from_value(it).ok()?))
    }

    fn signed_with(&self, key: &CoreJsonWebKey) -> Option<SignedClaims<'_>> {
        let verified =
            key.verify_signature(&self.algorithm, self.message.as_bytes(), &self.signature);
        verified.is_ok().then_some(SignedClaims(&self.claims))
    }
}

impl SignedClaims<'_> {
    /// Verifies the issuer, the audiences, the expiry time and the nonce, and returns the subject.
    pub(super) fn verify(
        &self,
        issuer: &IssuerUrl,
        client_id: &str,
        trusted_audiences: &[String],
        nonce: String,
    ) -> Result<String, String> {
        let mut copy = json!({"iat": 0});
        for name in ["iss", "aud", "exp", "nonce", "sub"] {
            copy[name] = self
                .0
                .get(name)
                .ok_or_else(|| format!("the ID token has no {name}"))?;
        }
        let [header, copy] =
            [json!({"alg": "none"}), copy].map(|it| URL_SAFE_NO_PAD.encode(it.to_string()));
        let copy = format!("{header}.{copy}.").parse::<CoreIdToken>();
        let copy = copy.map_err(|error| format!("the ID token is malformed: {error}"))?;
        let client_id = ClientId::new(client_id.to_owned());
        let no_keys = CoreJsonWebKeySet::new(Vec::new());
        let verifier = CoreIdTokenVerifier::new_public_client(client_id, issuer.clone(), no_keys)
            .insecure_disable_signature_check()
            .set_other_audience_verifier_fn(|it| trusted_audiences.contains(it));
        let claims = copy.claims(&verifier, &Nonce::new(nonce));
        let subject = claims
            .map_err(|error| format!("the ID token is invalid: {error}"))?
            .subject();
        // Invalid UTF-8 was replaced, which could make two subjects equal.
        if !(1..=SUBJECT_BYTES_MAX).contains(&subject.len())
            || subject.contains(char::REPLACEMENT_CHARACTER)
        {
            return Err("the subject is empty, too long or not UTF-8".to_owned());
        }
        Ok(subject.to_string())
    }

    /// Returns a time in milliseconds. The claim may have a fraction, or be a string.
    pub(super) fn time_ms(&self, name: &str) -> Option<u64> {
        let text = self.0.get::<Value>(name)?.to_string();
        let seconds = text.trim_matches('"').parse().ok()?;
        std::time::Duration::try_from_secs_f64(seconds)
            .ok()?
            .as_millis()
            .try_into()
            .ok()
    }
}
