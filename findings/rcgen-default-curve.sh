#!/usr/bin/env bash
# A patch release of rcgen changes the curve of `KeyPair::generate()`: 0.14.10 makes a P-256 key, and 0.14.12 a P-384
# key. TLS works with both, but code that gives the key to ring as P-256 fails after a plain `cargo update`.
#
# Output seen, with ring 0.17.14:
#   0.14.10: PKCS_ECDSA_P256_SHA256, accepted
#   0.14.12: PKCS_ECDSA_P384_SHA384, WrongAlgorithm
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir src
cat >src/main.rs <<'RUST'
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING as P256, EcdsaKeyPair};

fn main() {
    let key = rcgen::KeyPair::generate().unwrap();
    let random = ring::rand::SystemRandom::new();
    match EcdsaKeyPair::from_pkcs8(&P256, &key.serialize_der(), &random) {
        Ok(_) => println!("{:?}, accepted", key.algorithm()),
        Err(error) => println!("{:?}, {error}", key.algorithm()),
    }
}
RUST

# check VERSION EXPECTED
check() {
    local output
    cat >Cargo.toml <<TOML
[package]
name = "curve"
edition = "2021"

[dependencies]
rcgen = { version = "=$1", default-features = false, features = ["crypto", "ring"] }
ring = "=0.17.14"
TOML
    output=$(cargo run --quiet --target-dir "$work/target")
    echo "$1: $output"
    [ "$output" = "$2" ]
}

check 0.14.10 "PKCS_ECDSA_P256_SHA256, accepted"
check 0.14.12 "PKCS_ECDSA_P384_SHA384, WrongAlgorithm"
