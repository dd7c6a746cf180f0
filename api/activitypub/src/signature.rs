//! HTTP signatures. yin sends draft-cavage-12, which every peer reads, and also accepts RFC 9421.
//!
//! Both must cover the method, the target, the host, the time and a digest of the body.

mod cavage;
mod rfc9421;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::HeaderMap;
use http::uri::Authority;
use jiff::fmt::rfc2822::DateTimePrinter;
use ring::digest::{self, SHA256, SHA512};
use ring::signature::{RsaParameters, UnparsedPublicKey};
use url::{Position, Url};

use crate::address::{authority, host, parse_url};
use crate::key::{PrivateKey, PublicKey};
use crate::outgoing::timestamp;
use crate::{Error, MEDIA_TYPE};

/// How far the time of a signature may be from ours. Peers sign each retry anew.
const MAX_CLOCK_SKEW_MS: u64 = 60 * 60 * 1000;

/// These bound the work of building a signature base, and the memory that it holds while its key is fetched.
const MAX_COMPONENTS: usize = 32;
const MAX_HEADER_BYTES: usize = 4096;
const MAX_BASE_BYTES: usize = 8192;

/// A received request.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    pub method: &'a str,
    /// The origin of this site. It replaces the `Host` header, which a proxy may have rewritten, and which
    /// would let another site replay the requests that it receives.
    pub origin: &'a Url,
    /// The path and query, as received.
    pub target: &'a str,
    pub headers: &'a HeaderMap,
    pub body: &'a [u8],
}

/// A signature that has passed all checks that need no key.
#[derive(Clone, Debug)]
pub struct Signature {
    pub key_id: Url,
    /// The signed time, by the sender's clock.
    pub created_ms: u64,
    expires_ms: Option<u64>,
    algorithm: &'static RsaParameters,
    /// The signed text, for each acceptable spelling of our authority.
    bases: Vec<String>,
    bytes: Vec<u8>,
}

/// Returns the headers of a signed `POST` with this body, or of a signed `GET` without one.
pub fn sign(
    key: &PrivateKey,
    key_id: &str,
    url: &Url,
    body: Option<&[u8]>,
    now_ms: u64,
) -> Vec<(&'static str, String)> {
    let date = DateTimePrinter::new()
        .timestamp_to_rfc9110_string(&timestamp(now_ms))
        .expect("the year is not negative");
    let mut headers = vec![("host", authority(url).to_owned()), ("date", date)];
    let (method, type_header) = match body {
        Some(body) => {
            let digest = STANDARD.encode(digest::digest(&SHA256, body));
            headers.push(("digest", format!("SHA-256={digest}")));
            ("post", "content-type")
        }
        None => ("get", "accept"),
    };
    let target = &url[Position::BeforePath..Position::AfterQuery];
    let mut names = "(request-target)".to_owned();
    let mut base = format!("{names}: {method} {target}");
    for (name, value) in &headers {
        names.extend([" ", name]);
        base.extend(["\n", name, ": ", value]);
    }
    let bytes = STANDARD.encode(key.sign(base.as_bytes()));
    let signature =
        format!(r#"keyId="{key_id}",algorithm="rsa-sha256",headers="{names}",signature="{bytes}""#);
    headers.extend([(type_header, MEDIA_TYPE.into()), ("signature", signature)]);
    headers
}

impl Signature {
    /// Reads the signature of a request, and checks its covered components, its time and the digest.
    ///
    /// Fails with [`Error::Signature`].
    pub fn parse(request: &Request<'_>, now_ms: u64) -> Result<Signature, Error> {
        let signature = if request.headers.contains_key("signature-input") {
            rfc9421::parse(request)?
        } else {
            cavage::parse(request)?
        };
        if signature.created_ms.abs_diff(now_ms) > MAX_CLOCK_SKEW_MS {
            return Err(invalid(
                "the signature's date is more than an hour from this server's time",
            ));
        }
        if signature
            .expires_ms
            .is_some_and(|expires_ms| expires_ms < now_ms)
        {
            return Err(invalid("the signature has expired"));
        }
        Ok(signature)
    }

    /// Checks that `key` made the signature. The caller must know that the key belongs to the actor.
    pub fn verify(&self, key: &PublicKey) -> Result<(), Error> {
        let key = UnparsedPublicKey::new(self.algorithm, key.der());
        let matches = |base: &String| key.verify(base.as_bytes(), &self.bytes).is_ok();
        if !self.bases.iter().any(matches) {
            return Err(invalid(
                "the signature does not match the actor's key, this host and the request",
            ));
        }
        Ok(())
    }
}

impl Request<'_> {
    /// Returns all values of a header, joined by commas.
    fn header(&self, name: &str) -> Option<String> {
        let values = self.headers.get_all(name).iter();
        let values = values.map(|value| str::from_utf8(value.as_bytes()).ok().map(str::trim));
        let values: Vec<&str> = values.collect::<Option<_>>()?;
        Some(values.join(", ")).filter(|all| !values.is_empty() && all.len() <= MAX_HEADER_BYTES)
    }

    /// Builds the signature bases from a function of an authority and a component, which returns a line.
    ///
    /// The `Host` header counts only if it names our host, with another port or in another case.
    fn bases(
        &self,
        covered: &[&str],
        line: impl Fn(&str, &str) -> Option<String>,
    ) -> Result<Vec<String>, Error> {
        if covered.len() > MAX_COMPONENTS {
            return Err(invalid("the signature covers too many components"));
        }
        let ours = authority(self.origin);
        let is_our_host = |sent: Authority| sent.host().eq_ignore_ascii_case(host(self.origin));
        let sent = self
            .header("host")
            .filter(|sent| sent != ours && sent.parse().is_ok_and(is_our_host));
        let base = |authority| {
            let lines: Option<Vec<_>> = covered.iter().map(|name| line(authority, name)).collect();
            lines
                .map(|lines| lines.join("\n"))
                .filter(|base| base.len() <= MAX_BASE_BYTES)
                .ok_or_else(|| invalid("a signed component is missing or too long"))
        };
        std::iter::once(ours)
            .chain(sent.as_deref())
            .map(base)
            .collect()
    }

    /// Compares the body with the first SHA-2 digest in a covered header.
    fn check_digest(&self, covered: &[&str]) -> Result<(), Error> {
        if self.method == "GET" && self.body.is_empty() {
            return Ok(());
        }
        let header = self
            .header(require(covered, &["digest", "content-digest"])?)
            .unwrap_or_default();
        let supported = header.split(',').find_map(|member| {
            let (name, value) = member.trim().split_once('=')?;
            match name.to_ascii_lowercase().as_str() {
                "sha-256" => Some((&SHA256, value)),
                "sha-512" => Some((&SHA512, value)),
                _ => None,
            }
        });
        let (algorithm, value) =
            supported.ok_or_else(|| invalid("the request has no SHA-256 or SHA-512 digest"))?;
        // `Content-Digest` encloses the value in colons.
        if value.trim_matches(':') != STANDARD.encode(digest::digest(algorithm, self.body)) {
            return Err(invalid("the digest does not match the body"));
        }
        Ok(())
    }
}

/// Returns the first of the alternatives that is covered.
fn require(covered: &[&str], alternatives: &[&'static str]) -> Result<&'static str, Error> {
    let found = alternatives
        .iter()
        .copied()
        .find(|name| covered.contains(name));
    found.ok_or_else(|| {
        invalid(&format!(
            "the signature must cover {}",
            alternatives.join(" or ")
        ))
    })
}

fn parse_key_id(text: Option<&str>) -> Result<Url, Error> {
    text.and_then(parse_url)
        .ok_or_else(|| invalid("the signature's key id is not an HTTP or HTTPS URL"))
}

fn invalid(reason: &str) -> Error {
    Error::Signature(reason.to_owned())
}
