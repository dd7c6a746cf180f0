//! Keeps sessions that are in use from expiring. Requests only note their token, and a job writes to the log.
use std::collections::BTreeSet;
use std::time::Duration;

use jobs::{Job, Spec};
use model::account::token::{self, ExtendSessions, TokenHash};
use model::engine::level;
use model::engine::record::Token;
use model::error::Fault;
use parking_lot::Mutex;
use storage::state::SharedView;

use crate::service::app::App;

/// Further sessions are noted by a later request.
const WAITING_MAX: usize = 500;
const TIMEOUT: Duration = Duration::from_secs(5);

/// The sessions that were used at this node, and are due for an extension.
#[derive(Default)]
pub(crate) struct UsedSessions(Mutex<BTreeSet<TokenHash>>);

impl UsedSessions {
    pub(crate) fn note(
        &self,
        view: &SharedView,
        hash: TokenHash,
        record: &Token,
    ) -> Result<(), Fault> {
        if token::is_extendable(view, record, model::time::log_time(view)?)? {
            let mut waiting = self.0.lock();
            if waiting.len() < WAITING_MAX {
                waiting.insert(hash);
            }
        }
        Ok(())
    }
}

pub(crate) fn job(app: App) -> Box<dyn Job> {
    let spec = Spec::every_node("extend-sessions").from_level(level::V0_14);
    spec.every(Duration::from_secs(1)).run(move || {
        let app = app.clone();
        async move {
            let tokens = Vec::from_iter(app.used_sessions.0.lock().clone());
            if !tokens.is_empty() {
                let extend = ExtendSessions {
                    tokens: tokens.clone(),
                };
                let replica = app.parts.replica.for_node();
                replica.propose(extend.into(), TIMEOUT).await?;
                let mut waiting = app.used_sessions.0.lock();
                waiting.retain(|it| tokens.binary_search(it).is_err());
            }
            Ok(())
        }
    })
}
