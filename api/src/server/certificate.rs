//! Loads the HTTPS certificate, and reloads it when its files change. Existing connections are unaffected.
//!
//! Renewal tools write the certificate and its key one after the other, so a change takes effect only when two
//! consecutive checks read the same contents. If clients might reject the new pair although they accept the current
//! one, the current one stays in use. At startup there is no alternative, so defects only cause warnings.
pub(crate) mod acme;
mod chain;
#[cfg(test)]
mod renewals;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use arc_swap::{ArcSwap, ArcSwapOption};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use serde::Deserialize;
use sha2::{Digest as _, Sha256};
use tokio::time;

use self::chain::{Chain, Defect, Roots, Validity};

/// How often the files are read. This takes less than a millisecond.
const LOOK_EVERY: Duration = Duration::from_secs(5);
const DAY: Duration = Duration::from_secs(24 * 3_600);
/// How long before its end operators are warned of a certificate. Most are renewed 30 days before, and those
/// for 47 days 15 days before. For shorter ones, it is a quarter of their time.
const WARN_BEFORE: Duration = Duration::from_secs(10 * 24 * 3_600);

/// The node's `[https]` settings. Without them, the client port serves only HTTP.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HttpsFiles {
    /// A PEM file with the certificate, followed by its intermediate certificates.
    pub certificate_file: Option<PathBuf>,
    /// A PEM file with the private key. Default: `certificate_file`.
    pub key_file: Option<PathBuf>,
}

/// Why a certificate cannot be used, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the HTTPS certificate cannot be used: {}: {reason}", api_common::redact::path(.file))]
pub struct UnusableCertificate {
    /// The file with the fault.
    file: PathBuf,
    reason: String,
}

/// The certificate that clients get, and its files.
#[derive(Debug)]
pub(crate) struct UsedCertificate {
    files: PemFiles,
    used: ArcSwap<Certificate>,
    /// What is wrong with a newer certificate in the files.
    rejected: ArcSwapOption<UnusableCertificate>,
}

#[derive(Debug)]
struct PemFiles {
    certificate: PathBuf,
    key: PathBuf,
    roots: Roots,
}

/// What is in the files.
struct PemTexts {
    certificate: Vec<u8>,
    key: Vec<u8>,
}

/// A digest of both files, or why they cannot be read.
type Seen = Result<[u8; 32], UnusableCertificate>;

#[derive(Debug)]
struct Certificate {
    /// The digest of its files.
    digest: [u8; 32],
    key: Arc<CertifiedKey>,
    /// Of each certificate in the chain.
    validities: Vec<Validity>,
    defects: Vec<Defect>,
    /// What it lacks compared with the expired certificate that it replaced.
    loss: Option<String>,
}

impl HttpsFiles {
    /// Returns whether clients can use HTTPS.
    #[must_use]
    pub fn is_set(&self) -> bool {
        self.certificate_file.is_some()
    }
}

impl UsedCertificate {
    /// Reads the certificate. Returns `None` if the settings name none.
    ///
    /// # Errors
    /// When a file cannot be read, or the key does not belong to the certificate.
    pub(crate) fn open(files: &HttpsFiles) -> Result<Option<Self>, UnusableCertificate> {
        Self::open_with(files, chain::system_roots)
    }

    fn open_with(files: &HttpsFiles, roots: Roots) -> Result<Option<Self>, UnusableCertificate> {
        let files = match (&files.certificate_file, &files.key_file) {
            (None, None) => return Ok(None),
            (None, Some(key)) => {
                let reason = "this file contains only the key: set https.certificate_file to the certificate";
                return Err(unusable(key, reason));
            }
            (Some(certificate), key) => PemFiles {
                certificate: certificate.clone(),
                key: key.as_ref().unwrap_or(certificate).clone(),
                roots,
            },
        };
        let certificate = files.parse(&files.read()?)?;
        certificate.report();
        for warning in certificate.warnings(&files.certificate, now()) {
            tracing::warn!("{warning}");
        }
        Ok(Some(Self {
            files,
            used: ArcSwap::from_pointee(certificate),
            rejected: ArcSwapOption::const_empty(),
        }))
    }

    /// Takes new certificates from the files, forever.
    pub(crate) async fn follow(self: Arc<Self>) {
        let mut ticks = time::interval(LOOK_EVERY);
        ticks.set_missed_tick_behavior(time::MissedTickBehavior::Delay);
        let mut last = None;
        loop {
            ticks.tick().await;
            let used = Arc::clone(&self);
            let before = last.take();
            let looking = tokio::task::spawn_blocking(move || used.look(before.as_ref(), now()));
            match looking.await {
                Ok(seen) => last = Some(seen),
                Err(error) => tracing::error!(%error, "looking for a new HTTPS certificate"),
            }
        }
    }

    /// Returns what operators should know about the certificate.
    pub(crate) fn warnings(&self) -> Vec<String> {
        self.warnings_at(now())
    }

    fn warnings_at(&self, now: Duration) -> Vec<String> {
        let rejected = self.rejected.load();
        let rejected = rejected.as_deref();
        let rejected = rejected
            .map(|error| format!("{error}. Until then, the previous certificate is served"));
        let used = self.used.load().warnings(&self.files.certificate, now);
        rejected.into_iter().chain(used).collect()
    }

    /// Looks at the files, and takes a new certificate if `before`, the result of the last look, is the same.
    /// Returns what it saw.
    fn look(&self, before: Option<&Seen>, now: Duration) -> Seen {
        let texts = self.files.read();
        let seen = match &texts {
            Ok(texts) => Ok(texts.digest()),
            Err(error) => Err(error.clone()),
        };
        if before != Some(&seen) {
            return seen;
        }
        match texts.and_then(|texts| self.newer(&texts, now)) {
            Ok(newer) => {
                self.rejected.store(None);
                if let Some(newer) = newer {
                    let days = newer.ends().saturating_sub(now).as_secs() / DAY.as_secs();
                    newer.report();
                    for warning in newer.warnings(&self.files.certificate, now) {
                        tracing::warn!("{warning}");
                    }
                    self.used.store(Arc::new(newer));
                    tracing::info!(days, "serving the new HTTPS certificate");
                }
            }
            Err(error) => self.reject(error),
        }
        seen
    }

    /// Returns the certificate in `texts`, unless it is the current one.
    ///
    /// # Errors
    /// When it is unusable, or worse than a present one that is still valid.
    fn newer(
        &self,
        texts: &PemTexts,
        now: Duration,
    ) -> Result<Option<Certificate>, UnusableCertificate> {
        let used = self.used.load();
        if texts.digest() == used.digest {
            return Ok(None);
        }
        let rejected = |reason: String| unusable(&self.files.certificate, reason);
        let mut newer = self.files.parse(texts)?;
        let chain = Chain::parse(&newer.key.cert).map_err(rejected)?;
        let former = Chain::parse(&used.key.cert).map_err(rejected)?;
        let loss = chain.loss_against(&former, self.files.roots);
        if used.outdated(now).is_some() {
            newer.loss = loss;
            return Ok(Some(newer));
        }
        if let Some(reason) = newer.outdated(now) {
            return Err(rejected(reason));
        }
        // Clients evidently tolerate the defects of the current certificate.
        let is_new = |defect: &&Defect| used.defects.iter().all(|old| old.kind != defect.kind);
        let defect = newer.defects.iter().find(is_new);
        match defect.map(|defect| defect.reason.clone()).or(loss) {
            Some(reason) => Err(rejected(format!(
                "{reason}, or restart this node if the change is intended"
            ))),
            None => Ok(Some(newer)),
        }
    }

    /// Keeps the former certificate. Logs each reason once.
    fn reject(&self, error: UnusableCertificate) {
        if self.rejected.load().as_deref() != Some(&error) {
            tracing::error!(%error, "still serving the previous HTTPS certificate");
            self.rejected.store(Some(Arc::new(error)));
        }
    }
}

impl ResolvesServerCert for UsedCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.used.load().key))
    }
}

impl PemFiles {
    fn read(&self) -> Result<PemTexts, UnusableCertificate> {
        let read = |file: &Path| {
            api_common::text::read_pem(file).map_err(|error| {
                unusable(
                    file,
                    format!("{error}: the user of this node must be able to read it"),
                )
            })
        };
        Ok(PemTexts {
            certificate: read(&self.certificate)?,
            key: read(&self.key)?,
        })
    }

    fn parse(&self, texts: &PemTexts) -> Result<Certificate, UnusableCertificate> {
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&texts.certificate).collect();
        let chain = chain.map_err(|_| {
            let reason = "it is corrupt or incomplete: copy it again";
            unusable(&self.certificate, reason)
        })?;
        let parsed = Chain::parse(&chain).map_err(|reason| unusable(&self.certificate, reason))?;
        let validities = parsed.validities();
        let defects = parsed.defects(self.roots);
        let key = PrivateKeyDer::from_pem_slice(&texts.key).map_err(|_| {
            let reason = "it has no private key, which begins with -----BEGIN PRIVATE KEY-----. A key with a \
                       password cannot be used";
            unusable(&self.key, reason)
        })?;
        let key = CertifiedKey::from_der(chain, key, &crypto_provider());
        let key = key.map_err(|error| match error {
            rustls::Error::InconsistentKeys(_) => {
                let certificate = self.certificate.display();
                let reason = format!(
                    "this key does not belong to the first certificate in {certificate}: put the server's certificate first, \
                     and set https.key_file to its key"
                );
                unusable(&self.key, reason)
            }
            error => unusable(&self.key, error.to_string()),
        })?;
        Ok(Certificate {
            digest: texts.digest(),
            key: Arc::new(key),
            validities,
            defects,
            loss: None,
        })
    }
}

impl PemTexts {
    fn digest(&self) -> [u8; 32] {
        let both = Sha256::new().chain_update(&self.certificate);
        both.chain_update(&self.key).finalize().into()
    }
}

impl Certificate {
    /// Returns when the first certificate of the chain expires.
    fn ends(&self) -> Duration {
        let ends = self.validities.iter().map(|it| it.ends);
        ends.min().unwrap_or_default()
    }

    /// Returns which certificate of the chain is not valid at `now`, and what to do.
    fn outdated(&self, now: Duration) -> Option<String> {
        self.validities
            .iter()
            .find_map(|Validity { of, begins, ends }| {
                if now > *ends {
                    Some(format!(
                        "{of} has expired: replace it, or set this machine's clock"
                    ))
                } else {
                    (now < *begins).then(|| {
                        format!("{of} is not valid yet: wait, or set this machine's clock")
                    })
                }
            })
    }

    fn report(&self) {
        if let Some(first) = self.validities.iter().min_by_key(|it| it.ends) {
            first.report();
        }
    }

    /// Returns what to do if clients reject this certificate from `file`, or soon will.
    fn warnings(&self, file: &Path, now: Duration) -> Vec<String> {
        let file = file.display();
        let defects = self.defects.iter().map(|it| it.reason.clone());
        let loss = self
            .loss
            .iter()
            .map(|reason| format!("{reason}, or restart this node if the change is intended"));
        let mut warnings: Vec<_> = defects
            .chain(loss)
            .map(|reason| format!("clients may reject the HTTPS certificate in {file}: {reason}"))
            .collect();
        if let Some(reason) = self.outdated(now) {
            warnings.push(format!(
                "clients reject the HTTPS certificate in {file}: {reason}"
            ));
            return warnings;
        }
        let first = self
            .validities
            .iter()
            .filter(|it| it.ends_soon(now))
            .min_by_key(|it| it.ends);
        warnings.extend(first.map(|Validity { of, ends, .. }| {
            let days = ends.saturating_sub(now).as_secs() / DAY.as_secs();
            format!(
                "in the HTTPS certificate file {file}, {of} expires in {days} days: replace the file, which is \
                 reloaded within seconds"
            )
        }));
        warnings
    }
}

impl Validity {
    fn lifetime(&self) -> Duration {
        self.ends.saturating_sub(self.begins)
    }

    /// The alert `YinHttpsCertificateExpiring` has the same rule.
    fn ends_soon(&self, now: Duration) -> bool {
        self.ends.saturating_sub(now) < WARN_BEFORE.min(self.lifetime() / 4)
    }

    fn report(&self) {
        metrics::gauge!("yin_https_certificate_expires_seconds").set(self.ends);
        metrics::gauge!("yin_https_certificate_lifetime_seconds").set(self.lifetime());
    }
}

fn unusable(file: &Path, reason: impl Into<String>) -> UnusableCertificate {
    UnusableCertificate {
        file: file.to_owned(),
        reason: reason.into(),
    }
}

/// Returns the time since 1970.
fn now() -> Duration {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    now.unwrap_or_default()
}

/// Returns the cryptography of HTTPS. It does not depend on the default of the process.
#[expect(deprecated, reason = "see `rustls` in the workspace's Cargo.toml")]
pub(super) fn crypto_provider() -> CryptoProvider {
    ring::default_provider()
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    /// A day in 2027.
    pub(super) const NOW: Duration = Duration::from_secs(1_800_000_000);

    /// Files for a certificate and its key.
    pub(super) struct Files {
        _folder: tempfile::TempDir,
        pub(super) settings: HttpsFiles,
    }

    impl Files {
        pub(super) fn new() -> Self {
            let folder = tempfile::tempdir().unwrap();
            let place = |name: &str| Some(folder.path().join(name));
            let settings = HttpsFiles {
                certificate_file: place("tls.crt"),
                key_file: place("tls.key"),
            };
            Self {
                _folder: folder,
                settings,
            }
        }

        pub(super) fn write(&self, certificate: &str, key: &str) {
            let HttpsFiles {
                certificate_file,
                key_file,
            } = &self.settings;
            std::fs::write(certificate_file.as_ref().unwrap(), certificate).unwrap();
            std::fs::write(key_file.as_ref().unwrap(), key).unwrap();
        }

        /// Returns why the node does not start with these files.
        fn rejection(&self) -> String {
            let opened = UsedCertificate::open(&self.settings);
            opened.unwrap_err().to_string()
        }
    }

    /// Returns a certificate from 2020 until the first day of `year`, and its key.
    fn pair(year: i32) -> (String, String) {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(["yin.example".to_owned()]).unwrap();
        params.not_before = date_time_ymd(2020, 1, 1);
        params.not_after = date_time_ymd(year, 1, 1);
        let certificate = params.self_signed(&key).unwrap();
        (certificate.pem(), key.serialize_pem())
    }

    #[test]
    fn a_new_certificate_replaces_the_former_one_only_if_it_is_usable() {
        let files = Files::new();
        let first = pair(2100);
        let second = pair(2101);
        let ended = pair(2021);
        files.write(&first.0, &first.1);
        let used = UsedCertificate::open(&files.settings).unwrap().unwrap();
        let ends = || used.used.load().ends();
        let looks = |count: usize| {
            let mut before = None;
            for _ in 0..count {
                before = Some(used.look(before.as_ref(), NOW));
            }
        };
        let before = ends();

        let [new, ended] = [&second, &ended].map(|(pem, key)| (pem.as_str(), key.as_str()));
        for (certificate, key, expected) in [
            (new.0, first.1.as_str(), "does not belong"),
            (&new.0[..new.0.len() / 2], new.1, "incomplete"),
            ("", new.1, "BEGIN CERTIFICATE"),
            (new.0, "", "no private key"),
            (ended.0, ended.1, "has expired"),
        ] {
            files.write(certificate, key);
            looks(2);
            assert_eq!(ends(), before, "{expected}");
            let warnings = used.warnings().concat();
            assert!(warnings.contains(expected), "{warnings}");
        }

        files.write(&second.0, &second.1);
        looks(1);
        assert_eq!(ends(), before, "it may still be written");
        looks(2);
        assert!(ends() > before);
        assert_eq!(used.warnings(), [""; 0]);
        // A later failure is a new one, and taking the old files back mends it.
        std::fs::remove_file(files.settings.key_file.as_ref().unwrap()).unwrap();
        looks(2);
        assert!(used.warnings().concat().contains("able to read it"));
        files.write(&second.0, &second.1);
        looks(2);
        assert_eq!(used.warnings(), [""; 0]);
    }

    #[test]
    fn a_node_with_a_wrong_pair_does_not_start_and_reports_what_to_do() {
        let files = Files::new();
        assert!(
            files.rejection().contains("tls.crt"),
            "{}",
            files.rejection()
        );
        let (certificate, _) = pair(2100);
        let (_, key) = pair(2100);
        files.write(&certificate, &key);
        let rejection = files.rejection();
        assert!(rejection.contains("https.key_file"), "{rejection}");
        let only_key = HttpsFiles {
            certificate_file: None,
            ..files.settings.clone()
        };
        let rejection = UsedCertificate::open(&only_key).unwrap_err().to_string();
        assert!(rejection.contains("https.certificate_file"), "{rejection}");
        let none = UsedCertificate::open(&HttpsFiles::default());
        assert!(none.unwrap().is_none());
    }

    #[test]
    fn one_file_may_have_both() {
        let mut files = Files::new();
        let (certificate, key) = pair(2100);
        files.write(&(certificate + &key), "");
        files.settings.key_file = None;
        assert!(UsedCertificate::open(&files.settings).unwrap().is_some());
    }

    #[test]
    fn operators_are_warned_before_the_end() {
        let files = Files::new();
        let (certificate, key) = pair(2030);
        files.write(&certificate, &key);
        let used = UsedCertificate::open(&files.settings).unwrap().unwrap();
        let used = used.used.load();
        let Validity { of, begins, ends } = used.validities[0].clone();
        let warning = |now: Duration| used.warnings(Path::new("tls.crt"), now).concat();
        assert_eq!(warning(ends - 11 * DAY), "");
        assert!(warning(ends - 9 * DAY - DAY / 2).contains("expires in 9 days"));
        assert!(warning(ends + DAY).contains("reject"));
        assert!(warning(begins - DAY).contains("reject"));
        let begins = ends - 6 * DAY;
        let short = Certificate {
            digest: used.digest,
            key: Arc::clone(&used.key),
            validities: vec![Validity { of, begins, ends }],
            defects: Vec::new(),
            loss: None,
        };
        let warnings = |now: Duration| short.warnings(Path::new("tls.crt"), now).len();
        assert_eq!(warnings(ends - 3 * DAY), 0);
        assert_eq!(warnings(ends - DAY), 1);
    }
}
