//! Rebuilds a release when a file is added to the web app. rustc only tracks the files that are already embedded.
fn main() {
    // Development builds read the app from disk.
    let is_embedded = std::env::var("PROFILE").is_ok_and(|profile| profile == "release");
    println!(
        "cargo::rerun-if-changed={}",
        if is_embedded { "web" } else { "build.rs" }
    );
}
