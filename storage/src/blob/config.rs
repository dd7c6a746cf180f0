//! Bucket settings and their validation.

use std::fmt;
use std::time::Duration;

use super::credentials::KeySource;
use crate::breaker::BreakerRules;

/// The default thresholds of the bucket's circuit breaker.
pub const BREAKER_RULES: BreakerRules = BreakerRules::new(3_000, 5);
/// [`BucketConfig::attempt_timeout`], unless the operator says otherwise.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(4);

/// S3 accepts no smaller parts, except for the last one.
const PART_BYTES_MIN: usize = 5 << 20;
/// Several parts of this size are in memory at the same time.
const PART_BYTES_MAX: usize = 64 << 20;

/// The settings of a bucket. The operator sets the first ones; those from `allow_http` on have defaults.
#[derive(Clone)]
pub struct BucketConfig {
    /// For example `https://s3.example.org`, `http://127.0.0.1:9000` or `https://example.org/storage/s3`.
    /// Empty for AWS in `region`.
    pub endpoint: String,
    /// For a store without regions, any word works, such as `us-east-1`.
    pub region: String,
    pub bucket: String,
    pub access_key: String,
    pub secret_key: String,
    /// The source of refreshed credentials. With `Aws`, the two keys above are not used.
    pub key_source: KeySource,
    /// Use `endpoint/bucket/key` instead of `bucket.endpoint/key`. Most stores other than AWS need
    /// this.
    pub is_path_style: bool,
    /// Allow an `http:` endpoint. The secret key is never sent, but the network can read all contents.
    pub allow_http: bool,
    /// The timeout of a request, including all its attempts.
    pub response_timeout: Duration,
    /// The timeout for the start of the response to one attempt.
    pub attempt_timeout: Duration,
    pub connect_timeout: Duration,
    /// The two limits above grow with the size of the sent data, at this rate.
    pub upload_bytes_per_s_min: u64,
    /// Size of the parts of an upload, 5 to 64 MiB. Smaller blobs are sent in one request.
    pub part_bytes: usize,
    /// How many parts of one upload are sent at the same time, 1 to 16.
    pub parts_in_flight: usize,
    /// The thresholds of the circuit breaker. Its latency threshold is extended by the time needed
    /// to send the data, and by the amount by which `attempt_timeout` exceeds its default.
    pub breaker: BreakerRules,
}

impl BucketConfig {
    /// Sets defaults for everything except the bucket: path style, HTTPS only, 10 s for a response.
    pub fn new(
        endpoint: impl Into<String>,
        region: impl Into<String>,
        bucket: impl Into<String>,
        access_key: impl Into<String>,
        secret_key: impl Into<String>,
    ) -> Self {
        Self {
            endpoint: endpoint.into(),
            region: region.into(),
            bucket: bucket.into(),
            access_key: access_key.into(),
            secret_key: secret_key.into(),
            key_source: KeySource::Config,
            is_path_style: true,
            allow_http: false,
            response_timeout: Duration::from_secs(10),
            attempt_timeout: ATTEMPT_TIMEOUT,
            connect_timeout: Duration::from_secs(3),
            upload_bytes_per_s_min: 1 << 20,
            part_bytes: 8 << 20,
            parts_in_flight: 2,
            breaker: BREAKER_RULES,
        }
    }

    /// Checks the settings before the first request.
    pub fn check(&self) -> Result<(), BucketConfigError> {
        self.check_endpoint()?;
        check_word("region", &self.region)?;
        check_word("bucket", &self.bucket)?;
        if !matches!(self.key_source, KeySource::Aws) {
            check_word("access key", &self.access_key)?;
            check_word("secret key", &self.secret_key)?;
        }
        if !is_name(&self.bucket) {
            return Err(BucketConfigError::Bucket {
                bucket: self.bucket.clone(),
            });
        }
        if !is_name(&self.region) {
            return Err(BucketConfigError::Region {
                region: self.region.clone(),
            });
        }
        self.check_address()?;
        self.check_limits()
    }

    /// Returns the address for requests, without the bucket's path. Without path style, the bucket is part
    /// of the host name, since the client does not add it to an endpoint. `None` for AWS: the client knows its
    /// hosts.
    pub(super) fn address(&self) -> Option<String> {
        let (scheme, host) = self.endpoint.trim_end_matches('/').split_once("://")?;
        Some(match self.is_path_style {
            true => format!("{scheme}://{host}"),
            false => format!("{scheme}://{}.{host}", self.bucket),
        })
    }

    /// Checks that the address is a valid URL, which the client requires.
    fn check_address(&self) -> Result<(), BucketConfigError> {
        let endpoint = self.endpoint.clone();
        match self.address() {
            Some(address) if !is_url(&address) => Err(if is_url(&endpoint) {
                BucketConfigError::PathStyle { endpoint }
            } else {
                BucketConfigError::Endpoint { endpoint }
            }),
            Some(_) | None => Ok(()),
        }
    }

    fn check_endpoint(&self) -> Result<(), BucketConfigError> {
        let endpoint = || self.endpoint.clone();
        if self.endpoint.is_empty() {
            return Ok(());
        }
        let host = match self.endpoint.split_once("://") {
            Some(("https", host)) => host,
            Some(("http", host)) if self.allow_http => host,
            Some(("http", _)) => {
                return Err(BucketConfigError::PlainHttp {
                    endpoint: endpoint(),
                });
            }
            _ => {
                return Err(BucketConfigError::Endpoint {
                    endpoint: endpoint(),
                });
            }
        };
        let host = host.trim_end_matches('/');
        if host.is_empty() || host.starts_with('/') || host.contains(['@', '?', '#', ' ']) {
            return Err(BucketConfigError::Endpoint {
                endpoint: endpoint(),
            });
        }
        Ok(())
    }

    fn check_limits(&self) -> Result<(), BucketConfigError> {
        let limit = |is_fine: bool, field, range| {
            if is_fine {
                Ok(())
            } else {
                Err(BucketConfigError::Limit { field, range })
            }
        };
        let time = Duration::from_millis(10)..=Duration::from_secs(600);
        limit(
            time.contains(&self.attempt_timeout),
            "response_timeout_ms",
            "10 ms to 10 min",
        )?;
        limit(
            time.contains(&self.response_timeout),
            "answer timeout",
            "10 ms to 10 min",
        )?;
        limit(
            time.contains(&self.connect_timeout),
            "connect timeout",
            "10 ms to 10 min",
        )?;
        limit(
            self.upload_bytes_per_s_min >= 1024,
            "slowest upload",
            "at least 1 KiB/s",
        )?;
        limit(
            (PART_BYTES_MIN..=PART_BYTES_MAX).contains(&self.part_bytes),
            "part size",
            "5 to 64 MiB",
        )?;
        limit(
            (1..=16).contains(&self.parts_in_flight),
            "number of parts in flight",
            "1 to 16",
        )
    }

    /// Returns how much longer than usual the operator lets the store think. A store that needs this time is
    /// not too slow for the circuit breaker.
    pub(super) fn longer_timeout(&self) -> Duration {
        self.attempt_timeout.saturating_sub(ATTEMPT_TIMEOUT)
    }

    /// Returns how much time sending `bytes` bytes may add.
    pub(super) fn sending(&self, bytes: u64) -> Duration {
        Duration::from_millis(bytes.saturating_mul(1000) / self.upload_bytes_per_s_min.max(1))
    }
}

/// Rejects a missing value, and one with characters that no request can contain.
pub(super) fn check_word(field: &'static str, value: &str) -> Result<(), BucketConfigError> {
    if value.is_empty() {
        return Err(BucketConfigError::Empty { field });
    }
    let mut letters = value.chars();
    if letters.any(|character| character.is_whitespace() || character.is_control()) {
        return Err(BucketConfigError::Blank { field });
    }
    Ok(())
}

/// Checks the characters of a bucket or region name. Even the most liberal stores allow no others.
fn is_name(text: &str) -> bool {
    text.chars()
        .all(|character| character.is_ascii_alphanumeric() || "-._".contains(character))
}

/// Returns whether the client can parse the address. It does so with two libraries, one after the
/// other.
fn is_url(text: &str) -> bool {
    let uri = text.parse::<http::Uri>();
    uri.is_ok_and(|uri| reqwest::Url::parse(&uri.to_string()).is_ok())
}

impl fmt::Debug for BucketConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The secret key is omitted.
        f.debug_struct("BucketConfig")
            .field("endpoint", &self.endpoint)
            .field("region", &self.region)
            .field("bucket", &self.bucket)
            .field("access_key", &self.access_key)
            .finish_non_exhaustive()
    }
}

/// What is wrong with a [`BucketConfig`], and how to correct it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BucketConfigError {
    #[error("the blob store's {field} is missing: set it")]
    Empty { field: &'static str },
    #[error(
        "the blob store's {field} contains whitespace or a control character: check how it was \
         pasted"
    )]
    Blank { field: &'static str },
    #[error(
        "the blob store's endpoint is not valid: use https://host, https://host:port or \
         https://host/path, without credentials"
    )]
    Endpoint { endpoint: String },
    #[error(
        "{endpoint:?} would send all data unencrypted: use https, or allow http if the network \
         is trusted"
    )]
    PlainHttp { endpoint: String },
    #[error("{bucket:?} is not a valid bucket name: put any path in the endpoint")]
    Bucket { bucket: String },
    #[error(
        "{region:?} is not a valid region name: if the store has no regions, use any name, such \
         as us-east-1"
    )]
    Region { region: String },
    /// An IP address cannot have the bucket name as a subdomain.
    #[error(
        "the host of {endpoint:?} is an IP address, so the bucket name must be in the path: set \
         path_style"
    )]
    PathStyle { endpoint: String },
    #[error("the blob store's {field} is out of range: {range}")]
    Limit {
        field: &'static str,
        range: &'static str,
    },
    #[error("could not create the blob store client: {reason}")]
    Client { reason: String },
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{BucketConfig, BucketConfigError};

    fn good() -> BucketConfig {
        BucketConfig::new(
            "https://s3.example.org",
            "us-east-1",
            "videos",
            "key",
            "secret",
        )
    }

    #[test]
    fn good_ones_pass() {
        assert_eq!(good().check(), Ok(()));
        for endpoint in [
            "",
            "https://s3.example.org:9000/",
            "https://[::1]:9000",
            "https://example.org/storage/v1/s3/",
        ] {
            assert_eq!(
                BucketConfig {
                    endpoint: endpoint.into(),
                    ..good()
                }
                .check(),
                Ok(()),
                "{endpoint}"
            );
        }
        let http = BucketConfig {
            endpoint: "http://127.0.0.1:9000".into(),
            allow_http: true,
            ..good()
        };
        assert_eq!(http.check(), Ok(()));
    }

    #[test]
    fn bad_ones_report_what_to_do() {
        for endpoint in [
            "s3.example.org",
            "ftp://s3",
            "https://",
            "https:///s3",
            "https://user@s3",
        ] {
            let result = BucketConfig {
                endpoint: endpoint.into(),
                ..good()
            }
            .check();
            assert_eq!(
                result,
                Err(BucketConfigError::Endpoint {
                    endpoint: endpoint.into()
                })
            );
        }
        let plain = BucketConfig {
            endpoint: "http://s3".into(),
            ..good()
        }
        .check();
        assert_eq!(
            plain,
            Err(BucketConfigError::PlainHttp {
                endpoint: "http://s3".into()
            })
        );
        assert_eq!(
            BucketConfig {
                region: String::new(),
                ..good()
            }
            .check(),
            Err(BucketConfigError::Empty { field: "region" })
        );
        let pasted = BucketConfig {
            secret_key: "secret\n".into(),
            ..good()
        }
        .check();
        assert_eq!(
            pasted,
            Err(BucketConfigError::Blank {
                field: "secret key"
            })
        );
        for bucket in ["videos/all", "videos?x", "vidéos"] {
            let result = BucketConfig {
                bucket: bucket.into(),
                ..good()
            }
            .check();
            assert_eq!(
                result,
                Err(BucketConfigError::Bucket {
                    bucket: bucket.into()
                })
            );
        }
        let region = BucketConfig {
            region: "eu/west".into(),
            ..good()
        }
        .check();
        let is_named = matches!(region, Err(BucketConfigError::Region { .. }));
        assert!(is_named, "{region:?}");
    }

    #[test]
    fn a_path_stays_in_the_address() {
        for (is_path_style, address) in [
            (true, "https://example.org/storage/s3"),
            (false, "https://videos.example.org/storage/s3"),
        ] {
            let config = BucketConfig {
                endpoint: "https://example.org/storage/s3/".into(),
                is_path_style,
                ..good()
            };
            assert_eq!(config.address().as_deref(), Some(address));
        }
    }

    #[test]
    fn an_address_needs_path_style() {
        let config = |endpoint: &str, is_path_style| BucketConfig {
            endpoint: endpoint.into(),
            allow_http: true,
            is_path_style,
            ..good()
        };
        // All these hosts are IP addresses for a URL parser.
        for endpoint in [
            "http://10.0.0.5:9000",
            "https://127.0.0.1",
            "http://127.1:9000/",
            "http://0x7f000001",
            "http://[::1]:9000",
        ] {
            let rejected = Err(BucketConfigError::PathStyle {
                endpoint: endpoint.into(),
            });
            assert_eq!(config(endpoint, false).check(), rejected, "{endpoint}");
            assert_eq!(config(endpoint, true).check(), Ok(()), "{endpoint}");
        }
        for endpoint in ["", "http://localhost:9000", "https://s3.10.example.org"] {
            assert_eq!(config(endpoint, false).check(), Ok(()), "{endpoint}");
        }
        for endpoint in ["http://s3:port", "http://[::1", "http://10.0.0.500"] {
            let result = config(endpoint, true).check();
            assert!(
                matches!(result, Err(BucketConfigError::Endpoint { .. })),
                "{endpoint}: {result:?}"
            );
        }
    }

    #[test]
    fn limits_are_bounded_themselves() {
        for bad in [
            BucketConfig {
                part_bytes: 1 << 20,
                ..good()
            },
            BucketConfig {
                parts_in_flight: 0,
                ..good()
            },
            BucketConfig {
                response_timeout: Duration::ZERO,
                ..good()
            },
            BucketConfig {
                upload_bytes_per_s_min: 0,
                ..good()
            },
        ] {
            assert!(matches!(bad.check(), Err(BucketConfigError::Limit { .. })));
        }
    }

    #[test]
    fn secrets_are_not_printed() {
        let shown = format!(
            "{:?}",
            BucketConfig {
                secret_key: "hunter2".into(),
                ..good()
            }
        );
        assert!(!shown.contains("hunter2"), "{shown}");
    }
}
