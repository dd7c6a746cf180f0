//! Black-box tests of the built binary: several nodes, real faults, the public API.
// Shared with the tests of `media`, which may not depend on this package.
#[path = "../../../api/media/tests/media/browser.rs"]
mod browser;
mod load;

mod abuse {
    pub(crate) mod connection_cost;
    pub(crate) mod connections;
    pub(crate) mod floods;
    pub(crate) mod fuzz;
    pub(crate) mod hostile;
    pub(crate) mod memory;
}

mod cluster {
    pub(crate) mod clocks;
    pub(crate) mod credentials;
    mod extra_voters;
    pub(crate) mod failover;
    pub(crate) mod growth;
    pub(crate) mod preconditions;
    pub(crate) mod readiness;
    pub(crate) mod replacement;
    pub(crate) mod stale_copies;
    #[cfg(test)]
    mod theft;
    pub(crate) mod upgrade;
    pub(crate) mod zones;
}

mod durability {
    pub(crate) mod backup_histories;
    pub(crate) mod backup_rate;
    pub(crate) mod backups;
    pub(crate) mod bit_flips;
    pub(crate) mod corruption;
    pub(crate) mod one_disk;
    pub(crate) mod revocations;
    pub(crate) mod verify;
}

mod http {
    pub(crate) mod accounts;
    pub(crate) mod acme;
    pub(crate) mod breakers;
    pub(crate) mod clients;
    pub(crate) mod contract;
    pub(crate) mod edge;
    pub(crate) mod https;
    pub(crate) mod idempotency;
    pub(crate) mod logins;
    pub(crate) mod sessions;
}

mod operations {
    pub(crate) mod admin;
    pub(crate) mod admin_area;
    pub(crate) mod alerts;
    pub(crate) mod bench;
    pub(crate) mod collectors;
    pub(crate) mod config;
    pub(crate) mod goyin;
    pub(crate) mod jobs;
    pub(crate) mod logs;
    pub(crate) mod machine;
    pub(crate) mod monitoring;
    pub(crate) mod page;
    pub(crate) mod pprof;
    pub(crate) mod settings_input;
    pub(crate) mod traces;
    pub(crate) mod traffic;
    pub(crate) mod unscraped;
    pub(crate) mod up;
}

mod social {
    pub(crate) mod app;
    pub(crate) mod community;
    pub(crate) mod deletion;
    pub(crate) mod discovery;
    pub(crate) mod erasure;
    pub(crate) mod federation;
    pub(crate) mod members;
    pub(crate) mod moderation;
    pub(crate) mod push;
}

#[cfg(test)]
mod unattended;

mod video {
    pub(crate) mod backlog;
    pub(crate) mod bucket;
    pub(crate) mod captions;
    pub(crate) mod hls;
    pub(crate) mod media_cache;
    pub(crate) mod originals;
    pub(crate) mod playback;
    pub(crate) mod publish;
    pub(crate) mod remixes;
    pub(crate) mod renditions;
    pub(crate) mod schedule;
    pub(crate) mod shared_bucket;
    pub(crate) mod stores;
    pub(crate) mod wrong_bucket;
}
