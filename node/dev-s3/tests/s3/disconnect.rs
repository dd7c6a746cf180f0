//! Tests clients that disconnect between two file operations of their request.
//!
//! The runtime has one thread for blocking work. A test occupies it, and so decides when each operation runs.

use std::time::{Duration, Instant};

use object_store::aws::{AwsAuthorizer, AwsCredential};
use object_store::multipart::MultipartStore;
use object_store::path::Path;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::oneshot;

use crate::{ACCESS_KEY, BUCKET, Running, SECRET_KEY};

#[test]
fn a_part_that_is_stored_after_the_abort_is_removed() {
    run(async |running| {
        let client = running.client();
        let key = Path::from("a");
        let id = client.create_multipart(&key).await.unwrap();
        let mut part = begin_put(&running, &format!("a?partNumber=1&uploadId={id}")).await;
        drop(pause_when(|| has_file(&running, ".tmp")).await);
        client.abort_multipart(&key, &id).await.unwrap();
        part.write_all(b"x").await.unwrap();
        disconnect_when(part, || has_file(&running, ".part-1")).await;
        assert_eq!(running.stop().await, [""; 0]);
    });
}

#[test]
fn an_object_that_is_visible_gets_its_sidecars() {
    run(async |running| {
        let mut put = begin_put(&running, "a").await;
        put.write_all(b"x").await.unwrap();
        disconnect_when(put, || running.dir.path().join(BUCKET).join("a").exists()).await;
        let files = running.stop().await;
        let sidecars = files.iter().filter(|name| name.ends_with(".json"));
        assert_eq!((sidecars.count(), files.len()), (2, 2), "{files:?}");
    });
}

fn run(test: impl AsyncFnOnce(Running)) {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().max_blocking_threads(1).build();
    runtime
        .unwrap()
        .block_on(async { test(Running::start().await).await });
}

fn has_file(running: &Running, part: &str) -> bool {
    running.beside().iter().any(|name| name.contains(part))
}

/// Sends the head of a request whose body is `x`.
async fn begin_put(running: &Running, target: &str) -> TcpStream {
    let credential = AwsCredential {
        key_id: ACCESS_KEY.to_owned(),
        secret_key: SECRET_KEY.to_owned(),
        token: None,
    };
    let request = http::Request::put(format!("{}/{BUCKET}/{target}", running.endpoint()));
    let mut request = request.body(b"x".to_vec().into()).unwrap();
    let signer = AwsAuthorizer::new(&credential, "s3", "us-east-1");
    signer.try_authorize(&mut request, None).unwrap();
    let host = running.server.addr;
    let mut head =
        format!("PUT /{BUCKET}/{target} HTTP/1.1\r\nhost: {host}\r\ncontent-length: 1\r\n");
    for (name, value) in request.headers() {
        head += &format!("{name}: {}\r\n", value.to_str().unwrap());
    }
    let mut stream = TcpStream::connect(host).await.unwrap();
    stream.write_all((head + "\r\n").as_bytes()).await.unwrap();
    stream
}

/// Runs the server's file operations one by one until `condition` holds. They resume when the result is dropped.
async fn pause_when(condition: impl Fn() -> bool) -> Option<oneshot::Sender<()>> {
    let deadline = Instant::now() + Duration::from_secs(60);
    let mut pause = None;
    while !condition() {
        assert!(Instant::now() < deadline, "the file never appeared");
        let (start, started) = oneshot::channel();
        let (resume, resumed) = oneshot::channel();
        tokio::task::spawn_blocking(move || (start.send(()), resumed.blocking_recv()));
        // Ends the previous pause. Only what was queued during it runs before this one.
        pause = Some(resume);
        started.await.unwrap();
        tokio::task::yield_now().await;
    }
    pause
}

async fn disconnect_when(mut stream: TcpStream, condition: impl Fn() -> bool) {
    let _pause = pause_when(condition).await;
    stream.shutdown().await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    assert_eq!(response, "", "the request was still running");
}
