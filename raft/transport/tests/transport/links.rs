//! Runs the nodes' QUIC configuration over the links of `links/table.txt`, in virtual time. Every run has the same
//! results, and `--nocapture` prints them.
mod flow;
mod link;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quinn_proto::TransportConfig;
use transport::activity::Activity;
use transport::{CongestionControl, tls};

use self::flow::Flow;
use self::link::{Link, Shape};

const TABLE: &str = include_str!("links/table.txt");
const DEFAULTS: &str = "mbit=20 queue=100 mtu=1500";
const BYTES_PER_MBIT: f64 = 125_000.0;
/// Events within this time are handled together, as by a real process.
const STEP_MIN: Duration = Duration::from_micros(250);

#[test]
fn slow_all_links_meet_their_limits() {
    let mut failures = Vec::new();
    for row in TABLE
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        if let Err(reason) = check_row(row) {
            failures.push(format!("{row}: {reason}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn check_row(row: &str) -> Result<(), String> {
    let (steps, limits) = row.split_once('|').unwrap();
    let results = simulate(steps, 1)?;
    println!("{steps} {results:.2?}");
    for limit in limits.split_whitespace() {
        let (name, bound) = limit.split_once(['<', '>']).unwrap();
        let bound: f64 = bound.parse().unwrap();
        let is_met = match limit.contains('<') {
            true => results[name] < bound,
            false => results[name] > bound,
        };
        if !is_met {
            return Err(format!("{name} is {:.2}", results[name]));
        }
    }
    Ok(())
}

/// Measurements, by their names in the table.
type Results = BTreeMap<&'static str, f64>;

/// Returns the results of the last `run` among the steps.
fn simulate(steps: &str, seed: u64) -> Result<Results, String> {
    let now = Instant::now();
    let node = Arc::default();
    let mut world = World {
        now,
        links: [Link::new(now, seed), Link::new(now, !seed)],
        flows: vec![Flow::new(0, now, configs(&node))],
    };
    let mut results = Results::new();
    for step in DEFAULTS.split_whitespace().chain(steps.split_whitespace()) {
        let (name, value) = step.split_once('=').unwrap_or((step, ""));
        let number = || value.parse::<f64>().unwrap();
        match name {
            "run" => results = world.measure(Duration::from_secs_f64(number()))?,
            "transfer" => world.flows[0].unwritten = usize::MAX,
            "send" => world.flows[0].unwritten += value.parse::<usize>().unwrap() * 1_000,
            "silent" => world.flows[0].is_silent = true,
            "neighbour" => world.add_transfer([Arc::default(), Arc::default()]),
            "peers" => {
                for _ in 0..value.parse().unwrap() {
                    world.add_transfer(configs(&node));
                }
            }
            "others" => {
                for _ in 0..value.parse().unwrap() {
                    world.add_transfer(configs(&Arc::default()));
                }
            }
            "loss_out" => world.links[0].shape.loss = number() / 100.0,
            "loss_back" => world.links[1].shape.loss = number() / 100.0,
            _ => {
                for link in &mut world.links {
                    set(&mut link.shape, name, value);
                }
            }
        }
    }
    Ok(results)
}

/// Returns the settings of a connection from the node `sender` to a new one.
fn configs(sender: &Arc<CongestionControl>) -> [Arc<TransportConfig>; 2] {
    [sender, &Arc::default()].map(|node| tls::transport(Activity::Busy, node))
}

fn set(shape: &mut Shape, name: &str, value: &str) {
    let number = || value.parse::<f64>().unwrap();
    let time = || Duration::from_millis(value.parse().unwrap());
    match name {
        "mbit" => shape.bytes_per_second = number() * BYTES_PER_MBIT,
        "rtt" => shape.delay = time() / 2,
        "jitter" => shape.jitter = time(),
        "reorder" => shape.reordering = time(),
        "loss" => shape.loss = number() / 100.0,
        "burst" => shape.burst = time(),
        "queue" => shape.queue = time(),
        "policed" => shape.is_policed = true,
        "ecn" => shape.marks_after = Some(time()),
        "mtu" => shape.mtu = value.parse().unwrap(),
        _ => panic!("unknown step {name}"),
    }
}

struct World {
    now: Instant,
    /// To the receivers, and back.
    links: [Link; 2],
    /// The tested connection, and then the others.
    flows: Vec<Flow>,
}

impl World {
    fn add_transfer(&mut self, configs: [Arc<TransportConfig>; 2]) {
        let mut flow = Flow::new(self.flows.len(), self.now, configs);
        flow.unwritten = usize::MAX;
        flow.is_silent = true;
        self.flows.push(flow);
    }

    fn measure(&mut self, time: Duration) -> Result<Results, String> {
        let offered_before = self.links[0].offered;
        let dropped_before = self.links[0].dropped;
        self.run_until(self.now + time)?;
        let offered = f64::from(self.links[0].offered - offered_before);
        let dropped = f64::from(self.links[0].dropped - dropped_before);
        let mut results = Results::from([("dropped", 100.0 * dropped / offered)]);
        let mut total = 0.0;
        for (index, flow) in self.flows.iter_mut().enumerate() {
            let mbit = std::mem::take(&mut flow.received) as f64 / BYTES_PER_MBIT;
            let rate = mbit / time.as_secs_f64();
            let name = if index == 0 { "rate" } else { "neighbour" };
            let slowest = results.entry(name).or_insert(rate);
            *slowest = slowest.min(rate);
            total += rate;
        }
        results.insert("total", total);
        let delays = self.flows[0].take_delays(self.now);
        if let Some(longest) = delays.last() {
            results.insert("longest", longest.as_secs_f64());
            results.insert("median", delays[delays.len() / 2].as_secs_f64());
        }
        Ok(results)
    }

    fn run_until(&mut self, end: Instant) -> Result<(), String> {
        while self.now < end {
            for (index, link) in self.links.iter_mut().enumerate() {
                while let Some(packet) = link.receive(self.now) {
                    self.flows[packet.flow].receive(self.now, index, packet);
                }
            }
            let mut next = end;
            for flow in &mut self.flows {
                next = next.min(flow.step(self.now, &mut self.links)?);
            }
            let arrivals = self.links.iter().filter_map(Link::next_arrival);
            self.now = arrivals.fold(next, Instant::min).max(self.now + STEP_MIN);
        }
        Ok(())
    }
}
