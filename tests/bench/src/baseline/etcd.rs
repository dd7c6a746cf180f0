//! Runs three nodes of etcd, if it is installed. etcd is the best-known replicated store. It syncs
//! every write on a quorum and speaks gRPC.
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result};
use bytes::{BufMut as _, Bytes, BytesMut};
use harness::ports::free_address;
use harness::process::Process;
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::{TokioExecutor, TokioIo};
use load::rng::Rng;
use load::{LoadError, Work};
use prost::Message;
use tokio::net::TcpStream;
use tokio::sync::OnceCell;

use super::message::{Compare, Put, Range, RequestOp, Txn, TxnResponse};
use crate::process;

const VALUE: [u8; 128] = [b'v'; 128];
/// Number of keys that are stored before the measurement.
pub(crate) const KEYS: usize = 10_000;
const LIKERS: usize = 10_000;
const LIKED: usize = 50_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestKind {
    /// Writes 128 bytes under one of [`KEYS`] keys.
    Put,
    /// The same work as a like, in one transaction: if the row is absent, it writes the row and two
    /// counters.
    Like,
    GetLinearizable,
    GetSerializable,
}

impl RequestKind {
    pub(crate) const ALL: [Self; 4] = [
        Self::Put,
        Self::Like,
        Self::GetLinearizable,
        Self::GetSerializable,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Put => "etcd-put",
            Self::Like => "etcd-like",
            Self::GetLinearizable => "etcd-get",
            Self::GetSerializable => "etcd-get-local",
        }
    }
}

/// Returns the program if it is installed: `$ETCD`, or the first one in the path.
pub(crate) fn program() -> Option<PathBuf> {
    super::program("ETCD", "etcd")
}

/// Starts three nodes and waits until they respond.
pub(crate) fn start(
    program: &Path,
    dir: &Path,
    logs: &Path,
) -> Result<(Vec<SocketAddr>, Vec<Process>)> {
    let places: Vec<(SocketAddr, SocketAddr)> = (0..3)
        .map(|_| Ok((free_address()?, free_address()?)))
        .collect::<Result<_>>()?;
    let members: Vec<String> = places
        .iter()
        .enumerate()
        .map(|(n, (_, peer))| format!("e{n}=http://{peer}"))
        .collect();
    let mut processes = Vec::new();
    for (n, (client, peer)) in places.iter().enumerate() {
        let mut command = Command::new(program);
        command.arg("--data-dir").arg(dir.join(format!("etcd{n}")));
        for (flag, value) in [
            ("--name", format!("e{n}")),
            ("--listen-client-urls", format!("http://{client}")),
            ("--advertise-client-urls", format!("http://{client}")),
            ("--listen-peer-urls", format!("http://{peer}")),
            ("--initial-advertise-peer-urls", format!("http://{peer}")),
            ("--initial-cluster", members.join(",")),
            ("--initial-cluster-state", "new".to_owned()),
            ("--logger", "zap".to_owned()),
            ("--log-level", "warn".to_owned()),
        ] {
            command.args([flag, &value]);
        }
        let log = logs.join(format!("etcd{n}.log"));
        processes.push(process::start(command, &log)?);
    }
    for (node, (client, _)) in processes.iter_mut().zip(&places) {
        let address = *client;
        process::await_that(node, "ready", || {
            crate::http::is_ok(address, "/health").then_some(())
        })?;
    }
    let addresses = places.into_iter().map(|(client, _)| client).collect();
    Ok((addresses, processes))
}

/// The clients of one measurement. They share one HTTP/2 connection per node, as in etcd's own library.
#[derive(Clone)]
pub(crate) struct Etcd {
    nodes: Arc<[Connection]>,
    kind: RequestKind,
}

struct Connection {
    address: SocketAddr,
    /// Opened by the first client, and usable as long as that client's runtime runs.
    sender: OnceCell<SendRequest<Full<Bytes>>>,
}

pub(crate) struct Client {
    sender: SendRequest<Full<Bytes>>,
    rng: Rng,
    address: SocketAddr,
}

impl Work for Etcd {
    type Client = Client;

    fn name(&self) -> &str {
        self.kind.name()
    }

    async fn connect(&self, index: usize, seed: u64) -> Result<Client, LoadError> {
        let node = &self.nodes[index % self.nodes.len()];
        let address = node.address;
        let sender = node.sender.get_or_try_init(|| open(address)).await?;
        Ok(Client {
            sender: sender.clone(),
            rng: Rng::new(seed ^ (index as u64) << 32),
            address,
        })
    }

    async fn perform(&self, client: &mut Client) -> Result<(), LoadError> {
        let key = key(client.rng.index(KEYS));
        match self.kind {
            RequestKind::Put => client.call("Put", &put(key, &VALUE)).await.map(drop),
            RequestKind::Like => {
                let user = client.rng.index(LIKERS);
                let video = client.rng.index(LIKED);
                let response = client.call("Txn", &like(user, video)).await?;
                TxnResponse::decode(response).map_err(broken).map(drop)
            }
            RequestKind::GetLinearizable | RequestKind::GetSerializable => {
                let range = Range {
                    key,
                    serializable: self.kind == RequestKind::GetSerializable,
                };
                let response = client.call("Range", &range).await?;
                if response.len() < VALUE.len() {
                    return Err(LoadError::Wrong("a key without its value"));
                }
                Ok(())
            }
        }
    }
}

impl Etcd {
    pub(crate) fn new(addresses: &[SocketAddr], kind: RequestKind) -> Self {
        let nodes = addresses.iter().map(|&address| Connection {
            address,
            sender: OnceCell::new(),
        });
        Self {
            nodes: nodes.collect(),
            kind,
        }
    }

    pub(crate) fn fill(self) -> Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        runtime
            .block_on(async {
                let mut client = self.connect(0, 0).await?;
                let mut number = 0;
                while number < KEYS {
                    // The server accepts at most 128 operations in a transaction.
                    let end = (number + 100).min(KEYS);
                    let puts = (number..end).map(|n| RequestOp::put(put(key(n), &VALUE)));
                    let txn = Txn {
                        compare: Vec::new(),
                        success: puts.collect(),
                    };
                    client.call("Txn", &txn).await?;
                    number = end;
                }
                Ok::<(), LoadError>(())
            })
            .context("filling etcd")
    }
}

impl Client {
    /// Makes one gRPC call and returns the message of the response.
    async fn call(&mut self, method: &str, message: &impl Message) -> Result<Bytes, LoadError> {
        let mut body = BytesMut::with_capacity(message.encoded_len() + 5);
        body.put_u8(0);
        body.put_u32(u32::try_from(message.encoded_len()).map_err(broken)?);
        message.encode(&mut body).map_err(broken)?;
        let request =
            hyper::Request::post(format!("http://{}/etcdserverpb.KV/{method}", self.address))
                .header("content-type", "application/grpc")
                .header("te", "trailers")
                .body(Full::new(body.freeze()))
                .map_err(broken)?;
        self.sender.ready().await.map_err(broken)?;
        let response = self.sender.send_request(request).await.map_err(broken)?;
        let headers = response.headers().clone();
        let body = response.into_body().collect().await.map_err(broken)?;
        let trailers = body.trailers().cloned().unwrap_or(headers);
        if trailers
            .get("grpc-status")
            .is_none_or(|status| status != "0")
        {
            let reason = trailers
                .get("grpc-message")
                .and_then(|reason| reason.to_str().ok());
            return Err(LoadError::Broken(format!(
                "gRPC: {}",
                reason.unwrap_or("no word")
            )));
        }
        let mut bytes = body.to_bytes();
        if bytes.len() < 5 {
            return Err(LoadError::Wrong("no gRPC message"));
        }
        Ok(bytes.split_off(5))
    }
}

async fn open(address: SocketAddr) -> Result<SendRequest<Full<Bytes>>, LoadError> {
    let stream = TcpStream::connect(address).await.map_err(broken)?;
    stream.set_nodelay(true).map_err(broken)?;
    let made = handshake(TokioExecutor::new(), TokioIo::new(stream)).await;
    let (sender, connection) = made.map_err(broken)?;
    tokio::spawn(async move { drop(connection.await) });
    Ok(sender)
}

fn key(number: usize) -> Vec<u8> {
    format!("key{number:08}").into_bytes()
}

fn put(key: Vec<u8>, value: &[u8]) -> Put {
    Put {
        key,
        value: value.to_vec(),
    }
}

fn like(user: usize, video: usize) -> Txn {
    let row = format!("like/{user:08}/{video:08}").into_bytes();
    let counter = |kind: &str, number: usize| {
        RequestOp::put(put(
            format!("count/{kind}/{number:08}").into_bytes(),
            &[0; 8],
        ))
    };
    Txn {
        compare: vec![Compare::absent(row.clone())],
        success: vec![
            RequestOp::put(put(row, &[0; 16])),
            counter("user", user),
            counter("video", video),
        ],
    }
}

fn broken(error: impl std::fmt::Display) -> LoadError {
    LoadError::Broken(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_like_is_one_row_and_two_counters_if_it_is_new() {
        let txn = like(7, 9);
        assert_eq!((txn.compare.len(), txn.success.len()), (1, 3));
        // Field 1 is the comparison, field 2 an operation; etcd's protocol defines these tags.
        let bytes = txn.encode_to_vec();
        assert_eq!(bytes[0], 0x0a);
        assert!(bytes.iter().filter(|byte| **byte == 0x12).count() >= 3);
    }
}
