//! Several clients register the same name concurrently on different nodes. Exactly one wins, even with
//! timeouts and retries, and only the winner's password works.
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::Result;
use async_trait::async_trait;
use checkers::history::{Action, Call, Grant, Kind};
use checkers::unique;
use checkers::verdict::Verdict;
use parking_lot::Mutex;

use crate::target::{ApiResponse, Request};
use crate::workload::Workload;
use crate::workload::client::{Boxed, Client, id, rejected};
use crate::workload::stage::WorkloadContext;

/// How many clients claim one name.
const RACERS: usize = 3;

/// How often a claim with an unknown outcome is repeated.
const REPEATS: usize = 2;

/// How many names are checked at the end. They are few, because hashing passwords is slow on
/// purpose.
const LAST_NAMES: u64 = 8;

/// Status codes of the API: the name is taken; name and password do not match.
const NAME_TAKEN: i64 = 2004;
const CREDENTIALS_WRONG: i64 = 2003;

struct Unique {
    run: String,
    names: AtomicU64,
    /// The names that were checked at the end, and at which node.
    requested: Mutex<BTreeSet<(u64, usize)>>,
}

pub(super) fn make(stage: &WorkloadContext) -> Boxed<'_, Result<Arc<dyn Workload>>> {
    Box::pin(async move {
        let made: Arc<dyn Workload> = Arc::new(Unique {
            run: stage.run.clone(),
            names: AtomicU64::new(0),
            requested: Mutex::default(),
        });
        Ok(made)
    })
}

pub(super) fn check(calls: &[Call]) -> Verdict {
    unique::check(calls)
}

/// The request for a name.
#[derive(Clone, Copy)]
enum Endpoint {
    Register,
    Login,
}

#[async_trait]
impl Workload for Unique {
    async fn step(&self, client: &mut Client) {
        let name = self.name(self.names.fetch_add(1, Ordering::Relaxed));
        let mut racers: Vec<Client> = (0..RACERS).map(|_| client.fork()).collect();
        let claims = racers.iter_mut().enumerate().map(|(racer, client)| {
            let name = &name;
            async move {
                client.roam();
                self.claim(client, name, &password(racer)).await;
            }
        });
        futures_util::future::join_all(claims).await;
        for racer in 0..RACERS {
            client.roam();
            knock(client, Endpoint::Login, &name, &password(racer)).await;
        }
    }

    async fn last_reads(&self, client: &mut Client) -> bool {
        let count = self.names.load(Ordering::Relaxed);
        for (turn, n) in (count.saturating_sub(LAST_NAMES)..count).enumerate() {
            // Wrong passwords cause delays in the whole cluster. So each node is asked once, with
            // the password of one racer.
            let requested = || self.requested.lock();
            if requested().contains(&(n, client.node)) {
                continue;
            }
            let racer = (client.node + turn) % RACERS;
            let kind = knock(client, Endpoint::Login, &self.name(n), &password(racer)).await;
            if kind != Kind::Ok {
                return false;
            }
            requested().insert((n, client.node));
        }
        true
    }
}

impl Unique {
    fn name(&self, n: u64) -> String {
        format!("u{}-{n}", self.run)
    }

    /// Claims a name, and repeats the claim at another node while its outcome is unknown.
    async fn claim(&self, client: &mut Client, name: &str, password: &str) {
        for _ in 0..=REPEATS {
            if knock(client, Endpoint::Register, name, password).await != Kind::Info {
                return;
            }
            client.roam();
        }
    }
}

fn password(racer: usize) -> String {
    format!("password-{racer}")
}

/// Sends a registration or a login. A rejection counts as a normal response.
async fn knock(client: &mut Client, endpoint: Endpoint, name: &str, password: &str) -> Kind {
    let (path, no) = match endpoint {
        Endpoint::Register => ("/douyin/user/register/", NAME_TAKEN),
        Endpoint::Login => ("/douyin/user/login/", CREDENTIALS_WRONG),
    };
    let action = |granted| {
        let (name, password) = (name.to_owned(), password.to_owned());
        match endpoint {
            Endpoint::Register => Action::Register {
                name,
                password,
                granted,
            },
            Endpoint::Login => Action::Login {
                name,
                password,
                granted,
            },
        }
    };
    let request = Request::new(path)
        .with("username", name)
        .with("password", password);
    client.invoke(action(None));
    let (kind, granted, error) = match client.target.post(client.node, &request).await {
        ApiResponse::Done(body) => (Kind::Ok, Some(Grant::To(id(&body.json["user_id"]))), None),
        ApiResponse::Rejected(code, _) if code == no => (Kind::Ok, Some(Grant::Rejected), None),
        ApiResponse::Rejected(code, reason) => (Kind::Fail, None, Some(rejected(code, &reason))),
        ApiResponse::NotDone(reason) => (Kind::Fail, None, Some(reason)),
        // A login without a response has changed nothing.
        ApiResponse::Unknown(reason) => match endpoint {
            Endpoint::Register => (Kind::Info, None, Some(reason)),
            Endpoint::Login => (Kind::Fail, None, Some(reason)),
        },
    };
    client.end(kind, action(granted), error);
    kind
}
