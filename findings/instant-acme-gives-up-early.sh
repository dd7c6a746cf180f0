#!/usr/bin/env bash
# instant-acme 0.8.5 reports a timeout for an order that is ready after 9 of the 30 seconds that its default
# RetryPolicy allows. Its last poll is at 7.75 s. It then sleeps for 8 s and gives up without polling again, because
# the delay after that one would pass the deadline.
#
# Expected: polling until the timeout, or at least a poll after the last sleep.
# Why it matters: a CA that needs ten seconds to validate, and sends no Retry-After, fails every first attempt.
#
# Seen on 2026-12-27. Needs Rust.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir src
cat >Cargo.toml <<'TOML'
[package]
name = "finding"
edition = "2024"

[dependencies]
bytes = "1"
http = "1"
instant-acme = { version = "=0.8.5", default-features = false, features = ["ring"] }
tokio = { version = "1", features = ["rt", "time"] }

[profile.dev]
debug = false
TOML
cat >src/main.rs <<'RUST'
use instant_acme::*;
use std::{pin::Pin, time::Instant};

/// A CA whose only order is ready after 9 s.
struct Ca(Instant);

impl HttpClient for Ca {
    fn request(
        &self,
        request: http::Request<BodyWrapper<bytes::Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let status = if self.0.elapsed().as_secs() < 9 { "pending" } else { "ready" };
        let body = match request.uri().path() {
            "/order" => format!(r#"{{"status":"{status}","authorizations":[],"finalize":"/finalize"}}"#),
            _ => r#"{"newNonce":"/nonce","newAccount":"/account","newOrder":"/new"}"#.to_owned(),
        };
        let response = http::Response::builder().header("Replay-Nonce", "n").body(body);
        Box::pin(async { Ok(response?.into()) })
    }
}

fn main() -> Result<(), Error> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    runtime.block_on(async {
        let (begun, key) = (Instant::now(), Key::generate_pkcs8()?.1);
        let builder = Account::builder_with_http(Box::new(Ca(begun)));
        let account = builder.from_parts("/account/1".into(), key, "/directory".into()).await?;
        let mut order = account.order("/order".into()).await?;
        let polled = order.poll_ready(&RetryPolicy::default()).await;
        let is_early = begun.elapsed().as_secs() < 20;
        println!("{polled:?}, before 20 s: {is_early}, status: {:?}", order.refresh().await?.status);
        Ok(())
    })
}
RUST

seen=$(CARGO_TARGET_DIR=$work/target timeout 900 cargo run --quiet)
echo "$seen"
if [ "$seen" = "Err(Timeout(None)), before 20 s: true, status: Ready" ]; then
    echo "as found"
else
    echo "this has changed" >&2
    exit 1
fi
