//! Diagnoses which setting is wrong when a [check](super::bucket::S3Bucket::check) of the bucket fails.
//!
//! For example, `403 SignatureDoesNotMatch` means that the secret key is wrong. A refused connection is
//! inconclusive, because the store may still be starting.

use std::collections::BTreeSet;
use std::io;

use super::credentials::NoKeys;
use super::failure::{cause, deepest};
use super::transport::StoreRefusal;

/// A permission that the access key needs on the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Right {
    ListBucket,
    GetObject,
    /// Also covers uploads in parts.
    PutObject,
    DeleteObject,
    AbortMultipartUpload,
}

/// Why a node cannot use its bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Problem {
    /// The store did not respond.
    NoAnswer {
        why: String,
    },
    /// The store reports an internal problem (5xx).
    Failing {
        why: String,
    },
    /// The clocks of the store and of this machine differ too much for a signature.
    Clock {
        why: String,
    },
    /// The store's certificate is not trusted, or the server does not speak TLS.
    Certificate {
        why: String,
    },
    /// The server is not an S3 store.
    NotS3 {
        why: String,
    },
    /// The store needs path-style URLs.
    PathStyle,
    NoBucket,
    /// The source of temporary credentials returned none, so no request was sent.
    NoKeys {
        why: String,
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
        missing: BTreeSet<Right>,
    },
    /// The store rejects a request that needs this permission, for another reason.
    Refused {
        right: Right,
        why: String,
    },
}

/// How a request failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RequestFailure {
    Refused(StoreRefusal),
    /// There were no keys for the request.
    NoKeys {
        why: String,
    },
    /// The blob is missing, or the server has no such page.
    Missing,
    NoAnswer {
        why: String,
    },
    Certificate {
        why: String,
    },
    /// The client does not understand the answer.
    Nonsense {
        why: String,
    },
}

impl Right {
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
    pub fn is_passing(&self) -> bool {
        matches!(
            self,
            Self::NoAnswer { .. } | Self::Failing { .. } | Self::Clock { .. } | Self::NoKeys { .. }
        )
    }

    /// Explains the failure of a request that needs `right`.
    pub(super) fn of(right: Right, failure: RequestFailure) -> Self {
        match failure {
            RequestFailure::Refused(refusal) => of_refusal(right, &refusal),
            RequestFailure::NoAnswer { why } => Self::NoAnswer { why },
            RequestFailure::NoKeys { why } => Self::NoKeys { why },
            RequestFailure::Certificate { why } => Self::Certificate { why },
            // Every S3 store can list a bucket, so this is another kind of server.
            RequestFailure::Missing if right == Right::ListBucket => Self::NotS3 {
                why: "not found (404)".into(),
            },
            RequestFailure::Nonsense { why } if right == Right::ListBucket => Self::NotS3 { why },
            // The store restarted, or it shows new blobs late.
            RequestFailure::Missing => Self::Failing {
                why: "an object that was just written was not found".into(),
            },
            RequestFailure::Nonsense { why } => Self::Refused { right, why },
        }
    }
}

fn of_refusal(right: Right, refusal: &StoreRefusal) -> Problem {
    let why = refusal.to_string();
    if refusal.is_passing() {
        return Problem::Failing { why };
    }
    let Some(code) = refusal.code.as_deref() else {
        return Problem::NotS3 { why };
    };
    match code {
        "NoSuchBucket" | "InvalidBucketName" => Problem::NoBucket,
        // `XAdminUserNotFound` comes from versitygw, `NotSignedUp` from `yin dev s3`.
        "InvalidAccessKeyId" | "XAdminUserNotFound" | "NotSignedUp" => Problem::AccessKey,
        "SignatureDoesNotMatch" => Problem::SecretKey,
        "ExpiredToken" | "InvalidToken" => Problem::NoKeys { why },
        "RequestTimeTooSkewed" => Problem::Clock { why },
        "PermanentRedirect" | "TemporaryRedirect" | "IllegalLocationConstraintException" => {
            Problem::Region {
                expected: refusal.region.clone(),
            }
        }
        "AuthorizationHeaderMalformed" if why.contains("region") => Problem::Region {
            expected: refusal.region.clone(),
        },
        "AccessDenied" => Problem::Rights {
            missing: BTreeSet::from([right]),
        },
        _ => Problem::Refused { right, why },
    }
}

impl From<object_store::Error> for RequestFailure {
    fn from(error: object_store::Error) -> Self {
        use object_store::client::HttpError;
        if let Some(refusal) = cause::<StoreRefusal>(&error) {
            return Self::Refused(refusal.clone());
        }
        if let Some(NoKeys { why }) = cause(&error) {
            return Self::NoKeys { why: why.clone() };
        }
        let why = deepest(&error);
        if matches!(error, object_store::Error::NotFound { .. }) {
            return Self::Missing;
        }
        if cause::<HttpError>(&error).is_none() {
            return Self::Nonsense { why };
        }
        if cause::<io::Error>(&error).is_some_and(is_of_tls) {
            Self::Certificate { why }
        } else {
            Self::NoAnswer { why }
        }
    }
}

/// TLS errors are of the kind `InvalidData`, possibly inside another error.
fn is_of_tls(error: &io::Error) -> bool {
    let within = error.get_ref().and_then(|error| error.downcast_ref());
    error.kind() == io::ErrorKind::InvalidData || within.is_some_and(is_of_tls)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::transport::refusal;
    use super::{Problem, RequestFailure, Right};

    fn of(right: Right, status: u16, body: &str) -> Problem {
        Problem::of(
            right,
            RequestFailure::Refused(refusal(status, body.as_bytes())),
        )
    }

    /// Real answers to `GET /yin?list-type=2`, without ids. The first ones are from versitygw 1.8.0,
    /// the others from `yin dev s3`.
    #[test]
    fn answers_that_were_seen() {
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
                    missing: BTreeSet::from([Right::ListBucket]),
                },
            ),
        ] {
            assert_eq!(of(Right::ListBucket, status, body), problem, "{body}");
        }
    }

    #[test]
    fn a_store_in_trouble_is_no_wrong_setting() {
        let busy = "<Code>SlowDown</Code><Message>Please reduce your request rate.</Message>";
        let busy = of(Right::PutObject, 503, busy);
        assert!(matches!(&busy, Problem::Failing { why } if why.contains("SlowDown")));
        assert!(busy.is_passing());
        let late =
            "<Code>RequestTimeTooSkewed</Code><Message>The difference is too large.</Message>";
        assert!(of(Right::ListBucket, 403, late).is_passing());
        let never = "<Code>NotImplemented</Code><Message>A header is not implemented.</Message>";
        assert!(!of(Right::PutObject, 501, never).is_passing());
    }

    #[test]
    fn a_server_that_is_no_s3_is_told_by_its_first_answer() {
        let page = "<html><h1>404 Not Found</h1></html>";
        for answer in [
            RequestFailure::Missing,
            RequestFailure::Refused(refusal(405, page.as_bytes())),
            RequestFailure::Nonsense { why: "why".into() },
        ] {
            let problem = Problem::of(Right::ListBucket, answer);
            assert!(matches!(problem, Problem::NotS3 { .. }), "{problem:?}");
        }
        // A server that can list a bucket is an S3 store, even with strange answers.
        let strange = Problem::of(
            Right::GetObject,
            RequestFailure::Nonsense { why: "why".into() },
        );
        assert!(matches!(strange, Problem::Refused { .. }), "{strange:?}");
    }
}
