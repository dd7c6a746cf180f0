//! Creates a new cluster's CA and the identity of its first node, for `yin init`.
use std::path::Path;
use std::time::SystemTime;

use anyhow::{Context, Result, bail};
use transport::identity::{Authority, CertificateRequest, SealKey};
use transport::network::PeerId;
use transport::token::PlainJoinToken;
use yin_data::directory::{Base64, DataDirectory, PendingBootstrap, StoredIdentity};
use yin_data::random;
use yin_data::random::new_cluster_id;

/// The first node's id. The log counts the later ones.
pub(crate) const FIRST_NODE: u64 = 1;

/// Writes the identity to an empty data directory. Returns the cluster id and a join token.
pub(crate) fn create_cluster(
    data: &Path,
    zone: &str,
    token_uses: u32,
    token_ttl_hours: u32,
) -> Result<(String, PlainJoinToken)> {
    let directory = DataDirectory::lock(data)?;
    if directory.identity()?.is_some() {
        bail!(
            "{} already belongs to a node: start it with `yin serve --data {}`, or choose an empty directory",
            data.display(),
            data.display()
        );
    }
    directory.check_unused()?;
    let cluster_id = new_cluster_id();
    let authority = Authority::generate(&cluster_id).context("generating the cluster's CA")?;
    let seal_key = SealKey::generate();
    let node = CertificateRequest::generate().context("generating the node's key")?;
    let certificate = authority
        .renew(&node.csr, PeerId(FIRST_NODE), 0, SystemTime::now())
        .context("signing the first node's certificate")?;
    let token = PlainJoinToken::generate(&authority.certificate());

    directory.save_seal_key(&seal_key)?;
    directory.save_pending_bootstrap(&PendingBootstrap {
        request: Base64(random::bytes::<16>().to_vec()),
        epoch: 1,
        position_key: Base64(random::bytes::<32>().to_vec()),
        sealed_ca_key: Base64(authority.seal(&seal_key)),
        token_hash: Base64(token.hash().to_vec()),
        token_uses,
        token_ttl_hours,
    })?;
    // Written last, because with this file the directory belongs to a node.
    directory.save_identity(&StoredIdentity {
        cluster_id: cluster_id.clone(),
        node: FIRST_NODE,
        incarnation: Base64(random::bytes::<16>().to_vec()),
        zone: zone.to_owned(),
        ca_certificate: Base64(authority.certificate()),
        certificate: Base64(certificate),
        key: Base64(node.key),
        is_established: false,
        peers: Vec::new(),
        level: 0,
        generation: 0,
    })?;
    Ok((cluster_id, token))
}
