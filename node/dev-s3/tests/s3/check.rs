//! Tests that the bucket check diagnoses each problem, and leaves no blobs behind.

use std::time::{Duration, Instant, SystemTime};

use dev_s3::InjectedFault;
use futures_util::TryStreamExt;
use storage::blob::Blobs;
use storage::blob::bucket::S3Bucket;
use storage::blob::config::BucketConfig;
use storage::blob::problem::Problem;
use storage::breaker::BreakerRules;

use crate::{BUCKET, Running};

async fn keys(bucket: &S3Bucket) -> Vec<String> {
    let listed: Vec<_> = bucket.list("").try_collect().await.unwrap();
    listed.into_iter().map(|(key, _)| key).collect()
}

#[tokio::test]
async fn a_bucket_that_can_be_used_is_left_as_it_was() {
    let running = Running::start().await;
    let bucket = running.bucket();
    bucket.put("v/1", "x", "x".into()).await.unwrap();
    // The nodes of a cluster often start at the same time.
    let (one, two, three) = tokio::join!(bucket.check("1"), bucket.check("2"), bucket.check("3"));
    assert_eq!((one, two, three), (Ok(()), Ok(()), Ok(())));
    assert_eq!(keys(&bucket).await, ["v/1"]);
    running.nothing_unfinished().await;
}

#[tokio::test]
async fn the_object_of_a_killed_check_is_deleted_when_it_is_old() {
    let running = Running::start().await;
    let bucket = running.bucket();
    // The third one is from checks that may not delete.
    for key in [
        "yin-check-old",
        "yin-check-young",
        "yin-check-lasting",
        "v/old",
    ] {
        bucket.put(key, "x", "x".into()).await.unwrap();
    }
    let long_ago = SystemTime::now() - Duration::from_secs(7200);
    for key in ["yin-check-old", "v/old"] {
        let path = running.dir.path().join(BUCKET).join(key);
        let file = std::fs::File::options().write(true).open(path).unwrap();
        file.set_modified(long_ago).unwrap();
    }
    assert_eq!(bucket.check("1").await, Ok(()));
    let mut left = keys(&bucket).await;
    left.sort();
    assert_eq!(left, ["v/old", "yin-check-young"]);
}

#[tokio::test]
async fn wrong_settings_are_distinguished() {
    let running = Running::start().await;
    let cases = [
        (
            BucketConfig {
                bucket: "nowhere".into(),
                ..running.config()
            },
            Problem::NoBucket,
        ),
        (
            BucketConfig {
                access_key: "outsider".into(),
                ..running.config()
            },
            Problem::AccessKey,
        ),
        (
            BucketConfig {
                secret_key: "wrong".into(),
                ..running.config()
            },
            Problem::SecretKey,
        ),
    ];
    for (config, problem) in cases {
        let bucket = S3Bucket::new(config).unwrap();
        assert_eq!(bucket.check("1").await, Err(problem));
    }
    assert!(!running.dir.path().join("nowhere").exists());

    let tls = BucketConfig {
        endpoint: running.endpoint().replace("http://", "https://"),
        ..running.config()
    };
    let checked = S3Bucket::new(tls).unwrap().check("1").await;
    assert!(
        matches!(checked, Err(Problem::Certificate { .. })),
        "{checked:?}"
    );
}

#[tokio::test]
async fn a_store_that_is_only_down_is_distinguished_from_wrong_settings() {
    let running = Running::start().await;
    let config = BucketConfig {
        response_timeout: Duration::from_millis(1200),
        attempt_timeout: Duration::from_millis(400),
        ..running.config()
    };
    let bucket = S3Bucket::new(config).unwrap();
    for fault in [
        InjectedFault::Busy,
        InjectedFault::Broken,
        InjectedFault::Reset,
        InjectedFault::Hang,
    ] {
        running.faults.always(fault);
        let begun = Instant::now();
        let checked = bucket.check("1").await;
        let problem = checked.unwrap_err();
        assert!(problem.is_transient(), "{fault:?}: {problem:?}");
        assert!(begun.elapsed() < Duration::from_secs(8), "{fault:?}");
        running.faults.clear();
    }

    // From here on, requests must succeed, so they get the usual timeouts.
    let config = BucketConfig {
        breaker: BreakerRules {
            recovery_ms: 600_000,
            ..BreakerRules::new(3_000, 1)
        },
        ..running.config()
    };
    let bucket = S3Bucket::new(config).unwrap();
    // After a failed request the node runs a check. If the check succeeds, requests pass again.
    running.faults.next(8, InjectedFault::Busy);
    bucket.put("v/1", "x", "x".into()).await.unwrap_err();
    let reported = tokio::time::timeout(Duration::from_secs(20), bucket.failed());
    reported.await.expect("the failure is told");
    running.faults.clear();
    let rejected = bucket.put("v/1", "x", "x".into()).await;
    assert!(rejected.is_err(), "the breaker rests for ten minutes");
    assert_eq!(bucket.check("1").await, Ok(()));
    bucket.put("v/1", "x", "x".into()).await.unwrap();

    running.server.shutdown().await;
    let Err(Problem::NoResponse { reason }) = bucket.check("1").await else {
        panic!("nobody listens any more");
    };
    assert!(reason.contains("refused"), "{reason}");
}
