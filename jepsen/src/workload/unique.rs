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

use crate::target::{Answer, Request};
use crate::workload::Workload;
use crate::workload::client::{Boxed, Client, id, refused};
use crate::workload::stage::Stage;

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
    asked: Mutex<BTreeSet<(u64, usize)>>,
}

pub(super) fn make(stage: &Stage) -> Boxed<'_, Result<Arc<dyn Workload>>> {
    Box::pin(async move {
        let made: Arc<dyn Workload> = Arc::new(Unique {
            run: stage.run.clone(),
            names: AtomicU64::new(0),
            asked: Mutex::default(),
        });
        Ok(made)
    })
}

pub(super) fn check(calls: &[Call]) -> Verdict {
    unique::check(calls)
}

/// The request for a name.
#[derive(Clone, Copy)]
enum Door {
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
            knock(client, Door::Login, &name, &password(racer)).await;
        }
    }

    async fn last_reads(&self, client: &mut Client) -> bool {
        let count = self.names.load(Ordering::Relaxed);
        for (turn, n) in (count.saturating_sub(LAST_NAMES)..count).enumerate() {
            // Wrong passwords cause delays in the whole cluster. So each node is asked once, with
            // the password of one racer.
            let asked = || self.asked.lock();
            if asked().contains(&(n, client.node)) {
                continue;
            }
            let racer = (client.node + turn) % RACERS;
            let kind = knock(client, Door::Login, &self.name(n), &password(racer)).await;
            if kind != Kind::Ok {
                return false;
            }
            asked().insert((n, client.node));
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
            if knock(client, Door::Register, name, password).await != Kind::Info {
                return;
            }
            client.roam();
        }
    }
}

fn password(racer: usize) -> String {
    format!("password-{racer}")
}

/// Sends a registration or a login. A refusal counts as a normal answer.
async fn knock(client: &mut Client, door: Door, name: &str, password: &str) -> Kind {
    let (path, no) = match door {
        Door::Register => ("/douyin/user/register/", NAME_TAKEN),
        Door::Login => ("/douyin/user/login/", CREDENTIALS_WRONG),
    };
    let action = |granted| {
        let (name, password) = (name.to_owned(), password.to_owned());
        match door {
            Door::Register => Action::Register {
                name,
                password,
                granted,
            },
            Door::Login => Action::Login {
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
        Answer::Done(body) => (Kind::Ok, Some(Grant::To(id(&body.json["user_id"]))), None),
        Answer::Refused(code, _) if code == no => (Kind::Ok, Some(Grant::Refused), None),
        Answer::Refused(code, why) => (Kind::Fail, None, Some(refused(code, &why))),
        Answer::NotDone(why) => (Kind::Fail, None, Some(why)),
        // A login without an answer has changed nothing.
        Answer::Unknown(why) => match door {
            Door::Register => (Kind::Info, None, Some(why)),
            Door::Login => (Kind::Fail, None, Some(why)),
        },
    };
    client.end(kind, action(granted), error);
    kind
}
