#!/usr/bin/env bash
# rustc 1.95.0 (LLVM 22.1.2) compiles a safe recursive function wrongly if it takes the `max` of its own result and a
# constant. From opt-level 2 on, it marks the function as one that never returns less than that constant, though the
# cases without recursion do. Callers then drop their checks for smaller values.
#
# Expected: "0 is zero" at each opt-level. Seen: "0 is not zero" at 2 and 3.
# Why it matters: "the version that a nested command needs" is such a function. Builds for tests were right, and the
# release took each new cluster for one at a higher feature level.
#
# Seen on 2026-12-25 on x86-64. Needs rustup, which installs this compiler if it is missing.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
cat >main.rs <<'RUST'
use std::hint::black_box;

pub enum Step { A, B, C, D, E(Vec<u8>), Wrapped(Box<Step>) }

#[inline(never)]
pub fn needs(step: &Step) -> u32 {
    match step {
        Step::A | Step::E(_) => 0,
        Step::B => 1,
        Step::C => 2,
        Step::D => 5,
        Step::Wrapped(inner) => needs(inner).max(3),
    }
}

fn main() {
    let needed = needs(&black_box(Step::A));
    let verdict = if needed == 0 { "is zero" } else { "is not zero" };
    println!("{} {verdict}", black_box(needed));
}
RUST
seen=$(for level in 0 1 2 3; do
    rustup run --install 1.95.0 rustc --edition 2024 -C "opt-level=$level" main.rs
    echo "$level: $(./main)"
done)
echo "$seen"
[ "$seen" = "0: 0 is zero
1: 0 is zero
2: 0 is not zero
3: 0 is not zero" ]
