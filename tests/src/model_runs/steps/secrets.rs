//! Chooses commands about key rotation and export links.
use harness::rng::Rng;
use model::account::CodeHash;
use model::account::export_link::CreateExportLink;
use model::cluster::secrets::{
    MarkExposedTotp, NodeKey, RecordNodeKey, RequestRotation, RotateKeys, SigningSecret,
};
use model::engine::command::Operation;
use model::id::NodeId;

use super::Oracle;

#[rustfmt::skip]
pub(super) fn operation(rng: &mut Rng, oracle: &Oracle) -> Operation {
    let rotation = oracle.requested_rotations().saturating_sub(rng.below(2));
    let bytes = [1; 32];
    match rng.below(5) {
        0 => RequestRotation {}.into(),
        1 => RotateKeys { rotation, signing: SigningSecret(bytes), issuer: bytes, sealed_ca_key: Vec::new() }.into(),
        2 => MarkExposedTotp {}.into(),
        3 => RecordNodeKey { node: NodeId(1 + rng.below(2)), key: NodeKey { digest: bytes, rotation } }.into(),
        _ => CreateExportLink { hash: CodeHash(bytes) }.into(),
    }
}
