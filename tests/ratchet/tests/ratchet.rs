//! Hot paths must not allocate more than before. Times vary on a shared machine; allocation counts
//! do not.
//!
//! `allowed.txt` holds the measured allocations per request. The test fails if a count is more than 5%
//! higher. `YIN_RATCHET=set` writes the current counts to the file.
#![allow(
    clippy::unwrap_used,
    reason = "a test fails by panicking; the lint's own exception covers test functions only"
)]

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use allocation_counter::measure;
use model::engine::command::{Command, Reply, RequestId};
use raft::clock::{Clock as _, SystemClock};
use raft::interface::Consistency;
use ratchet::{Kind, Scale, Served, observe};

const SCALE: Scale = Scale {
    users: 20,
    videos: 60,
    edges: 8,
};
const REQUESTS: usize = 100;
/// The lowest round counts: a table or buffer that grows once is not a cost of the request.
const ROUNDS: usize = 3;

type Counts = BTreeMap<String, u64>;

#[test]
fn hot_paths_allocate_no_more_than_they_did() {
    observe();
    let served = Served::start(SCALE, 64 << 20);
    let mut counts: Counts = Kind::READS
        .iter()
        .map(|kind| {
            let mut round = 0;
            let send = || {
                served.handle(*kind, round);
                round += 1;
            };
            (kind.name().to_owned(), lowest(send))
        })
        .collect();
    counts.insert("apply_like".to_owned(), like(&served));

    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("allowed.txt");
    if std::env::var("YIN_RATCHET").is_ok_and(|word| word == "set") {
        std::fs::write(&path, write(&counts)).unwrap();
    }
    let allowed = parse(&std::fs::read_to_string(&path).unwrap());
    println!("{}", write(&counts));
    let error = exceeded(&counts, &allowed);
    assert!(error.is_empty(), "{error:#?}");
}

#[test]
fn five_percent_growth_and_unknown_counts_fail() {
    let allowed = parse("feed 100\nuser 40\n");
    let counts = |text| exceeded(&parse(text), &allowed);
    assert!(counts("feed 105\nuser 12").is_empty());
    assert_eq!(counts("feed 106\nuser 40").len(), 1);
    assert_eq!(counts("feed 100\nuser 40\nnew 1").len(), 1);
    assert_eq!(counts("feed 100").len(), 1);
}

/// Returns the allocations of this thread for one call, rounded up.
fn lowest(mut call: impl FnMut()) -> u64 {
    // The first reads fill caches, so they are not counted.
    (0..REQUESTS).for_each(|_| call());
    let rounds = (0..ROUNDS).map(|_| {
        let counted = measure(|| (0..REQUESTS).for_each(|_| call()));
        counted.count_total.div_ceil(REQUESTS as u64)
    });
    rounds.min().unwrap()
}

/// Returns the allocations of one like, as the state machine applies it. Nothing is committed.
fn like(served: &Served) -> u64 {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let read = served
        .replica
        .read(Consistency::Local, Duration::from_secs(10));
    let view = runtime.block_on(read).unwrap().view;
    let now = SystemClock.now();
    let mut number = 0;
    lowest(|| {
        number += 1;
        let (token, operation) = served.like(number % SCALE.users, number % 7);
        let command = Command {
            request: RequestId([9; 16]),
            issued: now,
            stamp: now,
            actor: Some(token),
            operation,
        };
        let outcome = model::engine::apply::apply(&view, command).unwrap();
        assert_eq!(outcome.reply, Reply::Done);
    })
}

fn exceeded(counts: &Counts, allowed: &Counts) -> Vec<String> {
    let mut error = Vec::new();
    for (name, count) in counts {
        match allowed.get(name) {
            Some(allowed) if count * 20 <= allowed * 21 => {}
            Some(allowed) => error.push(format!(
                "{name}: {count} allocations, {allowed} are allowed: find out which are new; if \
                 they have to be, run this with YIN_RATCHET=set and say why in the commit"
            )),
            None => error.push(format!("{name}: {count} allocations, none are known yet")),
        }
    }
    let gone = allowed.keys().filter(|name| !counts.contains_key(*name));
    error.extend(gone.map(|name| format!("{name} is not measured any more")));
    error
}

fn parse(text: &str) -> Counts {
    let lines = text.lines().filter_map(|line| line.split_once(' '));
    lines
        .map(|(name, count)| (name.to_owned(), count.parse().unwrap()))
        .collect()
}

fn write(counts: &Counts) -> String {
    counts
        .iter()
        .fold(String::new(), |mut text, (name, count)| {
            writeln!(text, "{name} {count}").unwrap();
            text
        })
}
