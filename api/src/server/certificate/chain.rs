//! Validates a certificate chain as clients do, and compares a renewed chain with the one in use.
//!
//! The node does not know which roots its clients trust, nor by which names they reach it. The chain in use
//! is the best evidence of both.
use std::net::IpAddr;
use std::time::Duration;

use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, RootCertStore};
use x509_parser::oid_registry::{
    OID_PKCS1_MD5WITHRSAENC, OID_PKCS1_SHA1WITHRSA, OID_PKIX_ACCESS_DESCRIPTOR_CA_ISSUERS,
    OID_SIG_ED25519,
};
use x509_parser::prelude::{
    ASN1Time, FromDer as _, GeneralName, ParsedExtension, X509Certificate, X509Error,
};

/// Returns the roots that most clients trust. It may read files.
pub(super) type Roots = fn() -> RootCertStore;

/// How many lost names a message lists.
const NAMES_SHOWN: usize = 5;

/// A reason for which some or all clients reject a chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Defect {
    pub(super) kind: DefectKind,
    /// What is wrong, and what to do.
    pub(super) reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DefectKind {
    NoNames,
    Usage,
    Algorithm,
    Staging,
    Incomplete,
    Order,
    Unlinked,
    Invalid,
}

/// The period in which a certificate is valid, in time since 1970.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Validity {
    /// Names the certificate in messages.
    pub(super) of: String,
    pub(super) begins: Duration,
    pub(super) ends: Duration,
}

/// The certificates of a file, in its order. The first one is the server's.
pub(super) struct Chain<'a> {
    encoded: &'a [CertificateDer<'a>],
    parsed: Vec<X509Certificate<'a>>,
}

/// Returns the roots of this machine, or those in `SSL_CERT_FILE` and `SSL_CERT_DIR`. There may be none.
pub(super) fn system_roots() -> RootCertStore {
    let found = rustls_native_certs::load_native_certs();
    for error in &found.errors {
        tracing::debug!(%error, "some trusted roots of this machine cannot be read");
    }
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(found.certs);
    roots
}

impl<'a> Chain<'a> {
    /// # Errors
    /// When there is no certificate, or one is malformed.
    pub(super) fn parse(encoded: &'a [CertificateDer<'a>]) -> Result<Self, String> {
        if encoded.is_empty() {
            let reason = "it has no certificate, which begins with -----BEGIN CERTIFICATE-----";
            return Err(reason.to_owned());
        }
        let parsed = encoded.iter().zip(1..).map(|(encoded, number)| {
            let parsed = X509Certificate::from_der(encoded).map(|(_, parsed)| parsed);
            parsed.map_err(|error| {
                format!("certificate {number} in it is corrupt ({error}): copy the file again")
            })
        });
        let parsed = parsed.collect::<Result<_, _>>()?;
        Ok(Self { encoded, parsed })
    }

    /// Returns the validity of each certificate.
    pub(super) fn validities(&self) -> Vec<Validity> {
        let all = self.parsed.iter().enumerate();
        all.map(|(at, certificate)| Validity {
            of: self.describe(at),
            begins: since_1970(certificate.validity().not_before),
            ends: since_1970(certificate.validity().not_after),
        })
        .collect()
    }

    /// Returns the defects that do not depend on the date.
    pub(super) fn defects(&self, roots: Roots) -> Vec<Defect> {
        let mut defects = self.leaf_defects(roots);
        defects.extend(self.link_defect());
        if defects.is_empty() {
            defects.extend(self.path_defect());
        }
        defects
    }

    /// Returns why clients that accept `former` may reject this chain, and what to do.
    pub(super) fn loss_against(&self, former: &Chain<'_>, roots: Roots) -> Option<String> {
        let names = self.names();
        let mut lost = former.names();
        lost.retain(|name| !covers(&names, name));
        if !lost.is_empty() {
            let lost = lost[..lost.len().min(NAMES_SHOWN)].join(", ");
            return Some(format!(
                "it is not valid for {lost}, unlike the previous certificate: install the certificate for this \
                 node's names"
            ));
        }
        // A self-signed certificate names no authority that clients could be expected to trust.
        if is_self_signed(former.leaf()) || self.continues(former) || self.verify(&roots()).is_ok()
        {
            return None;
        }
        let top = self.top();
        let before = former.top().issuer();
        let issuer = top.issuer();
        Some(if is_self_signed(self.leaf()) {
            format!(
                "it is self-signed, but the previous chain led to \"{before}\": install one from that authority"
            )
        } else {
            format!(
                "its chain ends at \"{issuer}\", which this machine does not trust and which is not the previous \
                 authority (\"{before}\"): add the missing intermediate certificates (certbot: fullchain.pem), \
                 or install a certificate from the previous authority"
            )
        })
    }

    fn leaf(&self) -> &X509Certificate<'a> {
        &self.parsed[0]
    }

    /// Returns the certificates from the leaf to its last issuer in the file, whatever their order there.
    fn path(&self) -> Vec<&X509Certificate<'a>> {
        let mut rest: Vec<_> = self.parsed[1..].iter().collect();
        let mut path = vec![self.leaf()];
        while let Some(at) = rest.iter().position(|it| signed(it, path[path.len() - 1])) {
            path.push(rest.remove(at));
        }
        path
    }

    fn top(&self) -> &X509Certificate<'a> {
        self.path().pop().unwrap_or(self.leaf())
    }

    fn describe(&self, at: usize) -> String {
        match at {
            0 => "the server's certificate".to_owned(),
            _ => format!("certificate {} (\"{}\")", at + 1, self.parsed[at].subject()),
        }
    }

    /// Returns the leaf's DNS names in lower case, and its IP addresses.
    fn names(&self) -> Vec<String> {
        let names = self.leaf().subject_alternative_name().ok().flatten();
        let names = names.iter().flat_map(|names| &names.value.general_names);
        let names = names.filter_map(|name| match *name {
            GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
            GeneralName::IPAddress(bytes) => {
                let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
                let address = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
                address.ok().map(|address| address.to_string())
            }
            _ => None,
        });
        names.collect()
    }

    fn leaf_defects(&self, roots: Roots) -> Vec<Defect> {
        let leaf = self.leaf();
        let purposes = leaf.extended_key_usage().ok().flatten();
        let usage = leaf.key_usage().ok().flatten();
        let is_weak = |it: &X509Certificate<'_>| {
            let weak = [OID_PKCS1_MD5WITHRSAENC, OID_PKCS1_SHA1WITHRSA];
            // Clients do not check the signature of a root.
            weak.contains(&it.signature_algorithm.algorithm) && it.subject() != it.issuer()
        };
        let issuer = leaf.issuer().to_string();
        // A private root often signs servers directly. Public authorities never do, and name their
        // intermediate certificate in the leaf.
        let is_alone = self.parsed.len() == 1 && links_to_issuer(leaf);
        let checks = [
            (
                self.names().is_empty(),
                DefectKind::NoNames,
                "it has no subjectAltName, and clients ignore the common name: get one that lists this node's names",
            ),
            (
                purposes.is_some_and(|it| !it.value.server_auth),
                DefectKind::Usage,
                "its extendedKeyUsage lacks serverAuth: get a certificate for a TLS server",
            ),
            (
                usage.is_some_and(|it| !it.value.digital_signature()),
                DefectKind::Usage,
                "its keyUsage lacks digitalSignature: get a certificate for a TLS server",
            ),
            (
                self.parsed.iter().any(is_weak),
                DefectKind::Algorithm,
                "it has a signature with SHA-1 or MD5: get a chain that is signed with SHA-256",
            ),
            (
                leaf.public_key().algorithm.algorithm == OID_SIG_ED25519,
                DefectKind::Algorithm,
                "browsers do not support its Ed25519 key: get a certificate for an ECDSA or RSA key",
            ),
            (
                issuer.contains("(STAGING)"),
                DefectKind::Staging,
                "it comes from a staging authority, which no client trusts: get one without --staging or --test-cert",
            ),
            (
                is_alone && self.verify(&roots()).is_err(),
                DefectKind::Incomplete,
                "it lacks the certificate of its issuer: append that to the file (certbot: use fullchain.pem)",
            ),
        ];
        let failed = checks.into_iter().filter(|(has_failed, ..)| *has_failed);
        failed
            .map(|(_, kind, reason)| defect(kind, reason))
            .collect()
    }

    /// Checks that each certificate is signed by the next one, and that this one may sign certificates.
    fn link_defect(&self) -> Option<Defect> {
        let mut pairs = self.parsed.windows(2);
        let Some(at) = pairs.position(|pair| !signed(&pair[1], &pair[0])) else {
            let at = (1..self.parsed.len()).find(|at| !may_sign(&self.parsed[*at]))?;
            let issuer = self.describe(at);
            let reason =
                format!("{issuer} may not sign certificates: get a chain from an authority");
            return Some(defect(DefectKind::Invalid, reason));
        };
        let this = self.describe(at);
        let next = self.describe(at + 1);
        // Most clients find their way through a file in which every certificate has its place.
        let path = self.path();
        let is_used = |it: &X509Certificate<'_>| path.iter().any(|on| on.as_raw() == it.as_raw());
        let (kind, advice) = if self.parsed.iter().all(is_used) {
            let advice = "put the certificates in order, each once and followed by its issuer";
            (DefectKind::Order, advice)
        } else {
            let advice = "use exactly the intermediate certificates that were issued with it";
            (DefectKind::Unlinked, advice)
        };
        Some(defect(
            kind,
            format!("{this} is not signed by {next}: {advice}"),
        ))
    }

    /// Validates the path up to the last certificate: name constraints, path lengths, purposes and so on.
    fn path_defect(&self) -> Option<Defect> {
        let mut roots = RootCertStore::empty();
        let last = self.encoded[1..].last()?;
        match roots.add(last.clone()).and_then(|()| self.verify(&roots)) {
            // The dates are checked apart, and other clients know more algorithms.
            Ok(())
            | Err(rustls::Error::InvalidCertificate(
                CertificateError::ExpiredContext { .. }
                | CertificateError::UnsupportedSignatureAlgorithmContext { .. }
                | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
            )) => None,
            Err(error) => Some(defect(
                DefectKind::Invalid,
                format!("its chain is not valid ({error}): ask its issuer for a correct one"),
            )),
        }
    }

    /// Validates the chain as a client with these roots does, when its newest certificate becomes valid.
    fn verify(&self, roots: &RootCertStore) -> Result<(), rustls::Error> {
        let begins = self.parsed.iter().map(|it| it.validity().not_before);
        let time = begins.map(since_1970).max().unwrap_or_default();
        verify_server_cert_signed_by_trust_anchor(
            &ParsedCertificate::try_from(&self.encoded[0])?,
            roots,
            &self.encoded[1..],
            UnixTime::since_unix_epoch(time),
            super::crypto_provider()
                .signature_verification_algorithms
                .all,
        )
    }

    /// Returns whether this chain reaches the authority at which `former` ends.
    fn continues(&self, former: &Chain<'_>) -> bool {
        let path = self.path();
        let former_top = former.top();
        if is_self_signed(former_top) {
            return path.iter().any(|it| signed(former_top, it));
        }
        // The authority's own certificate is not at hand: only its name and the id of its key are known.
        let stops_early = former.parsed.len() > 1 && signed(former_top, self.top());
        let has_same_issuer = |it: &&X509Certificate<'_>| {
            let keys = issuer_key_id(it).zip(issuer_key_id(former_top));
            it.issuer().as_raw() == former_top.issuer().as_raw()
                && keys.is_none_or(|(one, other)| one == other)
        };
        !stops_early && !is_self_signed(self.leaf()) && path.iter().any(has_same_issuer)
    }
}

fn defect(kind: DefectKind, reason: impl Into<String>) -> Defect {
    let reason = reason.into();
    Defect { kind, reason }
}

/// Returns whether a certificate with `names` is valid for `name`. A wildcard stands for one label.
fn covers(names: &[String], name: &str) -> bool {
    let parent = name.split_once('.').map(|(_, parent)| parent);
    let is_wildcard = |it: &str| parent.is_some() && it.strip_prefix("*.") == parent;
    names.iter().any(|it| it == name || is_wildcard(it))
}

/// Returns whether `issuer` signed `certificate`. With an algorithm that is unknown here, the names decide.
fn signed(issuer: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
    issuer.subject().as_raw() == certificate.issuer().as_raw()
        && matches!(
            certificate.verify_signature(Some(issuer.public_key())),
            Ok(()) | Err(X509Error::SignatureUnsupportedAlgorithm)
        )
}

fn is_self_signed(certificate: &X509Certificate<'_>) -> bool {
    signed(certificate, certificate)
}

/// Old roots have no extensions.
fn may_sign(issuer: &X509Certificate<'_>) -> bool {
    let usage = issuer.key_usage().ok().flatten();
    is_self_signed(issuer) || issuer.is_ca() && usage.is_none_or(|it| it.value.key_cert_sign())
}

fn issuer_key_id<'a>(certificate: &'a X509Certificate<'_>) -> Option<&'a [u8]> {
    let mut extensions = certificate.iter_extensions();
    extensions.find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(id) => id.key_identifier.as_ref().map(|id| id.0),
        _ => None,
    })
}

/// Returns whether the certificate specifies where its issuer's certificate can be downloaded.
fn links_to_issuer(certificate: &X509Certificate<'_>) -> bool {
    let mut extensions = certificate.iter_extensions();
    extensions.any(|extension| match extension.parsed_extension() {
        ParsedExtension::AuthorityInfoAccess(access) => access
            .iter()
            .any(|it| it.access_method == OID_PKIX_ACCESS_DESCRIPTOR_CA_ISSUERS),
        _ => false,
    })
}

fn since_1970(date: ASN1Time) -> Duration {
    Duration::from_secs(u64::try_from(date.timestamp()).unwrap_or(0))
}
