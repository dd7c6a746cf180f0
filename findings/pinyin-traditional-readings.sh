#!/usr/bin/env bash
# The crate pinyin 0.11.0 reads some everyday words differently in traditional and in simplified characters.
#
# `to_pinyin` returns a character's first reading. For these traditional forms, that is an obsolete one:
#   鲫鱼 ji yu      鯽魚 zei yu      (crucian carp)
#   隔阂 ge he      隔閡 ge ai       (estrangement)
#   缜密 zhen mi    縝密 chen mi     (meticulous)
#   龇牙 zi ya      齜牙 chai ya     (to bare one's teeth)
# Why it matters: a pinyin search or sort order treats two spellings of one word differently. yin folds a name
# to simplified characters first, and then matches all readings.
#
# Seen on 2026-12-27. Needs cargo. Fails if the behaviour changes.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
cargo init --quiet --vcs none --name readings
echo 'pinyin = { version = "=0.11.0", default-features = false, features = ["plain"] }' >>Cargo.toml
cat >src/main.rs <<'RUST'
use pinyin::ToPinyin;

fn main() {
    for word in std::env::args().skip(1) {
        let syllables: Vec<_> = word.as_str().to_pinyin().flatten().map(|it| it.plain()).collect();
        println!("{word} {}", syllables.join(" "));
    }
}
RUST

seen=$(CARGO_TARGET_DIR=target cargo run --quiet -- 鲫鱼 鯽魚 隔阂 隔閡 缜密 縝密 龇牙 齜牙 | paste -d ' ' - -)
echo "$seen"
[ "$seen" = "鲫鱼 ji yu 鯽魚 zei yu
隔阂 ge he 隔閡 ge ai
缜密 zhen mi 縝密 chen mi
龇牙 zi ya 齜牙 chai ya" ]
