//! Finds out why an order failed, and which names caused that.
use std::collections::BTreeSet;

use anyhow::{Result, anyhow};
use instant_acme::{Error, Order, Problem};

use super::renewal::{calendar, now_s};
use super::secrets::Secrets;

/// The longest part of an error that is replicated.
const REASON_CHARS_MAX: usize = 1_000;

/// The names because of which an order failed.
#[derive(Debug)]
pub(super) struct FailedNames(pub(super) Vec<String>);

impl std::fmt::Display for FailedNames {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "validating {}", self.0.join(", "))
    }
}

/// Returns the names that caused `error`: by a failed validation, or because the CA rejects orders for them.
pub(super) fn names(error: &anyhow::Error) -> BTreeSet<String> {
    if let Some(FailedNames(names)) = error.downcast_ref() {
        return names.iter().cloned().collect();
    }
    let subproblems = problem(error).into_iter().flat_map(|it| &it.subproblems);
    let names = subproblems.filter_map(|it| it.identifier.as_ref());
    names
        .map(|name| name.authorized(false).to_string())
        .collect()
}

/// Returns whether the CA works, and has rejected the request.
pub(super) fn is_rejection(error: &anyhow::Error) -> bool {
    problem(error).is_some_and(|it| it.status.is_none_or(|it| it < 500))
}

fn problem(error: &anyhow::Error) -> Option<&Problem> {
    match error.downcast_ref() {
        Some(Error::Api(problem)) => Some(problem),
        _ => error.downcast_ref(),
    }
}

/// Returns why an order is invalid. The reason for a failed validation need not be in the order itself.
pub(super) async fn reason(order: &mut Order) -> Result<anyhow::Error> {
    let own = order.state().error.clone().map(anyhow::Error::from);
    let reason = failed_validation(order).await?.or(own);
    Ok(reason.unwrap_or_else(|| anyhow!("the order has expired")))
}

/// Returns the first error of a challenge, with all names that have one.
pub(super) async fn failed_validation(order: &mut Order) -> Result<Option<anyhow::Error>> {
    let mut names = Vec::new();
    let mut first = None;
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        let state = authorization.refresh().await?;
        if let Some(problem) = state.challenges.iter().find_map(|it| it.error.as_ref()) {
            names.push(state.identifier().to_string());
            first.get_or_insert_with(|| problem.clone());
        }
    }
    let advice = "Check that each name resolves to this cluster, and that port 80 is open";
    Ok(first.map(|problem| anyhow!("{problem}. {advice}").context(FailedNames(names))))
}

/// Backs off for at least `wait_s`, and forgets what the CA no longer knows. Logs and returns the message for operators.
pub(super) fn record(secrets: &mut Secrets, error: &anyhow::Error, wait_s: u64) -> String {
    if let Some(problem) = problem(error) {
        if problem.r#type.as_deref() == Some("urn:ietf:params:acme:error:accountDoesNotExist") {
            secrets.account = None;
            secrets.order = None;
        } else if problem.status == Some(404) {
            secrets.order = None;
        }
    }
    let missing = Vec::from_iter(&secrets.request.domains - &secrets.served());
    let subject = match secrets.served().is_empty() || missing.is_empty() {
        true => String::new(),
        false => format!("the HTTPS certificate omits {}, and ", missing.join(", ")),
    };
    let next_s = secrets.back_off(
        now_s(),
        wait_s,
        is_rejection(error) || !names(error).is_empty(),
    );
    let reason = format!("{error:#}");
    let message = format!(
        "{subject}ordering the HTTPS certificate failed: {reason:.REASON_CHARS_MAX$}. The next attempt is at {}",
        calendar(next_s)
    );
    tracing::warn!(failures = secrets.failures, "{message}");
    message
}
