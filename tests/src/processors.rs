//! Pins a node to one CPU, and the test and the bucket to the others, so that clients do not take CPU time
//! from the node that they measure.
use harness::process::words;

use crate::cluster::Cluster;
use crate::process::run_program;

const NODES_PROCESSOR: &str = "0";

/// A cluster of one node on a processor of its own. When it is dropped, the test may use all processors again.
pub struct PinnedNode {
    pub cluster: Cluster,
    /// As `taskset` writes them, for example `0-3`.
    all_processors: String,
}

impl PinnedNode {
    /// Starts the binary that `YIN_RELEASE` names, with more `lines` in its configuration. A development
    /// build would not give meaningful timings.
    ///
    /// # Panics
    /// If `YIN_RELEASE` is not set, or the machine has only one CPU or no `taskset`.
    pub async fn start(lines: &str) -> Self {
        let release = std::env::var_os("YIN_RELEASE");
        let release = release.expect("set YIN_RELEASE to the path that `make release` prints");
        let pinned = words(&["taskset", "--cpu-list", NODES_PROCESSOR]);
        let place = |dir: &std::path::Path, _| dir.join("n1");
        let cluster = Cluster::start_as(1, lines, place, |_, node| {
            node.under = pinned.clone();
            node.program = Some(release.clone().into());
        });
        let cluster = cluster.await;
        // Counted after the start: until then, another test may have pinned this process.
        let count = std::thread::available_parallelism().expect("a number");
        assert!(count.get() > 1, "this test needs two CPUs");
        let last = count.get() - 1;
        let bucket = cluster.s3.process.as_ref().expect("it runs").pid();
        for process in [std::process::id(), bucket] {
            pin(process, &format!("1-{last}"));
        }
        Self {
            cluster,
            all_processors: format!("0-{last}"),
        }
    }
}

impl Drop for PinnedNode {
    fn drop(&mut self) {
        pin(std::process::id(), &self.all_processors);
    }
}

/// Lets all threads of a process run on these processors only.
fn pin(process: u32, processors: &str) {
    let arguments = words(&["--all-tasks", "--cpu-list", "--pid", processors]);
    let arguments = [arguments, vec![process.to_string()]].concat();
    let (status, _, errors) = run_program("taskset".as_ref(), &arguments);
    assert!(status.success(), "taskset: {errors}");
}
