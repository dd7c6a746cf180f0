//! RSA keys. `ring` signs and verifies; `rsa` only generates keys and converts their formats.

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use rand_chacha::ChaCha20Rng;
use ring::signature::{RSA_PKCS1_SHA256, RsaKeyPair};
use rsa::pkcs1::{self, RsaPublicKeyRef};
use rsa::pkcs8::der::asn1::BitStringRef;
use rsa::pkcs8::der::{Decode, EncodePem};
use rsa::pkcs8::{EncodePrivateKey, LineEnding, SubjectPublicKeyInfoRef};
use rsa::rand_core::SeedableRng;

use crate::Error;

const GENERATED_BITS: usize = 2048;

/// The sizes that `ring` verifies.
const MODULUS_BYTES: RangeInclusive<usize> = 256..=1024;
const MAX_EXPONENT_BYTES: usize = 5;

/// A signing key. Clones share it, and `Debug` does not show it.
#[derive(Clone)]
pub struct PrivateKey {
    pair: Arc<RsaKeyPair>,
    der: Arc<[u8]>,
}

/// An RSA public key of 2,048 to 8,192 bits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicKey {
    der: Vec<u8>,
}

impl PrivateKey {
    /// Derives a 2,048-bit key from a secret, random seed. This can take seconds of CPU time.
    pub fn generate(seed: [u8; 32]) -> PrivateKey {
        let key = rsa::PrivateKey::new(&mut ChaCha20Rng::from_seed(seed), GENERATED_BITS)
            .expect("the size is valid, and the generator cannot fail");
        let der = key
            .to_pkcs8_der()
            .expect("a key with two primes has an encoding");
        Self::from_der(der.as_bytes()).expect("ring accepts two primes of equal length")
    }

    /// Returns one of four fixed keys, by `index % 4`. They are published, so they protect nothing.
    pub fn for_tests(index: usize) -> PrivateKey {
        let keys: [&[u8]; 4] = [
            include_bytes!("key/test-0.der"),
            include_bytes!("key/test-1.der"),
            include_bytes!("key/test-2.der"),
            include_bytes!("key/test-3.der"),
        ];
        Self::from_der(keys[index % keys.len()]).expect("the test keys are valid")
    }

    /// Reads the result of [`PrivateKey::der`].
    pub fn from_der(der: &[u8]) -> Result<PrivateKey, Error> {
        let pair = RsaKeyPair::from_pkcs8(der)
            .map_err(|error| Error::Malformed(format!("the signing key is invalid: {error}")))?;
        Ok(PrivateKey {
            pair: Arc::new(pair),
            der: der.into(),
        })
    }

    /// Returns the key in PKCS #8 format, unencrypted.
    pub fn der(&self) -> &[u8] {
        &self.der
    }

    pub fn public_key(&self) -> PublicKey {
        PublicKey {
            der: self.pair.public().as_ref().to_vec(),
        }
    }

    pub(crate) fn sign(&self, message: &[u8]) -> Vec<u8> {
        let mut signature = vec![0; self.pair.public().modulus_len()];
        // This padding is deterministic: ring requires a random source, but does not read it.
        let unused = ring::rand::SystemRandom::new();
        self.pair
            .sign(&RSA_PKCS1_SHA256, &unused, message, &mut signature)
            .expect("the buffer has the length of the modulus");
        signature
    }
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("PrivateKey").finish_non_exhaustive()
    }
}

impl PublicKey {
    /// Reads an SPKI or PKCS #1 key. Labels, padding and whitespace are ignored, as peers vary in them.
    pub fn from_pem(pem: &str) -> Result<PublicKey, Error> {
        let mut base64 = pem.split("-----").nth(2).unwrap_or(pem).replace("\\n", "");
        base64.retain(|c| !c.is_whitespace() && c != '=');
        let der = STANDARD_NO_PAD.decode(base64).map_err(|_| unsupported())?;
        match SubjectPublicKeyInfoRef::from_der(&der) {
            Ok(info) if info.algorithm.oid == pkcs1::ALGORITHM_OID => {
                Self::from_der(info.subject_public_key.raw_bytes())
            }
            _ => Self::from_der(&der),
        }
    }

    /// Returns the key in SPKI format, for `publicKeyPem`.
    pub fn to_pem(&self) -> String {
        let info = SubjectPublicKeyInfoRef {
            algorithm: pkcs1::ALGORITHM_ID,
            subject_public_key: BitStringRef::from_bytes(&self.der).expect("the key is short"),
        };
        info.to_pem(LineEnding::LF).expect("the key is short")
    }

    /// Reads the result of [`PublicKey::der`].
    pub fn from_der(der: &[u8]) -> Result<PublicKey, Error> {
        let key = RsaPublicKeyRef::from_der(der).map_err(|_| unsupported())?;
        if !MODULUS_BYTES.contains(&key.modulus.as_bytes().len())
            || key.public_exponent.as_bytes().len() > MAX_EXPONENT_BYTES
        {
            return Err(unsupported());
        }
        Ok(PublicKey { der: der.to_vec() })
    }

    /// Returns the key in PKCS #1 format: less than 1,100 bytes.
    pub fn der(&self) -> &[u8] {
        &self.der
    }
}

fn unsupported() -> Error {
    Error::Malformed("the public key is not an RSA key of 2048 to 8192 bits".into())
}
