//! Opens connections, and checks which node responds.
use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_all;
use parking_lot::RwLock;
use quinn::{ClientConfig, Connection, ConnectionError, EndpointConfig, TokioRuntime};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::access::Access;
use crate::activity::Activity;
use crate::close_codes;
use crate::congestion::CongestionControl;
use crate::connection::PeerConnection;
use crate::counters::Counters;
use crate::identity::{cluster_name, node_name};
use crate::issuer::Credential;
use crate::network::PeerId;
use crate::{socket, tls};

/// Time limit for a handshake, enough to repeat several lost packets on a slow link.
pub(crate) const DIAL_TIME: Duration = Duration::from_millis(1500);
/// The handshakes that may start within [`DIAL_TIME`] before a node counts as absent. On a long, lossy link, a single
/// one often times out, because it doubles its pause after each loss.
const HANDSHAKES: u32 = 4;
/// A peer's source address is dialled this much later than its advertised one, which is therefore preferred.
const SOURCE_DELAY: Duration = Duration::from_millis(100);

/// Why no node of this cluster was found at an address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoNode {
    /// This machine cannot send there, so nothing is known about that address.
    #[error("{0}")]
    Unsent(String),
    /// A response came, possibly from a node of this cluster, but one side refused the connection.
    #[error("{0}")]
    Refused(String),
    /// The packets were sent, and nobody responded, or only with a certificate that is not from this cluster.
    #[error("{0}")]
    Absent(String),
}

/// Why a dial gave no connection.
pub(crate) struct DialFailure {
    pub(crate) reason: String,
    /// A response came, but not with the certificate that was requested.
    pub(crate) is_outsider: bool,
    /// The handshake timed out.
    is_silent: bool,
}

impl From<String> for DialFailure {
    fn from(reason: String) -> Self {
        Self {
            reason,
            is_outsider: false,
            is_silent: false,
        }
    }
}

/// Dials connections as this node.
pub(crate) struct Dialler {
    pub(crate) endpoint: quinn::Endpoint,
    pub(crate) config: RwLock<ClientConfig>,
    /// Shared with the incoming connections.
    pub(crate) congestion: Arc<CongestionControl>,
    pub(crate) cluster_id: String,
    pub(crate) me: PeerId,
    /// Which certificates are still accepted.
    pub(crate) access: watch::Sender<Access>,
    pub(crate) counters: Arc<Counters>,
}

impl Dialler {
    /// Dials the `advertised` address of a peer and, unless that responds promptly, also its `source` address. Returns
    /// the first connection, or the failure at the advertised address.
    pub(crate) async fn dial(
        &self,
        advertised: SocketAddr,
        source: Option<SocketAddr>,
        expected: Option<PeerId>,
        activity: Activity,
    ) -> Result<PeerConnection, DialFailure> {
        let mut at_advertised = pin!(self.dial_at(advertised, expected, activity));
        let Some(source) = source.filter(|it| *it != advertised) else {
            return at_advertised.await;
        };
        let mut at_source = pin!(async {
            sleep(SOURCE_DELAY).await;
            self.dial_at(source, expected, activity).await
        });
        tokio::select! {
            biased;
            dialled = &mut at_advertised => match dialled {
                Ok(connection) => Ok(connection),
                Err(failure) => at_source.await.map_err(|_| failure),
            },
            dialled = &mut at_source => match dialled {
                Ok(connection) => Ok(connection),
                Err(_) => at_advertised.await,
            },
        }
    }

    /// Dials `address`. TLS checks that the node `expected` responds there, or any node of this
    /// cluster.
    async fn dial_at(
        &self,
        address: SocketAddr,
        expected: Option<PeerId>,
        activity: Activity,
    ) -> Result<PeerConnection, DialFailure> {
        let (connection, proven) = self
            .connect(&self.endpoint, address, expected, activity)
            .await?;
        let peer = proven.peer;
        let objection = match expected {
            Some(expected) if expected != peer => Some(format!(
                "the address belongs to node {peer}, not to node {expected}"
            )),
            _ if peer == self.me => Some("the address belongs to this node".to_owned()),
            _ => self.rejection(&proven),
        };
        if let Some(reason) = objection {
            connection.close(close_codes::BAD_CERTIFICATE, reason.as_bytes());
            let is_outsider = expected.is_some_and(|expected| expected != peer);
            return Err(DialFailure {
                reason,
                is_outsider,
                is_silent: false,
            });
        }
        self.counters.count_dialled(peer);
        Ok(PeerConnection::new(
            proven,
            connection,
            activity,
            self.counters.clone(),
        ))
    }

    /// Returns the reason if this node must no longer send requests to that peer.
    pub(crate) fn rejection(&self, credential: &Credential) -> Option<String> {
        let peer = credential.peer;
        let access = self.access.borrow();
        if access.barred.contains(&peer) {
            return Some(format!("node {peer} was retired"));
        }
        access.rejection(credential)
    }

    /// Returns the node that responds at `address`, by its certificate. It can be this node.
    ///
    /// It dials from a new port, for which the peer's own packets cannot have opened a NAT or firewall.
    pub(crate) async fn node_at(&self, address: SocketAddr) -> Result<PeerId, NoNode> {
        let unsent = |error| NoNode::Unsent(format!("cannot send to {address}: {error}"));
        let own = self.endpoint.local_addr().map_err(unsent)?;
        let (endpoint, socket) = client_endpoint(own.ip(), address).map_err(unsent)?;
        let handshake = async |number: u32| {
            sleep(DIAL_TIME * number / (HANDSHAKES + 1)).await;
            self.connect(&endpoint, address, None, Activity::Busy).await
        };
        let mut handshakes = Vec::new();
        for number in 0..HANDSHAKES {
            handshakes.push(Box::pin(handshake(number)));
        }
        let (connected, ..) = select_all(handshakes).await;
        if connected.is_err() {
            socket::check_silence(&socket, address).map_err(unsent)?;
        }
        let (connection, proven) =
            connected.map_err(|failure| match failure.is_silent || failure.is_outsider {
                true => NoNode::Absent(failure.reason),
                false => NoNode::Refused(failure.reason),
            })?;
        connection.close(close_codes::BYE, b"");
        Ok(proven.peer)
    }

    /// Returns what the other end's certificate states.
    ///
    /// # Errors
    /// The reason why its certificate is not accepted.
    pub(crate) fn proven_peer(&self, connection: &Connection) -> Result<Credential, String> {
        let proven = tls::proven_peer(connection, &self.cluster_id);
        let proven = proven.map_err(|error| error.to_string())?;
        match self.access.borrow().rejection(&proven) {
            Some(reason) => Err(reason),
            None => Ok(proven),
        }
    }

    async fn connect(
        &self,
        endpoint: &quinn::Endpoint,
        address: SocketAddr,
        expected: Option<PeerId>,
        activity: Activity,
    ) -> Result<(Connection, Credential), DialFailure> {
        let name = match expected {
            Some(peer) => node_name(&self.cluster_id, peer),
            None => cluster_name(&self.cluster_id),
        };
        let mut config = self.config.read().clone();
        config.transport_config(tls::transport(activity, &self.congestion));
        let connecting = endpoint
            .connect_with(config, socket::canonical(address), &name)
            .map_err(|error| error.to_string())?;
        let connection = timeout(DIAL_TIME, connecting)
            .await
            .map_err(|_| DialFailure {
                reason: format!("{address} does not respond"),
                is_outsider: false,
                is_silent: true,
            })?
            .map_err(|error| DialFailure {
                reason: format!("{address}: {error}"),
                // This side ended the handshake.
                is_outsider: matches!(error, ConnectionError::TransportError(_)),
                is_silent: matches!(error, ConnectionError::TimedOut),
            })?;
        match self.proven_peer(&connection) {
            Ok(proven) => Ok((connection, proven)),
            Err(reason) => {
                connection.close(close_codes::BAD_CERTIFICATE, reason.as_bytes());
                Err(reason.into())
            }
        }
    }
}

/// Opens an endpoint at a new port of `own`, for one connection to `peer`. Returns it with a copy of its socket.
///
/// # Errors
/// When the socket cannot be opened, or cannot send to `peer`.
pub(crate) fn client_endpoint(
    own: IpAddr,
    peer: SocketAddr,
) -> io::Result<(quinn::Endpoint, UdpSocket)> {
    let socket = socket::udp(SocketAddr::new(own, 0))?;
    socket::check_sending(&socket, peer)?;
    let copy = socket.try_clone()?;
    let runtime = Arc::new(TokioRuntime);
    let endpoint = quinn::Endpoint::new(EndpointConfig::default(), None, socket, runtime)?;
    Ok((endpoint, copy))
}
