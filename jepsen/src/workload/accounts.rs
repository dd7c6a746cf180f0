//! Registers the workloads' accounts, and deletes them afterwards together with their videos.
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{Read as _, Write as _};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail};
use futures_util::StreamExt as _;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::target::{ApiResponse, Request, Target};

/// The Douyin API's code for a name that is taken.
pub(super) const NAME_TAKEN: i64 = 2004;
/// Deleting is abandoned after this long without progress.
const DELETE_TIMEOUT: Duration = Duration::from_secs(60);
/// Each deletion verifies a password, which is slow.
const CONCURRENT_DELETIONS: usize = 4;

/// Every account whose registration was attempted, whatever the outcome.
#[derive(Default)]
pub(crate) struct Accounts {
    invitation: Option<String>,
    /// Gets each name before its registration, in case the harness is killed.
    list: Option<File>,
    by_name: Mutex<BTreeMap<String, Account>>,
}

#[derive(Clone, Default)]
struct Account {
    passwords: BTreeSet<String>,
    /// The password and the token of the registration that succeeded.
    session: Option<(String, String)>,
}

/// Returns 32 random hexadecimal digits that do not depend on the seed.
pub(super) fn random_text() -> String {
    let mut bytes = [0; 16];
    let read = File::open("/dev/urandom").and_then(|mut it| it.read_exact(&mut bytes));
    read.expect("Linux has /dev/urandom");
    hex::encode(bytes)
}

impl Accounts {
    pub(crate) fn new(invitation: Option<String>, list: File) -> Self {
        Self {
            invitation,
            list: Some(list),
            by_name: Mutex::default(),
        }
    }

    /// Registers an account. The response has the form of the Douyin API.
    pub(super) async fn register(
        &self,
        target: &Target,
        node: usize,
        name: &str,
        password: &str,
    ) -> ApiResponse {
        if let Err(error) = self.remember(name, password) {
            return ApiResponse::NotDone(format!("writing the list of accounts: {error}"));
        }
        let response = if let Some(invite) = &self.invitation {
            let body = json!({"name": name, "password": password, "invite": invite});
            let request = target.request(node, "POST", "/v1/users").json(&body);
            as_douyin(
                target
                    .v1(node, request)
                    .await
                    .map_or_else(|it| it, Into::into),
            )
        } else {
            let request = Request::new("/douyin/user/register/").with("username", name);
            target.post(node, &request.with("password", password)).await
        };
        if let ApiResponse::Done(body) = &response {
            let session = (password.into(), super::client::text(&body.json["token"]));
            self.by_name.lock().entry(name.into()).or_default().session = Some(session);
        }
        response
    }

    /// Deletes all accounts, trying each node in turn. The error names one that remains.
    pub(crate) async fn delete_all(&self, target: &Target) -> Result<()> {
        let accounts = self.by_name.lock().clone();
        let progress = &Mutex::new(Instant::now());
        let deletions = accounts.iter().map(|(name, account)| async move {
            let mut last_error = anyhow!("the cluster is unavailable");
            for node in (0..target.node_count()).cycle() {
                if progress.lock().elapsed() > DELETE_TIMEOUT {
                    break;
                }
                match account.delete(target, node, name).await {
                    Ok(()) => {
                        *progress.lock() = Instant::now();
                        return Ok(());
                    }
                    Err(error) => last_error = error,
                }
                tokio::time::sleep(super::RETRY_AFTER).await;
            }
            Err(last_error.context(format!("deleting the account {name}")))
        });
        let deletions =
            futures_util::stream::iter(deletions).buffer_unordered(CONCURRENT_DELETIONS);
        deletions.collect::<Vec<_>>().await.into_iter().collect()
    }

    fn remember(&self, name: &str, password: &str) -> std::io::Result<()> {
        let mut by_name = self.by_name.lock();
        if let Some(mut list) = self.list.as_ref().filter(|_| !by_name.contains_key(name)) {
            writeln!(list, "{name}")?;
        }
        by_name
            .entry(name.into())
            .or_default()
            .passwords
            .insert(password.into());
        Ok(())
    }
}

impl Account {
    async fn delete(&self, target: &Target, node: usize, name: &str) -> Result<()> {
        let found = target.request(node, "GET", &format!("/v1/users?name={name}"));
        // The registration failed, or a workload has deleted the account.
        if target.json(node, found).await?["items"] == json!([]) {
            return Ok(());
        }
        let (password, token) = match self.session.clone() {
            Some(session) => session,
            None => self.log_in(target, node, name).await?,
        };
        let request = target
            .request(node, "POST", "/v1/me/deletion")
            .bearer_auth(token);
        let deleted = target
            .v1(node, request.json(&json!({"password": password})))
            .await;
        deleted.map(drop).map_err(|it| anyhow!("{it:?}"))
    }

    /// Finds out which registration succeeded, when its response was lost.
    async fn log_in(&self, target: &Target, node: usize, name: &str) -> Result<(String, String)> {
        let mut errors = Vec::new();
        for password in &self.passwords {
            let body = json!({"name": name, "password": password});
            match target
                .json(
                    node,
                    target.request(node, "POST", "/v1/sessions").json(&body),
                )
                .await
            {
                Ok(session) => {
                    return Ok((password.clone(), super::client::text(&session["token"])));
                }
                Err(error) => errors.push(error.to_string()),
            }
        }
        bail!("logging in: {}", errors.join("; "))
    }
}

/// Converts the response to a registration. Only `/v1` accepts an invitation.
fn as_douyin(response: ApiResponse) -> ApiResponse {
    match response {
        ApiResponse::Done(mut body) => {
            let id = body.json["user"]["id"]
                .as_str()
                .and_then(|it| it.parse::<u64>().ok());
            body.json = json!({"user_id": Value::from(id), "token": body.json["token"]});
            ApiResponse::Done(body)
        }
        ApiResponse::Rejected(_, reason) if reason.contains("name_taken") => {
            ApiResponse::Rejected(NAME_TAKEN, reason)
        }
        other => other,
    }
}
