//! Tests the bucket of `storage` against servers that work, are slow, fail, are gone, or are not S3.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use dev_s3::InjectedFault;
use futures_util::TryStreamExt;
use http::Method;
use object_store::ObjectStoreExt;
use storage::blob::bucket::S3Bucket;
use storage::blob::config::BucketConfig;
use storage::blob::credentials::{KeySource, Keys};
use storage::blob::memory::MemoryBlobs;
use storage::blob::{Blobs, ByteRange, Error};
use storage::breaker::BreakerRules;
use tokio::io::AsyncBufReadExt;

use crate::{ACCESS_KEY, Running, SECRET_KEY, pattern};

const MIB: usize = 1 << 20;

/// Short time limits, for servers that never respond.
fn hasty(running: &Running) -> BucketConfig {
    BucketConfig {
        response_timeout: Duration::from_millis(1200),
        attempt_timeout: Duration::from_millis(400),
        breaker: BreakerRules::new(3_000, 0),
        ..running.config()
    }
}

async fn body(blobs: &dyn Blobs, key: &str, part: ByteRange) -> Result<Vec<u8>, Error> {
    let reading = blobs.read(key, part).await?;
    let pieces: Vec<Bytes> = reading.stream.try_collect().await?;
    Ok(pieces.concat())
}

async fn upload(
    blobs: &dyn Blobs,
    key: &str,
    chunks: impl IntoIterator<Item = Vec<u8>>,
) -> Result<(), Error> {
    let mut writer = blobs.create(key, "video/mp4").await?;
    for chunk in chunks {
        writer.write(chunk.into()).await?;
    }
    writer.finish().await
}

fn is_unavailable<T: std::fmt::Debug>(result: &Result<T, Error>) -> bool {
    matches!(result, Err(Error::Unavailable { .. }))
}

fn is_rejected<T: std::fmt::Debug>(result: &Result<T, Error>) -> bool {
    matches!(result, Err(Error::Rejected { .. }))
}

/// Runs work that must end within this time.
async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> T {
    let start = Instant::now();
    let done = tokio::time::timeout(limit, work).await;
    done.unwrap_or_else(|_| panic!("still at it after {:?}", start.elapsed()))
}

#[tokio::test]
async fn the_bucket_and_the_memory_store_agree() {
    let running = Running::start().await;
    let bucket = running.bucket();
    let reference = MemoryBlobs::new(64 * MIB);
    let parts = [
        ByteRange::Whole,
        ByteRange::Bounded(0, 0),
        ByteRange::Bounded(10, 99),
        ByteRange::Bounded(99_990, 200_000),
        ByteRange::Bounded(100_000, 100_001),
        ByteRange::Bounded(5, 4),
        ByteRange::From(0),
        ByteRange::From(99_999),
        ByteRange::From(100_000),
        ByteRange::Last(7),
        ByteRange::Last(0),
        ByteRange::Last(1_000_000),
    ];
    for blobs in [&bucket as &dyn Blobs, &reference] {
        blobs
            .put("v/1", "video/mp4", pattern(100_000).into())
            .await
            .unwrap();
        blobs.put("v/2", "video/mp4", Bytes::new()).await.unwrap();
        upload(blobs, "w/1", [pattern(10), pattern(20)])
            .await
            .unwrap();
        upload(blobs, "w/empty", []).await.unwrap();
        upload(blobs, "gone", [pattern(10)]).await.unwrap();
        blobs.delete("gone").await.unwrap();
        blobs.delete("never").await.unwrap();
    }
    for key in [
        "v/1", "v/2", "w/1", "w/empty", "gone", "never", "v", "", "a//b", "../v/1",
    ] {
        assert_eq!(bucket.size(key).await, reference.size(key).await, "{key}");
        for part in parts {
            let found = bucket.read(key, part).await;
            let expected = reference.read(key, part).await;
            let facts = |reading: &storage::blob::Download| (reading.bytes, reading.range.clone());
            let found = found.as_ref().map(facts);
            let expected = expected.as_ref().map(facts);
            assert_eq!(found, expected, "{key} {part:?}");
            assert_eq!(
                body(&bucket, key, part).await,
                body(&reference, key, part).await,
                "{key} {part:?}"
            );
        }
    }
    for prefix in ["", "v/", "v", "w/e", "v/1", "x"] {
        let mut found = Vec::new();
        let mut expected = Vec::new();
        for (blobs, keys) in [
            (&bucket as &dyn Blobs, &mut found),
            (&reference, &mut expected),
        ] {
            let listed: Vec<(String, u64)> = blobs.list(prefix).try_collect().await.unwrap();
            assert!(listed.iter().all(|(_, age_s)| *age_s < 600), "{listed:?}");
            keys.extend(listed.into_iter().map(|(key, _)| key));
            keys.sort();
        }
        assert_eq!(found, expected, "prefix {prefix:?}");
    }
}

#[tokio::test]
async fn slow_uneven_chunks_make_the_same_blob() {
    let running = Running::start().await;
    let bucket = running.bucket();
    let whole = pattern(20 * MIB + 12_345);
    for (key, size) in [
        ("by-small", 100_000),
        ("by-part", 8 * MIB),
        ("by-large", 19 * MIB),
    ] {
        upload(&bucket, key, whole.chunks(size).map(<[u8]>::to_vec))
            .await
            .unwrap();
        assert!(
            body(&bucket, key, ByteRange::Whole).await.unwrap() == whole,
            "{key}"
        );
    }
    let exact = pattern(16 * MIB);
    upload(&bucket, "exact", [exact.clone()]).await.unwrap();
    assert!(body(&bucket, "exact", ByteRange::Whole).await.unwrap() == exact);
    running.nothing_unfinished().await;
}

#[tokio::test]
async fn the_content_type_travels_along() {
    let running = Running::start().await;
    let bucket = running.bucket();
    bucket
        .put("small", "image/png", Bytes::from_static(b"x"))
        .await
        .unwrap();
    upload(&bucket, "large", [pattern(9 * MIB)]).await.unwrap();
    for (key, expected) in [("small", "image/png"), ("large", "video/mp4")] {
        let found = running.client().get(&key.into()).await.unwrap();
        let found = found
            .attributes
            .get(&object_store::Attribute::ContentType)
            .map(|found| found.as_ref().to_owned());
        assert_eq!(found.as_deref(), Some(expected));
    }
}

#[tokio::test]
async fn slow_transient_errors_are_retried() {
    let running = Running::start().await;
    let bucket = running.bucket();
    let small = pattern(1000);
    let large = pattern(20 * MIB);
    for fault in [
        InjectedFault::Busy,
        InjectedFault::Broken,
        InjectedFault::Reset,
        InjectedFault::LoseResponse,
    ] {
        running.faults.next(2, fault);
        bucket
            .put("small", "x", small.clone().into())
            .await
            .unwrap_or_else(|error| panic!("{fault:?}: {error}"));
        running.faults.next(2, fault);
        assert_eq!(
            body(&bucket, "small", ByteRange::From(500)).await.unwrap(),
            small[500..],
            "{fault:?}"
        );
        for query in ["uploads", "partNumber=2", "uploadId="] {
            running.faults.some(None, query, 1, fault);
        }
        upload(&bucket, "large", [large.clone()])
            .await
            .unwrap_or_else(|error| panic!("{fault:?}: {error}"));
        assert!(
            body(&bucket, "large", ByteRange::Whole).await.unwrap() == large,
            "{fault:?}"
        );
        assert_eq!(running.faults.left(), 0, "{fault:?}");
    }
    running.faults.next(1, InjectedFault::Truncate(3 * MIB));
    assert!(
        body(&bucket, "large", ByteRange::Whole).await.unwrap() == large,
        "a cut body is continued"
    );
}

#[tokio::test]
async fn slow_a_persistent_failure_is_an_error_in_bounded_time() {
    let running = Running::start().await;
    let bucket = S3Bucket::new(hasty(&running)).unwrap();
    let unhurried = running.bucket();
    unhurried
        .put("v/1", "x", pattern(3 * MIB).into())
        .await
        .unwrap();
    for fault in [
        InjectedFault::Busy,
        InjectedFault::Broken,
        InjectedFault::Reset,
        InjectedFault::Hang,
    ] {
        running.faults.always(fault);
        let limit = Duration::from_secs(8);
        assert!(
            is_unavailable(&within(limit, bucket.put("v/2", "x", pattern(1000).into())).await),
            "{fault:?}"
        );
        assert!(
            is_unavailable(&within(limit, body(&bucket, "v/1", ByteRange::Whole)).await),
            "{fault:?}"
        );
        assert!(
            is_unavailable(&within(limit, bucket.size("v/1")).await),
            "{fault:?}"
        );
        assert!(
            is_unavailable(&within(limit, bucket.delete("v/1")).await),
            "{fault:?}"
        );
        let listed = within(limit, bucket.list("").try_collect::<Vec<_>>()).await;
        assert!(is_unavailable(&listed), "{fault:?}");
        let large = within(
            Duration::from_secs(60),
            upload(&bucket, "v/3", [pattern(20 * MIB)]),
        )
        .await;
        assert!(is_unavailable(&large), "{fault:?}: {large:?}");
        running.faults.clear();
    }
    assert_eq!(
        unhurried.size("v/1").await,
        Ok(3 * MIB as u64),
        "all is well again"
    );
}

#[tokio::test]
async fn slow_a_late_upload_gets_more_time_only_while_the_store_responds() {
    let running = Running::start().await;
    let config = BucketConfig {
        response_timeout: Duration::from_secs(3),
        attempt_timeout: Duration::from_secs(2),
        ..running.config()
    };
    let bucket = S3Bucket::new(config).unwrap();
    let all = || {
        futures_util::future::join_all(
            ["a", "b", "c"].map(|key| bucket.put(key, "x", pattern(2 * MIB).into())),
        )
    };
    // Alone, each would be overdue after 5 s.
    running.faults.some(
        Some(Method::PUT),
        "",
        3,
        InjectedFault::Delay(Duration::from_secs(7)),
    );
    assert_eq!(all().await, [Ok(()), Ok(()), Ok(())]);
    running.faults.always(InjectedFault::Hang);
    let results = within(Duration::from_secs(15), all()).await;
    assert!(results.iter().all(is_unavailable), "{results:?}");
}

#[tokio::test]
async fn a_body_is_whole_or_an_error() {
    let running = Running::start().await;
    let bucket = S3Bucket::new(hasty(&running)).unwrap();
    let unhurried = running.bucket();
    unhurried
        .put("v/1", "x", pattern(3 * MIB).into())
        .await
        .unwrap();
    for fault in [
        InjectedFault::Truncate(10_000),
        InjectedFault::Stall(10_000),
    ] {
        running.faults.always(fault);
        let reading = match bucket.read("v/1", ByteRange::Whole).await {
            Ok(reading) => reading,
            // The connection broke before the headers arrived.
            Err(error) => {
                assert!(
                    matches!(error, Error::Unavailable { .. }),
                    "{fault:?}: {error}"
                );
                running.faults.clear();
                continue;
            }
        };
        let mut stream = reading.stream;
        let mut bytes = 0;
        let end = within(Duration::from_secs(20), async {
            loop {
                match stream.try_next().await {
                    Ok(Some(piece)) => bytes += piece.len(),
                    end => return end,
                }
            }
        })
        .await;
        assert!(is_unavailable(&end), "{fault:?}: {end:?}");
        assert!(bytes < 3 * MIB, "{fault:?}: {bytes}");
        running.faults.clear();
    }
}

#[tokio::test]
async fn wrong_credentials_are_rejected() {
    let running = Running::start().await;
    let wrong_secret = S3Bucket::new(BucketConfig {
        secret_key: "wrong".into(),
        ..running.config()
    })
    .unwrap();
    let no_bucket = S3Bucket::new(BucketConfig {
        bucket: "nowhere".into(),
        ..running.config()
    })
    .unwrap();
    for (bucket, word) in [
        (wrong_secret, "SignatureDoesNotMatch"),
        (no_bucket, "NoSuchBucket"),
    ] {
        let start = Instant::now();
        for result in [
            bucket.put("a", "x", Bytes::from_static(b"x")).await,
            bucket.delete("a").await,
            upload(&bucket, "b", [pattern(9 * MIB)]).await,
            body(&bucket, "a", ByteRange::Whole).await.map(|_| ()),
            bucket.list("").try_collect::<Vec<_>>().await.map(|_| ()),
        ] {
            let Err(Error::Rejected { reason }) = &result else {
                panic!("{result:?}")
            };
            assert!(reason.contains(word), "{reason}");
        }
        assert!(
            start.elapsed() < Duration::from_secs(8),
            "a no is not asked for again"
        );
    }
}

#[tokio::test]
async fn nobody_listens() {
    let running = Running::start().await;
    let bucket = running.bucket();
    running.server.shutdown().await;
    let result = within(Duration::from_secs(11), bucket.size("a")).await;
    let Err(Error::Unavailable { reason }) = result else {
        panic!("{result:?}")
    };
    assert!(reason.contains("refused"), "the reason is told: {reason}");
}

#[tokio::test]
async fn slow_an_upload_that_is_dropped_leaves_nothing() {
    let running = Running::start().await;
    let bucket = running.bucket();
    let mut writer = bucket.create("v/1", "video/mp4").await.unwrap();
    writer.write(pattern(20 * MIB).into()).await.unwrap();
    assert!(running.beside().iter().any(|name| name.contains("upload")));
    drop(writer);
    running.nothing_unfinished().await;

    let mut writer = bucket.create("v/2", "video/mp4").await.unwrap();
    writer.write(pattern(20 * MIB).into()).await.unwrap();
    writer.abort().await.unwrap();
    assert_eq!(bucket.list("").try_collect::<Vec<_>>().await, Ok(vec![]));
    assert_eq!(running.stop().await, [""; 0]);
}

#[tokio::test]
async fn slow_a_failed_part_fails_the_upload_and_leaves_nothing() {
    let running = Running::start().await;
    let bucket = running.bucket();
    running
        .faults
        .some(Some(Method::PUT), "partNumber=2", 8, InjectedFault::Broken);
    let result = upload(&bucket, "v/1", [pattern(30 * MIB)]).await;
    assert!(is_unavailable(&result), "{result:?}");
    running.nothing_unfinished().await;
    assert!(matches!(
        bucket.size("v/1").await,
        Err(Error::NotFound { .. })
    ));
}

#[tokio::test]
async fn an_upload_that_waits_holds_little_in_memory() {
    const PART: usize = 5 * MIB;
    let running = Running::start().await;
    let config = BucketConfig {
        part_bytes: PART,
        attempt_timeout: Duration::from_secs(60),
        ..running.config()
    };
    let bucket = S3Bucket::new(BucketConfig {
        response_timeout: Duration::from_secs(60),
        ..config
    })
    .unwrap();
    running.faults.some(
        Some(Method::PUT),
        "partNumber=",
        usize::MAX,
        InjectedFault::Hang,
    );
    let mut writer = bucket.create("v/1", "video/mp4").await.unwrap();
    let chunk = Bytes::from(pattern(256 << 10));
    // Two parts travel at a time.
    for _ in 0..2 * PART / chunk.len() {
        let written = within(Duration::from_secs(30), writer.write(chunk.clone()));
        written.await.unwrap();
    }
    let more = tokio::time::timeout(Duration::from_secs(3), writer.write(chunk.clone())).await;
    assert!(more.is_err(), "took more while nothing was sent");
    assert!(
        is_unavailable(&writer.write(chunk).await),
        "a write that was given up is not forgotten"
    );
}

#[tokio::test]
async fn a_store_that_keeps_failing_gets_no_requests_for_a_while() {
    let running = Running::start().await;
    let config = BucketConfig {
        breaker: BreakerRules::new(3_000, 3),
        attempt_timeout: Duration::from_millis(100),
        response_timeout: Duration::from_millis(200),
        ..running.config()
    };
    let bucket = S3Bucket::new(config).unwrap();
    running
        .bucket()
        .put("a", "x", Bytes::from_static(b"x"))
        .await
        .unwrap_or_else(|error| panic!("{error}"));
    running.faults.always(InjectedFault::Hang);
    for _ in 0..3 {
        assert!(is_unavailable(&bucket.size("a").await));
    }
    // The breaker is open, so a request fails without waiting for anything.
    let rejected = futures_util::FutureExt::now_or_never(bucket.size("a"));
    assert!(
        matches!(&rejected, Some(Err(Error::Unavailable { reason })) if reason.contains("next attempt in")),
        "{rejected:?}"
    );
    running.faults.clear();
    let deadline = Instant::now() + Duration::from_secs(60);
    while bucket.size("a").await != Ok(1) {
        assert!(Instant::now() < deadline, "does not come back");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn a_rejection_does_not_open_the_breaker() {
    let running = Running::start().await;
    let bucket = S3Bucket::new(BucketConfig {
        breaker: BreakerRules::new(3_000, 2),
        ..running.config()
    })
    .unwrap();
    for _ in 0..10 {
        assert!(matches!(
            bucket.size("missing").await,
            Err(Error::NotFound { .. })
        ));
    }
    let liar = S3Bucket::new(BucketConfig {
        breaker: BreakerRules::new(3_000, 2),
        secret_key: "wrong".into(),
        ..running.config()
    })
    .unwrap();
    for _ in 0..10 {
        assert!(is_rejected(&liar.size("missing").await));
    }
}

#[tokio::test]
async fn an_odd_response_does_not_close_the_store() {
    let running = Running::start().await;
    let bucket = S3Bucket::new(BucketConfig {
        breaker: BreakerRules::new(3_000, 2),
        ..running.config()
    })
    .unwrap();
    let whole = pattern(1000);
    let put = bucket.put("a", "x", whole.clone().into()).await;
    put.unwrap();
    running.faults.always(InjectedFault::CallWhole);
    for (part, expected) in [
        (ByteRange::Whole, 0..1000),
        (ByteRange::Bounded(3, 5), 3..6),
        (ByteRange::From(990), 990..1000),
        (ByteRange::Last(7), 993..1000),
    ] {
        let found = body(&bucket, "a", part).await.unwrap();
        assert!(found == whole[expected], "{part:?}");
    }
    running.faults.clear();
    running
        .faults
        .some(Some(Method::GET), "", usize::MAX, InjectedFault::Bare);
    for _ in 0..5 {
        let found = body(&bucket, "a", ByteRange::Whole).await;
        assert!(is_rejected(&found), "{found:?}");
    }
    assert_eq!(bucket.size("a").await, Ok(1000));
}

#[tokio::test]
async fn temporary_keys_are_signed_with_their_token() {
    let running = Running::start().await;
    let read = || -> Result<Keys, String> {
        Ok(Keys {
            access_key: ACCESS_KEY.to_owned(),
            secret_key: SECRET_KEY.to_owned(),
            session_token: Some("session".to_owned()),
        })
    };
    let bucket = S3Bucket::new(BucketConfig {
        key_source: KeySource::Read(Arc::new(read)),
        ..running.config()
    });
    assert_eq!(bucket.unwrap().check("1").await, Ok(()));
}

/// Some stores keep unfinished uploads in memory, so a restart ends them. The caller has the bytes and can send
/// them again.
#[tokio::test]
async fn an_upload_that_the_store_forgot_is_no_rejection() {
    let running = Running::start().await;
    let bucket = running.bucket();
    let mut writer = bucket.create("v/1", "video/mp4").await.unwrap();
    writer.write(pattern(9 * MIB).into()).await.unwrap();
    let deadline = Instant::now() + Duration::from_secs(20);
    while !running.beside().iter().any(|name| name.contains(".part-")) {
        assert!(Instant::now() < deadline, "no part has arrived");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    for name in running.beside() {
        std::fs::remove_file(running.dir.path().join(name)).unwrap();
    }
    let finished = writer.finish().await;
    assert!(is_unavailable(&finished), "{finished:?}");
    let again = upload(&bucket, "v/1", [pattern(9 * MIB)]).await;
    again.unwrap();
}

/// Reads the first request to a bucket whose endpoint has a path.
#[tokio::test]
async fn the_path_of_an_endpoint_comes_before_the_bucket() {
    let running = Running::start().await;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}/storage/s3/", listener.local_addr().unwrap());
    let bucket = S3Bucket::new(BucketConfig {
        endpoint,
        ..running.config()
    })
    .unwrap();
    let pending = tokio::spawn(async move { bucket.size("v/1").await });
    let (stream, _) = listener.accept().await.unwrap();
    let mut line = String::new();
    tokio::io::BufReader::new(stream)
        .read_line(&mut line)
        .await
        .unwrap();
    assert_eq!(line, "HEAD /storage/s3/videos/v/1 HTTP/1.1\r\n");
    pending.abort();
}
