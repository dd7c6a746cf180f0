//! Keeps the write limit from blocking self-protection: a large write, or a thief, may have used it up.
//!
//! A [withdrawal](model::privacy::withdrawal) passes beyond the limit, and adds no debt. An account whose password is
//! replaced gets part of its allowance back.
use std::sync::Weak;
use std::time::Duration;

use api_common::http::error::ApiError;
use api_common::limits::keyed_limit::KeyedLimit;
use api_common::limits::keyed_semaphore::KeyedSemaphore;
use api_common::limits::rate_limit::LimitScope;
use futures_util::FutureExt as _;
use http::request::Parts;
use model::account::regain::Means;
use model::account::token::{self, TokenHash};
use model::engine::command::Operation;
use model::engine::event::Event;
use model::id::UserId;
use model::privacy::withdrawal::{ends_sessions, is_withdrawal};
use model::video::viewing::TuneFeed;
use raft::interface::Consistency;
use raft::subscriber::{Subscriber, Update};
use storage::state::SharedView;
use tokio::sync::OwnedSemaphorePermit;

use crate::service::app::AppState;
use crate::service::call::Call;
use crate::service::call::session::UnverifiedToken;

/// The delay of each withdrawal beyond the limit. A user with a million likes can thus remove only 600 a minute.
const DELAY: Duration = Duration::from_millis(100);
/// The burst and the interval of a user's requests beyond the write limit of an address.
const ATTEMPTS: (u32, Duration) = (100, DELAY);
/// Clearing the watch history always changes the state, so it exceeds the limit only at this rate.
const HISTORY_CLEARINGS: (u32, Duration) = (1, Duration::from_secs(60));
/// The number of writes that an account has at least after its password was replaced.
const REFUNDED_WRITES: u32 = 50;
/// How often an account gets those. Otherwise a change of the password would lift the limit.
const REFUNDS: (u32, Duration) = (5, Duration::from_secs(600));

/// The withdrawals that exceed a limit on this node.
pub(crate) struct Withdrawals {
    /// One passes at a time, so that each is checked against the result of the previous one. Those that
    /// [end sessions](ends_sessions) have their own queue, so that the owner does not wait behind a thief.
    queues: KeyedSemaphore<(UserId, bool)>,
    history_clearings: KeyedLimit<UserId>,
    attempts: KeyedLimit<UserId>,
}

impl Default for Withdrawals {
    fn default() -> Self {
        Self {
            queues: KeyedSemaphore::new(1),
            history_clearings: KeyedLimit::new(LimitScope::WritePerUser.name(), HISTORY_CLEARINGS),
            attempts: KeyedLimit::new(LimitScope::WritePerAddress.name(), ATTEMPTS),
        }
    }
}

impl Call {
    /// Returns whether a request beyond the write limit of its address may continue as a possible withdrawal, because
    /// others at that address may have used up the limit.
    ///
    /// The header or the query must have a token that this node knows. Each user's attempts are limited to
    /// [`ATTEMPTS`], so a flood still costs only one local read for each request.
    pub(super) fn may_try_withdrawal(&self, head: &Parts) -> Result<bool, ApiError> {
        let Some(token) = token_of(head) else {
            return Ok(false);
        };
        let replica = &self.app.parts.replica;
        let Some(Ok(reading)) = replica
            .read(Consistency::Local, Duration::ZERO)
            .now_or_never()
        else {
            return Ok(false);
        };
        let Some(record) = token::valid(&reading.view, token.hash)? else {
            return Ok(false);
        };
        Ok(self.app.withdrawals.attempts.count(&record.user).is_ok())
    }

    /// Admits `operation` beyond a limit if it is a withdrawal. Hold the permit until the write has ended. Returns
    /// `None` if it is no withdrawal, or if too many others of this user are ahead of it.
    pub(super) async fn admit_withdrawal(
        &self,
        user: UserId,
        actor: TokenHash,
        operation: &Operation,
    ) -> Result<Option<OwnedSemaphorePermit>, ApiError> {
        let withdraws = |view: &SharedView| is_withdrawal(view, self.now(view)?, actor, operation);
        // The first check needs no leader. On a stale view, a repeat would look like the first attempt.
        if !operation.is_essential() || !withdraws(&self.read_behind_barrier().await?.view)? {
            return Ok(None);
        }
        let withdrawals = &self.app.withdrawals;
        let turn = withdrawals.queues.acquire((user, ends_sessions(operation)));
        let timeout = self.app.options().write_timeout();
        let Ok(Some(permit)) = tokio::time::timeout(timeout, turn).await else {
            return Ok(None);
        };
        // This node has applied the previous holder's write.
        if !withdraws(&self.read_locally().await?.view)? {
            return Ok(None);
        }
        let clears_history = matches!(
            operation.inner().unwrap_or(operation),
            Operation::TuneFeed(TuneFeed::ClearHistory)
        );
        if clears_history && withdrawals.history_clearings.count(&user).is_err() {
            return Ok(None);
        }
        tokio::time::sleep(DELAY).await;
        Ok(Some(permit))
    }
}

/// Refunds writes to each account whose password is replaced, through any node. Ends with the API or the replica.
pub(crate) async fn refund_recovered_accounts(app: Weak<AppState>, mut updates: Subscriber) {
    let refunds = KeyedLimit::new(LimitScope::WritePerUser.name(), REFUNDS);
    while let Ok(update) = updates.next().await {
        let Update::Events(events) = update else {
            continue;
        };
        let Some(app) = app.upgrade() else {
            return;
        };
        for event in events.iter() {
            let Event::PasswordReplaced { user, means } = *event else {
                continue;
            };
            // A thief's changes of the password must not use up the refunds for the owner's reset.
            let is_reset = means == Means::OwnCode;
            if means == Means::StaffCode || refunds.count(&(user, is_reset)).is_ok() {
                let nodes = app.parts.edge.living();
                app.options()
                    .limiter
                    .refund_writes(user, REFUNDED_WRITES, nodes);
            }
        }
    }
}

/// Returns the token in the `Authorization` header, or else in the query, where Douyin clients send it.
fn token_of(head: &Parts) -> Option<UnverifiedToken> {
    let in_query = || {
        let mut fields = head.uri.query()?.split('&');
        fields.find_map(|it| it.strip_prefix("token="))
    };
    UnverifiedToken::parse(UnverifiedToken::bearer(&head.headers).or_else(in_query)?)
}
