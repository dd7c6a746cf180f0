//! Explains a problem with the bucket in one line that names the setting to change.
use storage::blob::config::BucketConfigError;
use storage::blob::problem::{CheckError, Permission, Problem};
use storage::blob::rejected_write::RejectedWrite;
use storage::blob::rules::BucketRule;

use crate::config::S3Config;

const MAKE_ROOM: &str = "raise its quota, or delete videos. Their files are then deleted within seconds, unless a \
                         backup is older than the deletion: `yin backup --keep 1` replaces all backups by a new one";

/// Explains settings that are unusable.
pub(super) fn of_invalid(invalid: &BucketConfigError) -> String {
    match invalid {
        BucketConfigError::PathStyle { endpoint } => format!(
            "s3.endpoint is the IP address {endpoint}, which cannot have the bucket name as a subdomain: \
             set s3.path_style = true"
        ),
        invalid => format!("invalid settings in [s3]: {invalid}"),
    }
}

/// Explains a failed check, with the server's own message.
pub(super) fn of_check(error: &CheckError, s3: &S3Config) -> String {
    let advice = of(&error.problem, s3);
    match &error.response {
        Some(response) if !advice.contains(response) => {
            format!("{advice}. The server responded: {response}")
        }
        _ => advice,
    }
}

pub(super) fn of_rejected_write(write: &RejectedWrite, s3: &S3Config) -> String {
    format!(
        "uploads fail, because {} rejects a file of {} KiB. If it is full, {MAKE_ROOM}. The server responded: {}",
        s3.location(),
        write.bytes.div_ceil(1 << 10),
        write.reason
    )
}

pub(super) fn of_rule(rule: BucketRule, evidence: &str, s3: &S3Config) -> String {
    let location = s3.location();
    match rule {
        BucketRule::Expiration => format!(
            "{location} will delete videos that are in use ({evidence}): remove the lifecycle rule that expires \
             current objects"
        ),
        BucketRule::Versioning => format!(
            "{location} retains deleted files as versions ({evidence}). They use space and outlive the erasure \
             deadline, unless a lifecycle rule expires noncurrent versions"
        ),
        BucketRule::ObjectLock => format!(
            "{location} locks its objects ({evidence}), so no lifecycle rule can erase a deleted video before its \
             retention period ends"
        ),
    }
}

fn of(problem: &Problem, s3: &S3Config) -> String {
    let bucket = &s3.bucket;
    let region = &s3.region;
    let server = s3.server();
    match problem {
        Problem::NoResponse { reason } => format!(
            "the S3 server {server} does not respond ({reason}): start it, or change s3.endpoint (http or \
             https, host, port)"
        ),
        Problem::Failing { reason } => {
            format!("the S3 server {server} reports a server error ({reason}): check its log")
        }
        Problem::Clock { reason } => format!(
            "the clocks of this machine and the S3 server {server} differ too much ({reason}): synchronize them"
        ),
        Problem::Certificate { reason } => of_certificate(reason, &server, s3),
        Problem::NotS3 { reason } => format!(
            "{server} is not an S3 server ({reason}): change host or port in s3.endpoint{}{}",
            or_without_path(s3),
            or_path_style(s3)
        ),
        Problem::PathStyle => {
            format!("the S3 server {server} has no subdomain {bucket:?}: set s3.path_style = true")
        }
        Problem::VirtualHostedStyle => {
            format!("the S3 server {server} rejects path-style URLs: set s3.path_style = false")
        }
        Problem::Full => format!(
            "uploads fail, because {} is full: {MAKE_ROOM}",
            s3.location()
        ),
        Problem::NoBucket => format!(
            "there is no bucket {bucket:?} at {server}: create it, or change s3.bucket{}{}",
            or_without_path(s3),
            or_path_style(s3)
        ),
        Problem::NoKeys { reason } => format!(
            "the S3 keys are missing or have expired ({reason}): set YIN_S3_ACCESS_KEY and YIN_S3_SECRET_KEY, \
             or check the AWS_… variables and this machine's IAM role"
        ),
        Problem::AccessKey => format!(
            "the S3 server {server} does not know the access key: change YIN_S3_ACCESS_KEY (or \
             s3.access_key_file)"
        ),
        Problem::SecretKey => format!(
            "the S3 server {server} reports that the secret key does not match the access key: change \
             YIN_S3_SECRET_KEY (or s3.secret_key_file)"
        ),
        Problem::Region { expected } => {
            let expected = expected.as_deref().unwrap_or("…");
            format!(
                "the bucket {bucket:?} is not in the region {region:?}: set s3.region = {expected:?}"
            )
        }
        Problem::Rights { missing } if missing.len() == Permission::ALL.len() => format!(
            "the keys have no permissions on the bucket {bucket:?}: change s3.bucket if it belongs to \
             another account, or allow them {}",
            actions(missing)
        ),
        Problem::Rights { missing } => format!(
            "the keys lack permissions on the bucket {bucket:?}: allow them {}, or change \
             YIN_S3_ACCESS_KEY and YIN_S3_SECRET_KEY",
            actions(missing)
        ),
        Problem::Rejected { right, reason } => {
            format!("the bucket {bucket:?} rejects {}: {reason}", right.action())
        }
    }
}

fn of_certificate(reason: &str, server: &str, s3: &S3Config) -> String {
    // rustls rejects such a certificate even if it is trusted, and has no words for that.
    if reason.contains("CaUsedAsEndEntity") {
        return format!(
            "the S3 server {server} uses a CA certificate, the default of `openssl req -x509`, as its \
             server certificate: recreate it with `-addext basicConstraints=critical,CA:FALSE`, and set \
             SSL_CERT_FILE to it"
        );
    }
    format!(
        "no trusted connection to the S3 server {server} ({reason}): set SSL_CERT_FILE to the issuer of its \
         certificate, or start s3.endpoint with http:// if it does not use TLS{}",
        or_path_style(s3)
    )
}

fn actions<'a>(rights: impl IntoIterator<Item = &'a Permission>) -> String {
    let actions: Vec<_> = rights.into_iter().map(|right| right.action()).collect();
    actions.join(", ")
}

/// Also suggests an endpoint without its path, which may be the bucket's name.
fn or_without_path(s3: &S3Config) -> &'static str {
    let endpoint = s3.endpoint.as_deref().unwrap_or_default();
    let address = endpoint.trim_end_matches('/').split_once("://");
    if address.is_some_and(|(_, address)| address.contains('/')) {
        "; or remove the path from s3.endpoint: the bucket's name does not belong there"
    } else {
        ""
    }
}

/// Also suggests path style, where a server without it could respond to the same.
fn or_path_style(s3: &S3Config) -> &'static str {
    let is_own_server = s3
        .endpoint
        .as_deref()
        .is_some_and(|endpoint| !endpoint.is_empty());
    if is_own_server && !s3.path_style {
        "; or set s3.path_style = true, which most self-hosted servers need"
    } else {
        ""
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn s3(endpoint: &str, path_style: bool) -> S3Config {
        S3Config {
            endpoint: Some(endpoint.to_owned()),
            path_style,
            ..S3Config::default()
        }
    }

    #[test]
    fn each_problem_is_one_line_that_reports_what_to_change() {
        let reason = || "reason".to_owned();
        let some = [Permission::DeleteObject, Permission::ListBucket];
        for (problem, words) in [
            (
                Problem::NoResponse { reason: reason() },
                "change s3.endpoint",
            ),
            (Problem::Failing { reason: reason() }, "check its log"),
            (Problem::Clock { reason: reason() }, "clock"),
            (Problem::Certificate { reason: reason() }, "SSL_CERT_FILE"),
            (
                Problem::NotS3 { reason: reason() },
                "change host or port in s3.endpoint",
            ),
            (Problem::PathStyle, "set s3.path_style = true"),
            (Problem::NoBucket, "change s3.bucket"),
            (
                Problem::NoKeys { reason: reason() },
                "set YIN_S3_ACCESS_KEY",
            ),
            (Problem::AccessKey, "change YIN_S3_ACCESS_KEY"),
            (Problem::SecretKey, "change YIN_S3_SECRET_KEY"),
            (
                Problem::Region {
                    expected: Some("eu-west-1".into()),
                },
                "set s3.region = \"eu-west-1\"",
            ),
            (Problem::Region { expected: None }, "set s3.region"),
            (
                Problem::Rights {
                    missing: some.into(),
                },
                "allow them s3:ListBucket, s3:DeleteObject,",
            ),
            (
                Problem::Rights {
                    missing: Permission::ALL.into(),
                },
                "change s3.bucket",
            ),
            (
                Problem::Rejected {
                    right: Permission::PutObject,
                    reason: reason(),
                },
                "rejects s3:PutObject: reason",
            ),
        ] {
            let line = of(&problem, &s3("http://127.0.0.1:9000", true));
            assert!(line.contains(words), "{problem:?}: {line}");
            assert!(!line.contains('\n') && !line.contains("  "), "{line}");
        }
    }

    #[test]
    fn a_path_is_named_where_it_may_be_the_reason() {
        for (endpoint, is_named) in [
            ("https://s3.example.org/yin", true),
            ("https://s3.example.org/", false),
        ] {
            let line = of(&Problem::NoBucket, &s3(endpoint, true));
            assert_eq!(line.contains("remove the path"), is_named, "{line}");
        }
    }

    #[test]
    fn path_style_is_named_where_it_may_be_the_reason() {
        for (endpoint, path_style, is_named) in [
            ("http://s3.local:9000", false, true),
            ("http://s3.local:9000", true, false),
            ("", false, false),
        ] {
            let line = of(&Problem::NoBucket, &s3(endpoint, path_style));
            assert_eq!(line.contains("s3.path_style = true"), is_named, "{line}");
        }
    }
}
