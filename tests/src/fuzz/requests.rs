//! Makes HTTP requests as an attacker may send them. Each begins as a valid request. Then a
//! parameter, a header, the framing of the body or any byte is changed, or the connection is cut.
use harness::rng::Rng;

use crate::fuzz::mutate::{end, mutate, noise, place};

/// Existing things that requests refer to, so that nodes accept many of the requests.
#[derive(Clone, Debug)]
pub struct World {
    pub tokens: Vec<String>,
    pub users: Vec<u64>,
    pub video: u64,
    /// The URL path of the video's bytes.
    pub media: String,
}

/// The kind of a parameter's value.
#[derive(Clone, Copy)]
enum ValueKind {
    Token,
    User,
    Video,
    /// 1 or 2.
    Action,
    Number,
    Name,
    Password,
    Text,
}
use ValueKind::{Action, Name, Number, Password, Text, Token, User, Video};

struct Route {
    method: &'static str,
    path: &'static str,
    parameters: &'static [(&'static str, ValueKind)],
}

const fn get(path: &'static str, parameters: &'static [(&'static str, ValueKind)]) -> Route {
    let method = "GET";
    Route {
        method,
        path,
        parameters,
    }
}

const fn post(path: &'static str, parameters: &'static [(&'static str, ValueKind)]) -> Route {
    let method = "POST";
    Route {
        method,
        path,
        parameters,
    }
}

const ACCOUNT: &[(&str, ValueKind)] = &[("username", Name), ("password", Password)];
const LIST: &[(&str, ValueKind)] = &[
    ("token", Token),
    ("user_id", User),
    ("limit", Number),
    ("cursor", Number),
];
/// Stands for [`World::media`].
const MEDIA: &str = "/media";

/// The Douyin API, pages and files. [`crate::fuzz::openapi`] has the operations of `/v1`.
const ROUTES: [Route; 27] = [
    post("/douyin/user/register/", ACCOUNT),
    post("/douyin/user/login/", ACCOUNT),
    get("/douyin/user/", &[("token", Token), ("user_id", User)]),
    get(
        "/douyin/feed/",
        &[("token", Token), ("latest_time", Number)],
    ),
    post(
        "/douyin/publish/action/",
        &[("token", Token), ("title", Text), ("data", Text)],
    ),
    get("/douyin/publish/list/", LIST),
    post(
        "/douyin/favorite/action/",
        &[
            ("token", Token),
            ("video_id", Video),
            ("action_type", Action),
        ],
    ),
    get("/douyin/favorite/list/", LIST),
    post(
        "/douyin/comment/action/",
        &[
            ("token", Token),
            ("video_id", Video),
            ("action_type", Action),
            ("comment_text", Text),
            ("comment_id", Number),
        ],
    ),
    get(
        "/douyin/comment/list/",
        &[("token", Token), ("video_id", Video), ("limit", Number)],
    ),
    post(
        "/douyin/relation/action/",
        &[
            ("token", Token),
            ("to_user_id", User),
            ("action_type", Action),
        ],
    ),
    get("/douyin/relation/follow/list/", LIST),
    get("/douyin/relation/follower/list/", LIST),
    get("/douyin/relation/friend/list/", LIST),
    post(
        "/douyin/message/action/",
        &[
            ("token", Token),
            ("to_user_id", User),
            ("action_type", Action),
            ("content", Text),
        ],
    ),
    get(
        "/douyin/message/chat/",
        &[
            ("token", Token),
            ("to_user_id", User),
            ("pre_msg_time", Number),
            ("wait_ms", Number),
        ],
    ),
    get(MEDIA, &[]),
    get("/static/avatar/1.png", &[]),
    get("/", &[]),
    get("/app/1/main.js", &[]),
    get("/@sender0", &[]),
    get("/v1/docs", &[]),
    get("/v1/openapi.json", &[]),
    get("/v1/exports/1", &[]),
    get("/healthz", &[]),
    get("/readyz", &[]),
    get("/metrics", &[]),
];

/// Number of names, so that an hour of registrations makes few users.
const NAMES: u64 = 500;
/// More than a request may have, except for an upload.
const BODY_BYTES: u64 = (1 << 20) + 1;

/// Values that no correct client sends.
const ODD: [&[u8]; 22] = [
    b"",
    b" ",
    b"-1",
    b"+1",
    b"1.5",
    b"0x10",
    b"NaN",
    b"1e308",
    b"1e-9999999999",
    b"9007199254740992",
    b"99999999999999999999999999",
    b"\0",
    b"a\0b",
    b"\r\nX-Yin-Session: 1",
    b"\xff\xfe",
    b"\xed\xa0\x80",
    b"\xe2\x80\xae",
    b"%",
    b"%zz%u0000",
    b"../../etc/passwd",
    b"' OR 1=1 --",
    b"yin1.18446744073709551615.AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA",
];
/// Long values consist of these.
const PIECES: [&[u8]; 5] = [b"a", b"9", b"[", b"\xf0\x9f\x98\x80", b"%25"];

const HEADERS: [&str; 20] = [
    "Accept-Encoding: gzip;q=nan, br, *",
    "Authorization: Bearer yin1.0.x",
    "Authorization: Basic",
    "Cookie: a=b; c",
    "Content-Encoding: gzip",
    "Expect: 100-continue",
    "Host: another",
    "If-None-Match: *",
    "If-Range: \"x\"",
    "Origin: null",
    "Range: bytes=0-0,-1,5-99999999999999999999",
    "Range: bytes=-18446744073709551615",
    "Transfer-Encoding: identity",
    "Upgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQAAP__",
    "X-Folded: a\r\n b",
    "X-Forwarded-For: 10.0.0.1, [::1]:9, x",
    "X-Request-Id: ../../x",
    "X-Yin-Consistency: linearizable",
    "X-Yin-Consistency: never",
    "X-Yin-Session: AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA",
];
const METHODS: [&str; 6] = ["HEAD", "PUT", "OPTIONS", "TRACE", "get", "\u{1}"];
const LENGTHS: [&str; 7] = [
    "0",
    "1",
    "-1",
    "7, 8",
    "0x5",
    "1048577",
    "18446744073709551616",
];
const CHUNKS: [&str; 7] = [
    "",
    "-1",
    "0x3",
    "3;a=\"",
    "7fffffff",
    "ffffffffffffffff",
    "fffffffffffffffff",
];

const FORM: &str = "application/x-www-form-urlencoded";
pub(super) const MULTIPART: &str = "multipart/form-data; boundary=cut";

pub(super) type Field<'a> = (&'a str, Vec<u8>);

/// Returns the bytes to send on one connection: usually one request.
pub fn request(world: &World, rng: &mut Rng) -> Vec<u8> {
    if rng.in_thousand(50) {
        return http2(rng);
    }
    let mut bytes = Vec::new();
    // Several requests at once, without waiting for a response.
    while rng.in_thousand(100) {
        bytes.extend(one(world, false, rng));
    }
    bytes.extend(one(world, true, rng));
    corrupt(bytes, rng)
}

/// Sometimes changes bytes of a request, and sometimes truncates it.
pub(super) fn corrupt(mut bytes: Vec<u8>, rng: &mut Rng) -> Vec<u8> {
    if rng.in_thousand(300) {
        mutate(&mut bytes, rng);
    }
    if rng.in_thousand(150) {
        bytes.truncate(place(bytes.len(), rng));
    }
    bytes
}

fn one(world: &World, is_last: bool, rng: &mut Rng) -> Vec<u8> {
    let route = rng.pick(&ROUTES).expect("there are some");
    let fields = fields(route, world, rng);
    let (query, kind, body) = match rng.below(4) {
        0 => (Vec::new(), FORM, urlencoded(&fields, rng)),
        1 => (Vec::new(), MULTIPART, multipart(&fields)),
        _ => (urlencoded(&fields, rng), "", Vec::new()),
    };
    let path = if route.path == MEDIA {
        world.media.as_str()
    } else {
        route.path
    };
    let odd_method = rng.in_thousand(30).then(|| rng.pick(&METHODS)).flatten();
    let method = odd_method.unwrap_or(&route.method);
    let mut request = format!("{method} {path}?").into_bytes();
    request.extend(query);
    request.extend(b" HTTP/1.1\r\nHost: yin\r\n");
    if !kind.is_empty() {
        request.extend(format!("Content-Type: {kind}\r\n").bytes());
    }
    if is_last && !rng.in_thousand(50) {
        request.extend(b"Connection: close\r\n");
    }
    add_headers(&mut request, rng);
    add_body(&mut request, &body, rng);
    request
}

/// Returns the route's parameters. Most are right; some are odd, missing or doubled.
fn fields(route: &Route, world: &World, rng: &mut Rng) -> Vec<Field<'static>> {
    let mut fields = Vec::new();
    for (name, sort) in route.parameters {
        let times = match rng.below(20) {
            0 => 0,
            1 => 2,
            _ => 1,
        };
        for _ in 0..times {
            let value = if rng.in_thousand(120) {
                odd_value(rng)
            } else {
                value(*sort, world, rng).into_bytes()
            };
            fields.push((*name, value));
        }
    }
    fields
}

fn value(sort: ValueKind, world: &World, rng: &mut Rng) -> String {
    match sort {
        Token => rng.pick(&world.tokens).cloned().unwrap_or_default(),
        User => rng
            .pick(&world.users)
            .map(u64::to_string)
            .unwrap_or_default(),
        Video => world.video.to_string(),
        Action => rng.between(1, 2).to_string(),
        Number => end(rng).to_string(),
        Name => format!("mallory{}", rng.below(NAMES)),
        Password => "secret-1".to_owned(),
        Text => "a text".to_owned(),
    }
}

pub(super) fn odd_value(rng: &mut Rng) -> Vec<u8> {
    if !rng.in_thousand(250) {
        return rng.pick(&ODD).expect("there are some").to_vec();
    }
    let piece = rng.pick(&PIECES).expect("there are some");
    let bytes = if rng.in_thousand(30) {
        BODY_BYTES
    } else {
        rng.between(30, 20_000)
    };
    piece.repeat(usize::try_from(bytes).expect("a megabyte") / piece.len())
}

/// Encodes fields for a query or a form. A few values are not escaped.
fn urlencoded(fields: &[Field], rng: &mut Rng) -> Vec<u8> {
    let mut text = Vec::new();
    for (name, value) in fields {
        if !text.is_empty() {
            text.push(b'&');
        }
        text.extend(name.bytes());
        text.push(b'=');
        if rng.in_thousand(100) {
            text.extend(value);
            continue;
        }
        text.extend(escape(value).bytes());
    }
    text
}

pub(super) fn escape(value: &[u8]) -> String {
    percent_encoding::percent_encode(value, percent_encoding::NON_ALPHANUMERIC).to_string()
}

pub(super) fn multipart(fields: &[Field]) -> Vec<u8> {
    let mut body = Vec::new();
    for (name, value) in fields {
        let head = format!("--cut\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n");
        body.extend(head.bytes());
        body.extend(value);
        body.extend(b"\r\n");
    }
    body.extend(b"--cut--\r\n");
    body
}

pub(super) fn add_headers(request: &mut Vec<u8>, rng: &mut Rng) {
    let count = if rng.in_thousand(20) {
        rng.between(90, 300)
    } else {
        rng.below(3)
    };
    for _ in 0..count {
        let header = rng.pick(&HEADERS).expect("there are some");
        request.extend(format!("{header}\r\n").bytes());
    }
    if rng.in_thousand(20) {
        let value = "a".repeat(usize::try_from(rng.between(1_000, 40_000)).expect("small"));
        request.extend(format!("X-Long: {value}\r\n").bytes());
    }
}

/// Adds the body and its length, as a number or in chunks. The length may be wrong.
pub(super) fn add_body(request: &mut Vec<u8>, body: &[u8], rng: &mut Rng) {
    let kind = rng.below(10);
    if kind > 1 {
        let length = body.len().to_string();
        let lie = (kind == 2).then(|| rng.pick(&LENGTHS)).flatten();
        let length = lie.copied().unwrap_or(&length);
        request.extend(format!("Content-Length: {length}\r\n\r\n").bytes());
        request.extend(body);
        return;
    }
    request.extend(b"Transfer-Encoding: chunked\r\n\r\n");
    for piece in body.chunks(body.len() / 5 + 1) {
        let lie = rng.in_thousand(100).then(|| rng.pick(&CHUNKS)).flatten();
        let length = lie.map_or_else(|| format!("{:x}", piece.len()), |lie| (*lie).to_owned());
        request.extend(format!("{length}\r\n").bytes());
        request.extend(piece);
        request.extend(b"\r\n");
    }
    request.extend(b"0\r\n\r\n");
}

/// Returns the beginning of an HTTP/2 connection and frames of all kinds.
fn http2(rng: &mut Rng) -> Vec<u8> {
    /// `GET /` with the authority `x`, as compressed headers.
    const GET: &[u8] = &[0x82, 0x84, 0x86, 0x41, 0x01, b'x'];
    let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    // Settings: none.
    bytes.extend([0_u8, 0, 0, 4, 0, 0, 0, 0, 0]);
    for _ in 0..rng.between(1, 8) {
        let (kind, payload) = if rng.in_thousand(500) {
            (1, GET.to_vec())
        } else {
            (rng.below(12), noise(64, rng))
        };
        let length = if rng.in_thousand(50) {
            end(rng)
        } else {
            payload.len() as u64
        };
        bytes.extend(&length.to_be_bytes()[5..]);
        bytes.push(kind.to_le_bytes()[0]);
        // These flags end the headers and the stream.
        bytes.push(if kind == 1 { 5 } else { noise(1, rng)[0] });
        let stream = rng.below(8);
        bytes.extend(&stream.to_be_bytes()[4..]);
        bytes.extend(payload);
    }
    bytes
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn world() -> World {
        World {
            tokens: vec!["yin1.7.secret".to_owned()],
            users: vec![1, 2],
            video: 1025,
            media: "/media/video/1025-abc.mp4".to_owned(),
        }
    }

    #[test]
    fn every_endpoint_of_the_contract_is_requested() {
        let routes = concat!(env!("CARGO_MANIFEST_DIR"), "/../api/src/douyin.rs");
        let routes = std::fs::read_to_string(routes).expect("the router can be read");
        let endpoints: BTreeSet<&str> = (routes.split("#[cfg(test)]").next())
            .expect("the router has text")
            .split('"')
            .filter(|text| text.starts_with("/douyin/"))
            .collect();
        assert!(endpoints.len() >= 16, "the router was not understood");
        for endpoint in endpoints {
            let is_it = |route: &Route| route.path.trim_end_matches('/') == endpoint;
            assert!(ROUTES.iter().any(is_it), "{endpoint} is never asked");
        }
    }

    #[test]
    fn the_same_seed_sends_the_same_and_much_of_it_is_whole() {
        let sent = |seed| request(&world(), &mut Rng::for_purpose(seed, "requests"));
        let is_whole = |bytes: &Vec<u8>| {
            let text = String::from_utf8_lossy(bytes);
            text.contains(" HTTP/1.1\r\n") && text.contains("\r\n\r\n")
        };
        let whole = (0..1_000).map(sent).filter(is_whole).count();
        assert!((500..990).contains(&whole), "{whole} of 1,000 are whole");
        assert!((0..100).all(|seed| sent(seed) == sent(seed)));
    }
}
