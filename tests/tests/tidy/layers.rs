//! The tables for `architecture.rs`: allowed dependencies and libraries.

/// A package, its folder, and the workspace packages that it may use. There are no cycles.
pub(crate) const LAYERS: [(&str, &str, &[&str]); 29] = [
    ("model", "storage/model", &[]),
    ("activitypub", "api/activitypub", &[]),
    ("pixels", "api/media/pixels", &[]),
    ("media", "api/media", &["pixels"]),
    ("dev-s3", "node/dev-s3", &[]),
    ("transport", "raft/transport", &[]),
    ("storage", "storage", &["model"]),
    ("index", "storage/index", &["model"]),
    ("gossip", "gossip", &["transport"]),
    ("raft", "raft", &["model", "storage", "transport"]),
    ("jobs", "raft/jobs", &["model", "raft"]),
    (
        "api-common",
        "api/common",
        &["media", "model", "raft", "storage"],
    ),
    (
        "api-video",
        "api/video",
        &[
            "api-common",
            "index",
            "jobs",
            "media",
            "model",
            "raft",
            "storage",
        ],
    ),
    (
        "api",
        "api",
        &[
            "activitypub",
            "api-common",
            "api-video",
            "index",
            "jobs",
            "media",
            "model",
            "raft",
            "storage",
        ],
    ),
    (
        "yin-data",
        "node/data",
        &[
            "api-common",
            "api-video",
            "jobs",
            "model",
            "raft",
            "storage",
            "transport",
        ],
    ),
    (
        "yin-backup",
        "node/backup",
        &[
            "api-common",
            "api-video",
            "gossip",
            "jobs",
            "model",
            "raft",
            "storage",
            "transport",
            "yin-data",
        ],
    ),
    (
        "yin",
        "node",
        &[
            "api",
            "api-common",
            "api-video",
            "gossip",
            // For its tests only.
            "harness",
            "jobs",
            "load",
            "media",
            "model",
            "raft",
            "dev-s3",
            "storage",
            "transport",
            "yin-backup",
            "yin-data",
        ],
    ),
    (
        "tests",
        "tests",
        &[
            "activitypub",
            "gossip",
            "harness",
            "model",
            "mutants",
            "dev-s3",
            "storage",
            "transport",
        ],
    ),
    // The simulator has its own package, so that cargo optimises it but not the other tests.
    (
        "sim",
        "tests/sim",
        &[
            "activitypub",
            "api",
            "api-common",
            "api-video",
            "checkers",
            "harness",
            "jobs",
            "media",
            "model",
            "raft",
            "storage",
            "transport",
        ],
    ),
    // Apart, because a counting allocator counts for a whole program.
    (
        "ratchet",
        "tests/ratchet",
        &[
            "api",
            "api-common",
            "api-video",
            "media",
            "model",
            "raft",
            "storage",
            "transport",
        ],
    ),
    // Measures the costs of model and state alone; fills states for the bench.
    (
        "micro",
        "tests/bench/micro",
        &["harness", "index", "model", "storage"],
    ),
    // These use only the built binary: its HTTP API and its command line.
    ("demo", "deploy/demo", &["harness"]),
    ("jepsen", "jepsen", &["checkers", "harness", "router"]),
    // Load over the public API, for users and for the bench.
    ("load", "node/load", &[]),
    ("bench", "tests/bench", &["harness", "load", "dev-s3"]),
    // A network between namespaces.
    ("router", "jepsen/router", &[]),
    // What all of them share: processes, requests, waiting, random numbers.
    ("harness", "tests/harness", &[]),
    // The product uses it only in the copy that `make mutants` builds.
    ("mutants", "tests/mutants", &[]),
    // Checks histories, whatever recorded them.
    ("checkers", "jepsen/checkers", &[]),
];

/// What a package's tests may use in addition.
pub(crate) const TEST_DEPENDENCIES: [(&str, &[&str]); 10] = [
    // Seeds.
    ("index", &["harness"]),
    ("api-video", &["harness"]),
    // Seeds, and a transport for a whole node in one process.
    ("api", &["harness", "transport"]),
    // Test tiers and skipped tests.
    ("media", &["harness"]),
    ("model", &["harness"]),
    ("load", &["harness"]),
    ("router", &["harness"]),
    // Random histories.
    ("checkers", &["harness"]),
    // The parsers that are fuzzed without a node, and the replay of old logs.
    (
        "tests",
        &["api-common", "api-video", "index", "media", "raft"],
    ),
    // The only place with both the bucket's client and a server.
    ("dev-s3", &["storage"]),
];

/// Libraries that only some packages may use, so that they can be replaced.
pub(crate) const LIBRARY_USERS: [(&str, &[&str]); 17] = [
    ("argon2", &["api"]),
    (
        "axum",
        &[
            "api",
            "api-common",
            "api-video",
            "bench",
            "jepsen",
            "ratchet",
            "yin",
        ],
    ),
    ("chitchat", &["gossip"]),
    (
        "clap",
        &["bench", "demo", "jepsen", "micro", "ratchet", "sim", "yin"],
    ),
    ("governor", &["api-common"]),
    ("mysql_async", &["bench"]),
    ("object_store", &["storage"]),
    ("openraft", &["raft"]),
    ("quinn", &["transport"]),
    ("rust_h264", &["media"]),
    ("rcgen", &["api", "bench", "tests", "transport", "yin"]),
    ("redis", &["bench"]),
    ("rocksdb", &["storage"]),
    ("rsa", &["activitypub"]),
    ("s3s", &["dev-s3"]),
    ("s3s-fs", &["dev-s3"]),
    ("tokio-rustls", &["api"]),
];
