//! Serves the certificate that the cluster orders by ACME, and responds to the CA's HTTP-01 challenges.
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use parking_lot::Mutex;
use raft::interface::Consistency;
use raft::replica::Replica;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio::sync::watch;

use super::chain::{Chain, Validity};

/// How long a handshake waits for the first certificate. An order usually takes less.
const FIRST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a challenge waits for the leader before it is served from the local state.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// This node's copy of the cluster's certificate. It is empty until [`AcmeCertificate::install`] is called.
#[derive(Default)]
pub struct AcmeCertificate {
    served: watch::Sender<Option<(Arc<CertifiedKey>, Validity)>>,
    failure: Mutex<Option<String>>,
    replica: OnceLock<Replica>,
}

impl AcmeCertificate {
    /// Serves the chain and the private key in `pem` to new connections.
    ///
    /// # Errors
    /// When either is missing or malformed, or they do not match. The previous certificate stays in use.
    pub fn install(&self, pem: &str) -> Result<(), String> {
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
        let chain = chain.map_err(|error| error.to_string())?;
        let validity = Chain::parse(&chain)?.validities().swap_remove(0);
        let key = PrivateKeyDer::from_pem_slice(pem.as_bytes());
        let key = key.map_err(|_| "it has no private key")?;
        let key = CertifiedKey::from_der(chain, key, &super::crypto_provider());
        let key = key.map_err(|error| error.to_string())?;
        validity.report();
        self.served.send_replace(Some((Arc::new(key), validity)));
        Ok(())
    }

    /// Sets why the cluster's latest order failed, for `yin status`.
    pub fn set_failure(&self, failure: Option<String>) {
        *self.failure.lock() = failure;
    }

    /// Starts to respond challenges, for the account in this replica's state.
    pub fn serve_challenges(&self, replica: &Replica) {
        self.replica.get_or_init(|| replica.clone());
    }

    pub(crate) fn is_missing(&self) -> bool {
        self.served.borrow().is_none()
    }

    /// Waits a few seconds for the first certificate. Returns whether there is one.
    pub(crate) async fn arrives(&self) -> bool {
        let mut served = self.served.subscribe();
        let arrived = tokio::time::timeout(FIRST_TIMEOUT, served.wait_for(Option::is_some));
        arrived.await.is_ok()
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        let expiry = expiry_warning(self.served.borrow().as_ref().map(|it| &it.1), super::now());
        let failure = self.failure.lock().clone();
        expiry.into_iter().chain(failure).collect()
    }

    /// Responds with `token.thumbprint`. That is valid only for orders of the cluster's own account, so no node
    /// needs to know the pending tokens.
    pub(crate) async fn challenge(&self, token: &str) -> Response {
        let is_base64url = |c: u8| c.is_ascii_alphanumeric() || c == b'-' || c == b'_';
        if token.is_empty() || !token.bytes().all(is_base64url) {
            return StatusCode::NOT_FOUND.into_response();
        }
        match self.thumbprint().await {
            Some(thumbprint) => format!("{token}.{thumbprint}").into_response(),
            None => {
                let reason = "this node does not know the cluster's ACME account yet\n";
                (StatusCode::SERVICE_UNAVAILABLE, reason).into_response()
            }
        }
    }

    async fn thumbprint(&self) -> Option<String> {
        let replica = self.replica.get()?;
        // The leader may have created the account a moment ago.
        let newest = (
            Consistency::Linearizable,
            replica.optional_wait(READ_TIMEOUT),
        );
        for (consistency, timeout) in [newest, (Consistency::Local, READ_TIMEOUT)] {
            if let Ok(reading) = replica.read(consistency, timeout).await {
                let state = model::cluster::acme::state(&reading.view).ok()?;
                return Some(state.thumbprint).filter(|it| !it.is_empty());
            }
        }
        None
    }
}

fn expiry_warning(validity: Option<&Validity>, now: Duration) -> Option<String> {
    let state = match validity {
        None => "has not been issued yet".to_owned(),
        Some(it) if now > it.ends => "has expired".to_owned(),
        Some(it) if it.ends_soon(now) => {
            let hours = it.ends.saturating_sub(now).as_secs() / 3_600;
            format!("expires in {hours} hours")
        }
        Some(_) => return None,
    };
    Some(format!(
        "the HTTPS certificate {state}: the leader orders it, so check its https.acme settings and `yin jobs`"
    ))
}

impl ResolvesServerCert for AcmeCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.served.borrow().as_ref().map(|it| Arc::clone(&it.0))
    }
}

impl fmt::Debug for AcmeCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AcmeCertificate")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_warning_begins_in_the_last_quarter_of_a_short_lifetime() {
        let hours = |hours: u64| Duration::from_secs(hours * 3_600);
        let validity = Validity {
            of: String::new(),
            begins: hours(0),
            ends: hours(160),
        };
        let at = |now| expiry_warning(Some(&validity), hours(now));
        assert_eq!(at(119), None);
        assert!(at(121).unwrap().contains("expires in 39 hours"));
        assert!(at(161).unwrap().contains("has expired"));
    }
}
