//! Every route must be in the table of `make bench NAME=routes`.
use std::collections::BTreeSet;

const STEPS: &str = include_str!("../../../tests/bench/src/routes/steps.txt");

#[test]
fn every_route_is_timed_or_skipped_with_a_reason() {
    let mut listed = BTreeSet::new();
    for line in STEPS.lines().filter(|it| !it.starts_with(['#', '+'])) {
        match line.strip_prefix("skip ") {
            Some(rest) => listed.extend(
                rest.split_once(": ")
                    .unwrap()
                    .0
                    .split(", ")
                    .map(str::to_owned),
            ),
            None => listed.extend([Vec::from_iter(line.split(' ').skip(1).take(2)).join(" ")]),
        }
    }
    listed.retain(|it| it.contains(" /"));
    let routes =
        BTreeSet::from_iter(api::routes().map(|(method, path)| format!("{method} {path}")));
    let differences = Vec::from_iter(routes.symmetric_difference(&listed));
    assert!(
        differences.is_empty(),
        "update tests/bench/src/routes/steps.txt for {differences:?}"
    );
}
