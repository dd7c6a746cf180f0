//! S3 server faults: down, hanging, slow, returning 503, or aborting responses. Only uploads and video
//! downloads may be affected.
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use futures_util::future::BoxFuture;
use harness::rng::Rng;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::fault_claims::{BUCKET, Claim};
use super::{Class, Fault, FaultContext, InjectionError, Nemesis};
use crate::world::World;
use crate::world::capabilities::Capabilities;
use crate::world::s3_proxy::ProxyMode;

struct Bucket(&'static str, fn(&mut Rng) -> ProxyMode);

struct BucketFault {
    mode: ProxyMode,
    corrupted_before: u64,
    _claim: Claim,
}

impl Nemesis for Bucket {
    fn name(&self) -> &'static str {
        self.0
    }

    fn class(&self) -> Class {
        Class::S3
    }

    fn length_ms(&self) -> (u64, u64) {
        (3_000, 10_000)
    }

    fn is_possible(&self, _: &Capabilities, _: usize) -> Result<(), String> {
        Ok(())
    }

    fn install<'a>(
        &'a self,
        cx: &'a FaultContext,
        rng: &'a mut Rng,
    ) -> BoxFuture<'a, Result<Box<dyn Fault>, InjectionError>> {
        Box::pin(async move {
            let claim = cx.fault_claims.claim(&[BUCKET])?;
            let mode = (self.1)(rng);
            let proxy = &cx.world.s3.proxy;
            let corrupted_before = proxy.corrupted();
            proxy.set(mode);
            Ok(Box::new(BucketFault {
                mode,
                corrupted_before,
                _claim: claim,
            }) as Box<dyn Fault>)
        })
    }
}

impl Fault for BucketFault {
    fn targets(&self) -> Vec<String> {
        vec!["s3".into()]
    }

    fn detail(&self) -> String {
        match self.mode {
            ProxyMode::Up => "back to normal".into(),
            ProxyMode::Down => "connections refused".into(),
            ProxyMode::Hang => "connections accepted, no response".into(),
            ProxyMode::Slow(delay) => format!("{delay:?} of delay per chunk"),
            ProxyMode::Busy => "503 SlowDown".into(),
            ProxyMode::CutResponses(bytes) => format!("responses aborted after {bytes} bytes"),
            ProxyMode::CutRequests(bytes) => format!("requests aborted after {bytes} bytes"),
        }
    }

    fn effect<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let corrupted = || cx.world.s3.proxy.corrupted() - self.corrupted_before;
            if corrupted() == 0 || self.mode == ProxyMode::Down {
                // Perhaps no client used the bucket meanwhile, so the harness sends a request itself.
                let felt = tokio::time::timeout(Duration::from_millis(300), knock(&cx.world)).await;
                return match felt {
                    Ok(Ok(responded)) if corrupted() == 0 && responded > 0 => None,
                    Ok(_) => Some(format!(
                        "{} connections affected, including the probe",
                        corrupted()
                    )),
                    Err(_) => Some("does not respond".into()),
                };
            }
            Some(format!("{} connections affected", corrupted()))
        })
    }

    fn heal<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            cx.world.s3.proxy.set(ProxyMode::Up);
            Ok("back to normal".into())
        })
    }
}

/// Sends one large request, and returns how many bytes of a response came.
async fn knock(world: &World) -> std::io::Result<usize> {
    let mut stream = TcpStream::connect(world.s3.address).await?;
    let head = "PUT /yin/knock HTTP/1.1\r\nHost: s3\r\nContent-Length: 65536\r\n\r\n";
    stream.write_all(head.as_bytes()).await?;
    stream.write_all(&[0; 65_536]).await?;
    let mut response = [0; 4_096];
    stream.read(&mut response).await
}

pub(super) fn all() -> Vec<Arc<dyn Nemesis>> {
    let all = [
        Bucket("s3-down", |_| ProxyMode::Down),
        Bucket("s3-hang", |_| ProxyMode::Hang),
        Bucket("s3-slow", |rng| {
            ProxyMode::Slow(Duration::from_millis(rng.between(50, 500)))
        }),
        Bucket("s3-busy", |_| ProxyMode::Busy),
        Bucket("s3-truncated-responses", |rng| {
            ProxyMode::CutResponses(rng.between(1, 8_000))
        }),
        Bucket("s3-cut-uploads", |rng| {
            ProxyMode::CutRequests(rng.between(100, 30_000))
        }),
    ];
    all.into_iter()
        .map(|one| Arc::new(one) as Arc<dyn Nemesis>)
        .collect()
}
