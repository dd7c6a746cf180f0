//! S3 server faults: down, hanging, slow, returning 503, or aborting responses. Only uploads and video
//! downloads may be affected.
use std::time::Duration;

use anyhow::Result;
use futures_util::future::BoxFuture;
use harness::rng::Rng;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::fault_claims::{BUCKET, Claim};
use super::{Class, Fault, FaultContext, InjectionError, Nemesis};
use crate::world::World;
use crate::world::s3_proxy::ProxyMode;

struct BucketFault {
    mode: ProxyMode,
    corrupted_before: u64,
    _claim: Claim,
}

async fn disturb(
    cx: &FaultContext,
    rng: &mut Rng,
    mode: fn(&mut Rng) -> ProxyMode,
) -> Result<BucketFault, InjectionError> {
    let claim = cx.fault_claims.claim(&[BUCKET])?;
    let mode = mode(rng);
    let proxy = &cx.world.s3.proxy;
    let corrupted_before = proxy.corrupted();
    proxy.set(mode);
    Ok(BucketFault {
        mode,
        corrupted_before,
        _claim: claim,
    })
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

pub(super) fn all() -> Vec<Nemesis> {
    let s3 = |name, mode: fn(&mut Rng) -> ProxyMode| {
        Nemesis::new(name, Class::S3, move |cx, rng| {
            Box::pin(disturb(cx, rng, mode))
        })
        .lasting_ms(3_000, 10_000)
    };
    vec![
        s3("s3-down", |_| ProxyMode::Down),
        s3("s3-hang", |_| ProxyMode::Hang),
        s3("s3-slow", |rng| {
            ProxyMode::Slow(Duration::from_millis(rng.between(50, 500)))
        }),
        s3("s3-busy", |_| ProxyMode::Busy),
        s3("s3-truncated-responses", |rng| {
            ProxyMode::CutResponses(rng.between(1, 8_000))
        }),
        s3("s3-cut-uploads", |rng| {
            ProxyMode::CutRequests(rng.between(100, 30_000))
        }),
    ]
}
