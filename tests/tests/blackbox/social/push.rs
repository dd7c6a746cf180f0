//! Web Push on three nodes. `make clients` runs the same story, and also decrypts the messages.
#[tokio::test]
async fn slow_an_unread_message_is_pushed_by_the_next_leader() {
    if harness::tier::lacks(&["python3"]) {
        return;
    }
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/push.py");
    let mut python = tokio::process::Command::new("python3");
    python.args(["-B", script, "--without-libraries", "--yin"]);
    let output = python.arg(harness::process::yin()).output().await.unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
}
