//! Profiles of a live node: they contain function names, need their own token, and run one at a time.
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use harness::client::Client;
use harness::ports::free_address;
use harness::process::{path, words};
use harness::tier;
use harness::wait::TIMEOUT;
use reqwest::Method;
use tests::cluster::Cluster;

/// Where passwords are hashed, which takes most of the time of a registration.
const BUSY: &str = "api::service::account::password";

/// Requests a profile and returns the status and the file.
async fn get(client: &Client, profile: &str, token: &str) -> (u16, Vec<u8>) {
    let request = client.raw(Method::GET, &format!("/debug/pprof/{profile}"));
    let request = request.bearer_auth(token).timeout(TIMEOUT);
    let response = request.send().await.expect("responded");
    let status = response.status().as_u16();
    (status, response.bytes().await.expect("a body").into())
}

fn assert_rejected(response: &(u16, Vec<u8>), status: u16, reason: &str) {
    let text = String::from_utf8_lossy(&response.1);
    assert!(
        response.0 == status && text.contains(reason),
        "{}: {text}",
        response.0
    );
}

/// Returns the names in a profile. They are not encoded.
fn unpacked(file: &[u8]) -> String {
    let mut gzip = Command::new("gzip");
    gzip.arg("-dc").stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut gzip = gzip.spawn().expect("gzip is installed");
    let mut input = gzip.stdin.take().expect("a pipe");
    let output = std::thread::scope(|scope| {
        scope.spawn(move || input.write_all(file).expect("written"));
        gzip.wait_with_output().expect("it ended")
    });
    assert!(output.status.success(), "it is not in gzip's format");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Long runs also check a profile with Go's own tool, whose table must have this word.
fn read_by_go(folder: &Path, profile: &[u8], word: &str) {
    if !tier::is_long() || tier::lacks(&["go"]) {
        return;
    }
    let file = folder.join("profile.pb.gz");
    std::fs::write(&file, profile).expect("written");
    let mut go = Command::new("go");
    go.args(["tool", "pprof", "-top", "-cum", path(&file)]);
    let output = go.output().expect("Go is installed");
    let text = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success() && text.contains(word),
        "{text}{errors}"
    );
}

#[tokio::test]
async fn slow_a_profile_names_the_busy_functions_for_clients_with_its_token() {
    let address = free_address().expect("a free port").to_string();
    let cluster = Cluster::start_with(1, |_, node| {
        node.extra = words(&["--pprof-listen", &address]);
        node.environment = vec![("MALLOC_CONF".to_owned(), "prof:true".to_owned())];
    })
    .await;
    let node = &cluster.nodes[0];
    let client = node.client();
    let pprof = client.at(&format!("http://{address}"));
    let token = std::fs::read_to_string(node.data.join("pprof.token")).expect("a token");
    let token = token.trim();
    for wrong in ["", &token[1..]] {
        let rejected = get(&pprof, "profile?seconds=1", wrong).await;
        assert_rejected(&rejected, 401, "pprof token");
    }
    let too_long = get(&pprof, "profile?seconds=61", token).await;
    assert_rejected(&too_long, 400, "1 to 60");

    let load = async {
        for n in 0..u32::MAX {
            client.register(&format!("anna{n}")).await;
        }
    };
    let profiles = async {
        tokio::join!(
            get(&pprof, "profile?seconds=2", token),
            get(&pprof, "profile?seconds=2", token),
        )
    };
    let (one, other) = tokio::select! {
        both = profiles => both,
        () = load => unreachable!("it goes on for ever"),
    };
    let (made, rejected) = if one.0 == 200 {
        (one, other)
    } else {
        (other, one)
    };
    assert_rejected(&rejected, 409, "another profile");
    assert_eq!(made.0, 200, "{}", String::from_utf8_lossy(&made.1));
    let names = unpacked(&made.1);
    // On a busy machine, a short profile may lack a sample of any particular function.
    let has_others = !tier::is_long() && names.contains("tokio::");
    assert!(names.contains(BUSY) || has_others, "{names}");
    let folder = cluster.dir.path();
    read_by_go(folder, &made.1, BUSY);

    let (status, waits) = get(&pprof, "block", token).await;
    read_by_go(folder, &waits, "yin_log_sync_seconds");
    let waits = unpacked(&waits);
    assert!(
        status == 200 && waits.contains("yin_log_sync_seconds"),
        "{waits}"
    );
    // Only releases have jemalloc, which counts the memory.
    let (status, heap) = get(&pprof, "heap", token).await;
    if status == 200 {
        read_by_go(folder, &heap, "inuse_space");
        let names = unpacked(&heap);
        assert!(
            names.contains("inuse_space") && names.contains("tokio"),
            "{names}"
        );
    } else {
        assert_rejected(&(status, heap), 501, "`make release`");
    }
}
