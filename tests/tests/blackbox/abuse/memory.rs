//! Small requests that are large once they are parsed stay within the smallest common memory budget.
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::time::Duration;

use flate2::write::ZlibEncoder;
use flate2::{Compression, Crc};
use futures_util::future::join_all;
use harness::client::{Client, Login};
use reqwest::{Method, RequestBuilder};
use tests::cluster::Cluster;

const BUDGET_MIB: u64 = 256;
const BODY_BYTES_MAX: usize = 1 << 20;
const TOO_LARGE: &str = "too many pixels";
const OVERLOADED: &str = "overloaded";
/// How often a request is sent while a busy node rejects it.
const ATTEMPTS: usize = 10;

/// Starts one node, and returns its process id.
async fn start() -> (Cluster, u32) {
    let cluster = Cluster::start_with(1, |_, node| {
        node.extra = vec![format!("--memory-bytes={}", BUDGET_MIB << 20)];
    })
    .await;
    let pid = cluster.nodes[0].process.as_ref().expect("it runs").pid();
    (cluster, pid)
}

/// Returns the most memory that a process has used, without its program. `None` if it has ended.
fn peak_mib(pid: &str) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let kib = |name| {
        let line = status.lines().find_map(|it| it.strip_prefix(name))?;
        line.split_whitespace().next()?.parse::<u64>().ok()
    };
    Some(kib("VmHWM:")?.saturating_sub(kib("RssFile:")?) >> 10)
}

/// Returns the sum of the peaks of a node's running decoders.
fn decoders_mib(node: u32) -> u64 {
    let threads = std::fs::read_dir(format!("/proc/{node}/task")).expect("the node runs");
    let lists = threads.flatten().map(|it| it.path().join("children"));
    let children = Vec::from_iter(lists.flat_map(std::fs::read_to_string)).join(" ");
    // Until a child has started its program, it shares the node's memory.
    let is_decoder = |pid: &&str| {
        let command = std::fs::read_to_string(format!("/proc/{pid}/cmdline"));
        command.is_ok_and(|it| it.contains("internal\0cover"))
    };
    let decoders = children.split_whitespace().filter(is_decoder);
    decoders.filter_map(peak_mib).sum()
}

/// Sends all requests at once, and asserts the budget. Returns their responses, and the peak of the decoders.
async fn send_within_budget(
    node: u32,
    what: &str,
    requests: Vec<RequestBuilder>,
) -> (Vec<String>, u64) {
    let mut responses = std::pin::pin!(join_all(requests.into_iter().map(send)));
    let mut ticks = tokio::time::interval(Duration::from_millis(5));
    let mut decoders = 0;
    let responses = loop {
        tokio::select! {
            responses = &mut responses => break responses,
            _ = ticks.tick() => decoders = decoders.max(decoders_mib(node)),
        }
    };
    let own = peak_mib(&node.to_string()).expect("the node runs");
    let peaks = format!("{what}: {own} MiB in the node, and {decoders} MiB in its decoders");
    println!("{peaks}");
    assert!(own + decoders <= BUDGET_MIB, "{peaks}");
    (responses, decoders)
}

async fn send(request: RequestBuilder) -> String {
    let response = request.send().await.expect("a response");
    let status = response.status().as_u16();
    format!("{status} {}", response.text().await.expect("a body"))
}

/// Returns a body of the largest size.
fn padded(start: &str, unit: &str, end: &str) -> String {
    let count = (BODY_BYTES_MAX - start.len() - end.len()) / unit.len();
    format!("{start}{}{end}", unit.repeat(count))
}

/// Sends a request twenty times at once, each from its own address, because one gets only half of the memory for
/// bodies. Those for which the node lacks the memory or the time are sent again, until it has parsed twenty.
async fn send_twenty(
    cluster: &Cluster,
    node: u32,
    expected: &str,
    request: impl Fn(&Client) -> RequestBuilder,
) {
    let mut left = 20;
    for _ in 0..ATTEMPTS {
        let requests = (1..=20).take(left).map(|number| {
            let address = Ipv4Addr::new(127, 0, 0, number).into();
            request(&Client::at_address(cluster.nodes[0].url(), Some(address)))
        });
        let (responses, _) = send_within_budget(node, expected, requests.collect()).await;
        for response in responses.iter().filter(|it| !it.contains(OVERLOADED)) {
            assert!(response.contains(expected), "{response}");
            left -= 1;
        }
        if left == 0 {
            return;
        }
    }
    panic!("{left} requests were never parsed");
}

/// Sends an image `count` times at once, until all are accepted while a decoder is measured. Returns false if it is too
/// large.
async fn is_accepted(
    node: u32,
    what: &str,
    count: usize,
    put: impl Fn() -> RequestBuilder,
) -> bool {
    let mut left = count;
    let mut is_measured = false;
    for _ in 0..ATTEMPTS {
        let requests = (0..left.max(1)).map(|_| put()).collect();
        let (responses, decoders) = send_within_budget(node, what, requests).await;
        is_measured |= decoders > 0;
        for response in responses.iter().filter(|it| !it.contains(OVERLOADED)) {
            if response.contains(TOO_LARGE) {
                return false;
            }
            assert!(response.starts_with("200"), "{what}: {response}");
            left = left.saturating_sub(1);
        }
        if left == 0 && is_measured {
            return true;
        }
    }
    panic!("{what}: {left} were never decoded, or no decoder was measured");
}

/// Returns whether the header of an image is rejected for its size.
async fn is_too_large(put: impl Fn() -> RequestBuilder) -> bool {
    for _ in 0..ATTEMPTS {
        let response = send(put()).await;
        if !response.contains(OVERLOADED) {
            assert!(response.starts_with("400"), "{response}");
            return response.contains(TOO_LARGE);
        }
    }
    panic!("the node stays overloaded");
}

#[tokio::test]
async fn slow_twenty_of_the_largest_logins_fit_into_a_small_budget() {
    let (cluster, pid) = start().await;
    for (unit, expected) in [("&a", "more than 200 fields"), ("a", "password is longer")] {
        let form = padded("username=ann&password=secret", unit, "");
        let login = |client: &Client| {
            let request = client.raw(Method::POST, "/douyin/user/login/");
            let request = request.header("content-type", "application/x-www-form-urlencoded");
            request.body(form.clone())
        };
        send_twenty(&cluster, pid, expected, login).await;
    }
}

#[tokio::test]
async fn slow_twenty_of_the_largest_lists_and_caption_files_fit_into_a_small_budget() {
    let (cluster, pid) = start().await;
    let Login { token, .. } = cluster.nodes[0].client().register("ann").await;
    let words = padded(r#"{"muted_words":["#, r#""a","#, r#""a"]}"#);
    let cues = padded("", "0:01,000 --> 0:02,000\na\n", "");
    for (method, path, body, expected) in [
        (
            Method::PATCH,
            "/v1/me/feed-preferences",
            words,
            "more than 10000 values",
        ),
        (
            Method::PUT,
            "/v1/videos/1/captions/en",
            cues,
            "no such video",
        ),
    ] {
        let write = |client: &Client| {
            let request = client.raw(method.clone(), path).bearer_auth(&token);
            request.body(body.clone())
        };
        send_twenty(&cluster, pid, expected, write).await;
    }
}

#[tokio::test]
async fn slow_photos_and_the_largest_avatars_fit_into_a_small_budget() {
    let (cluster, pid) = start().await;
    let client = cluster.nodes[0].client();
    let Login { token, .. } = client.register("ann").await;
    let put = |image: Vec<u8>| {
        let request = client.raw(Method::PUT, "/v1/me/avatar");
        request.bearer_auth(&token).body(image)
    };
    // The header decides, so a file without pixels is either too large or corrupt.
    let mut side = 0;
    for step in (6..15).rev().map(|bit| 1 << bit) {
        if !is_too_large(|| put(png(side + step, 0))).await {
            side += step;
        }
    }
    // The limit follows the free memory, so it may have fallen meanwhile.
    let mut fits = false;
    for percent in [98, 95, 90, 80] {
        let side = side * percent / 100;
        let image = png(side, side);
        fits = is_accepted(pid, "the largest PNG", 2, || put(image.clone())).await;
        if fits {
            break;
        }
    }
    assert!(fits, "no PNG of nearly {side} pixels was accepted");
    for (what, image) in [
        ("12 megapixels", jpeg(4_032, 3_024, BASELINE)),
        (
            "12 megapixels, progressive",
            jpeg(4_032, 3_024, PROGRESSIVE),
        ),
        ("50 megapixels", jpeg(8_160, 6_144, BASELINE)),
    ] {
        assert!(
            is_accepted(pid, what, 1, || put(image.clone())).await,
            "{what}"
        );
    }
    assert!(is_too_large(|| put(jpeg(8_160, 6_144, PROGRESSIVE))).await);
}

/// Returns a transparent square in RGBA, with the pixels of its first `rows`.
fn png(side: u32, rows: u32) -> Vec<u8> {
    let row = vec![0; 1 + 4 * side as usize];
    let mut pixels = ZlibEncoder::new(Vec::new(), Compression::fast());
    for _ in 0..rows {
        pixels.write_all(&row).expect("written to memory");
    }
    let side = side.to_be_bytes();
    let mut file = b"\x89PNG\r\n\x1a\n".to_vec();
    for (name, body) in [
        (b"IHDR", [&side[..], &side, &[8, 6, 0, 0, 0]].concat()),
        (b"IDAT", pixels.finish().expect("written to memory")),
        (b"IEND", Vec::new()),
    ] {
        let length = u32::try_from(body.len()).expect("a small chunk");
        let mut crc = Crc::new();
        crc.update(name);
        crc.update(&body);
        file.extend(
            [
                &length.to_be_bytes(),
                name,
                &body[..],
                &crc.sum().to_be_bytes(),
            ]
            .concat(),
        );
    }
    file
}

/// The markers of a JPEG's frame.
const BASELINE: u8 = 0xc0;
const PROGRESSIVE: u8 = 0xc2;

/// Returns a grey picture in 4:2:0. Each Huffman table has one code, the bit 0, so the scan consists of zeros.
fn jpeg(width: u16, height: u16, frame: u8) -> Vec<u8> {
    let table = |class: u8| [&[class << 4, 1][..], &[0; 16]].concat();
    let components = [3, 1, 0x22, 0, 2, 0x11, 0, 3, 0x11, 0];
    let size = [height.to_be_bytes(), width.to_be_bytes()].concat();
    let (last_coefficient, block_bits) = if frame == BASELINE { (63, 2) } else { (0, 1) };
    let mut file = vec![0xff, 0xd8];
    for (marker, body) in [
        (0xdb, [&[0][..], &[1; 64]].concat()),
        (frame, [&[8][..], &size, &components].concat()),
        (0xc4, [table(0), table(1)].concat()),
        (0xda, vec![3, 1, 0, 2, 0, 3, 0, 0, last_coefficient, 0]),
    ] {
        let length = u16::try_from(body.len() + 2).expect("a small segment");
        file.extend([&[0xff, marker], &length.to_be_bytes(), &body[..]].concat());
    }
    let blocks = 6 * usize::from(width.div_ceil(16)) * usize::from(height.div_ceil(16));
    file.resize(file.len() + (blocks * block_bits).div_ceil(8), 0);
    file.extend([0xff, 0xd9]);
    file
}
