//! Reads the `Signature` header of draft-cavage-http-signatures-12.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::fmt::rfc2822::DateTimeParser;
use ring::signature::{RSA_PKCS1_2048_8192_SHA256, RSA_PKCS1_2048_8192_SHA512};

use super::{Request, Signature, invalid, parse_key_id, require};
use crate::Error;

pub(super) fn parse(request: &Request<'_>) -> Result<Signature, Error> {
    let malformed = || invalid("the Signature header is malformed");
    let header = request
        .header("signature")
        .ok_or_else(|| invalid("the Signature header is missing or too long"))?;
    let parameters = parameters(&header).ok_or_else(malformed)?;
    let get = |name: &str| parameters.get(name).copied();
    let algorithm = match get("algorithm").map(str::to_ascii_lowercase).as_deref() {
        // `hs2019` leaves the algorithm to the key. With RSA, peers mean this one.
        None | Some("rsa-sha256" | "hs2019") => &RSA_PKCS1_2048_8192_SHA256,
        Some("rsa-sha512") => &RSA_PKCS1_2048_8192_SHA512,
        Some(_) => {
            return Err(invalid(
                "the signature's algorithm is unsupported; use rsa-sha256",
            ));
        }
    };
    let names = get("headers").unwrap_or_default().to_ascii_lowercase();
    let covered: Vec<&str> = names.split_ascii_whitespace().collect();
    require(&covered, &["(request-target)"])?;
    require(&covered, &["host"])?;
    let created_ms = match require(&covered, &["(created)", "date"])? {
        "date" => request.header("date").as_deref().and_then(date_ms),
        _ => get("created").and_then(seconds_to_ms),
    };
    request.check_digest(&covered)?;
    let bases = request.bases(&covered, |authority, name| {
        let value = match name {
            "(request-target)" => format!("{} {}", request.method.to_lowercase(), request.target),
            "(created)" => get("created")?.to_owned(),
            "(expires)" => get("expires")?.to_owned(),
            "host" => authority.to_owned(),
            _ => request.header(name)?,
        };
        Some(format!("{name}: {value}"))
    })?;
    let expires_ms = get("expires").map(|time| seconds_to_ms(time).ok_or_else(malformed));
    let bytes = get("signature").and_then(|text| STANDARD.decode(text).ok());
    Ok(Signature {
        key_id: parse_key_id(get("keyid"))?,
        created_ms: created_ms.ok_or_else(|| invalid("the signature's date is malformed"))?,
        expires_ms: expires_ms.transpose()?,
        algorithm,
        bases,
        bytes: bytes.ok_or_else(malformed)?,
    })
}

/// Splits `a="x,y", b=1` by lower-case name. A repeated name is an error.
fn parameters(header: &str) -> Option<BTreeMap<String, &str>> {
    // Some libraries include the scheme of the `Authorization` header.
    let mut rest = header.strip_prefix("Signature ").unwrap_or(header);
    let mut parameters = BTreeMap::new();
    while !rest.is_empty() {
        let (name, tail) = rest.split_once('=')?;
        let (value, tail) = match tail.trim_start().strip_prefix('"') {
            Some(quoted) => quoted.split_once('"')?,
            None => tail.split_once(',').unwrap_or((tail, "")),
        };
        if parameters
            .insert(name.trim().to_ascii_lowercase(), value.trim())
            .is_some()
        {
            return None;
        }
        rest = tail.trim_start_matches([',', ' ', '\t']);
    }
    Some(parameters)
}

fn date_ms(date: &str) -> Option<u64> {
    let time = DateTimeParser::new().parse_timestamp(date).ok()?;
    time.as_millisecond().try_into().ok()
}

/// Reads a Unix time, and ignores any fraction of a second.
fn seconds_to_ms(time: &str) -> Option<u64> {
    time.split('.')
        .next()?
        .parse::<u64>()
        .ok()?
        .checked_mul(1000)
}
