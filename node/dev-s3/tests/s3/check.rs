//! Tests that the bucket check diagnoses each problem, and leaves no blobs behind.

use std::time::{Duration, Instant, SystemTime};

use dev_s3::InjectedFault;
use futures_util::TryStreamExt;
use http::{Method, StatusCode};
use storage::blob::bucket::S3Bucket;
use storage::blob::config::BucketConfig;
use storage::blob::problem::Problem;
use storage::blob::rules::BucketRule;
use storage::blob::{Blobs, Error};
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
        assert_eq!(bucket.check("1").await.unwrap_err().problem, problem);
    }
    assert!(!running.dir.path().join("nowhere").exists());

    let tls = BucketConfig {
        endpoint: running.endpoint().replace("http://", "https://"),
        ..running.config()
    };
    let checked = S3Bucket::new(tls).unwrap().check("1").await;
    let checked = checked.map_err(|error| error.problem);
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
        let problem = checked.unwrap_err().problem;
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
    let Problem::NoResponse { reason } = bucket.check("1").await.unwrap_err().problem else {
        panic!("nobody listens any more");
    };
    assert!(reason.contains("refused"), "{reason}");
}

fn respond(
    running: &Running,
    method: Method,
    query: &'static str,
    status: u16,
    body: &'static str,
) {
    let fault = InjectedFault::Respond(StatusCode::from_u16(status).unwrap(), body);
    running.faults.clear();
    running.faults.some(Some(method), query, usize::MAX, fault);
}

#[tokio::test]
async fn a_full_bucket_is_recognised_whatever_its_status() {
    let running = Running::start().await;
    let bucket = running.bucket();
    for (status, body, words) in [
        (
            403,
            "<Code>AccessDenied</Code><Message>Bucket size quota is reached</Message>",
            "size quota",
        ),
        (
            403,
            "<Code>AccessDenied</Code><Message>Cannot upload files, storage cap exceeded</Message>",
            "storage cap",
        ),
        (
            400,
            "<Code>XMinioAdminBucketQuotaExceeded</Code>",
            "QuotaExceeded",
        ),
        (503, "<Code>QuotaExceeded</Code>", "QuotaExceeded"),
        (507, "<Code>XMinioStorageFull</Code>", "XMinioStorageFull"),
    ] {
        respond(&running, Method::PUT, "", status, body);
        let error = bucket.check("1").await.unwrap_err();
        assert_eq!(error.problem, Problem::Full, "{body}");
        assert!(error.rejects_only_writes, "{body}");
        assert!(error.response.unwrap().contains(words), "{body}");
        // Unlike an outage, a rejection does not count against the circuit breaker.
        let put = bucket.put("v/1", "x", "x".into()).await;
        assert!(matches!(put, Err(Error::Rejected { .. })), "{put:?}");
    }
    for (method, is_write) in [(Method::PUT, true), (Method::DELETE, false)] {
        respond(
            &running,
            method,
            "",
            403,
            "<Code>AccessDenied</Code><Message>unpaid</Message>",
        );
        let error = bucket.check("1").await.unwrap_err();
        assert_eq!(error.rejects_only_writes, is_write);
        assert_eq!(error.response.unwrap(), "AccessDenied (403): unpaid");
    }
}

#[tokio::test]
async fn wrong_settings_are_recognised_in_the_words_of_other_stores() {
    let running = Running::start().await;
    let bucket = running.bucket();
    for (body, problem) in [
        (
            "<Code>AuthorizationHeaderMalformed</Code><Message>unexpected scope</Message>",
            Problem::Region { expected: None },
        ),
        (
            "<Code>AccessDenied</Code><Message>Forbidden: No such key: GK1</Message>",
            Problem::AccessKey,
        ),
        (
            "<Code>AccessDenied</Code><Message>Forbidden: Invalid signature</Message>",
            Problem::SecretKey,
        ),
        (
            "<Code>SecondLevelDomainForbidden</Code>",
            Problem::VirtualHostedStyle,
        ),
    ] {
        respond(&running, Method::GET, "", 403, body);
        assert_eq!(bucket.check("1").await.unwrap_err().problem, problem);
    }
}

#[tokio::test]
async fn a_rejected_write_is_remembered_until_its_size_fits() {
    let running = Running::start().await;
    let config = BucketConfig {
        part_bytes: 5 << 20,
        ..running.config()
    };
    let bucket = S3Bucket::new(config).unwrap();
    // Garage takes the parts, and rejects their completion.
    for (method, query, bytes) in [(Method::PUT, "", 100), (Method::POST, "uploadId=", 5 << 20)] {
        respond(&running, method, query, 403, "<Code>QuotaExceeded</Code>");
        let mut writer = bucket.create("v/1", "x").await.unwrap();
        writer.write(vec![0; bytes].into()).await.unwrap();
        writer.finish().await.unwrap_err();
        running.faults.clear();
        bucket.put("c/1", "x", "a cover".into()).await.unwrap();
        let rejected = bucket.rejected_write().unwrap();
        assert_eq!(rejected.bytes, bytes as u64);
        assert!(rejected.reason.contains("QuotaExceeded"));
        bucket.test_write("1", rejected.bytes).await.unwrap();
        assert_eq!(bucket.rejected_write(), None);
    }
    assert_eq!(keys(&bucket).await, ["c/1"]);
}

#[tokio::test]
async fn headers_reveal_the_rules_of_a_bucket_until_they_end() {
    use BucketRule::{Expiration, ObjectLock, Versioning};
    let running = Running::start().await;
    let bucket = running.bucket();
    let found = || {
        [Expiration, Versioning, ObjectLock]
            .into_iter()
            .find(|it| bucket.evidence_of(*it).is_some())
    };
    for (name, value, rule) in [
        ("x-amz-version-id", "1", None),
        ("x-amz-delete-marker", "false", None),
        ("x-amz-delete-marker", "true", Some(Versioning)),
        ("x-amz-expiration", "rule-id=\"old\"", Some(Expiration)),
        ("x-amz-object-lock-mode", "COMPLIANCE", Some(ObjectLock)),
    ] {
        running.faults.always(InjectedFault::Header(name, value));
        bucket.test_write("1", 1).await.unwrap();
        bucket.refresh_rules("1", &[], &[]).await.unwrap();
        assert_eq!(found(), rule, "{name}");
        running.faults.clear();
        bucket.refresh_rules("1", &[], &[]).await.unwrap();
        assert_eq!(found(), None, "{name}");
    }
}

#[tokio::test]
async fn only_a_lifecycle_rule_that_expires_videos_counts() {
    const DAYS: &str = "<Expiration><Days>9</Days></Expiration>";
    const MARKERS: &str =
        "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>";
    const VERSIONS: &str = "<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>";
    let running = Running::start().await;
    let bucket = running.bucket();
    let folders = ["site/v/".to_owned()];
    for (status, filter, action, expires) in [
        ("Enabled", "", DAYS, true),
        ("Disabled", "", DAYS, false),
        ("Enabled", "<Prefix>site/</Prefix>", DAYS, true),
        ("Enabled", "<Prefix>site/v/2026</Prefix>", DAYS, true),
        ("Enabled", "<Prefix>logs/</Prefix>", DAYS, false),
        ("Enabled", "<Tag><Key>old</Key></Tag>", DAYS, false),
        ("Enabled", "", MARKERS, false),
        ("Enabled", "", VERSIONS, false),
    ] {
        let rule =
            format!("<Rule><Status>{status}</Status><Filter>{filter}</Filter>{action}</Rule>");
        respond(&running, Method::GET, "lifecycle", 200, rule.clone().leak());
        bucket.refresh_rules("1", &folders, &[]).await.unwrap();
        assert_eq!(
            bucket.evidence_of(BucketRule::Expiration).is_some(),
            expires,
            "{rule}"
        );
    }
}
