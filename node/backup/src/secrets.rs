//! The secrets of a state that may lack later writes, and so their replacement after a theft.
use anyhow::Result;
use model::cluster::secrets::{self, SigningSecret};
use model::engine::key::{self, Key as _};
use model::engine::overlay::Changes;
use model::engine::record::Record as _;
use model::engine::view::View;
use model::federation::site;
use model::moderation::outbox::{self, Hook};
use storage::state::StateStore;
use yin_data::random;

/// Gives a state that no node uses yet a new signing secret, without a grace period for earlier ones. Blocks.
pub(crate) fn replace_signing_secret(state: &dyn StateStore) -> Result<()> {
    let read = state.read()?;
    let mut rotation = secrets::rotation(&read.view)?;
    rotation.signing = Some(SigningSecret(random::bytes()));
    rotation.replaced = None;
    let change = (key::RotatedKeys {}.encode(), Some(rotation.encode()));
    state.commit(Changes::from([change]), read.marker)?;
    Ok(())
}

/// Returns lines that say which secrets are new, and which only the operator can replace, because others must learn
/// the new ones.
pub(crate) fn describe(view: &impl View) -> Result<Vec<String>> {
    let mut lines = vec![
        "New: the signing secret. Earlier signed URLs and receipts of reports do not work."
            .to_owned(),
    ];
    let mut kept = vec!["the secrets of authenticator apps"];
    kept.extend(site::stored(view)?.map(|_| "the federation key"));
    lines.push(format!(
        "Kept: {}. If a disk or a backup was ever stolen, run `yin rotate-keys` after the start, even if you did before.",
        kept.join(" and ")
    ));
    for hook in Hook::ALL {
        if outbox::webhook(view, hook)?.target.is_some() {
            lines.push(format!(
                "Kept: the secret of a webhook. If it was stolen or replaced, run `yin webhook set {} URL --new-secret`.",
                hook.name()
            ));
        }
    }
    Ok(lines)
}
