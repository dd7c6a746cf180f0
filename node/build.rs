//! Determines the commit that `yin --version` prints: `YIN_COMMIT` if set, else git's `HEAD`, else "unknown".
//!
//! No package depends on this one, so a new commit rebuilds only the binary.
use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-env-changed=YIN_COMMIT");
    let given = std::env::var("YIN_COMMIT").ok();
    let commit = given.filter(|it| !it.is_empty()).or_else(head);
    let commit = commit.as_deref().unwrap_or("unknown");
    println!("cargo::rustc-env=YIN_BUILD_COMMIT={commit:.12}");
}

fn head() -> Option<String> {
    // A source archive may have been unpacked inside an unrelated repository.
    if !Path::new("../.git").exists() {
        return None;
    }
    let branch = git(&["symbolic-ref", "--quiet", "HEAD"]);
    // The reflog also changes when the branch has no file of its own, as after `git gc`.
    for name in ["HEAD", "logs/HEAD"].into_iter().chain(branch.as_deref()) {
        let path = git(&["rev-parse", "--git-path", name])?;
        // A missing file would make cargo run this script on every build.
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "HEAD"])
}

/// Returns git's output, or `None` if git is missing or fails.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
