//! Checks that the RocksDB which `cargo install` compiles has every compression that the product selects. All other
//! builds link a library that has them anyway, so no other test would notice.
use std::collections::BTreeSet;

use crate::assert_none;
use crate::source::{self, words};

/// Returns the compressions in `code` that the workspace's `manifest` does not enable.
fn missing(code: &str, manifest: &str) -> Vec<String> {
    let dependency = manifest.lines().find(|it| it.starts_with("rocksdb = "));
    let dependency = dependency.expect("the workspace depends on RocksDB");
    let uses = code.split("DBCompressionType::").skip(1);
    let used: BTreeSet<&str> = uses.filter_map(|rest| words(rest).next()).collect();
    assert!(!used.is_empty(), "no compression was found");
    let features = used.into_iter().filter_map(|name| match name {
        "None" => None,
        "Lz4hc" => Some("lz4".to_owned()),
        "Bz2" => Some("bzip2".to_owned()),
        _ => Some(name.to_lowercase()),
    });
    features
        .filter(|feature| !dependency.contains(&format!("\"{feature}\"")))
        .map(|feature| format!("Cargo.toml: enable the feature `{feature}` of rocksdb"))
        .collect()
}

#[test]
fn a_missing_compression_is_found() {
    let code = "set(DBCompressionType::Lz4); set(DBCompressionType::None);";
    assert_eq!(
        missing(code, "rocksdb = { features = [\"zstd\"] }").len(),
        1
    );
    assert_none("good", &missing(code, "rocksdb = { features = [\"lz4\"] }"));
}

#[test]
fn it_has_the_compressions_of_the_state() {
    let product = source::files().into_iter().filter(|it| it.is_product());
    let mut code = String::from_iter(product.map(|it| it.text));
    // Stored data may have files that earlier releases compressed.
    code += "DBCompressionType::Lz4 DBCompressionType::Zstd";
    let manifest = source::file("Cargo.toml");
    assert_none("the bundled RocksDB", &missing(&code, &manifest));
}
