//! Rebuilds a release when an embedded folder gets a new file. rustc only tracks the files that are already embedded.
fn main() {
    // Development builds read the app from disk.
    let is_embedded = std::env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let watched: &[&str] = if is_embedded {
        &["web", "mail"]
    } else {
        &["build.rs"]
    };
    for path in watched {
        println!("cargo::rerun-if-changed={path}");
    }
}
