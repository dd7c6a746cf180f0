//! Proof of possession for certificate renewal: a node shows that it holds its newest key. The old certificate
//! is no proof, because every peer sees it, and an older key may have been stolen.
use ring::rand::SystemRandom;
use ring::signature::{
    ECDSA_P256_SHA256_ASN1, ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair as _,
    UnparsedPublicKey,
};
use sha2::{Digest as _, Sha256};
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::prelude::FromDer as _;

use crate::identity::Error;

/// A signature over a signing request, made with the sender's current key.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Proof {
    /// The public part of that key: an uncompressed point on P-256.
    key: Vec<u8>,
    signature: Vec<u8>,
}

impl Proof {
    /// Signs `csr` (DER) with `key` (DER, PKCS#8).
    ///
    /// # Errors
    /// [`Error::Crypto`] when the key cannot be used.
    pub fn new(key: &[u8], csr: &[u8]) -> Result<Proof, Error> {
        let random = SystemRandom::new();
        let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, key, &random)
            .map_err(|error| Error::Crypto(error.to_string()))?;
        let signature = pair.sign(&random, csr);
        let signature = signature.map_err(|error| Error::Crypto(error.to_string()))?;
        Ok(Proof {
            key: pair.public_key().as_ref().to_vec(),
            signature: signature.as_ref().to_vec(),
        })
    }

    /// Returns whether the key with this `digest` signed `csr` (DER).
    pub fn is_of(&self, digest: &[u8; 32], csr: &[u8]) -> bool {
        let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, &self.key);
        Sha256::digest(&self.key)[..] == digest[..] && key.verify(csr, &self.signature).is_ok()
    }
}

/// Returns the SHA-256 of the public key in a signing request (DER). The cluster's log stores this digest.
///
/// # Errors
/// [`Error::Request`] when the request cannot be read.
pub fn key_digest(csr: &[u8]) -> Result<[u8; 32], Error> {
    let (_, parsed) = X509CertificationRequest::from_der(csr)
        .map_err(|error| Error::Request(error.to_string()))?;
    let key = &parsed
        .certification_request_info
        .subject_pki
        .subject_public_key;
    Ok(Sha256::digest(&key.data).into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::CertificateRequest;

    #[test]
    fn only_the_holder_of_the_key_can_prove_it() {
        let old = CertificateRequest::generate().unwrap();
        let new = CertificateRequest::generate().unwrap();
        let other = CertificateRequest::generate().unwrap();
        let digest = key_digest(&old.csr).unwrap();
        let proof = Proof::new(&old.key, &new.csr).unwrap();
        assert!(proof.is_of(&digest, &new.csr));
        assert!(!proof.is_of(&digest, &other.csr));
        assert!(!proof.is_of(&key_digest(&other.csr).unwrap(), &new.csr));
        let forged = Proof {
            key: proof.key,
            signature: Proof::new(&other.key, &new.csr).unwrap().signature,
        };
        assert!(!forged.is_of(&digest, &new.csr));
    }
}
