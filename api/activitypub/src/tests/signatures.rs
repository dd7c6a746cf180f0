//! Keys and signatures. The tests spell out each signature base, independently of the code under test.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::key::{PrivateKey, PublicKey};
use crate::signature::{Request, Signature, sign};
use crate::{Error, Url};

type Headers = Vec<(&'static str, String)>;

const NOW_MS: u64 = 1_000_000_000_000;
const KEY_ID: &str = "https://a.example/ann,1#key";
const TARGET: &str = "(request-target): post /inbox?a=1";
const HOST: &str = "host: yin.example";
const DATE: &str = "date: Sun, 09 Sep 2001 01:46:40 GMT";
const DIGEST: &str = "digest: SHA-256=RBNvo1WzZ4oRRq0W9+hknpT7T8If536DEMBg9hyq/4o=";
const CONTENT_DIGEST: &str =
    "content-digest: md5=:AA==:, sha-256=:RBNvo1WzZ4oRRq0W9+hknpT7T8If536DEMBg9hyq/4o=:";

#[test]
fn our_signature_equals_that_of_openssl() {
    let headers = signed_by(&PrivateKey::for_tests(0));
    let expected = r#"host date digest",signature="K/yrDXl1UcJNgwJNBXoFTECmyrvtaiRW"#;
    assert!(headers.last().unwrap().1.contains(expected), "{headers:?}");
    expect(&headers, "");
    expect(&signed_by(&PrivateKey::for_tests(1)), "does not match");
    expect(&Vec::new(), "missing");
}

#[test]
fn cavage_signatures_must_cover_the_whole_request() {
    let all = &[TARGET, HOST, DATE, DIGEST];
    let timed = &[
        TARGET,
        HOST,
        "(created): 1000000000",
        "(expires): 1000000009.5",
        DIGEST,
    ];
    let old = "date: Sun, 09 Sep 2001 00:46:39 GMT";
    #[rustfmt::skip]
    let cases: &[(&[&str], &str, &str)] = &[
        (all, "", ""),
        (all, r#"Signature algorithm="hs2019", "#, ""),
        (timed, r#"algorithm="hs2019",created=1000000000,expires="1000000009.5","#, ""),
        (&[CONTENT_DIGEST, "user-agent: 猫", DATE, "host: YIN.example:443", TARGET], "", ""),
        (all, r#"algorithm="hmac-sha256","#, "unsupported"),
        (all, r#"keyId="https://b.example/","#, "malformed"),
        (all, "expires=999999999,", "expired"),
        (timed, "created=1000000000,", "missing"),
        (&[HOST, DATE, DIGEST], "", "cover (request-target)"),
        (&[TARGET, DATE, DIGEST], "", "cover host"),
        (&[TARGET, HOST, DIGEST], "created=1000000000,", "cover (created) or date"),
        (&[TARGET, HOST, DATE], "", "cover digest"),
        (&[TARGET, HOST, old, DIGEST], "created=1000000000,", "an hour"),
        (&[TARGET, HOST, "date: Sun, 09 Sep 2001 02:46:41 GMT", DIGEST], "", "an hour"),
        (&[TARGET, HOST, "date: today", DIGEST], "", "date is malformed"),
        (&[TARGET, HOST, DATE, "digest: sha-256=AAAA"], "", "match the body"),
        (&[TARGET, HOST, DATE, "digest: MD5=AAAA"], "", "no SHA-256"),
        (&[TARGET, "host: other.example", DATE, DIGEST], "", "does not match"),
        (&["(request-target): post /inbox", HOST, DATE, DIGEST], "", "does not match"),
        (&[&all[..], &[DIGEST; 20][..]].concat(), "", "too long"),
        (&all.repeat(9), "", "too many"),
    ];
    for (lines, parameters, reason) in cases {
        let mut headers = split(lines);
        let names = Vec::from_iter(headers.iter().map(|(name, _)| *name)).join(" ");
        let bytes = signature_of(&lines.join("\n"));
        let value =
            format!(r#"{parameters}keyId="{KEY_ID}",headers="{names}",signature="{bytes}""#);
        headers.push(("signature", value));
        expect(&headers, reason);
    }
}

#[test]
fn rfc_9421_signatures_must_cover_the_whole_request() {
    let method = "@method: POST";
    let uri = "@target-uri: https://yin.example/inbox?a=1";
    let authority = "@authority: yin.example";
    let path = "@path: /inbox";
    let all = &[method, uri, CONTENT_DIGEST];
    let now = ";created=1000000000";
    #[rustfmt::skip]
    let cases: &[(&[&str], &str, &str)] = &[
        (all, now, ""),
        (&[method, uri, authority, HOST, DATE, CONTENT_DIGEST], r#";alg="rsa-v1_5-sha256";created=999999999"#, ""),
        (&[method, authority, path, "@query: ?a=1", CONTENT_DIGEST], now, ""),
        (all, "", "lacks `created`"),
        (all, ";created=1", "an hour"),
        (all, ";created=1000000000;expires=-1", "expired"),
        (all, r#";alg="hmac-sha256""#, "unsupported"),
        (&[uri, CONTENT_DIGEST], now, "@method"),
        (&[method, path, CONTENT_DIGEST], now, "@authority"),
        (&[method, authority, CONTENT_DIGEST], now, "@path"),
        (&[method, authority, path, CONTENT_DIGEST], now, "@query"),
        (&[method, uri], now, "content-digest"),
        (&[method, uri, "content-digest: sha-512=:AAAA:"], now, "match the body"),
        (&[method, "@target-uri: https://other.example/inbox?a=1", CONTENT_DIGEST], now, "does not match"),
    ];
    for (lines, parameters, reason) in cases {
        let mut headers = split(lines);
        let names = Vec::from_iter(headers.iter().map(|(name, _)| format!("{name:?}"))).join(" ");
        let input = format!("({names}){parameters};keyid={KEY_ID:?}");
        headers.push(("@signature-params", input.clone()));
        let base = headers
            .iter()
            .map(|(name, value)| format!("{name:?}: {value}"));
        let bytes = signature_of(&Vec::from_iter(base).join("\n"));
        headers.push(("signature-input", format!("proxy=(), sig1={input}")));
        headers.push(("signature", format!("proxy=:AA==:, sig1=:{bytes}:")));
        expect(&headers, reason);
    }
}

#[test]
fn public_keys_are_read_in_every_shape() {
    let key = PrivateKey::for_tests(0).public_key();
    let openssl = include_str!("../key/test-0.pub");
    assert_eq!(key.to_pem(), openssl);
    let pkcs1 = STANDARD.encode(key.der());
    let pkcs1 = format!(" -----BEGIN RSA PUBLIC KEY-----\n{pkcs1}\n-----END RSA PUBLIC KEY-----");
    for pem in [openssl, &pkcs1] {
        for separator in ["\n", "\r\n", " ", "", "\n\n\t", "\\n"] {
            let read = PublicKey::from_pem(&pem.replace('\n', separator));
            assert_eq!(read.as_ref(), Ok(&key), "{separator:?}");
        }
    }
    let four_bits = "MAYCAQ8CAQM=";
    for pem in ["", &openssl[..200], four_bits] {
        assert!(PublicKey::from_pem(pem).is_err(), "{pem}");
    }
}

#[test]
fn a_generated_key_depends_only_on_its_seed_and_can_sign() {
    let keys = [1, 1, 2].map(|seed| PrivateKey::generate([seed; 32]));
    assert_eq!(keys[0].der(), keys[1].der());
    assert_ne!(keys[0].der(), keys[2].der());
    for key in &keys {
        assert_eq!(verify(&signed_by(key), key), Ok(()));
    }
}

fn signed_by(key: &PrivateKey) -> Headers {
    let url = Url::parse("https://yin.example/inbox?a=1#fragment").unwrap();
    sign(key, KEY_ID, &url, Some(b"{}"), NOW_MS)
}

fn signature_of(base: &str) -> String {
    STANDARD.encode(PrivateKey::for_tests(0).sign(base.as_bytes()))
}

fn split(lines: &[&'static str]) -> Headers {
    let pairs = lines.iter().map(|line| line.split_once(": ").unwrap());
    pairs.map(|(name, value)| (name, value.into())).collect()
}

/// Sends those components that are valid header names.
fn verify(headers: &Headers, key: &PrivateKey) -> Result<(), Error> {
    let headers = headers.iter().filter_map(|(name, value)| {
        Some((name.parse().ok()?, value.as_bytes().try_into().unwrap()))
    });
    let request = Request {
        method: "POST",
        origin: &Url::parse("https://yin.example").unwrap(),
        target: "/inbox?a=1",
        headers: &headers.collect(),
        body: b"{}",
    };
    let signature = Signature::parse(&request, NOW_MS)?;
    assert_eq!(signature.key_id.as_str(), KEY_ID);
    signature.verify(&key.public_key())
}

/// Requires a rejection that contains `reason`, or acceptance if that is empty.
fn expect(headers: &Headers, reason: &str) {
    match verify(headers, &PrivateKey::for_tests(0)) {
        Ok(()) if reason.is_empty() => {}
        Err(Error::Signature(actual)) if !reason.is_empty() && actual.contains(reason) => {}
        result => panic!("expected {reason:?}, got {result:?} for {headers:?}"),
    }
}
