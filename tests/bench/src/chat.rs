//! Compares the CPU time of groups with that of conversations between two users.
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use hyper::Method;
use load::client::{ApiRequest, Client};
use load::{LoadError, Node, Pace, Plan, Until, Work};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::cluster::Cluster;
use crate::meter::Disk;
use crate::sample;
use crate::spread::Spread;

/// The size of each group, including its owner.
const MEMBERS: usize = 32;
/// The conversations in each inbox, which fill one page.
const CONVERSATIONS: usize = 20;
/// The unread messages of each conversation. A group counts only 99.
const UNREAD: usize = 130;
const INBOX: &str = "/v1/conversations?groups=true";

#[derive(clap::Args)]
pub(crate) struct Chat {
    /// The built `yin` binary.
    #[arg(long)]
    yin: PathBuf,
    /// Directory for temporary data.
    #[arg(long, default_value = "data/bench")]
    dir: PathBuf,
    /// Number of measurements of each case; medians are shown.
    #[arg(long, default_value_t = 3)]
    rounds: u64,
    /// Duration of one measurement in seconds. The warm-up takes another fifth of that.
    #[arg(long, default_value_t = 5.0)]
    seconds: f64,
}

struct Site {
    address: SocketAddr,
    /// Owns all groups, and has no other conversations until messages are measured.
    owner: User,
    /// Has a conversation with one member of each group, and no groups.
    peer: User,
    groups: Vec<Group>,
}

struct Group {
    id: String,
    /// Without the owner. None of them is in another group, so that an inbox has as many senders as possible.
    members: Vec<User>,
}

#[derive(Clone)]
struct User {
    id: String,
    token: String,
}

#[derive(Clone, Copy)]
enum Operation {
    InboxOfPairs,
    InboxOfGroups,
    MessageToUser,
    MessageToGroup,
}

#[derive(Clone)]
struct Case {
    operation: Operation,
    site: Arc<Site>,
}

impl Chat {
    pub(crate) fn run(&self) -> Result<()> {
        std::fs::create_dir_all(&self.dir)?;
        let temporary = tempfile::tempdir_in(self.dir.canonicalize()?)?;
        let dir = temporary.path();
        let mut cluster = Cluster::start(&self.yin.canonicalize()?, dir, dir, 1)?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let site = Arc::new(runtime.block_on(Site::fill(cluster.first_http()))?);
        cluster.disable_load_shedding();
        cluster.restart_for_production()?;
        cluster.await_indexes()?;
        let disk = Disk::of(dir)?;
        let measure = |operation, seed| {
            let case = Case {
                operation,
                site: Arc::clone(&site),
            };
            let sample = sample::measure(&cluster.servers(), disk, &self.plan(seed), &case)?;
            let errors = sample.stats.errors;
            ensure!(errors.is_empty(), "{}: {errors:?}", case.name());
            Ok(sample.server_cpu_us)
        };
        // The inboxes are first, because the messages change them.
        self.compare(
            Operation::InboxOfGroups,
            Operation::InboxOfPairs,
            3,
            measure,
        )?;
        self.compare(
            Operation::MessageToGroup,
            Operation::MessageToUser,
            4,
            measure,
        )
    }

    /// Measures both operations in each round, and prints their CPU times and the ratio.
    fn compare(
        &self,
        operation: Operation,
        baseline: Operation,
        goal: u32,
        measure: impl Fn(Operation, u64) -> Result<f64>,
    ) -> Result<()> {
        let mut baselines = Vec::new();
        let mut costs = Vec::new();
        for round in 0..self.rounds {
            baselines.push(measure(baseline, round)?);
            costs.push(measure(operation, round)?);
        }
        let ratios = costs.iter().zip(&baselines).map(|(cost, base)| cost / base);
        let ratio = Spread::of(ratios).context("--rounds must be at least 1")?;
        for (operation, values) in [(baseline, baselines), (operation, costs)] {
            let cpu_us = Spread::of(values).expect("there was a round").text(1);
            println!("{:22} {cpu_us} µs of CPU time", operation.name());
        }
        let ratio = ratio.text(2);
        println!("  {ratio} × {} (goal: at most {goal})", baseline.name());
        Ok(())
    }

    fn plan(&self, seed: u64) -> Plan {
        Plan {
            connections: crate::case::USUAL,
            pace: Pace::Closed,
            until: Until::Time(Duration::from_secs_f64(self.seconds)),
            warm_up: Duration::from_secs_f64(self.seconds / 5.0),
            threads: 1,
            seed,
        }
    }
}

impl Site {
    async fn fill(address: SocketAddr) -> Result<Self> {
        let new_client = |index| Client::new(index, Node::at(address), 0);
        let client = &mut new_client(0);
        let owner = User::register(client, "owner").await?;
        let peer = User::register(client, "peer").await?;
        // A node would skip the reads of blocks if it had none.
        let stranger = User::register(client, "stranger").await?;
        let block = format!("/v1/users/{}/block", stranger.id);
        for user in [&owner, &peer] {
            call(client, user.request(Method::PUT, &block)).await?;
        }
        let fill = |index| Group::fill(new_client(index), owner.clone(), peer.clone());
        let groups = JoinSet::from_iter((0..CONVERSATIONS).map(fill))
            .join_all()
            .await;
        let groups = groups.into_iter().collect::<Result<_>>()?;
        check_inbox(client, &owner, 99).await?;
        check_inbox(client, &peer, UNREAD).await?;
        Ok(Self {
            address,
            owner,
            peer,
            groups,
        })
    }
}

impl Group {
    /// Creates a full group whose members write in turn. Its first member writes as much to `peer`.
    async fn fill(mut client: Client, owner: User, peer: User) -> Result<Self> {
        let client = &mut client;
        let name = format!("group{}", client.index);
        let mut members = Vec::new();
        for number in 1..MEMBERS {
            let member = User::register(client, &format!("{name}_{number}")).await?;
            member.befriend(client, &owner).await?;
            members.push(member);
        }
        let ids = Vec::from_iter(members.iter().map(|it| &it.id));
        let create = ApiRequest {
            body: json!({"name": name, "member_ids": ids}).to_string().into(),
            ..owner.request(Method::POST, "/v1/groups")
        };
        let id = text(&call(client, create).await?["id"])?;
        members[0].befriend(client, &peer).await?;
        for sender in members.iter().cycle().take(UNREAD) {
            call(client, sender.message(&id)).await?;
            call(client, members[0].message(&peer.id)).await?;
        }
        Ok(Self { id, members })
    }
}

impl User {
    async fn register(client: &mut Client, name: &str) -> Result<Self> {
        let body = json!({"name": name, "password": "correct horse"});
        let request = ApiRequest {
            body: body.to_string().into(),
            ..ApiRequest::post("/v1/users".to_owned()).plain()
        };
        let account = call(client, request).await?;
        Ok(Self {
            id: text(&account["user"]["id"])?,
            token: text(&account["token"])?,
        })
    }

    async fn befriend(&self, client: &mut Client, other: &Self) -> Result<()> {
        for (follower, followed) in [(self, other), (other, self)] {
            let path = format!("/v1/users/{}/follow", followed.id);
            call(client, follower.request(Method::PUT, &path)).await?;
        }
        Ok(())
    }

    fn message(&self, to: &str) -> ApiRequest {
        ApiRequest {
            body: r#"{"text":"Shall we meet at the station at six?"}"#.into(),
            ..self.request(Method::POST, &format!("/v1/conversations/{to}/messages"))
        }
    }

    fn request(&self, method: Method, path: &str) -> ApiRequest {
        ApiRequest {
            method,
            authorization: format!("Bearer {}", self.token).parse().ok(),
            ..ApiRequest::get(path.to_owned()).plain()
        }
    }
}

impl Operation {
    fn name(self) -> &'static str {
        match self {
            Self::InboxOfPairs => "inbox of 20 pairs",
            Self::InboxOfGroups => "inbox of 20 groups",
            Self::MessageToUser => "message to one user",
            Self::MessageToGroup => "message to 32 members",
        }
    }
}

impl Work for Case {
    type Client = Client;

    fn name(&self) -> &str {
        self.operation.name()
    }

    async fn connect(&self, index: usize, seed: u64) -> Result<Client, LoadError> {
        Ok(Client::new(index, Node::at(self.site.address), seed))
    }

    async fn perform(&self, client: &mut Client) -> Result<(), LoadError> {
        let site = &self.site;
        let group = &site.groups[client.rng.index(site.groups.len())];
        let member = &group.members[client.rng.index(group.members.len())];
        let request = match self.operation {
            Operation::InboxOfPairs => site.peer.request(Method::GET, INBOX),
            Operation::InboxOfGroups => site.owner.request(Method::GET, INBOX),
            Operation::MessageToUser => member.message(&site.owner.id),
            Operation::MessageToGroup => member.message(&group.id),
        };
        client.send(request).await.map(drop)
    }
}

/// Checks that the inbox is the one to measure: a full page, with this unread count in each conversation.
async fn check_inbox(client: &mut Client, user: &User, unread: usize) -> Result<()> {
    let inbox = call(client, user.request(Method::GET, INBOX)).await?;
    let items = inbox["items"].as_array().into_iter().flatten();
    let count = items.filter(|it| it["unread_count"] == unread).count();
    ensure!(count == CONVERSATIONS, "unexpected inbox: {inbox}");
    Ok(())
}

/// Returns the body of the response, or null if it has none.
async fn call(client: &mut Client, request: ApiRequest) -> Result<Value> {
    let described = format!("{} {}", request.method, request.path);
    let body = client.send(request.kept()).await.context(described)?;
    Ok(serde_json::from_slice(&body).unwrap_or_default())
}

fn text(value: &Value) -> Result<String> {
    let text = value.as_str().context("the response lacks a field")?;
    Ok(text.to_owned())
}
