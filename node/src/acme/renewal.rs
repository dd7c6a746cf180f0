//! Decides when the certificate is renewed: as the CA suggests (ARI, RFC 9773), or by its lifetime.
use std::time::SystemTime;

use anyhow::{Context as _, Result, ensure};
use instant_acme::CertificateIdentifier;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use transport::tls::{valid_from, valid_until};

use super::client::Ca;

const HOUR_S: u64 = 3_600;
/// This many failures take about an hour.
const BRIEF_FAILURES_MAX: u32 = 6;

/// When to renew `chain`, and when to ask the CA again, in Unix time.
#[derive(Default)]
pub(super) struct Plan {
    chain: String,
    renew_s: u64,
    /// The end of the CA's window.
    deadline_s: Option<u64>,
    request_s: u64,
    /// Selects this node's moment in a window.
    jitter: u16,
}

/// The first certificate of a chain.
pub(super) struct Leaf {
    begins_s: u64,
    pub(super) lifetime_s: u64,
    /// `None` if it cannot be named in ARI.
    pub(super) id: Option<CertificateIdentifier<'static>>,
}

impl Plan {
    pub(super) fn new(jitter: u16) -> Self {
        Self {
            jitter,
            ..Self::default()
        }
    }

    pub(super) async fn is_due(&mut self, ca: &Ca, chain: &str, now_s: u64) -> Result<bool> {
        if self.chain != chain || now_s >= self.request_s {
            self.update(ca, chain, now_s).await?;
        }
        Ok(now_s >= self.renew_s)
    }

    /// Returns whether the CA's window has ended, as it does for a revoked certificate, and `failures` are not brief.
    pub(super) fn is_missed(&self, failures: u32) -> bool {
        failures >= BRIEF_FAILURES_MAX && self.deadline_s.is_some_and(|it| it < now_s())
    }

    /// Asks the CA when to renew. Without a response, an earlier suggestion or the default stays.
    async fn update(&mut self, ca: &Ca, chain: &str, now_s: u64) -> Result<()> {
        let leaf = Leaf::of(chain)?;
        if self.chain != chain {
            chain.clone_into(&mut self.chain);
            self.renew_s = leaf.renewal_s(None, self.jitter);
            self.deadline_s = None;
        }
        self.request_s = now_s + 6 * HOUR_S;
        let Some(id) = &leaf.id else { return Ok(()) };
        match ca.suggestion(id).await {
            Ok(None) => {}
            Ok(Some(window_s)) => {
                self.renew_s = leaf.renewal_s(Some(window_s), self.jitter);
                self.deadline_s = Some(window_s.1);
                let at = calendar(self.renew_s);
                tracing::info!(at, "scheduled the HTTPS renewal as the CA suggests");
            }
            Err(error) => {
                self.request_s = now_s + HOUR_S;
                tracing::warn!(
                    error = format!("{error:#}"),
                    at = calendar(self.renew_s),
                    "the CA's renewal information is unavailable; keeping the time of the HTTPS renewal"
                );
            }
        }
        if let Some(delay) = ca.retry_after() {
            self.request_s = now_s + delay.as_secs().clamp(60, 24 * HOUR_S);
        }
        Ok(())
    }
}

/// Returns whether the latest time of renewal has passed, for example because the leader has no ACME settings.
pub(super) fn is_overdue(chain: &str) -> Result<bool> {
    if chain.is_empty() {
        return Ok(false);
    }
    let leaf = Leaf::of(chain)?;
    Ok(now_s() > leaf.begins_s + leaf.lifetime_s * 74 / 100)
}

pub(super) fn now_s() -> u64 {
    unix_s(SystemTime::now())
}

impl Leaf {
    pub(super) fn of(chain: &str) -> Result<Self> {
        let leaf = CertificateDer::from_pem_slice(chain.as_bytes());
        let leaf = leaf.context("the CA's response contains no certificate")?;
        let begins_s = unix_s(valid_from(&leaf)?);
        let ends_s = unix_s(valid_until(&leaf)?);
        ensure!(begins_s < ends_s, "the certificate is never valid");
        let id = CertificateIdentifier::try_from(&leaf).ok();
        Ok(Self {
            begins_s,
            lifetime_s: ends_s - begins_s,
            id: id.map(CertificateIdentifier::into_owned),
        })
    }

    /// Returns a moment in the CA's window, or else after two thirds of the lifetime. It always precedes the
    /// expiry warning, which may begin after three quarters.
    fn renewal_s(&self, window_s: Option<(u64, u64)>, jitter: u16) -> u64 {
        let Some((start, end)) = window_s.filter(|(start, end)| start < end) else {
            return self.begins_s + self.lifetime_s * 2 / 3;
        };
        let chosen = start + (((end - start) * u64::from(jitter)) >> 16);
        chosen.min(self.begins_s + self.lifetime_s * 7 / 10)
    }
}

fn unix_s(time: SystemTime) -> u64 {
    let since = time.duration_since(SystemTime::UNIX_EPOCH);
    since.unwrap_or_default().as_secs()
}

pub(super) fn calendar(unix_s: u64) -> String {
    api_common::calendar::time(unix_s * 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewal_follows_the_window_but_precedes_the_expiry_warning() {
        let leaf = Leaf {
            begins_s: 1_000,
            lifetime_s: 900,
            id: None,
        };
        for (window_s, jitter, expected) in [
            (None, 7, 1_600),
            (Some((1_100, 1_200)), 0, 1_100),
            (Some((1_100, 1_200)), 1 << 15, 1_150),
            // Revoked: the window is in the past.
            (Some((10, 11)), u16::MAX, 10),
            (Some((1_850, 1_900)), 0, 1_630),
            (Some((1_200, 1_100)), 0, 1_600),
        ] {
            assert_eq!(leaf.renewal_s(window_s, jitter), expected, "{window_s:?}");
        }
    }
}
