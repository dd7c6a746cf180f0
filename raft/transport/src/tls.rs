//! A node's TLS and QUIC configuration.
//!
//! Only TLS 1.3 with the ring provider is used. Session tickets are disabled, so both sides present their
//! certificates on every connection.
use std::fmt;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, SystemTime};

use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn::{
    ClientConfig, ConnectionId, ConnectionIdGenerator, EndpointConfig, IdleTimeout, ServerConfig,
    TransportConfig, VarInt,
};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{
    DigitallySignedStruct, DistinguishedName, Error as TlsError, RootCertStore, SignatureScheme,
};
use sha2::{Digest as _, Sha256};

use crate::activity::Activity;
use crate::congestion::CongestionControl;
use crate::identity::{self, NodeIdentity, peer_of};
use crate::issuer::Credential;

/// The protocol between nodes of a cluster. Both show certificates.
pub(crate) const PROTOCOL: &[u8] = b"yin/1";
/// The only protocol for peers without a certificate.
pub(crate) const JOIN_PROTOCOL: &[u8] = b"yin-join/1";

/// Urgent requests and transfers that one peer may have open.
const BIDI_STREAMS_MAX: u32 = 4096;
/// Messages that one peer may have open.
const UNI_STREAMS_MAX: u32 = 256;
/// Unread bytes of one stream: 8 MiB are enough for 500 Mbit/s at 130 ms.
pub(crate) const STREAM_WINDOW_BYTES: u32 = 8 << 20;
/// Unread bytes of one peer: as much as 32 full streams, so that some stalled transfers do not hold
/// up votes.
const RECEIVE_WINDOW_BYTES: u32 = 32 * STREAM_WINDOW_BYTES;
/// Sent but unconfirmed bytes that this node keeps per peer.
const SEND_WINDOW_BYTES: u64 = 32 << 20;
/// First guess of the round trip. A lost first packet is repeated after 0.3 s instead of 1 s.
const INITIAL_RTT: Duration = Duration::from_millis(100);
/// A packet is lost once this many later ones have arrived. QUIC's default of 3 takes reordering for loss. With this
/// value, time decides: 9/8 of a round trip (RFC 9002, section 6.1).
const REORDERED_PACKETS_MAX: u32 = 1000;

/// The rustls settings of a node, for any transport.
pub struct RustlsConfigs {
    /// Accepts peers without a certificate. Nothing may be read from them on [`PROTOCOL`].
    pub server: rustls::ServerConfig,
    pub client: rustls::ClientConfig,
}

/// The quinn settings of a node.
pub(crate) struct QuicConfigs {
    pub(crate) endpoint: EndpointConfig,
    pub(crate) server: ServerConfig,
    pub(crate) client: ClientConfig,
}

/// Makes the quinn settings from `identity`.
pub(crate) fn quic_configs(
    identity: &NodeIdentity,
    congestion: &Arc<CongestionControl>,
) -> Result<QuicConfigs, String> {
    let RustlsConfigs { server, client } = rustls_configs(identity)?;
    let mut server_config =
        ServerConfig::with_crypto(Arc::new(QuicServerConfig::try_from(server).map_err(text)?));
    // The shorter timeout of both ends applies, so the dialling node chooses it.
    server_config.transport_config(transport(Activity::Quiet, congestion));
    Ok(QuicConfigs {
        endpoint: endpoint(identity),
        server: server_config,
        client: client_config(client, congestion)?,
    })
}

/// Checks that the parts of `identity` belong together, and makes the rustls settings from it.
///
/// # Errors
/// The reason why they do not.
pub fn rustls_configs(identity: &NodeIdentity) -> Result<RustlsConfigs, String> {
    let provider = provider();
    let authority = CertificateDer::from(identity.ca_certificate.clone());
    let certificate = CertificateDer::from(identity.certificate.clone());
    let key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(identity.key.clone()));
    let mut roots = RootCertStore::empty();
    roots
        .add(authority.clone())
        .map_err(|error| format!("the CA certificate cannot be used: {error}"))?;
    let roots = Arc::new(roots);
    // Joining peers have no certificate yet. On the other protocol, `serve.rs` closes a connection
    // without a certificate after the handshake, before it reads a byte.
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
        .allow_unauthenticated()
        .build()
        .map_err(|error| format!("the CA certificate cannot be used: {error}"))?;
    let verifier = Arc::new(ClientVerifier(verifier));
    let servers = WebPkiServerVerifier::builder_with_provider(roots, provider.clone())
        .build()
        .map_err(|error| format!("the CA certificate cannot be used: {error}"))?;
    verifier
        .verify_client_cert(&certificate, &[], UnixTime::now())
        .map_err(|error| format!("this node's certificate is not valid: {error}"))?;
    let named = peer_of(&identity.certificate, &identity.cluster_id).map_err(text)?;
    if named != identity.peer {
        return Err(format!(
            "this node's certificate belongs to node {named}, not to node {}",
            identity.peer
        ));
    }

    let mut server = rustls::ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(text)?
        .with_client_cert_verifier(verifier)
        // Joining nodes know only the digest of the CA, so it is sent, too.
        .with_single_cert(vec![certificate.clone(), authority], key.clone_key())
        .map_err(|error| format!("this node's key does not match its certificate: {error}"))?;
    server.alpn_protocols = vec![PROTOCOL.to_vec(), JOIN_PROTOCOL.to_vec()];
    server.session_storage = Arc::new(NoServerSessionStorage {});
    server.send_tls13_tickets = 0;

    let server_verifier = ServerVerifier(Box::new(move |certificate, chain, name| {
        let date = date_within_validity(certificate);
        let verified = servers.verify_server_cert(certificate, chain, name, &[], date);
        verified.map(drop)
    }));
    let mut client = rustls::ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(text)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(server_verifier))
        .with_client_auth_cert(vec![certificate], key)
        .map_err(|error| format!("this node's key does not match its certificate: {error}"))?;
    client.alpn_protocols = vec![PROTOCOL.to_vec()];
    client.resumption = Resumption::disabled();
    Ok(RustlsConfigs { server, client })
}

/// Returns a time at which the certificate is valid. So its dates do not count: a wrong clock must
/// not split the cluster, and a node that was off for long must be able to return. The cluster's log
/// reports which certificates are still accepted ([`crate::access`]).
pub(crate) fn date_within_validity(certificate: &[u8]) -> UnixTime {
    // A certificate that cannot be read is rejected at any time.
    let begin = valid_from(certificate).unwrap_or(SystemTime::UNIX_EPOCH);
    UnixTime::since_unix_epoch(
        begin
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default(),
    )
}

/// Decides on a server by its certificate, by the other certificates that it sent, and by the name that
/// it should have.
pub(crate) type ServerCheck = Box<
    dyn Fn(&CertificateDer<'_>, &[CertificateDer<'_>], &ServerName<'_>) -> Result<(), TlsError>
        + Send
        + Sync,
>;

/// Lets rustls accept the servers that pass this check.
pub(crate) struct ServerVerifier(pub(crate) ServerCheck);

/// The part that rustls' verifiers of servers and of clients have in common: both check signatures
/// with the algorithms of [`provider`].
macro_rules! signature_checks {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, TlsError> {
            let algorithms = provider().signature_verification_algorithms;
            verify_tls12_signature(message, certificate, signature, &algorithms)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, TlsError> {
            let algorithms = provider().signature_verification_algorithms;
            verify_tls13_signature(message, certificate, signature, &algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            let algorithms = provider().signature_verification_algorithms;
            algorithms.supported_schemes()
        }
    };
}

impl fmt::Debug for ServerVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ServerVerifier")
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        (self.0)(certificate, chain, name)?;
        Ok(ServerCertVerified::assertion())
    }

    signature_checks!();
}

/// Checks the certificate of a client as the inner verifier does, but at a date within its validity.
#[derive(Debug)]
struct ClientVerifier(Arc<dyn ClientCertVerifier>);

impl ClientCertVerifier for ClientVerifier {
    fn offer_client_auth(&self) -> bool {
        self.0.offer_client_auth()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.0.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, TlsError> {
        let date = date_within_validity(certificate);
        self.0.verify_client_cert(certificate, chain, date)
    }

    signature_checks!();
}

/// Returns the time from which a certificate (DER) is valid.
pub fn valid_from(certificate: &[u8]) -> Result<SystemTime, identity::Error> {
    let certificate = identity::parse(certificate)?;
    Ok(date(certificate.validity().not_before.timestamp()))
}

/// Returns the expiry time of a certificate (DER).
pub fn valid_until(certificate: &[u8]) -> Result<SystemTime, identity::Error> {
    let certificate = identity::parse(certificate)?;
    Ok(date(certificate.validity().not_after.timestamp()))
}

/// Converts seconds since 1970. A date before that counts as 1970.
fn date(seconds: i64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(u64::try_from(seconds).unwrap_or(0))
}

/// Makes the quinn client settings from those of rustls.
pub(crate) fn client_config(
    client: rustls::ClientConfig,
    congestion: &Arc<CongestionControl>,
) -> Result<ClientConfig, String> {
    let crypto = QuicClientConfig::try_from(client).map_err(text)?;
    let mut config = ClientConfig::new(Arc::new(crypto));
    config.transport_config(transport(Activity::Busy, congestion));
    Ok(config)
}

/// Returns the cryptography provider. It never depends on the default of the process.
#[expect(deprecated, reason = "see `rustls` in the workspace's Cargo.toml")]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: LazyLock<Arc<CryptoProvider>> =
        LazyLock::new(|| Arc::new(rustls::crypto::ring::default_provider()));
    Arc::clone(&PROVIDER)
}

/// The reset key comes from the node's key, so it is the same after a restart. The new process can
/// then respond packets for old connections with a stateless reset. So the peer reconnects at once
/// instead of after the idle time.
fn endpoint(identity: &NodeIdentity) -> EndpointConfig {
    let mut hash = Sha256::new();
    hash.update(b"yin stateless reset\0");
    hash.update(&identity.key);
    let reset = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, &hash.finalize());
    let mut config = EndpointConfig::new(Arc::new(reset));
    config.cid_generator(|| Box::new(RandomIds));
    config
}

/// Makes connection ids that are only random. quinn's own generator marks ids with a key of the
/// process. So a new process would ignore packets for old connections instead of resetting them.
struct RandomIds;

const CONNECTION_ID_BYTES: usize = 8;

impl ConnectionIdGenerator for RandomIds {
    fn generate_cid(&mut self) -> ConnectionId {
        ConnectionId::new(&identity::random::<CONNECTION_ID_BYTES>())
    }

    fn cid_len(&self) -> usize {
        CONNECTION_ID_BYTES
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        None
    }
}

/// Returns the limits, timers and congestion control of a connection.
pub fn transport(activity: Activity, congestion: &Arc<CongestionControl>) -> Arc<TransportConfig> {
    let (keep_alive, idle) = activity.timers();
    let mut config = TransportConfig::default();
    let idle = IdleTimeout::try_from(idle).expect("a valid idle time");
    config
        .max_idle_timeout(Some(idle))
        .keep_alive_interval(Some(keep_alive))
        .max_concurrent_bidi_streams(VarInt::from_u32(BIDI_STREAMS_MAX))
        .max_concurrent_uni_streams(VarInt::from_u32(UNI_STREAMS_MAX))
        .stream_receive_window(VarInt::from_u32(STREAM_WINDOW_BYTES))
        .receive_window(VarInt::from_u32(RECEIVE_WINDOW_BYTES))
        .send_window(SEND_WINDOW_BYTES)
        .initial_rtt(INITIAL_RTT)
        .packet_threshold(REORDERED_PACKETS_MAX)
        .congestion_controller_factory(congestion.clone())
        .datagram_receive_buffer_size(None);
    Arc::new(config)
}

/// Returns the certificate that the other end showed, if any.
pub(crate) fn shown_certificate(connection: &quinn::Connection) -> Option<CertificateDer<'static>> {
    let chain = connection
        .peer_identity()?
        .downcast::<Vec<CertificateDer<'static>>>()
        .ok()?;
    chain.into_iter().next()
}

/// Returns what the other end's certificate states.
pub(crate) fn proven_peer(
    connection: &quinn::Connection,
    cluster_id: &str,
) -> Result<Credential, identity::Error> {
    let certificate = shown_certificate(connection)
        .ok_or_else(|| identity::Error::Certificate("no certificate was presented".into()))?;
    Credential::of(&certificate, cluster_id)
}

fn text(error: impl fmt::Display) -> String {
    error.to_string()
}
