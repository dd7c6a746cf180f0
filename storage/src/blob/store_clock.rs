//! Tracks the offset between the blob store's clock and this machine's.
//!
//! A store rejects requests whose signing time differs from its own time by more than 15 minutes, and it
//! timestamps blobs with its own clock. A node whose clock is off by hours could neither store nor serve
//! videos, and its sweep would mistake the blobs of uploads in progress for old ones. Each response contains
//! the store's time (`Date`). If the clocks differ, requests are signed again with that time, and the age of
//! blobs is computed from it.
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use jiff::Timestamp;
use object_store::aws::AwsCredential;
use object_store::client::{HttpRequest, HttpResponse};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use ring::{digest, hmac};

use super::checksum;

/// Up to this difference object_store's own signature is used. Stores allow 15 minutes.
const TOLERANCE_S: u64 = 5 * 60;
const ALGORITHM: &str = "AWS4-HMAC-SHA256";

/// The difference between the two clocks. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct StoreClock {
    ahead_s: Arc<AtomicI64>,
}

impl StoreClock {
    /// Updates the difference from a response. Returns true if it changed by more than 5 minutes since
    /// the last response. Then the store rejects requests that were signed with the old difference.
    pub(super) fn hear(&self, response: &HttpResponse) -> bool {
        let date = response.headers().get("date");
        let date = date.and_then(|date| date.to_str().ok());
        let Some(theirs) = date.and_then(|date| jiff::fmt::rfc2822::parse(date).ok()) else {
            return false;
        };
        let ahead_s = theirs.timestamp().as_second() - Timestamp::now().as_second();
        let before_s = self.ahead_s.swap(ahead_s, Ordering::Relaxed);
        ahead_s.abs_diff(before_s) > TOLERANCE_S
    }

    /// Returns the seconds since `then_s`, by the store's clock.
    pub(super) fn age_s(&self, then_s: i64) -> u64 {
        let age_s = self.now().as_second() - then_s;
        u64::try_from(age_s).unwrap_or(0)
    }

    /// Returns whether the clocks differ so much that requests need a new signature.
    pub(super) fn is_strange(&self) -> bool {
        self.ahead_s.load(Ordering::Relaxed).unsigned_abs() > TOLERANCE_S
    }

    /// Signs a request again, with the store's time. A request without a signature is left unchanged.
    pub(super) fn sign(&self, request: &mut HttpRequest, keys: &AwsCredential, region: &str) {
        if let Some(authorization) = signature(request, keys, region, self.now()) {
            request.headers_mut().insert("authorization", authorization);
        }
    }

    fn now(&self) -> Timestamp {
        let ahead = jiff::SignedDuration::from_secs(self.ahead_s.load(Ordering::Relaxed));
        let now = Timestamp::now();
        now.checked_add(ahead).unwrap_or(now)
    }
}

/// Sets the date of the request and returns its `Authorization` header: AWS signature version 4 over
/// the same headers as before, and a checksum that was added since.
fn signature(
    request: &mut HttpRequest,
    keys: &AwsCredential,
    region: &str,
    now: Timestamp,
) -> Option<http::HeaderValue> {
    let before = request.headers().get("authorization")?.to_str().ok()?;
    let (_, signed) = before.split_once("SignedHeaders=")?;
    let mut names = BTreeSet::from_iter(signed.split(',').next()?.split(';'));
    names.extend(
        request
            .headers()
            .contains_key(checksum::HEADER)
            .then_some(checksum::HEADER),
    );
    let signed = Vec::from_iter(names).join(";");
    let time = now.strftime("%Y%m%dT%H%M%SZ").to_string();
    let scope = format!("{}/{region}/s3/aws4_request", &time[..8]);
    let headers = request.headers_mut();
    headers.insert("x-amz-date", time.parse().ok()?);
    // Temporary keys may have been replaced since the first signature.
    if let Some(token) = &keys.token {
        headers.insert("x-amz-security-token", token.parse().ok()?);
    }
    let mut canonical = format!(
        "{}\n{}\n{}\n",
        request.method(),
        request.uri().path(),
        canonical_query(request.uri().query().unwrap_or_default())
    );
    for name in signed.split(';') {
        canonical.push_str(&format!("{name}:{}\n", header(request, name)?));
    }
    let payload = header(request, "x-amz-content-sha256")?;
    canonical.push_str(&format!("\n{signed}\n{payload}"));
    let hash = digest::digest(&digest::SHA256, canonical.as_bytes());
    let to_sign = format!(
        "{ALGORITHM}\n{time}\n{scope}\n{}",
        hex::encode(hash.as_ref())
    );
    let mut key = format!("AWS4{}", keys.secret_key).into_bytes();
    for part in scope.split('/').chain([&*to_sign]) {
        let secret = hmac::Key::new(hmac::HMAC_SHA256, &key);
        key = hmac::sign(&secret, part.as_bytes()).as_ref().to_vec();
    }
    let words = format!(
        "{ALGORITHM} Credential={}/{scope}, SignedHeaders={signed}, Signature={}",
        keys.key_id,
        hex::encode(key)
    );
    words.parse().ok()
}

/// Returns a header in the form for signing: all its values, without extra spaces.
fn header(request: &HttpRequest, name: &str) -> Option<String> {
    if name == "host" {
        return request.uri().authority().map(ToString::to_string);
    }
    let values = request.headers().get_all(name).iter();
    let values = values.map(|value| {
        let words: Vec<&str> = value.to_str().ok()?.split_whitespace().collect();
        Some(words.join(" "))
    });
    Some(values.collect::<Option<Vec<_>>>()?.join(","))
}

/// Returns the query in the form for signing: sorted by name, with all special characters encoded.
fn canonical_query(query: &str) -> String {
    let mut parameters: Vec<(String, String)> = query
        .split('&')
        .filter(|parameter| !parameter.is_empty())
        .map(|parameter| {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            (canonical_part(name), canonical_part(value))
        })
        .collect();
    parameters.sort_unstable();
    let parameters = parameters.iter();
    let parameters = parameters.map(|(name, value)| format!("{name}={value}"));
    parameters.collect::<Vec<_>>().join("&")
}

fn canonical_part(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'_')
        .remove(b'.')
        .remove(b'~');
    let bytes: Vec<u8> = percent_decode_str(&text.replace('+', " ")).collect();
    percent_encode(&bytes, ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use object_store::aws::AwsAuthorizer;

    use super::*;

    fn keys(token: Option<&str>) -> AwsCredential {
        AwsCredential {
            key_id: "AKEY".to_owned(),
            secret_key: "secret".to_owned(),
            token: token.map(ToOwned::to_owned),
        }
    }

    fn signed(url: &str, keys: &AwsCredential) -> HttpRequest {
        let request = http::Request::put(url)
            .header("content-type", "video/mp4")
            .header("x-amz-meta-note", " two   words ");
        let mut request = request.body(Bytes::from_static(b"clip").into()).unwrap();
        AwsAuthorizer::new(keys, "s3", "eu-1")
            .try_authorize(&mut request, None)
            .unwrap();
        request
    }

    #[test]
    fn a_signature_is_object_stores_own_but_for_the_time() {
        for (url, token) in [
            ("https://s3.example.org/clips/v/20261218/a~b.mp4", None),
            (
                "http://127.0.0.1:9000/clips?list-type=2&prefix=v%2F&continuation-token=a%2Bb%3D",
                None,
            ),
            (
                "https://example.org/storage/v1/clips/v/x.mp4?uploads=&partNumber=2",
                Some("token"),
            ),
        ] {
            let keys = keys(token);
            let theirs = signed(url, &keys);
            let date = theirs.headers()["x-amz-date"].to_str().unwrap();
            let date = jiff::civil::DateTime::strptime("%Y%m%dT%H%M%SZ", date).unwrap();
            let date = date
                .to_zoned_datetime(jiff::tz::TimeZone::UTC)
                .unwrap()
                .timestamp();
            let mut ours = theirs.clone();
            let again = signature(&mut ours, &keys, "eu-1", date).unwrap();
            assert_eq!(again, theirs.headers()["authorization"], "{url}");
            let hour = jiff::SignedDuration::from_hours(1);
            let later = signature(&mut ours, &keys, "eu-1", date + hour).unwrap();
            assert_ne!(later, again);
            assert_ne!(ours.headers()["x-amz-date"], theirs.headers()["x-amz-date"]);
        }
    }

    #[test]
    fn the_store_reports_its_time() {
        let clock = StoreClock::default();
        assert!(!clock.is_strange());
        let theirs = Timestamp::now() + jiff::SignedDuration::from_hours(8);
        let date = theirs.strftime("%a, %d %b %Y %H:%M:%S GMT").to_string();
        let response = http::Response::builder().header("date", date);
        clock.hear(&response.body(Bytes::new().into()).unwrap());
        assert!(clock.is_strange());
        assert!(clock.age_s(theirs.as_second() - 60).abs_diff(60) <= 2);
        assert_eq!(clock.age_s(theirs.as_second() + 60), 0);
    }
}
