//! `yin init`: makes a new cluster's CA and its first node, before anything runs.
use std::time::SystemTime;

use anyhow::{Context, Result, bail};
use transport::identity::{Authority, CertificateRequest, SealKey};
use transport::network::PeerId;
use transport::token::PlainJoinToken;

use crate::config::cli::InitArgs;
use crate::data::directory::{Base64, DataDirectory, PendingBootstrap, StoredIdentity};
use crate::random;

/// The first node's id. The log counts the later ones.
pub(crate) const FIRST_NODE: u64 = 1;

/// Writes the identity to an empty data directory and prints a join token.
///
/// # Errors
/// When the directory is not empty or cannot be written.
pub(crate) fn run(flags: &InitArgs) -> Result<()> {
    let directory = DataDirectory::lock(&flags.data)?;
    if directory.identity()?.is_some() {
        bail!(
            "{} belongs to a node already: start it with `yin serve --data {}`, or choose an empty \
             directory",
            flags.data.display(),
            flags.data.display()
        );
    }
    let cluster_id = new_cluster_id();
    let authority = Authority::generate(&cluster_id).context("making the cluster's CA")?;
    let seal_key = SealKey::generate();
    let node = CertificateRequest::generate().context("making the node's key")?;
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
        token_uses: flags.uses,
        token_ttl_hours: flags.ttl_hours,
    })?;
    // Written last, because with this file the directory belongs to a node.
    directory.save_identity(&StoredIdentity {
        cluster_id: cluster_id.clone(),
        node: FIRST_NODE,
        incarnation: Base64(random::bytes::<16>().to_vec()),
        zone: flags.zone.clone(),
        ca_certificate: Base64(authority.certificate()),
        certificate: Base64(certificate),
        key: Base64(node.key),
        is_established: false,
        peers: Vec::new(),
        level: 0,
        generation: 0,
    })?;
    // Only the token goes to standard output, so that a script can read it.
    eprintln!(
        "cluster {cluster_id} is prepared in {}.\nStart its first node:  yin serve --data {}\n\
         Add further nodes:     yin serve --data DIR --join HOST:PORT --token TOKEN\n\
         The join token (nodes that it admits: {}; hours until it ends, from the first start: {}):",
        flags.data.display(),
        flags.data.display(),
        flags.uses,
        flags.ttl_hours
    );
    println!("{token}");
    Ok(())
}

/// Returns a random id: 32 hexadecimal digits.
pub(crate) fn new_cluster_id() -> String {
    let bytes = random::bytes::<16>();
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
