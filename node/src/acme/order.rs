//! Orders and renews the certificate. The leader does that; other voters step in if a renewal is overdue.
//!
//! Each run takes one step at the CA and commits its result: create the account, create an order, finish it. Only
//! a committed order is finalised, so a change of leader at any moment leads to one certificate.
use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use futures_util::future::BoxFuture;
use instant_acme::{
    Account, AuthorizationStatus, CertificateIdentifier, ChallengeStatus, ChallengeType, Error,
    Identifier, NewAccount, NewOrder, Order, OrderStatus,
};
use jobs::{Job, Progress, Spec};
use model::cluster::acme::{AcmeState, UpdateAcme};
use model::engine::command::Reply;
use raft::interface::{Consistency, Role};
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use transport::identity::SealKey;
use transport::tls::{valid_from, valid_until};
use yin_data::random;

use super::TIMEOUT;
use super::client::Ca;
use super::secrets::{OpenOrder, PAUSE_MAX_S, Request, Secrets};
use crate::membership::admission::ClusterAdmission;

const HOUR_S: u64 = 3_600;
/// How often one attempt polls its order. The delay grows by [`POLL_STEP`], so this is 116 s in all.
const POLLS_MAX: u32 = 30;
const POLL_STEP: Duration = Duration::from_millis(250);
/// The longest part of an error that is replicated.
const REASON_CHARS_MAX: usize = 1_000;

pub(super) struct OrderCertificate {
    node: ClusterAdmission,
    ca: Ca,
    wanted: Request,
    plan: Plan,
    /// Selects this node's moment in a renewal window.
    jitter: u16,
    /// The result of a step whose commit failed. Repeating the step instead would ignore the backoff.
    uncommitted: Option<AcmeState>,
}

/// When to renew `chain`, and when to ask the CA again, in Unix time.
#[derive(Default)]
struct Plan {
    chain: String,
    renew_s: u64,
    request_s: u64,
}

/// The first certificate of a chain.
struct Leaf {
    begins_s: u64,
    lifetime_s: u64,
    /// `None` if it cannot be named in ARI.
    id: Option<CertificateIdentifier<'static>>,
}

impl Job for OrderCertificate {
    fn spec(&self) -> Spec {
        Spec::every_node("order-https-certificate").every(Duration::from_secs(1))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            self.commit().await?;
            let is_leader = self.node.replica.status().role == Role::Leader;
            let Some((state, secrets, _)) = self.load(Consistency::Local).await? else {
                ensure!(
                    !is_leader,
                    "seal.json is missing or outdated: copy it from a voter"
                );
                return Ok(Progress::Done);
            };
            if !is_leader && (secrets.request != self.wanted || !is_overdue(&state.chain)?) {
                return Ok(Progress::Done);
            }
            if secrets.request == self.wanted && !self.is_due(&state, &secrets).await? {
                return Ok(Progress::Done);
            }
            // A new leader may not have applied the last step of its predecessor yet.
            let current = self.load(Consistency::Linearizable).await?;
            let (mut state, mut secrets, seal) =
                current.context("the seal key was just replaced")?;
            if secrets.request != self.wanted {
                let may_order = secrets.adopt(&self.wanted, unix_s(SystemTime::now()));
                state.failure = (!may_order).then(|| {
                    format!(
                        "the https.acme settings keep changing, so the next HTTPS certificate is ordered at {}: use \
                         the same settings on all nodes",
                        calendar(secrets.paused_until_s)
                    )
                });
            } else if !self.is_due(&state, &secrets).await? {
                return Ok(Progress::Done);
            } else if let Err(error) = self.step(&mut state, &mut secrets).await {
                if secrets.order.is_none()
                    && secrets.omit(&failed_names(&error), is_overdue(&state.chain)?)
                {
                    tracing::warn!(
                        error = format!("{error:#}"),
                        "ordering the HTTPS certificate without the names that failed"
                    );
                } else {
                    state.failure = Some(record_failure(&mut secrets, &error));
                }
            }
            state.revision += 1;
            state.sealed = secrets.seal(&seal)?;
            self.uncommitted = Some(state);
            self.commit().await?;
            Ok(Progress::More)
        })
    }
}

impl OrderCertificate {
    pub(super) fn new(node: ClusterAdmission, ca: Ca, wanted: Request) -> Self {
        Self {
            node,
            ca,
            wanted,
            plan: Plan::default(),
            jitter: u16::from_ne_bytes(random::bytes()),
            uncommitted: None,
        }
    }

    /// If another node was first, the commit has no effect, and the next run continues from that node's step.
    async fn commit(&mut self) -> Result<()> {
        if let Some(state) = self.uncommitted.clone() {
            let update = UpdateAcme { state }.into();
            if let Reply::Rejected(rejection) = self.node.replica.propose(update, TIMEOUT).await? {
                bail!("storing the ACME state: {rejection}");
            }
            self.uncommitted = None;
        }
        Ok(())
    }

    /// Returns `None` if this node lacks the seal key. That key is new after a restore or a key rotation, so the cluster
    /// starts again without an account or a certificate.
    async fn load(
        &self,
        consistency: Consistency,
    ) -> Result<Option<(AcmeState, Secrets, SealKey)>> {
        let view = self.node.replica.read(consistency, TIMEOUT).await?.view;
        let Some((_, seal)) = self.node.directory.unseal(&view)? else {
            return Ok(None);
        };
        let state = model::cluster::acme::state(&view)?;
        let empty = AcmeState {
            revision: state.revision,
            ..AcmeState::default()
        };
        Ok(match Secrets::unseal(&state.sealed, &seal)? {
            Some(secrets) => Some((state, secrets, seal)),
            None => Some((empty, Secrets::default(), seal)),
        })
    }

    async fn is_due(&mut self, state: &AcmeState, secrets: &Secrets) -> Result<bool> {
        let now_s = unix_s(SystemTime::now());
        // A longer pause was set by a wrong clock.
        if (1..=PAUSE_MAX_S).contains(&secrets.paused_until_s.saturating_sub(now_s)) {
            return Ok(false);
        }
        let issued = secrets.issued.as_ref();
        let is_suitable = issued.is_some_and(|it| it.request.covers(&self.wanted));
        if !is_suitable
            || secrets.order.is_some()
            || secrets.failures > 0
            || !secrets.omitted.is_empty()
        {
            return Ok(true);
        }
        if self.plan.chain != state.chain || now_s >= self.plan.request_s {
            self.plan_renewal(&state.chain, now_s).await?;
        }
        Ok(now_s >= self.plan.renew_s)
    }

    /// Asks the CA when to renew. Without a response, an earlier suggestion or the default stays.
    async fn plan_renewal(&mut self, chain: &str, now_s: u64) -> Result<()> {
        let leaf = Leaf::of(chain)?;
        if self.plan.chain != chain {
            chain.clone_into(&mut self.plan.chain);
            self.plan.renew_s = leaf.renewal_s(None, self.jitter);
        }
        self.plan.request_s = now_s + HOUR_S;
        let Some(id) = &leaf.id else { return Ok(()) };
        match self.ca.suggestion(id).await {
            Ok(None) => {}
            Ok(Some(it)) => {
                self.plan.renew_s = leaf.renewal_s(Some(it.window_s), self.jitter);
                let delay_s = it.retry_after_s.unwrap_or(6 * HOUR_S);
                self.plan.request_s = now_s + delay_s.clamp(60, 24 * HOUR_S);
                let at = calendar(self.plan.renew_s);
                tracing::info!(at, "scheduled the HTTPS renewal as the CA suggests");
            }
            Err(error) => tracing::warn!(
                error = format!("{error:#}"),
                at = calendar(self.plan.renew_s),
                "the CA's renewal information is unavailable; keeping the time of the HTTPS renewal"
            ),
        }
        Ok(())
    }

    /// Takes the next step at the CA, and records its result in the arguments.
    async fn step(&self, state: &mut AcmeState, secrets: &mut Secrets) -> Result<()> {
        let contact = self.wanted.email.as_ref().map(|it| format!("mailto:{it}"));
        let contact = contact.as_deref();
        let Some(credentials) = secrets.account.clone() else {
            let new = NewAccount {
                contact: contact.as_slice(),
                terms_of_service_agreed: true,
                only_return_existing: false,
            };
            let directory = self.wanted.directory.clone();
            let (account, credentials) = self.ca.account().create(&new, directory, None).await?;
            secrets.account = Some(serde_json::to_string(&credentials)?);
            account.key_thumbprint().clone_into(&mut state.thumbprint);
            return Ok(());
        };
        let credentials = serde_json::from_str(&credentials)?;
        let account = self.ca.account().from_credentials(credentials).await?;
        let Some(open) = secrets.order.clone() else {
            if contact.is_some()
                && let Err(error) = account.update_contacts(contact.as_slice()).await
            {
                tracing::warn!(%error, "the CA did not accept https.acme.email");
            }
            // Some CAs respond to an unknown predecessor with a server error, so it is named only a few times.
            let issued = secrets.issued.as_ref().filter(|_| secrets.failures < 4);
            let issued = issued.filter(|it| it.request.covers(&self.wanted));
            let former = issued.map(|_| state.chain.as_str());
            let url = self
                .create_order(&account, &secrets.ordered(), former)
                .await?;
            let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?.serialize_pem();
            tracing::info!(url, "ordering an HTTPS certificate");
            secrets.order = Some(OpenOrder {
                url,
                key,
                failures: 0,
            });
            return Ok(());
        };
        let mut order = account.order(open.url).await?;
        let Some(chain) = finish(&mut order, &csr(&secrets.ordered(), &open.key)?).await? else {
            secrets.order = None;
            return Err(reason(&mut order).await?);
        };
        let lifetime_s = Leaf::of(&chain)?.lifetime_s;
        let omitted = Vec::from_iter(secrets.omitted.clone()).join(", ");
        let failure = (!omitted.is_empty()).then(|| {
            format!(
                "the HTTPS certificate omits {omitted}, which failed validation and will be \
                 tried again: correct the DNS record, or remove the name from the settings"
            )
        });
        secrets.complete(open.key, unix_s(SystemTime::now()), lifetime_s);
        state.chain = chain;
        state.failure = failure;
        Ok(())
    }

    /// Returns the URL of a new order. It names the chain that it replaces, which exempts it from rate limits.
    async fn create_order(
        &self,
        account: &Account,
        request: &Request,
        former: Option<&str>,
    ) -> Result<String> {
        let names = request.domains.iter().map(|name| match name.parse() {
            Ok(address) => Identifier::Ip(address),
            Err(_) => Identifier::Dns(name.clone()),
        });
        let names: Vec<_> = names.collect();
        let new = || match &self.wanted.profile {
            Some(profile) => NewOrder::new(&names).profile(profile),
            None => NewOrder::new(&names),
        };
        if let Some(former) = former
            && let Some(id) = Leaf::of(former)?.id
        {
            match account.new_order(&new().replaces(id)).await {
                Ok(order) => return Ok(order.url().to_owned()),
                Err(error) if !rejects_replacement(&error) => return Err(error.into()),
                Err(error) => {
                    tracing::info!(%error, "ordering without naming the previous certificate");
                }
            }
        }
        Ok(account.new_order(&new()).await?.url().to_owned())
    }
}

/// Continues the order from any status. Returns its chain, or `None` if it is invalid.
async fn finish(order: &mut Order, csr: &[u8]) -> Result<Option<String>> {
    if order.state().status == OrderStatus::Pending
        && let Err(error) = request_validation(order).await
    {
        // A validation can fail before the CA responds to the request that starts it.
        if order.refresh().await?.status != OrderStatus::Invalid {
            return Err(error);
        }
    }
    // instant-acme's own polling gives up early: with a limit of 30 s, its last poll is after 8 s.
    for poll in 1..=POLLS_MAX {
        match order.state().status {
            OrderStatus::Pending | OrderStatus::Processing => {
                tokio::time::sleep(poll * POLL_STEP).await;
                order.refresh().await?;
            }
            OrderStatus::Ready => order.finalize_csr(csr).await?,
            OrderStatus::Valid => return Ok(order.certificate().await?),
            OrderStatus::Invalid => return Ok(None),
        }
    }
    bail!("the CA has not finished the order in time")
}

fn csr(request: &Request, key: &str) -> Result<Vec<u8>> {
    let mut params = CertificateParams::new(Vec::from_iter(request.domains.clone()))?;
    params.distinguished_name = DistinguishedName::new();
    let request = params.serialize_request(&KeyPair::from_pem(key)?)?;
    Ok(request.der().to_vec())
}

/// The names for which an order failed validation.
#[derive(Debug)]
struct FailedNames(Vec<String>);

impl std::fmt::Display for FailedNames {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "validating {}", self.0.join(", "))
    }
}

/// Returns the names that caused `error`: by a failed validation, or because the CA rejects orders for them.
fn failed_names(error: &anyhow::Error) -> BTreeSet<String> {
    if let Some(Error::Api(problem)) = error.downcast_ref() {
        let names = problem
            .subproblems
            .iter()
            .filter_map(|it| it.identifier.as_ref());
        return names
            .map(|name| name.authorized(false).to_string())
            .collect();
    }
    error
        .downcast_ref()
        .into_iter()
        .flat_map(|FailedNames(names)| names.clone())
        .collect()
}

/// Returns whether the leader has missed the latest time of renewal, for example because it has no ACME settings.
fn is_overdue(chain: &str) -> Result<bool> {
    if chain.is_empty() {
        return Ok(false);
    }
    let leaf = Leaf::of(chain)?;
    Ok(unix_s(SystemTime::now()) > leaf.begins_s + leaf.lifetime_s * 74 / 100)
}

/// Returns whether an order may succeed without `replaces`: the certificate is replaced already, belongs to
/// another account or CA, or the CA ignores that field.
fn rejects_replacement(error: &Error) -> bool {
    match error {
        Error::Api(problem) => problem.status.is_none_or(|it| it < 500 && it != 429),
        Error::Unsupported(_) => true,
        other => other.to_string().contains("replaces field mismatch"),
    }
}

/// Starts the challenges that neither an earlier order nor an earlier leader has started.
async fn request_validation(order: &mut Order) -> Result<()> {
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        if authorization.status == AuthorizationStatus::Pending {
            let challenge = authorization.challenge(ChallengeType::Http01);
            let mut challenge = challenge.context("the CA offers no HTTP-01 challenge")?;
            if challenge.status == ChallengeStatus::Pending {
                challenge.set_ready().await?;
            }
        }
    }
    Ok(())
}

/// Returns why an order is invalid. The reason for a failed validation need not be in the order itself.
async fn reason(order: &mut Order) -> Result<anyhow::Error> {
    let own = order.state().error.clone();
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
    if let Some(problem) = first {
        let advice = "Check that each name resolves to this cluster, and that port 80 is open";
        return Ok(anyhow!("{problem}. {advice}").context(FailedNames(names)));
    }
    Ok(own.map_or_else(|| anyhow!("the order has expired"), anyhow::Error::from))
}

/// Backs off, and forgets what the CA no longer knows. Logs and returns the message for operators.
fn record_failure(secrets: &mut Secrets, error: &anyhow::Error) -> String {
    if let Some(Error::Api(problem)) = error.downcast_ref() {
        if problem.r#type.as_deref() == Some("urn:ietf:params:acme:error:accountDoesNotExist") {
            secrets.account = None;
            secrets.order = None;
        } else if problem.status == Some(404) {
            secrets.order = None;
        }
    }
    secrets.back_off(unix_s(SystemTime::now()));
    let reason = format!("{error:#}");
    let message = format!(
        "ordering the HTTPS certificate failed: {reason:.REASON_CHARS_MAX$}. The next attempt is at {}",
        calendar(secrets.paused_until_s)
    );
    tracing::warn!(failures = secrets.failures, "{message}");
    message
}

impl Leaf {
    fn of(chain: &str) -> Result<Self> {
        let leaf = CertificateDer::from_pem_slice(chain.as_bytes());
        let leaf = leaf.context("the CA's response contains no certificate")?;
        let begins_s = unix_s(valid_from(&leaf)?);
        let ends_s = unix_s(valid_until(&leaf)?);
        ensure!(begins_s < ends_s, "the certificate is never valid");
        let id = CertificateIdentifier::try_from(&leaf).ok();
        Ok(Self {
            begins_s,
            lifetime_s: ends_s - begins_s,
            id: id.map(CertificateIdentifier::into_owned),
        })
    }

    /// Returns a moment in the CA's window, or else after two thirds of the lifetime. It always precedes the
    /// expiry warning, which may begin after three quarters.
    fn renewal_s(&self, window_s: Option<(u64, u64)>, jitter: u16) -> u64 {
        let Some((start, end)) = window_s.filter(|(start, end)| start < end) else {
            return self.begins_s + self.lifetime_s * 2 / 3;
        };
        let chosen = start + (((end - start) * u64::from(jitter)) >> 16);
        chosen.min(self.begins_s + self.lifetime_s * 7 / 10)
    }
}

fn unix_s(time: SystemTime) -> u64 {
    let since = time.duration_since(SystemTime::UNIX_EPOCH);
    since.unwrap_or_default().as_secs()
}

fn calendar(unix_s: u64) -> String {
    api_common::calendar::time(unix_s * 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewal_follows_the_window_but_precedes_the_expiry_warning() {
        let leaf = Leaf {
            begins_s: 1_000,
            lifetime_s: 900,
            id: None,
        };
        for (window_s, jitter, expected) in [
            (None, 7, 1_600),
            (Some((1_100, 1_200)), 0, 1_100),
            (Some((1_100, 1_200)), 1 << 15, 1_150),
            // Revoked: the window is in the past.
            (Some((10, 11)), u16::MAX, 10),
            (Some((1_850, 1_900)), 0, 1_630),
            (Some((1_200, 1_100)), 0, 1_600),
        ] {
            assert_eq!(leaf.renewal_s(window_s, jitter), expected, "{window_s:?}");
        }
    }
}
