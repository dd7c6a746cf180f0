//! Reads the `Signature-Input` and `Signature` headers of RFC 9421.

use ring::signature::{RSA_PKCS1_2048_8192_SHA256, RSA_PSS_2048_8192_SHA512};
use sfv::{Dictionary, InnerList, ListEntry, ListSerializer, Parser};

use super::{Request, Signature, invalid, parse_key_id, require};
use crate::Error;

/// Further signatures of a request are ignored.
const MAX_SIGNATURES: usize = 4;

/// Returns the first acceptable signature.
pub(super) fn parse(request: &Request<'_>) -> Result<Signature, Error> {
    let dictionary = |name| {
        let header = request.header(name).ok_or_else(malformed)?;
        Parser::new(&header)
            .parse::<Dictionary>()
            .map_err(|_| malformed())
    };
    let inputs = dictionary("signature-input")?;
    let signatures = dictionary("signature")?;
    let mut result = Err(malformed());
    for (label, input) in inputs.iter().take(MAX_SIGNATURES) {
        result = result.or_else(|_| parse_one(request, input, signatures.get(label)));
    }
    result
}

fn parse_one(
    request: &Request<'_>,
    input: &ListEntry,
    signature: Option<&ListEntry>,
) -> Result<Signature, Error> {
    let (ListEntry::InnerList(list), Some(ListEntry::Item(signature))) = (input, signature) else {
        return Err(malformed());
    };
    let string = |name: &str| Some(list.params.get(name)?.as_string()?.as_str());
    let time_ms = |name: &str| {
        let seconds = list.params.get(name)?.as_integer()?;
        Some(u64::try_from(seconds).unwrap_or(0).saturating_mul(1000))
    };
    let algorithm = match string("alg") {
        None | Some("rsa-v1_5-sha256") => &RSA_PKCS1_2048_8192_SHA256,
        Some("rsa-pss-sha512") => &RSA_PSS_2048_8192_SHA512,
        Some(_) => {
            return Err(invalid(
                "the signature's algorithm is unsupported; use rsa-v1_5-sha256",
            ));
        }
    };
    let mut covered =
        components(list).ok_or_else(|| invalid("a signed component is unsupported"))?;
    require(&covered, &["@method"])?;
    require(&covered, &["@target-uri", "@authority", "host"])?;
    require(&covered, &["@target-uri", "@request-target", "@path"])?;
    let (path, query) = request
        .target
        .split_once('?')
        .unwrap_or((request.target, ""));
    if !query.is_empty() {
        require(&covered, &["@target-uri", "@request-target", "@query"])?;
    }
    request.check_digest(&covered)?;
    covered.push("@signature-params");
    let scheme = request.origin.scheme();
    let bases = request.bases(&covered, |authority, name| {
        let value = match name {
            "@method" => request.method.to_owned(),
            "@target-uri" => format!("{scheme}://{authority}{}", request.target),
            "@scheme" => scheme.to_owned(),
            "@authority" | "host" => authority.to_owned(),
            "@request-target" => request.target.to_owned(),
            "@path" => path.to_owned(),
            "@query" => format!("?{query}"),
            "@signature-params" => {
                let mut serializer = ListSerializer::new();
                serializer.member(input);
                serializer.finish()?
            }
            _ => request.header(name)?,
        };
        Some(format!("\"{name}\": {value}"))
    })?;
    Ok(Signature {
        key_id: parse_key_id(string("keyid"))?,
        created_ms: time_ms("created").ok_or_else(|| invalid("the signature lacks `created`"))?,
        expires_ms: time_ms("expires"),
        algorithm,
        bases,
        bytes: signature
            .bare_item
            .as_byte_sequence()
            .ok_or_else(malformed)?
            .to_vec(),
    })
}

/// Returns the covered names, unless one has a parameter, which could select only a part of a header.
fn components(list: &InnerList) -> Option<Vec<&str>> {
    let names = list.items.iter().map(|item| {
        let name = item.bare_item.as_string()?.as_str();
        item.params.is_empty().then_some(name)
    });
    names.collect()
}

fn malformed() -> Error {
    invalid("the Signature or Signature-Input header is malformed")
}
