//! Diagnoses which setting is wrong when a [check](super::bucket::S3Bucket::check) of the bucket fails.
//!
//! For example, `403 SignatureDoesNotMatch` means that the secret key is wrong. A refused connection is
//! inconclusive, because the store may still be starting.

use std::collections::BTreeSet;
use std::io;

use super::credentials::NoKeys;
use super::failure::{cause, deepest};
use super::transport::StoreRejection;

/// A permission that the access key needs on the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Permission {
    ListBucket,
    GetObject,
    /// Also covers uploads in parts.
    PutObject,
    DeleteObject,
    AbortMultipartUpload,
}

/// The result of a failed check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckError {
    pub problem: Problem,
    /// The store's own error code, status and message, if it sent any.
    pub response: Option<String>,
    /// Whether listing and deleting work, and the store responded to a write with an error.
    pub rejects_only_writes: bool,
}

/// Why a node cannot use its bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Problem {
    /// The store did not respond.
    NoResponse {
        reason: String,
    },
    /// The store reports an internal problem (5xx).
    Failing {
        reason: String,
    },
    /// The clocks of the store and of this machine differ too much for a signature.
    Clock {
        reason: String,
    },
    /// The store's certificate is not trusted, or the server does not speak TLS.
    Certificate {
        reason: String,
    },
    /// The server is not an S3 store.
    NotS3 {
        reason: String,
    },
    /// The store needs path-style URLs.
    PathStyle,
    /// The store rejects path-style URLs.
    VirtualHostedStyle,
    NoBucket,
    /// The bucket has reached its quota, or the store has no space.
    Full,
    /// The source of temporary credentials returned none, so no request was sent.
    NoKeys {
        reason: String,
    },
    /// The store does not know the access key.
    AccessKey,
    /// The secret key does not belong to the access key.
    SecretKey,
    /// The bucket is in another region. `expected` is its name, if the store reports it.
    Region {
        expected: Option<String>,
    },
    /// The keys are valid, but lack some permissions.
    Rights {
        missing: BTreeSet<Permission>,
    },
    /// The store rejects a request that needs this permission, for another reason.
    Rejected {
        right: Permission,
        reason: String,
    },
}

/// How a request failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RequestFailure {
    Rejected(StoreRejection),
    /// There were no keys for the request.
    NoKeys {
        reason: String,
    },
    /// The blob is missing, or the server has no such page.
    Missing,
    NoResponse {
        reason: String,
    },
    Certificate {
        reason: String,
    },
    /// The client does not understand the response.
    Nonsense {
        reason: String,
    },
}

impl Permission {
    pub const ALL: [Self; 5] = [
        Self::ListBucket,
        Self::GetObject,
        Self::PutObject,
        Self::DeleteObject,
        Self::AbortMultipartUpload,
    ];

    /// Returns the name of the permission in an IAM policy.
    #[must_use]
    pub fn action(self) -> &'static str {
        match self {
            Self::ListBucket => "s3:ListBucket",
            Self::GetObject => "s3:GetObject",
            Self::PutObject => "s3:PutObject",
            Self::DeleteObject => "s3:DeleteObject",
            Self::AbortMultipartUpload => "s3:AbortMultipartUpload",
        }
    }
}

impl Problem {
    /// Returns whether the problem may be transient.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(
            self,
            Self::NoResponse { .. }
                | Self::Failing { .. }
                | Self::Clock { .. }
                | Self::NoKeys { .. }
        )
    }

    /// Explains the failure of a request that needs `right`.
    pub(super) fn of(right: Permission, failure: RequestFailure) -> Self {
        match failure {
            RequestFailure::Rejected(rejection) => of_rejection(right, &rejection),
            RequestFailure::NoResponse { reason } => Self::NoResponse { reason },
            RequestFailure::NoKeys { reason } => Self::NoKeys { reason },
            RequestFailure::Certificate { reason } => Self::Certificate { reason },
            // Every S3 store can list a bucket, so this is another kind of server.
            RequestFailure::Missing if right == Permission::ListBucket => Self::NotS3 {
                reason: "not found (404)".into(),
            },
            RequestFailure::Nonsense { reason } if right == Permission::ListBucket => {
                Self::NotS3 { reason }
            }
            // The store restarted, or it shows new blobs late.
            RequestFailure::Missing => Self::Failing {
                reason: "an object that was just written was not found".into(),
            },
            RequestFailure::Nonsense { reason } => Self::Rejected { right, reason },
        }
    }
}

fn of_rejection(right: Permission, rejection: &StoreRejection) -> Problem {
    let reason = rejection.to_string();
    if rejection.is_transient() {
        return Problem::Failing { reason };
    }
    if right == Permission::PutObject && rejection.is_full() {
        return Problem::Full;
    }
    match rejection.code.as_deref().unwrap_or_default() {
        "" if right == Permission::ListBucket => Problem::NotS3 { reason },
        // Aliyun OSS and Tencent COS.
        "SecondLevelDomainForbidden" | "PathStyleDomainForbidden" => Problem::VirtualHostedStyle,
        "NoSuchBucket" | "InvalidBucketName" => Problem::NoBucket,
        // `XAdminUserNotFound` comes from versitygw, `NotSignedUp` from `yin dev s3`.
        "InvalidAccessKeyId" | "XAdminUserNotFound" | "NotSignedUp" => Problem::AccessKey,
        "SignatureDoesNotMatch" => Problem::SecretKey,
        "ExpiredToken" | "InvalidToken" => Problem::NoKeys { reason },
        "RequestTimeTooSkewed" => Problem::Clock { reason },
        "PermanentRedirect" | "TemporaryRedirect" | "IllegalLocationConstraintException" => {
            Problem::Region {
                expected: rejection.region.clone(),
            }
        }
        "AuthorizationHeaderMalformed" if reason.contains("region") || reason.contains("scope") => {
            Problem::Region {
                expected: rejection.region.clone(),
            }
        }
        // Garage has one code for all of these.
        "AccessDenied" if reason.contains("No such key") => Problem::AccessKey,
        "AccessDenied" if reason.contains("Invalid signature") => Problem::SecretKey,
        "AccessDenied" => Problem::Rights {
            missing: BTreeSet::from([right]),
        },
        _ => Problem::Rejected { right, reason },
    }
}

impl From<object_store::Error> for RequestFailure {
    fn from(error: object_store::Error) -> Self {
        use object_store::client::HttpError;
        if let Some(rejection) = cause::<StoreRejection>(&error) {
            return Self::Rejected(rejection.clone());
        }
        if let Some(NoKeys { reason }) = cause(&error) {
            return Self::NoKeys {
                reason: reason.clone(),
            };
        }
        let reason = deepest(&error);
        if matches!(error, object_store::Error::NotFound { .. }) {
            return Self::Missing;
        }
        if cause::<HttpError>(&error).is_none() {
            return Self::Nonsense { reason };
        }
        if cause::<io::Error>(&error).is_some_and(is_of_tls) {
            Self::Certificate { reason }
        } else {
            Self::NoResponse { reason }
        }
    }
}

/// TLS errors are of the kind `InvalidData`, possibly inside another error.
fn is_of_tls(error: &io::Error) -> bool {
    let inner = error.get_ref().and_then(|error| error.downcast_ref());
    error.kind() == io::ErrorKind::InvalidData || inner.is_some_and(is_of_tls)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::transport::rejection;
    use super::{Permission, Problem, RequestFailure};

    fn of(right: Permission, status: u16, body: &str) -> Problem {
        Problem::of(
            right,
            RequestFailure::Rejected(rejection(status, body.as_bytes())),
        )
    }

    /// Real responses to `GET /yin?list-type=2`, without ids. The first ones are from versitygw 1.8.0,
    /// the others from `yin dev s3`.
    #[test]
    fn responses_of_real_stores_are_classified() {
        for (status, body, problem) in [
            (
                404,
                "<Error><Code>NoSuchBucket</Code><Message>The specified bucket does not exist.</Message>\
                 <BucketName>yni</BucketName></Error>",
                Problem::NoBucket,
            ),
            (
                403,
                "<Error><Code>InvalidAccessKeyId</Code><Message>The AWS Access Key Id you provided does \
                 not exist in our records.</Message><AWSAccessKeyId>stranger</AWSAccessKeyId></Error>",
                Problem::AccessKey,
            ),
            // The same from versitygw without a user database.
            (
                404,
                "<Error><Code>XAdminUserNotFound</Code><Message>No user exists with the provided access \
                 key ID.</Message></Error>",
                Problem::AccessKey,
            ),
            (
                403,
                "<Error><Code>SignatureDoesNotMatch</Code><Message>The request signature we calculated \
                 does not match the signature you provided. Check your key and signing method.</Message>\
                 <AWSAccessKeyId>root</AWSAccessKeyId></Error>",
                Problem::SecretKey,
            ),
            (
                400,
                "<Error><Code>AuthorizationHeaderMalformed</Code><Message>The authorization header is \
                 malformed; the region &#34;eu-west-9&#34; is wrong; expecting &#34;us-east-1&#34;\
                 </Message><Region>us-east-1</Region></Error>",
                Problem::Region {
                    expected: Some("us-east-1".into()),
                },
            ),
            (
                403,
                "<Error><Code>AccessDenied</Code><Message>Access Denied.</Message></Error>",
                Problem::Rights {
                    missing: BTreeSet::from([Permission::ListBucket]),
                },
            ),
        ] {
            assert_eq!(of(Permission::ListBucket, status, body), problem, "{body}");
        }
    }

    #[test]
    fn a_failing_store_is_not_a_configuration_error() {
        let busy = "<Code>SlowDown</Code><Message>Please reduce your request rate.</Message>";
        let busy = of(Permission::PutObject, 503, busy);
        assert!(matches!(&busy, Problem::Failing { reason } if reason.contains("SlowDown")));
        assert!(busy.is_transient());
        let late =
            "<Code>RequestTimeTooSkewed</Code><Message>The difference is too large.</Message>";
        assert!(of(Permission::ListBucket, 403, late).is_transient());
        let never = "<Code>NotImplemented</Code><Message>A header is not implemented.</Message>";
        assert!(!of(Permission::PutObject, 501, never).is_transient());
    }

    #[test]
    fn a_server_that_is_not_s3_is_recognised_by_its_first_response() {
        let page = "<html><h1>404 Not Found</h1></html>";
        for response in [
            RequestFailure::Missing,
            RequestFailure::Rejected(rejection(405, page.as_bytes())),
            RequestFailure::Nonsense {
                reason: "reason".into(),
            },
        ] {
            let problem = Problem::of(Permission::ListBucket, response);
            assert!(matches!(problem, Problem::NotS3 { .. }), "{problem:?}");
        }
        // A server that can list a bucket is an S3 store, even with strange responses.
        let strange = Problem::of(
            Permission::GetObject,
            RequestFailure::Nonsense {
                reason: "reason".into(),
            },
        );
        assert!(matches!(strange, Problem::Rejected { .. }), "{strange:?}");
    }
}
