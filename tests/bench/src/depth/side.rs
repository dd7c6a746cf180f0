//! A single node with a preloaded state.
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use load::{Api, Liked, Pace, Plan, Scenario, Until, User, World};
use serde::Deserialize;
use serde_json::Value;

use crate::Run;
use crate::binary::{Binary, find};
use crate::case::USUAL;
use crate::cluster::Cluster;
use crate::http::raw_response;
use crate::meter::{Disk, Servers, rest};
use crate::sample::{Sample, measure};

/// Number of likes that are measured before as many are revoked, uncounted. With 10,000 objects
/// there are 7,500 new likes.
const TURN: u64 = 5_000;
/// The same with a scale of 0.
const TURN_SHORT: u64 = 250;
/// Upper limit, in case likes take no measurable time.
const TURNS_MAX: usize = 10_000;
/// Number of profiles that are checked before the measurement.
const PROBES: usize = 100;

/// The file that `fill` writes: users, videos, and the counts that every profile shows.
#[derive(Deserialize)]
struct Roster {
    users: Vec<RosterUser>,
    /// Video ids in the order of a ring.
    videos: Vec<i64>,
    follow_count: u64,
    work_count: u64,
    /// Each user likes this number of consecutive videos on the ring.
    favorite_count: usize,
}

#[derive(Deserialize)]
struct RosterUser {
    id: i64,
    name: String,
    token: String,
    likes_from: usize,
}

/// A node with the known contents of its state.
pub(super) struct Side {
    pub(super) objects: usize,
    turn: u64,
    pub(super) is_before: bool,
    pub(super) cluster: Cluster,
    pub(super) world: Arc<World>,
    disk: Disk,
    probes: Vec<User>,
    expected: Vec<(&'static str, u64)>,
}

impl Side {
    /// Starts a node in its own folder below `dir`, fills it while it is stopped, starts it again
    /// and checks some profiles. It returns when the indexes are built.
    pub(super) fn set(
        run: &Run,
        name: &str,
        objects: usize,
        binary: &Binary,
        dir: &Path,
        logs: &Path,
    ) -> Result<Self> {
        let roster = dir.join("roster.json");
        let mut cluster = binary.bootstrap(&format!("{name}-{objects}"), dir, logs, 1)?;
        cluster.complete()?;
        cluster.while_stopped(|data| fill(&find(&binary.fill)?, data, objects, &roster))?;
        let text =
            std::fs::read(&roster).with_context(|| format!("reading {}", roster.display()))?;
        let roster: Roster = serde_json::from_slice(&text).context("what `fill` wrote")?;
        let turn = if run.scale > 0.0 { TURN } else { TURN_SHORT };
        let mut side = Self::with(binary, objects, turn, cluster, Disk::of(dir)?, roster);
        side.world
            .add_extras(&side.cluster.nodes())
            .context("adding blocks and descriptions")?;
        // This moves the additions from the memtable to the database.
        side.cluster.restart_for_production()?;
        rest(&side.cluster.pids());
        side.cluster.await_indexes()?;
        side.check()?;
        Ok(side)
    }

    fn with(
        binary: &Binary,
        objects: usize,
        turn: u64,
        cluster: Cluster,
        disk: Disk,
        roster: Roster,
    ) -> Self {
        let expected = vec![
            ("follow_count", roster.follow_count),
            ("work_count", roster.work_count),
            ("favorite_count", roster.favorite_count as u64),
        ];
        let liked = Liked {
            from: roster.users.iter().map(|user| user.likes_from).collect(),
            each: roster.favorite_count,
            turn,
        };
        let users: Vec<User> = roster.users.into_iter().map(User::from).collect();
        let every = users.len().div_ceil(PROBES);
        Self {
            objects,
            turn,
            is_before: binary.is_before,
            cluster,
            disk,
            probes: users.iter().step_by(every).cloned().collect(),
            expected,
            world: Arc::new(World::known(users, roster.videos, liked)),
        }
    }

    pub(super) fn verify(&self) -> Result<()> {
        self.cluster.verify()
    }

    fn check(&self) -> Result<()> {
        let node = self.cluster.addresses()[0];
        for user in &self.probes {
            let response = raw_response(node, "GET", &profile(user))?;
            ensure!(
                is_right(&response, &self.expected),
                "{}, expected {:?}: {response}",
                user.name,
                self.expected
            );
        }
        Ok(())
    }

    /// Measures one round of `case`, in one part or several.
    pub(super) fn measure_round(
        &self,
        case: Scenario,
        seconds: f64,
        seed: u64,
    ) -> Result<Vec<Sample>> {
        rest(&self.cluster.pids());
        self.cluster.truncate_logs()?;
        if case != Scenario::Like {
            let until = Until::Time(Duration::from_secs_f64(seconds));
            return Ok(vec![self.drive(case, until, seconds / 5.0, seed)?]);
        }
        let mut samples = Vec::new();
        let mut measured = 0.0;
        while measured < seconds && samples.len() < TURNS_MAX {
            let likes = self.drive(case, Until::Count(self.turn), 0.0, seed)?;
            measured += likes.stats.seconds;
            samples.push(likes);
            let back = self.drive(case, Until::Count(self.turn), 0.0, seed)?;
            let errors = &back.stats.errors;
            ensure!(errors.is_empty(), "could not undo the likes: {errors:?}");
        }
        Ok(samples)
    }

    fn drive(&self, scenario: Scenario, until: Until, warm_up: f64, seed: u64) -> Result<Sample> {
        let plan = Plan {
            connections: USUAL,
            pace: Pace::Closed,
            until,
            warm_up: Duration::from_secs_f64(warm_up),
            threads: 1,
            seed,
        };
        let api = Api {
            nodes: self.cluster.nodes(),
            world: Arc::clone(&self.world),
            scenario,
        };
        // Syncs are not reported here, so no metrics are requested.
        let servers = Servers {
            pids: self.cluster.pids(),
            ..Servers::default()
        };
        measure(&servers, self.disk, &plan, &api)
    }

    /// Kills the node and starts it again. Returns the seconds from the start of its process until
    /// a profile is right. Each call uses another profile.
    pub(super) fn restart(&mut self, time: usize) -> Result<f64> {
        let user = &self.probes[time % self.probes.len()];
        let path = profile(user);
        let expected = &self.expected;
        let took = self.cluster.kill_and_start(0, |node| {
            raw_response(node, "GET", &path).is_ok_and(|response| is_right(&response, expected))
        })?;
        Ok(took.as_secs_f64())
    }
}

impl From<RosterUser> for User {
    fn from(somebody: RosterUser) -> Self {
        Self {
            id: somebody.id,
            name: somebody.name,
            token: somebody.token,
        }
    }
}

/// Runs `fill` on the state of the node that `data` belongs to. `fill` prints its own progress.
fn fill(filler: &Path, data: &Path, objects: usize, roster: &Path) -> Result<()> {
    eprintln!("filling {} with {objects} objects", data.display());
    let mut command = Command::new(filler);
    command.arg("--data").arg(data);
    command.args(["--objects", &objects.to_string()]);
    command.arg("--roster").arg(roster);
    let status = command.stdin(Stdio::null()).status();
    let status = status.with_context(|| format!("starting {}", filler.display()))?;
    ensure!(status.success(), "{} failed ({status})", filler.display());
    Ok(())
}

fn profile(user: &User) -> String {
    format!("/douyin/user/?user_id={}&token={}", user.id, user.token)
}

/// Returns whether a response with its headers contains a profile with these counts.
fn is_right(response: &str, expected: &[(&str, u64)]) -> bool {
    let body = response.split_once("\r\n\r\n").map(|(_, body)| body);
    let body: Option<Value> = body.and_then(|body| serde_json::from_str(body).ok());
    body.is_some_and(|body| {
        let user = &body["user"];
        expected
            .iter()
            .all(|(name, count)| user[*name].as_u64() == Some(*count))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_is_right_when_every_count_is() {
        let respond =
            |counts: &str| format!("HTTP/1.1 200 OK\r\na: b\r\n\r\n{{\"user\":{{{counts}}}}}");
        let expected = [("follow_count", 49), ("work_count", 5)];
        assert!(is_right(
            &respond(r#""id":1,"work_count":5,"follow_count":49"#),
            &expected
        ));
        for wrong in [
            r#""work_count":5,"follow_count":50"#,
            r#""follow_count":49"#,
            "",
        ] {
            assert!(!is_right(&respond(wrong), &expected), "{wrong}");
        }
        assert!(!is_right(
            "HTTP/1.1 503 Service Unavailable\r\n\r\n",
            &expected
        ));
    }
}
