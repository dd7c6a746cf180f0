//! Orders and renews the certificate. The leader does that; other voters step in if a renewal is overdue.
//!
//! Each run takes one step at the CA and commits its result: create the account, create an order, finish it. Only
//! a committed order is finalised, so a change of leader at any moment leads to one certificate.
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use futures_util::future::BoxFuture;
use instant_acme::{
    Account, AuthorizationStatus, ChallengeStatus, ChallengeType, Error, Identifier, NewAccount,
    NewOrder, Order, OrderStatus,
};
use jobs::{Job, Progress, Spec};
use model::cluster::acme::{AcmeState, UpdateAcme};
use model::engine::command::Reply;
use raft::interface::{Consistency, Role};
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use transport::identity::SealKey;
use yin_data::random;

use super::TIMEOUT;
use super::client::Ca;
use super::failure::{self, FailedNames};
use super::renewal::{Leaf, Plan, calendar, is_overdue, now_s};
use super::secrets::{OpenOrder, Request, Secrets};
use crate::membership::admission::ClusterAdmission;

/// How often one attempt polls its order. The delay grows by [`POLL_STEP`], so this is 116 s in all.
const POLLS_MAX: u32 = 30;
const POLL_STEP: Duration = Duration::from_millis(250);
/// If the CA asks for a longer delay between two polls, the attempt ends, and the next one continues the order.
const POLL_DELAY_MAX: Duration = Duration::from_secs(60);

pub(super) struct OrderCertificate {
    node: ClusterAdmission,
    ca: Ca,
    wanted: Request,
    plan: Plan,
    /// The result of a step whose commit failed. Repeating the step instead would ignore the backoff.
    uncommitted: Option<AcmeState>,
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
                let may_order = secrets.adopt(&self.wanted, now_s());
                state.failure = (!may_order).then(|| {
                    format!(
                        "the https.acme settings keep changing, so the next HTTPS certificate is ordered at {}: use \
                         the same settings on all nodes",
                        calendar(secrets.paused_until_s)
                    )
                });
            } else if !self.is_due(&state, &secrets).await? {
                return Ok(Progress::Done);
            } else {
                self.attempt(&mut state, &mut secrets).await?;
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
            plan: Plan::new(u16::from_ne_bytes(random::bytes())),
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
        let now_s = now_s();
        if secrets.is_paused(now_s) {
            return Ok(false);
        }
        if secrets.order.is_some() || !secrets.omitted.is_empty() || secrets.failures > 0 {
            return Ok(true);
        }
        if secrets.served().is_empty() || secrets.is_retry_due(now_s) {
            return Ok(true);
        }
        self.plan.is_due(&self.ca, &state.chain, now_s).await
    }

    /// Takes a step, and deals with its failure.
    async fn attempt(&self, state: &mut AcmeState, secrets: &mut Secrets) -> Result<()> {
        secrets.choose_names(now_s());
        let Err(error) = self.step(state, secrets).await else {
            return Ok(());
        };
        let failed = failure::names(&error);
        // A name's problem ends its order, and only the CA's own rejections ask for a pause.
        secrets.order.take_if(|_| !failed.is_empty());
        let wait_s = self
            .ca
            .retry_after()
            .filter(|_| failed.is_empty())
            .map_or(0, |it| it.as_secs());
        let is_expiring = is_overdue(&state.chain)? || self.plan.is_missed(secrets.failures);
        if secrets.omit(&failed, is_expiring, now_s()) {
            tracing::warn!(
                error = format!("{error:#}"),
                "ordering the HTTPS certificate without the names that failed"
            );
        } else {
            state.failure = Some(failure::record(secrets, &error, wait_s));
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
            let issued = issued.filter(|it| it.request.covers(&secrets.ordered()));
            let former = issued.map(|_| state.chain.as_str());
            let url = match self
                .create_order(&account, &secrets.ordered(), former)
                .await
            {
                Ok(url) => url,
                Err(error) => return Err(self.blame(&account, &secrets.ordered(), error).await),
            };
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
        let Some(chain) =
            finish(&self.ca, &mut order, &csr(&secrets.ordered(), &open.key)?).await?
        else {
            secrets.order = None;
            return Err(failure::reason(&mut order).await?);
        };
        let lifetime_s = Leaf::of(&chain)?.lifetime_s;
        let omitted = Vec::from_iter(secrets.omitted.clone()).join(", ");
        let failure = (!omitted.is_empty()).then(|| {
            format!(
                "the HTTPS certificate omits {omitted}, which the CA rejected and yin will \
                 try again: correct the DNS record, or remove the name from the settings"
            )
        });
        secrets.complete(open.key, now_s(), lifetime_s);
        state.chain = chain;
        state.failure = failure;
        Ok(())
    }

    /// Adds the names that caused the rejection of a new order to `error`, by ordering each alone. Let's Encrypt lists no
    /// subproblem if it has paused a name, or rejects exactly one.
    async fn blame(
        &self,
        account: &Account,
        request: &Request,
        error: anyhow::Error,
    ) -> anyhow::Error {
        let is_final =
            |error: &anyhow::Error| failure::is_rejection(error) && self.ca.retry_after().is_none();
        if request.domains.len() < 2 || !is_final(&error) || !failure::names(&error).is_empty() {
            return error;
        }
        let mut failed = Vec::new();
        for name in &request.domains {
            let alone = Request {
                domains: [name.clone()].into(),
                ..request.clone()
            };
            match self.create_order(account, &alone, None).await {
                Ok(_) => {}
                Err(other) if is_final(&other) => failed.push(name.clone()),
                Err(other) => return other,
            }
        }
        match failed.is_empty() || failed.len() == request.domains.len() {
            true => error,
            false => error.context(FailedNames(failed)),
        }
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
async fn finish(ca: &Ca, order: &mut Order, csr: &[u8]) -> Result<Option<String>> {
    if order.state().status == OrderStatus::Pending
        && let Err(error) = request_validation(order).await
    {
        // A validation can fail before the CA responds to the request that starts it.
        if ca.retry_after().is_some() || order.refresh().await?.status != OrderStatus::Invalid {
            return Err(error);
        }
    }
    // instant-acme's own polling gives up early: with a limit of 30 s, its last poll is after 8 s.
    for poll in 1..=POLLS_MAX {
        match order.state().status {
            OrderStatus::Pending | OrderStatus::Processing => {
                let delay = ca.retry_after().unwrap_or_default().max(poll * POLL_STEP);
                if delay > POLL_DELAY_MAX {
                    break;
                }
                tokio::time::sleep(delay).await;
                order.refresh().await?;
            }
            OrderStatus::Ready => order.finalize_csr(csr).await?,
            OrderStatus::Valid => return Ok(order.certificate().await?),
            OrderStatus::Invalid => return Ok(None),
        }
    }
    // step-ca leaves a challenge open if it cannot reach the name, and RFC 8555 lets any CA keep trying.
    if order.state().status == OrderStatus::Pending
        && let Some(error) = failure::failed_validation(order).await?
    {
        return Err(error);
    }
    bail!("the CA has not finished the order in time")
}

fn csr(request: &Request, key: &str) -> Result<Vec<u8>> {
    let mut params = CertificateParams::new(Vec::from_iter(request.domains.clone()))?;
    params.distinguished_name = DistinguishedName::new();
    let request = params.serialize_request(&KeyPair::from_pem(key)?)?;
    Ok(request.der().to_vec())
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
            let name = FailedNames(vec![authorization.identifier().to_string()]);
            let challenge = authorization.challenge(ChallengeType::Http01);
            let mut challenge = challenge
                .context("the CA offers no HTTP-01 challenge")
                .context(name)?;
            if challenge.status == ChallengeStatus::Pending {
                challenge.set_ready().await?;
            }
        }
    }
    Ok(())
}
