//! A CA with the rejections of Let's Encrypt and step-ca, and a clock that a test sets. It checks no signatures or challenges.
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use harness::cluster::Node;
use harness::process::{path, words};
use parking_lot::Mutex;
use rcgen::{CertificateParams, CertificateSigningRequestParams, CertifiedIssuer, IsCa, KeyPair};
use reqwest::tls::TlsInfo;
use serde_json::{Value, json};

use super::DAY_S;
use super::mock::{Mock, Request, response};

#[derive(Default)]
pub(super) struct Ca {
    pub(super) ahead_s: i64,
    /// Every order with this name gets 429, without a subproblem.
    pub(super) paused: Option<&'static str>,
    /// Every order with this name stays pending, with an error in its challenge.
    pub(super) unreachable: Option<&'static str>,
    pub(super) rejections: usize,
    /// Every order gets 429 with this `Retry-After`.
    pub(super) wait_s: Option<u64>,
    issued: Vec<Issued>,
    ordered: Vec<String>,
}

#[derive(Clone)]
pub(super) struct Issued {
    pub(super) names: Vec<String>,
    pub(super) ends_s: i64,
    der: Vec<u8>,
    pem: String,
}

impl Ca {
    /// Returns it with the flags of a node that wants `names`.
    pub(super) fn start(dir: &Path, names: &str) -> (Arc<Mutex<Self>>, Vec<String>) {
        let (mock, pem) = Mock::with_tls("127.0.0.1");
        let file = dir.join("ca.pem");
        std::fs::write(&file, pem).unwrap();
        let mut root = CertificateParams::default();
        root.is_ca = IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        root.distinguished_name
            .push(rcgen::DnType::CommonName, "root");
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let root = CertifiedIssuer::self_signed(root, key).unwrap();
        let ca = Arc::new(Mutex::new(Self::default()));
        let shared = ca.clone();
        let address = mock.serve(move |request| shared.lock().respond(&request, &root));
        let flags = words(&[
            &format!("--acme-domain={names}"),
            &format!("--acme-directory=https://{address}/dir"),
            &format!("--acme-ca-file={}", path(&file)),
        ]);
        (ca, flags)
    }

    pub(super) fn now_s(&self) -> i64 {
        jiff::Timestamp::now().as_second() + self.ahead_s
    }

    /// Returns the certificate that `node` serves.
    pub(super) async fn served(ca: &Mutex<Self>, node: &Node) -> Option<Issued> {
        let response = any_certificate()
            .get(format!("https://{}/healthz", node.http))
            .send()
            .await
            .ok()?;
        let shown = response.extensions().get::<TlsInfo>()?.peer_certificate()?;
        ca.lock().issued.iter().find(|it| it.der == shown).cloned()
    }

    fn respond(&mut self, request: &Request, root: &CertifiedIssuer<'_, KeyPair>) -> Vec<u8> {
        let base = format!("https://{}", request.header("host").unwrap());
        let decode = |text: &Value| BASE64.decode(text.as_str().unwrap_or_default()).unwrap();
        let signed: Value = serde_json::from_slice(&request.body).unwrap_or_default();
        let payload: Value =
            serde_json::from_slice(&decode(&signed["payload"])).unwrap_or_default();
        let headers = format!(
            "replay-nonce: n\r\ncontent-type: application/json\r\nlocation: {base}/order\r\n"
        );
        let order = |status| json!({"status": status, "authorizations": [], "finalize": format!("{base}/finalize"), "certificate": format!("{base}/chain")});
        let limited =
            json!({"type": "urn:ietf:params:acme:error:rateLimited", "status": 429}).to_string();
        let body = match request.target() {
            "/dir" => {
                json!({"newNonce": format!("{base}/nonce"), "newAccount": format!("{base}/account"), "newOrder": format!("{base}/new")})
            }
            "/nonce" => return response(200, &headers, ""),
            "/account" => json!({"status": "valid"}),
            "/new" => {
                let names = payload["identifiers"].as_array().unwrap().iter();
                self.ordered = names
                    .map(|it| it["value"].as_str().unwrap().to_owned())
                    .collect();
                if let Some(wait_s) = self.wait_s {
                    self.rejections += 1;
                    return response(429, &format!("{headers}retry-after: {wait_s}\r\n"), limited);
                }
                if self.is_ordered(self.paused) {
                    self.rejections += 1;
                    return response(429, &headers, limited);
                }
                order("ready")
            }
            "/order" if self.is_ordered(self.unreachable) => {
                let mut pending = order("pending");
                pending["authorizations"] = json!([format!("{base}/authorization")]);
                // This ends the polling.
                let headers = format!("{headers}retry-after: 100\r\n");
                return response(200, &headers, pending.to_string());
            }
            "/order" => order("ready"),
            "/authorization" => {
                let headers = format!("{headers}retry-after: 100\r\n");
                return response(200, &headers, self.open_authorization(&base).to_string());
            }
            "/finalize" => {
                self.issue(decode(&payload["csr"]), root);
                order("valid")
            }
            "/chain" => {
                return response(
                    200,
                    &headers,
                    self.issued.last().unwrap().pem.clone() + &root.pem(),
                );
            }
            _ => return response(404, "", ""),
        };
        response(200, &headers, body.to_string())
    }

    fn is_ordered(&self, name: Option<&str>) -> bool {
        self.ordered.iter().any(|it| Some(it.as_str()) == name)
    }

    fn open_authorization(&self, base: &str) -> Value {
        let error = json!({"type": "urn:ietf:params:acme:error:dns", "detail": "no such host"});
        let challenge = json!({"type": "http-01", "url": format!("{base}/challenge"), "token": "t", "status": "processing", "error": error});
        json!({"identifier": {"type": "dns", "value": self.unreachable}, "status": "pending", "challenges": [challenge]})
    }

    fn issue(&mut self, csr: Vec<u8>, root: &CertifiedIssuer<'_, KeyPair>) {
        let mut csr = CertificateSigningRequestParams::from_der(&csr.into()).unwrap();
        let date = |unix_s: i64| {
            rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(unix_s.unsigned_abs())
        };
        let ends_s = self.now_s() + 90 * DAY_S;
        csr.params.not_before = date(self.now_s() - 3_600);
        csr.params.not_after = date(ends_s);
        let leaf = csr.signed_by(root).unwrap();
        self.issued.push(Issued {
            names: self.ordered.clone(),
            ends_s,
            der: leaf.der().to_vec(),
            pem: leaf.pem(),
        });
    }
}

/// Returns a client that does not verify certificates, whose dates are in this machine's future.
pub(super) fn any_certificate() -> reqwest::Client {
    let builder = reqwest::Client::builder()
        .no_proxy()
        .timeout(harness::wait::TIMEOUT);
    builder
        .tls_info(true)
        .tls_danger_accept_invalid_certs(true)
        .build()
        .unwrap()
}
