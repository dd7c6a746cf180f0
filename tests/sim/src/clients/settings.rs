//! An operator that changes the login lifetime, which each registration reads when it is applied. If two
//! nodes used different values, their states would diverge and violate an invariant. It also rotates the keys.
use std::time::Duration;

use model::cluster::secrets::RequestRotation;
use model::cluster::setting::{self, ChangeSettings, SettingEdit};
use model::engine::command::{Operation, Reply};
use raft::interface::{Consistency, Written};

use super::Client;
use super::stage::proposal;

const LIFETIME: &str = "token.lifetime_days";

impl Client {
    /// Requests a key rotation. The cluster does not count as converged until it has completed one after that.
    pub(super) async fn rotate_keys(&mut self, node: u64) {
        let proposal = proposal(&mut self.rng, RequestRotation {}.into());
        if let Some(Ok(Written {
            reply: Reply::Recorded { .. },
            ..
        })) = self.propose(node, proposal).await
        {
            self.context.watch.count(|coverage| coverage.rotations += 1);
        }
    }

    /// Changes the setting, unless another client changes it meanwhile.
    pub(super) async fn change_settings(&mut self, node: u64) {
        let timeout = Duration::from_millis(self.context.run_config.write_timeout_ms);
        let reading = self.context.endpoints.on(node, move |replica| async move {
            let reading = replica.read(Consistency::Local, timeout).await.ok()?;
            let stored = setting::stored(&reading.view).ok()?;
            Some(stored.get(LIFETIME).map_or(0, |setting| setting.revision))
        });
        // The node may be down.
        let Ok(Some(Some(seen))) = tokio::time::timeout(timeout * 2, reading).await else {
            return;
        };
        let edit = SettingEdit {
            name: LIFETIME.to_owned(),
            value: self.rng.between(90, 900).to_string(),
            seen,
        };
        let change = Operation::ChangeSettings(ChangeSettings {
            edits: vec![edit],
            author: self.mark.clone(),
            reason: String::new(),
        });
        let proposal = proposal(&mut self.rng, change);
        // After a failure, the next change comes soon.
        let changed = self.propose(node, proposal).await;
        let is_done = |written: &Written| written.reply == Reply::Done;
        if matches!(&changed, Some(Ok(written)) if is_done(written)) {
            self.context.watch.count(|coverage| coverage.settings += 1);
        }
    }
}
