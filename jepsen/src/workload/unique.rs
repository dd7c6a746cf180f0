//! Several clients register the same name concurrently on different nodes. Exactly one wins, even with
//! timeouts and retries, and only the winner's password works.
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};

use anyhow::Result;
use checkers::history::{Action, Call, Grant, Kind};
use checkers::unique;
use checkers::verdict::Verdict;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;

use crate::target::{ApiResponse, Request};
use crate::workload::Workload;
use crate::workload::accounts::{Accounts, NAME_TAKEN, random_text};
use crate::workload::client::{Boxed, Client, id, rejected};
use crate::workload::stage::WorkloadContext;

/// How many clients claim one name.
const RACERS: usize = 3;

/// How often a claim with an unknown outcome is repeated.
const REPEATS: usize = 2;

/// How many names are checked at the end. They are few, because hashing passwords is slow on
/// purpose.
const LAST_NAMES: u64 = 8;

/// The API's code for a name and a password that do not match.
const CREDENTIALS_WRONG: i64 = 2003;

struct Unique {
    run: String,
    accounts: Arc<Accounts>,
    names: AtomicU64,
    /// The names that were checked at the end, and at which node.
    requested: Mutex<BTreeSet<(u64, usize)>>,
}

pub(super) fn make(stage: &WorkloadContext) -> Boxed<'_, Result<Arc<dyn Workload>>> {
    Box::pin(async move {
        let made: Arc<dyn Workload> = Arc::new(Unique {
            run: stage.run.clone(),
            accounts: stage.accounts.clone(),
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
enum Endpoint<'a> {
    Register(&'a Accounts),
    Login,
}

impl Workload for Unique {
    fn step<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, ()> {
        Box::pin(async move {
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
        })
    }

    fn last_reads<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, bool> {
        Box::pin(async move {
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
        })
    }
}

impl Unique {
    fn name(&self, n: u64) -> String {
        format!("u{}-{n}", self.run)
    }

    /// Claims a name, and repeats the claim at another node while its outcome is unknown.
    async fn claim(&self, client: &mut Client, name: &str, password: &str) {
        for _ in 0..=REPEATS {
            if knock(client, Endpoint::Register(&self.accounts), name, password).await != Kind::Info
            {
                return;
            }
            client.roam();
        }
    }
}

fn password(racer: usize) -> String {
    // Not the password of the other accounts, because the history contains it.
    static PREFIX: LazyLock<String> = LazyLock::new(random_text);
    format!("{:.20}-{racer}", *PREFIX)
}

/// Sends a registration or a login. A rejection counts as a normal response.
async fn knock(client: &mut Client, endpoint: Endpoint<'_>, name: &str, password: &str) -> Kind {
    let action = |granted| {
        let name = name.to_owned();
        let password = password.to_owned();
        match endpoint {
            Endpoint::Register(_) => Action::Register {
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
    let request = Request::new("/douyin/user/login/")
        .with("username", name)
        .with("password", password);
    client.invoke(action(None));
    let target = &client.target;
    let node = client.node;
    let (response, no) = match endpoint {
        Endpoint::Register(accounts) => (
            accounts.register(target, node, name, password).await,
            NAME_TAKEN,
        ),
        Endpoint::Login => (target.post(node, &request).await, CREDENTIALS_WRONG),
    };
    let (kind, granted, error) = match response {
        ApiResponse::Done(body) => (Kind::Ok, Some(Grant::To(id(&body.json["user_id"]))), None),
        ApiResponse::Rejected(code, _) if code == no => (Kind::Ok, Some(Grant::Rejected), None),
        ApiResponse::Rejected(code, reason) => (Kind::Fail, None, Some(rejected(code, &reason))),
        ApiResponse::NotDone(reason) => (Kind::Fail, None, Some(reason)),
        // A login without a response has changed nothing.
        ApiResponse::Unknown(reason) => match endpoint {
            Endpoint::Register(_) => (Kind::Info, None, Some(reason)),
            Endpoint::Login => (Kind::Fail, None, Some(reason)),
        },
    };
    client.end(kind, action(granted), error);
    kind
}
