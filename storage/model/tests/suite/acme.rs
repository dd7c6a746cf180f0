//! Samples for the ACME state.
use model::cluster::acme::{AcmeState, UpdateAcme};
use model::engine::command::Operation;

pub(crate) fn record(revision: u64) -> AcmeState {
    AcmeState {
        revision,
        thumbprint: "t".to_owned(),
        chain: "c".to_owned(),
        failure: Some("f".to_owned()),
        sealed: vec![7],
    }
}

pub(crate) fn update(revision: u64) -> Operation {
    let state = record(revision);
    UpdateAcme { state }.into()
}
