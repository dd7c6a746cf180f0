//! The cluster's CA and the certificates of its nodes.
//!
//! A node's certificate is the only source of its id. Whoever holds the certificate's key is that node, and
//! only the [`Authority`] issues certificates.
use std::fmt;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DnType,
    ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose, SerialNumber,
};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::rand::{SecureRandom as _, SystemRandom};
use rustls::pki_types::{CertificateDer, CertificateSigningRequestDer};
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::issuer::{self, Issuer, IssuerKey};
use crate::network::PeerId;
use crate::proof::key_digest;

/// How long the CA is valid.
const AUTHORITY_LIFETIME: Duration = Duration::from_secs(20 * YEAR_SECS);
/// How long a node's certificate is valid, and the age at which it is renewed.
const NODE_LIFETIME: Duration = Duration::from_secs(90 * DAY_SECS);
const RENEWED_AFTER: Duration = Duration::from_secs(30 * DAY_SECS);
/// The CA is valid from a day ago, for nodes whose clock is behind the first one's.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(DAY_SECS);
const DAY_SECS: u64 = 24 * 3600;
const YEAR_SECS: u64 = 365 * DAY_SECS;
/// Longest accepted signing request. A P-256 request has about 250 bytes.
const CSR_BYTES_MAX: usize = 16 * 1024;
/// Longest cluster id. It is one label of a DNS name, which has at most 63 bytes.
const CLUSTER_ID_BYTES_MAX: usize = 63;
/// First byte of a serial number that contains the count of renewals, and the length of such a number: this
/// byte, 8 bytes for the count, 11 random ones. Other serial numbers have at most 16 bytes.
const COUNTED: u8 = 1;
const SERIAL_BYTES: usize = 20;
/// First byte of a sealed key: the plaintext is the CA's key alone, or that key and an [`Issuer`].
const SEALED_CA: u8 = 1;
const SEALED_WITH_ISSUER: u8 = 2;

/// Returns the host name that only this node has in its certificate.
pub fn node_name(cluster_id: &str, peer: PeerId) -> String {
    format!("node-{peer}.{cluster_id}.yin.internal")
}

/// Returns the host name that every node of the cluster has in its certificate.
pub fn cluster_name(cluster_id: &str) -> String {
    format!("node.{cluster_id}.yin.internal")
}

/// What is wrong with a key, certificate or request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(
        "cluster id {0:?} cannot be part of a host name: use 1 to 63 lower-case letters, digits or \
         inner hyphens"
    )]
    ClusterId(String),
    #[error("the certificate cannot be read: {0}")]
    Certificate(String),
    #[error("the certificate does not name a node of cluster {0}")]
    OtherCluster(String),
    #[error("the certificate signing request was rejected: {0}")]
    Request(String),
    #[error("could not decrypt the CA key: wrong seal key, different cluster, or corrupt data")]
    Unseal,
    #[error("the CA key does not match the CA certificate")]
    KeyMismatch,
    #[error("could not generate a key or signature: {0}")]
    Crypto(String),
}

/// The key that encrypts ("seals") the CA's key. Only voters hold it.
#[derive(Clone, PartialEq, Eq)]
pub struct SealKey(pub [u8; 32]);

impl SealKey {
    pub fn generate() -> SealKey {
        SealKey(random())
    }
}

impl fmt::Debug for SealKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SealKey([hidden])")
    }
}

/// The cluster's certificate authority with its usable key. `Debug` never shows the key.
pub struct Authority {
    cluster_id: String,
    certificate: Vec<u8>,
    ca: rcgen::Issuer<'static, KeyPair>,
    /// `None` until the first key rotation.
    pub(crate) issuer: Option<Issuer>,
}

impl Authority {
    /// Makes the CA of a new cluster.
    ///
    /// # Errors
    /// [`Error::ClusterId`] when the id cannot be part of a host name.
    pub fn generate(cluster_id: &str) -> Result<Authority, Error> {
        check_cluster_id(cluster_id)?;
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(crypto)?;
        let mut params = CertificateParams::default();
        params.distinguished_name = rcgen::DistinguishedName::new();
        params
            .distinguished_name
            .push(DnType::CommonName, format!("yin cluster {cluster_id}"));
        // This CA must not sign other CAs.
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let now = SystemTime::now();
        params.not_before = (now - CLOCK_TOLERANCE).into();
        params.not_after = (now + AUTHORITY_LIFETIME).into();
        params.serial_number = Some(serial_number(0));
        let certificate = params.self_signed(&key).map_err(crypto)?.der().to_vec();
        Ok(Authority {
            cluster_id: cluster_id.to_owned(),
            certificate,
            ca: rcgen::Issuer::new(params, key),
            issuer: None,
        })
    }

    /// Decrypts a sealed CA key.
    ///
    /// # Errors
    /// [`Error::Unseal`] when `seal` or `cluster_id` is wrong, or a bit changed. [`Error::KeyMismatch`] when
    /// key and certificate belong to different CAs.
    pub fn unseal(
        cluster_id: &str,
        ca_certificate: &[u8],
        sealed: &[u8],
        seal: &SealKey,
    ) -> Result<Authority, Error> {
        check_cluster_id(cluster_id)?;
        let (&version, rest) = sealed.split_first().ok_or(Error::Unseal)?;
        let (nonce, body) = rest.split_at_checked(NONCE_LEN).ok_or(Error::Unseal)?;
        let nonce = Nonce::try_assume_unique_for_key(nonce).map_err(|_| Error::Unseal)?;
        let mut body = body.to_vec();
        let plain = seal_cipher(seal)
            .open_in_place(nonce, seal_context(cluster_id), &mut body)
            .map_err(|_| Error::Unseal)?;
        let (key, issuer): (&[u8], _) = match version {
            SEALED_CA => (plain, None),
            SEALED_WITH_ISSUER => postcard::from_bytes(plain).map_err(|_| Error::Unseal)?,
            _ => return Err(Error::Unseal),
        };
        let key = KeyPair::try_from(key).map_err(crypto)?;

        let parsed = parse(ca_certificate)?;
        if parsed.public_key().subject_public_key.data.as_ref() != key.public_key_raw() {
            return Err(Error::KeyMismatch);
        }
        let ca = rcgen::Issuer::from_ca_cert_der(&CertificateDer::from(ca_certificate), key)
            .map_err(|error| Error::Certificate(error.to_string()))?;
        Ok(Authority {
            cluster_id: cluster_id.to_owned(),
            certificate: ca_certificate.to_vec(),
            ca,
            issuer,
        })
    }

    /// Replaces the key that endorses certificates, and returns its public part.
    pub fn rotate(&mut self, rotation: u64) -> IssuerKey {
        let next = Issuer::after(self.issuer.as_ref(), rotation);
        self.issuer.insert(next).key()
    }

    /// Returns the CA's key, encrypted with `seal` and bound to this cluster's id.
    pub fn seal(&self, seal: &SealKey) -> Vec<u8> {
        let nonce: [u8; NONCE_LEN] = random();
        let (version, mut body) = match (self.ca.key().serialize_der(), &self.issuer) {
            (key, None) => (SEALED_CA, key),
            both => (SEALED_WITH_ISSUER, issuer::encode(&both)),
        };
        seal_cipher(seal)
            .seal_in_place_append_tag(
                Nonce::assume_unique_for_key(nonce),
                seal_context(&self.cluster_id),
                &mut body,
            )
            .expect("a key of some hundred bytes is far below the cipher's limit");
        [&[version][..], &nonce, &body].concat()
    }

    /// Returns the CA's own certificate (DER).
    pub fn certificate(&self) -> Vec<u8> {
        self.certificate.clone()
    }

    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// Signs a certificate (DER) for `peer` over the key in `csr` (DER). It lasts as long as the CA, for
    /// clusters that cannot renew certificates yet.
    ///
    /// # Errors
    /// See [`Authority::renew`].
    pub fn sign(&self, csr: &[u8], peer: PeerId) -> Result<Vec<u8>, Error> {
        self.sign_until(csr, peer, 0, None)
    }

    /// Signs a certificate (DER) for `peer` over the key in `csr` (DER). It lasts 90 days from `now` and
    /// contains the number of `renewals`.
    ///
    /// The request must be signed with its own key. Names and usages in the request are ignored; this
    /// function sets them.
    ///
    /// # Errors
    /// [`Error::Request`] when the request is malformed, too long or not signed by its key.
    pub fn renew(
        &self,
        csr: &[u8],
        peer: PeerId,
        renewals: u64,
        now: SystemTime,
    ) -> Result<Vec<u8>, Error> {
        self.sign_until(csr, peer, renewals, Some(now + NODE_LIFETIME))
    }

    /// Signs a certificate that ends at `until`, or with the CA.
    fn sign_until(
        &self,
        csr: &[u8],
        peer: PeerId,
        renewals: u64,
        until: Option<SystemTime>,
    ) -> Result<Vec<u8>, Error> {
        if csr.len() > CSR_BYTES_MAX {
            return Err(Error::Request(format!(
                "{} bytes is too long (at most {CSR_BYTES_MAX})",
                csr.len()
            )));
        }
        let request = CertificateSigningRequestParams::from_der(
            &CertificateSigningRequestDer::from(csr.to_vec()),
        )
        .map_err(|error| Error::Request(error.to_string()))?;
        let mut params = CertificateParams::new(vec![
            node_name(&self.cluster_id, peer),
            cluster_name(&self.cluster_id),
        ])
        .map_err(crypto)?;
        params.distinguished_name = rcgen::DistinguishedName::new();
        params
            .distinguished_name
            .push(DnType::CommonName, format!("yin node {peer}"));
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        params.use_authority_key_identifier_extension = true;
        // The certificate is valid from the CA's first day or earlier. This machine's clock may be far ahead;
        // with today as the first day the node would have to wait.
        let lifetime = parse(&self.certificate)?.validity().clone();
        params.not_before = lifetime.not_before.to_datetime();
        params.not_after = lifetime.not_after.to_datetime();
        if let Some(until) = until {
            let begin = until - NODE_LIFETIME - CLOCK_TOLERANCE;
            params.not_before = params.not_before.min(begin.into());
            params.not_after = until.into();
        }
        params.serial_number = Some(serial_number(renewals));
        if let Some(issuer) = &self.issuer {
            params.custom_extensions = vec![issuer.endorse(peer, renewals, key_digest(csr)?)];
        }
        let certificate = params
            .signed_by(&request.public_key, &self.ca)
            .map_err(crypto)?;
        Ok(certificate.der().to_vec())
    }
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authority")
            .field("cluster_id", &self.cluster_id)
            .field("key", &"[hidden]")
            .finish_non_exhaustive()
    }
}

/// A node's new key and the signing request for it. The key is made on the node and never sent.
#[derive(Clone)]
pub struct CertificateRequest {
    /// DER, PKCS#8.
    pub key: Vec<u8>,
    /// DER: the signing request for that key.
    pub csr: Vec<u8>,
}

impl CertificateRequest {
    /// # Errors
    /// [`Error::Crypto`] when the operating system gives no random bytes.
    pub fn generate() -> Result<CertificateRequest, Error> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(crypto)?;
        let mut params = CertificateParams::default();
        params.distinguished_name = rcgen::DistinguishedName::new();
        let csr = params.serialize_request(&key).map_err(crypto)?;
        Ok(CertificateRequest {
            key: key.serialize_der(),
            csr: csr.der().to_vec(),
        })
    }
}

impl fmt::Debug for CertificateRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CertificateRequest { key: [hidden], .. }")
    }
}

/// A node's own certificate and key. `Debug` never shows the key.
#[derive(Clone)]
pub struct NodeIdentity {
    pub cluster_id: String,
    pub peer: PeerId,
    /// DER: the CA's certificate.
    pub ca_certificate: Vec<u8>,
    /// DER: this node's certificate.
    pub certificate: Vec<u8>,
    /// DER, PKCS#8: this node's key.
    pub key: Vec<u8>,
}

impl fmt::Debug for NodeIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeIdentity")
            .field("cluster_id", &self.cluster_id)
            .field("peer", &self.peer)
            .field("key", &"[hidden]")
            .finish_non_exhaustive()
    }
}

/// Returns the node of `cluster_id` that a certificate (DER) names. Does not check the signature.
///
/// # Errors
/// [`Error::Certificate`] when it cannot be read, [`Error::OtherCluster`] when it names no node of this
/// cluster, or more than one.
pub fn peer_of(certificate: &[u8], cluster_id: &str) -> Result<PeerId, Error> {
    let other = || Error::OtherCluster(cluster_id.to_owned());
    let suffix = format!(".{cluster_id}.yin.internal");
    let mut peers = names(certificate)?.into_iter().filter_map(|name| {
        let digits = name.strip_suffix(&suffix)?.strip_prefix("node-")?;
        let peer = PeerId(digits.parse().ok()?);
        // `node-007` and `node-+7` would parse as 7, too. Each node has only one valid name.
        (node_name(cluster_id, peer) == name).then_some(peer)
    });
    let peer = peers.next().ok_or_else(other)?;
    if peers.next().is_some() {
        return Err(other());
    }
    Ok(peer)
}

/// Returns how often a node's certificate (DER) was renewed. First certificates and those of older builds
/// give 0.
///
/// # Errors
/// [`Error::Certificate`] when it cannot be read.
pub fn renewals_of(certificate: &[u8]) -> Result<u64, Error> {
    let parsed = parse(certificate)?;
    Ok(match parsed.raw_serial() {
        [COUNTED, rest @ ..] if rest.len() == SERIAL_BYTES - 1 => {
            let count = rest.first_chunk().copied().unwrap_or_default();
            u64::from_be_bytes(count)
        }
        _ => 0,
    })
}

/// Returns whether a node needs a new certificate at `now`: after 30 of 90 days, or when its current one
/// (DER) was issued for longer than 90 days.
///
/// # Errors
/// [`Error::Certificate`] when it cannot be read.
pub fn is_renewal_due(certificate: &[u8], now: SystemTime) -> Result<bool, Error> {
    let ends = parse(certificate)?.validity().not_after.timestamp();
    let ends = Duration::from_secs(u64::try_from(ends).unwrap_or(0));
    let now = now.duration_since(SystemTime::UNIX_EPOCH);
    let left = ends.saturating_sub(now.unwrap_or_default());
    // The clock of the signing node may have been a little ahead.
    let is_of_today = left <= NODE_LIFETIME + CLOCK_TOLERANCE;
    Ok(!is_of_today || left < NODE_LIFETIME - RENEWED_AFTER)
}

/// Returns the cluster that a node's certificate (DER) names. Does not check the signature.
///
/// # Errors
/// [`Error::Certificate`] when it cannot be read or names no cluster.
pub fn cluster_of(certificate: &[u8]) -> Result<String, Error> {
    names(certificate)?
        .iter()
        .find_map(|name| {
            let id = name.strip_prefix("node.")?.strip_suffix(".yin.internal")?;
            check_cluster_id(id).ok()?;
            Some(id.to_owned())
        })
        .ok_or_else(|| Error::Certificate("it does not name a yin cluster".into()))
}

/// Returns random bytes from the operating system.
pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SystemRandom::new()
        .fill(&mut bytes)
        .expect("the operating system has random bytes; nothing is safe without");
    bytes
}

/// Reads a certificate without checking its signature.
pub(crate) fn parse(certificate: &[u8]) -> Result<X509Certificate<'_>, Error> {
    match X509Certificate::from_der(certificate) {
        Ok(([], parsed)) => Ok(parsed),
        Ok(_) => Err(Error::Certificate("it has trailing bytes".into())),
        Err(error) => Err(Error::Certificate(error.to_string())),
    }
}

/// Returns whether a certificate (DER) is for the key of a signing request (DER).
pub fn is_for_request(certificate: &[u8], csr: &[u8]) -> bool {
    let Ok(certificate) = parse(certificate) else {
        return false;
    };
    let Ok((_, csr)) = X509CertificationRequest::from_der(csr) else {
        return false;
    };
    certificate.public_key().raw == csr.certification_request_info.subject_pki.raw
}

fn names(certificate: &[u8]) -> Result<Vec<String>, Error> {
    let parsed = parse(certificate)?;
    let names = parsed
        .subject_alternative_name()
        .map_err(|error| Error::Certificate(error.to_string()))?;
    Ok(names
        .iter()
        .flat_map(|names| &names.value.general_names)
        .filter_map(|name| match name {
            GeneralName::DNSName(name) => Some((*name).to_owned()),
            _ => None,
        })
        .collect())
}

fn check_cluster_id(id: &str) -> Result<(), Error> {
    let is_label = !id.is_empty()
        && id.len() <= CLUSTER_ID_BYTES_MAX
        && !id.starts_with('-')
        && !id.ends_with('-')
        && id
            .bytes()
            .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    if is_label {
        Ok(())
    } else {
        Err(Error::ClusterId(id.to_owned()))
    }
}

fn serial_number(renewals: u64) -> SerialNumber {
    let mut serial: [u8; SERIAL_BYTES] = random();
    serial[0] = COUNTED;
    serial[1..9].copy_from_slice(&renewals.to_be_bytes());
    SerialNumber::from_slice(&serial)
}

fn seal_cipher(seal: &SealKey) -> LessSafeKey {
    let key = UnboundKey::new(&CHACHA20_POLY1305, &seal.0).expect("the key has 32 bytes");
    LessSafeKey::new(key)
}

/// Binds a sealed key to its cluster.
fn seal_context(cluster_id: &str) -> Aad<Vec<u8>> {
    Aad::from([b"yin ca key\0", cluster_id.as_bytes()].concat())
}

fn crypto(error: rcgen::Error) -> Error {
    Error::Crypto(error.to_string())
}
