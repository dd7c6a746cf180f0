//! Timelines of one minute, in which only the writes of `n1` fail.
use std::collections::BTreeSet;
use std::ops::Range;

use super::Rating::{Exceeded, Exempt, Inconclusive, Within};
use super::budget::FaultKind::{Bucket, Crash, Grey, Minor, Partition, Pause};
use super::*;

/// `targets` are nodes (`n1`) and links (`n1-n2`).
fn fault(kind: FaultKind, seconds: Range<u64>, targets: &str) -> Disruption {
    let targets = targets.split_whitespace();
    let links = targets.clone().filter_map(|it| it.split_once('-'));
    Disruption {
        id: 0,
        name: format!("{kind:?}"),
        kind,
        span: Span::new(seconds.start * 1_000, seconds.end * 1_000),
        down: targets
            .filter(|it| !it.contains('-'))
            .map(Into::into)
            .collect(),
        cut: links.map(|(a, b)| (a.into(), b.into())).collect(),
        round_trip_ms: 0,
    }
}

fn timeline(failing_seconds: Range<u64>, faults: &[Disruption]) -> Timeline {
    let probes = (0..60_000).step_by(100).flat_map(|ms| {
        Service::ALL.map(|service| Probe {
            service,
            span: Span::new(ms, ms),
            is_ok: service != Service::Write || !failing_seconds.contains(&(ms / 1_000)),
        })
    });
    Timeline {
        probes: [("n1".into(), probes.collect())].into(),
        disruptions: faults.into(),
        voters: vec![(0, (1..=3).map(|n| Some(format!("n{n}"))).collect())],
        ..Timeline::default()
    }
}

#[track_caller]
fn assert_worst(timeline: &Timeline, rating: Rating, cause: &str) {
    let series = measure(timeline);
    let worst = series[0].outages.iter().max_by_key(|it| it.rating).unwrap();
    assert_eq!((worst.rating, &*worst.cause_name()), (rating, cause));
    assert_eq!(verdict(&series).is_invalid(), rating == Exceeded);
    assert_eq!(verdict(&series).is_valid(), rating <= Within);
}

#[test]
fn a_node_is_judged_only_with_a_path_to_a_majority() {
    for (voters, targets, rating) in [
        (1..=3, "n2", Exceeded),
        (1..=3, "n1-n2", Exceeded),
        (1..=3, "n1", Exempt),
        (1..=3, "n2 n3", Exempt),
        (1..=3, "n1-n2 n3-n1", Exempt),
        (1..=3, "n1-n2 n3", Exempt),
        (1..=3, "n1-clients", Exempt),
        (1..=5, "n2 n3", Exceeded),
        (1..=5, "n2 n3 n4", Exempt),
        (2..=4, "n1-n2 n1-n3", Exceeded),
        (2..=4, "n2 n3", Exempt),
    ] {
        let mut timeline = timeline(10..30, &[fault(Partition, 10..30, targets)]);
        timeline
            .voters
            .push((5_000, voters.map(|n| Some(format!("n{n}"))).collect()));
        assert_worst(&timeline, rating, "Partition");
    }
}

/// Returns the nodes that must serve if only those in a common group are linked. Capital letters are voters.
fn required(groups: &[&str]) -> String {
    let nodes: BTreeSet<char> = groups.concat().chars().collect();
    let mut partition = fault(Partition, 0..1, "");
    for &one in &nodes {
        for &other in &nodes {
            if !groups
                .iter()
                .any(|it| it.contains(one) && it.contains(other))
            {
                partition.cut.push((one.into(), other.into()));
            }
        }
    }
    let voters = nodes.iter().filter(|it| it.is_uppercase());
    let timeline = Timeline {
        voters: vec![(0, voters.map(|it| Some(it.to_string())).collect())],
        ..Timeline::default()
    };
    let must_serve =
        |node: &char| !timeline.is_exempt(&node.to_string(), Service::Write, 0, &[&partition]);
    nodes.into_iter().filter(must_serve).collect()
}

#[test]
fn a_ring_of_seven_requires_only_nodes_that_reach_every_possible_leader() {
    assert_eq!(required(&["AB", "BC", "CD", "DE", "Ex", "xy", "yA"]), "C");
    assert_eq!(required(&["AB", "BC", "CD", "Dx", "xE", "Ey", "yA"]), "BC");
    assert_eq!(required(&["AB", "BC", "Cx", "xD", "DE", "Ey", "yA"]), "ABC");
}

#[test]
fn other_partitions_require_all_connected_nodes() {
    let cases: [(&str, &[&str], &str); 6] = [
        ("a cut link", &["ACDExy", "BCDExy"], "ABCDExy"),
        ("a bridge", &["ABCx", "CDEy"], "ABCDExy"),
        ("a star", &["AB", "AC", "AD", "AE", "Ax", "Ay"], "ABCDExy"),
        ("an isolated voter", &["A", "BCDExy"], "BCDExy"),
        ("halves", &["ABx", "CDEy"], "CDEy"),
        ("a ring of five", &["AB", "BC", "CD", "DE", "EA"], "ABCDE"),
    ];
    for (name, groups, expected) in cases {
        assert_eq!(required(groups), expected, "{name}");
    }
}

#[test]
fn only_the_recovery_from_a_paused_majority_counts() {
    let pause = [fault(Pause, 10..30, "n2 n3")];
    let quick = timeline(10..32, &pause);
    assert_worst(&quick, Within, "recovery from Pause");
    let writes = &measure(&quick)[0];
    assert_eq!((writes.longest_gap_ms, writes.failed), (2_000, 20));
    let never = timeline(10..60, &pause);
    assert_eq!(measure(&never)[0].outages[1].rating, Exceeded);
}

#[test]
fn unrelated_faults_are_not_charged_and_excuse_nothing() {
    let faults = [
        fault(Crash, 10..30, "n2"),
        fault(Partition, 10..13, "clients-n3"),
        fault(Bucket, 10..13, ""),
        fault(Minor, 10..30, ""),
    ];
    assert_worst(&timeline(10..13, &faults), Within, "Crash");
    assert_worst(&timeline(10..15, &faults), Exceeded, "Crash");
    assert_worst(&timeline(45..48, &faults), Exceeded, "no known fault");
}

#[test]
fn a_second_fault_extends_only_a_budget_that_is_not_spent() {
    for (second, rating) in [(13, Within), (15, Exceeded)] {
        let faults = [fault(Crash, 10..30, "n2"), fault(Grey, second..30, "")];
        assert_worst(&timeline(10..17, &faults), rating, "Crash");
    }
}

#[test]
fn frequent_failures_exceed_the_budget_without_a_gap() {
    let mut timeline = timeline(10..30, &[fault(Grey, 10..30, "n2")]);
    for probe in timeline.probes.values_mut().flatten() {
        probe.is_ok |= probe.span.from_ms % 300 == 0;
    }
    assert_eq!(measure(&timeline)[0].longest_gap_ms, 300);
    assert_worst(&timeline, Exceeded, "Grey");
    timeline.starved = vec![Span::new(10_000, 28_000)];
    assert_worst(&timeline, Inconclusive, "Grey");
}

#[test]
fn starvation_makes_inconclusive_only_what_it_can_explain() {
    for (until, rating) in [(18, Inconclusive), (25, Exceeded)] {
        let mut timeline = timeline(10..until, &[fault(Crash, 10..30, "n2")]);
        timeline.starved = vec![Span::new(12_000, 13_000)];
        assert_worst(&timeline, rating, "Crash");
    }
}

#[test]
fn a_gap_on_long_links_has_a_budget_in_round_trips() {
    for (round_trip_ms, seconds, rating) in [
        (480, 5..40, Within),
        (240, 5..40, Exceeded),
        (480, 5..12, Exceeded),
    ] {
        let links = Disruption {
            round_trip_ms,
            ..fault(FaultKind::Lossy, seconds, "")
        };
        let timeline = timeline(20..30, &[links, fault(Crash, 20..40, "n2")]);
        let series = measure(&timeline);
        let gap = &series[0].outages[0];
        assert_eq!((gap.rating, &*gap.cause_name()), (rating, "Crash"));
        assert_eq!(verdict(&series).is_valid(), rating == Within);
    }
}

#[test]
fn a_node_that_was_always_exempt_does_not_pass() {
    let timeline = timeline(0..0, &[fault(Crash, 0..60, "n1")]);
    assert!(!verdict(&measure(&timeline)).is_valid());
    assert!(!verdict(&[]).is_valid());
}

#[test]
fn the_manual_states_each_budget() {
    let page = include_str!("../../../../docs/reference/availability.md");
    assert!(page.contains(&format!("{} round trips", budget::GAP_ROUND_TRIPS)));
    let more = [FaultKind::Lossy, FaultKind::GreyCrash, FaultKind::Overload];
    for kind in [Minor, Bucket, Crash, Pause, Partition, Grey]
        .iter()
        .chain(&more)
    {
        let it = kind.budget(false);
        let gap = it.gap_ms / 1_000;
        let recovery = it.recovery_ms / 1_000;
        let row = format!("|{kind:?}|{gap}s|{recovery}s|{}%|", it.failed_percent);
        assert!(page.replace(' ', "").contains(&row.to_lowercase()), "{row}");
    }
}
