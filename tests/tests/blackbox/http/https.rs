//! HTTPS on the client port, and certificate replacement while the node runs.
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use harness::client::{Client, clip, expect_response};
use harness::process::{path, words};
use harness::wait::{self, TIMEOUT};
use rcgen::{CertificateParams, CertifiedKey, KeyPair, date_time_ymd};
use reqwest::redirect::Policy;
use reqwest::tls::TlsInfo;
use reqwest::{Certificate, ClientBuilder, Version};
use tests::cluster::Cluster;
use tests::process::{fatal, run};

const DAY_S: u64 = 24 * 3_600;

/// Changes the settings of a client.
type Change = fn(ClientBuilder) -> ClientBuilder;

/// The files of a node's certificate.
pub(crate) struct PemFiles {
    certificate: PathBuf,
    key: PathBuf,
}

impl PemFiles {
    pub(crate) fn new(folder: &Path) -> Self {
        Self {
            certificate: folder.join("tls.crt"),
            key: folder.join("tls.key"),
        }
    }

    fn write(&self, certificate: &str, key: &str) {
        std::fs::write(&self.certificate, certificate).expect("written");
        std::fs::write(&self.key, key).expect("written");
    }

    /// Writes a certificate and its key.
    pub(crate) fn write_pair(&self, made: &CertifiedKey<KeyPair>) {
        self.write(&made.cert.pem(), &made.signing_key.serialize_pem());
    }

    /// Returns the flags of a node that uses these files.
    pub(crate) fn flags(&self) -> Vec<String> {
        words(&[
            "--https-certificate-file",
            path(&self.certificate),
            "--https-key-file",
            path(&self.key),
        ])
    }
}

/// Creates a certificate that ends in so many days.
pub(crate) fn make_certificate(days: u64) -> CertifiedKey<KeyPair> {
    let signing_key = KeyPair::generate().expect("a key");
    let params = CertificateParams::new(["yin.example".to_owned()]);
    let mut params = params.expect("it may have this name");
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let end_s = now.expect("it is after 1970").as_secs() + days * DAY_S;
    params.not_after = date_time_ymd(1970, 1, 1) + Duration::from_secs(end_s);
    let cert = params.self_signed(&signing_key).expect("a certificate");
    CertifiedKey { cert, signing_key }
}

/// Returns the certificate that the node shows to this client.
async fn shown(http: &reqwest::Client, base: &str) -> Vec<u8> {
    let response = http.get(format!("{base}/healthz")).send().await;
    let response = response.expect("the node responds");
    let info = response.extensions().get::<TlsInfo>();
    let certificate = info.expect("it uses TLS").peer_certificate();
    certificate.expect("a certificate").to_vec()
}

#[tokio::test]
async fn slow_clients_use_https_and_a_new_certificate_needs_no_restart() {
    let [first, second] = [90, 91].map(make_certificate);
    let mut files = None;
    let cluster = Cluster::start_with(1, |folder, node| {
        let new = PemFiles::new(folder);
        new.write_pair(&first);
        node.extra = new.flags();
        files = Some(new);
    })
    .await;
    let files = files.expect("there is one node");
    let node = &cluster.nodes[0];
    let trusted = [&first, &second].map(|made| {
        let certificate = Certificate::from_der(made.cert.der());
        certificate.expect("a certificate")
    });
    let connect = |change: Change| {
        let client = reqwest::Client::builder()
            .no_proxy()
            .timeout(TIMEOUT)
            .pool_idle_timeout(None::<Duration>)
            .redirect(Policy::none())
            .resolve("yin.example", node.http)
            .tls_certs_only(trusted.clone())
            .tls_info(true);
        change(client).build().expect("a client can be made")
    };
    let usual: Change = |client| client;
    let base = format!("https://yin.example:{}", node.http.port());

    let kinds: [(Change, Version, &str); 2] = [
        (usual, Version::HTTP_2, "anna"),
        (ClientBuilder::http1_only, Version::HTTP_11, "berta"),
    ];
    for (change, version, name) in kinds {
        let http = connect(change);
        let client = Client::new(base.clone()).over(http.clone());
        let user = client.register(name).await;
        expect_response("publish", client.publish(&user, name, clip()).await);
        let token = [("token", user.token.as_str())];
        let feed = client.get("/douyin/feed/", &token).await;
        let url = feed["video_list"][0]["play_url"].as_str();
        let url = url.unwrap_or_else(|| panic!("no video: {feed}"));
        assert!(url.starts_with(&base), "{url}");
        let film = http.get(url).send().await.expect("a film");
        assert_eq!((film.status().as_u16(), film.version()), (200, version));
    }
    let plain = base.replace("https://", "http://") + "/douyin/feed/";
    let plain = connect(usual).get(plain).send().await.expect("a response");
    assert_eq!(plain.status(), 307);
    let metrics = node.admin_output("metrics").await;
    assert!(metrics.contains("\nyin_https_certificate_expires_seconds "));

    let [former, new] = [&first, &second].map(|made| made.cert.der().to_vec());
    let early = connect(usual);
    assert_eq!(shown(&early, &base).await, former);
    let other = rcgen::generate_simple_self_signed(["mail.example".to_owned()]);
    files.write_pair(&other.expect("a certificate"));
    node.wait_for_log("still serving the previous HTTPS certificate")
        .await;
    let late = connect(usual);
    assert_eq!(shown(&late, &base).await, former);
    let status = node.query("status").expect("status responds");
    let warnings = status["warnings"].to_string();
    assert!(warnings.contains("not valid for yin.example"), "{warnings}");

    files.write_pair(&second);
    wait::until("the new certificate", TIMEOUT, || async {
        let now = shown(&connect(usual), &base).await;
        (now == new).then_some(())
    })
    .await;
    // The connection from before continues.
    assert_eq!(shown(&early, &base).await, former);
}

#[test]
fn a_key_of_another_certificate_ends_the_start_with_advice() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let files = PemFiles::new(folder.path());
    let [one, other] = [90, 90].map(make_certificate);
    files.write(&one.cert.pem(), &other.signing_key.serialize_pem());
    let data = folder.path().join("data");
    let listen = ["--http-listen", "127.0.0.1:0"];
    let mut arguments = words(&["serve", "--data", path(&data), listen[0], listen[1]]);
    arguments.extend(files.flags());
    let (status, _, errors) = run(&arguments);
    assert!(!status.success(), "{errors}");
    let reason = fatal(&errors).unwrap_or_else(|| panic!("no reason: {errors}"));
    assert!(reason.contains("https.key_file"), "{reason}");
}
