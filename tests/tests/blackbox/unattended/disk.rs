//! A disk error that passes.
use harness::preload;
use harness::process::path;
use harness::wait::{self, TIMEOUT};
use tests::cluster::Cluster;

use super::{until, warnings};
use crate::durability::backups::{messages, send_message};

/// While the file `TEST_FAULT` exists, neither a compaction nor the node's test write can create its file.
const FAILING_DISK: &str = r#"
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>
static int guarded(const char *path, int flags, int mode) {
    int is_table = (flags & O_CREAT) && strstr(path, "/state/db/") && strstr(path, ".sst");
    int is_test = (flags & O_TMPFILE) == O_TMPFILE && strstr(path, "/state");
    if ((is_table || is_test) && access(getenv("TEST_FAULT"), F_OK) == 0) return errno = EDQUOT, -1;
    return syscall(SYS_openat, AT_FDCWD, path, flags, mode);
}
int any(const char *path, int flags, int mode) __asm__("open");
int any(const char *path, int flags, int mode) { return guarded(path, flags, mode); }
int large(const char *path, int flags, int mode) __asm__("open64");
int large(const char *path, int flags, int mode) { return guarded(path, flags, mode); }
"#;

#[tokio::test]
async fn slow_a_failed_compaction_is_reported_by_all_nodes_and_heals_with_the_disk() {
    let dir = tempfile::tempdir().unwrap();
    let library = preload::build(dir.path(), "disk.so", FAILING_DISK).unwrap();
    let fault = dir.path().join("fault");
    let place = |dir: &std::path::Path, n| dir.join(format!("n{n}"));
    let cluster = Cluster::start_as(2, "[raft]\nsnapshot_entries = 10\n", place, |_, node| {
        if node.data.ends_with("n1") {
            let variables = [("LD_PRELOAD", &library), ("TEST_FAULT", &fault)];
            node.environment = variables
                .map(|(name, it)| (name.to_owned(), path(it).to_owned()))
                .into();
        }
    })
    .await;
    let node = &cluster.nodes[0];
    let client = node.client();
    let anna = client.register("anna").await;
    let ben = client.register("ben").await;
    let sent = std::cell::Cell::new(0);
    let write_until = async |what, condition: &dyn Fn() -> bool| {
        let step = || async {
            send_message(&client, &anna, &ben, "hello").await;
            sent.set(sent.get() + 1);
            condition().then_some(())
        };
        wait::until(what, TIMEOUT, step).await;
    };
    std::fs::write(&fault, "").unwrap();
    let is_reported =
        |it| warnings(it).is_some_and(|it| it.contains("node 1 cannot write its state"));
    write_until("the warning", &|| is_reported(node)).await;
    until("the other node's warning", || {
        is_reported(&cluster.nodes[1])
    })
    .await;
    assert!(!node.log().contains("restarting to reopen"));

    std::fs::remove_file(&fault).unwrap();
    until("the end of the warning", || {
        warnings(node).is_some_and(|it| !it.contains("its state"))
    })
    .await;
    node.ready().await;
    let built = node.snapshots_built();
    write_until("further snapshots", &|| node.snapshots_built() > built + 1).await;
    assert_eq!(messages(&client, &anna, &ben).await.len(), sent.get());
    cluster.verify().await;
}
