//! Checks that each node serves its clients while the faults leave it a path to a healthy majority.
//!
//! The input is a [`Timeline`]: probes that were sent to every node at a fixed rate, and what each fault did. A *gap*
//! is the time between two successful probes of one service at one node. Each gap is charged to one fault, and
//! compared with the [`budget`] of its kind. All times are milliseconds on one clock.
pub mod budget;
#[cfg(test)]
mod tests;
pub mod timeline;

use serde::Serialize;

use self::budget::FaultKind;
use self::timeline::{Disruption, Period, Probe, Service, Span, Timeline};
use crate::verdict::Verdict;

/// Shorter gaps are within every budget, and are not listed.
const LISTED_MS_MIN: u64 = 1_000;
/// A gap begins with the last success, up to this long before its cause.
const CAUSE_LAG_MS: u64 = 600;
/// Fewer failures are no basis for a percentage.
const FAILURES_MIN: u64 = 5;

/// How a measurement compares with its budget, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Rating {
    /// The node was faulty itself, or had no path to a healthy majority.
    Exempt,
    Within,
    /// Over budget, but the machine was starved of CPU time.
    Inconclusive,
    Exceeded,
}

/// What was measured, and its budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Measure {
    /// No probe succeeded. An exempt gap has no budget.
    Gap { budget_ms: Option<u64> },
    /// Probes still failed after the time allowed for a gap.
    Failures { percent: u64, budget_percent: u64 },
}

/// A time in which one service of one node failed, entirely or in part.
#[derive(Clone, Debug, Serialize)]
pub struct Outage<'a> {
    pub node: &'a str,
    pub service: Service,
    pub span: Span,
    pub measure: Measure,
    /// `None` if no fault explains it.
    pub cause: Option<&'a Disruption>,
    pub rating: Rating,
}

/// The availability of one service of one node. The measurements exclude exempt time.
#[derive(Clone, Debug, Serialize)]
pub struct Series<'a> {
    pub node: &'a str,
    pub service: Service,
    pub probes: u64,
    pub failed: u64,
    pub longest_gap_ms: u64,
    /// Includes exempt ones.
    pub outages: Vec<Outage<'a>>,
}

/// Returns a series for each service of each node.
pub fn measure(timeline: &Timeline) -> Vec<Series<'_>> {
    let nodes = timeline.probes.iter();
    let series = nodes.flat_map(|(node, probes)| {
        Service::ALL.map(|service| {
            let probes = probes.iter().filter(|it| it.service == service);
            let subject = Subject {
                timeline,
                node,
                service,
                probes: probes.collect(),
            };
            subject.series()
        })
    });
    series.collect()
}

/// Returns the verdict, whose reason describes the worst outage. It is unknown if a series has no probes to judge.
pub fn verdict(series: &[Series<'_>]) -> Verdict {
    let outages = series.iter().flat_map(|it| &it.outages);
    match outages.max_by_key(|it| (it.rating, it.span.length_ms())) {
        Some(worst) if worst.rating == Rating::Exceeded => Verdict::Invalid {
            reason: worst.to_string(),
            operations: Vec::new(),
        },
        Some(worst) if worst.rating == Rating::Inconclusive => Verdict::Unknown {
            reason: format!("{worst}; but this machine was starved of CPU time"),
        },
        _ if series.is_empty() || series.iter().any(|it| it.probes == 0) => Verdict::Unknown {
            reason: "not every node was probed while it had a path to a healthy majority".into(),
        },
        _ => Verdict::Valid,
    }
}

impl Outage<'_> {
    /// Returns the measured value and the budget, with their units.
    pub fn value_and_budget(&self) -> (String, String) {
        match self.measure {
            Measure::Gap { budget_ms } => (
                format!("gap of {}", seconds(self.span.length_ms())),
                budget_ms.map_or("none".into(), seconds),
            ),
            Measure::Failures {
                percent,
                budget_percent,
            } => (format!("{percent} % failed"), format!("{budget_percent} %")),
        }
    }

    /// Returns the fault's name, and whether it had already ended.
    pub fn cause_name(&self) -> String {
        match self.cause {
            Some(it) if it.span.until_ms <= self.span.from_ms => {
                format!("recovery from {}", it.name)
            }
            Some(it) => it.name.clone(),
            None => "no known fault".into(),
        }
    }
}

impl std::fmt::Display for Outage<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let node = self.node;
        let service = self.service.name();
        let at = seconds(self.span.from_ms);
        let (value, budget) = self.value_and_budget();
        let cause = self.cause_name();
        write!(
            f,
            "{node} {service} at {at}: {value}, budget {budget} ({cause})"
        )
    }
}

/// One service of one node.
struct Subject<'a> {
    timeline: &'a Timeline,
    node: &'a str,
    service: Service,
    probes: Vec<&'a Probe>,
}

impl<'a> Subject<'a> {
    fn series(&self) -> Series<'a> {
        let mut series = Series {
            node: self.node,
            service: self.service,
            probes: 0,
            failed: 0,
            longest_gap_ms: 0,
            outages: Vec::new(),
        };
        let sent = self.probes.iter().map(|it| it.span.from_ms);
        let (Some(first), Some(last)) = (sent.clone().min(), sent.max()) else {
            return series;
        };
        let periods = self
            .timeline
            .periods(self.node, self.service, Span::new(first, last));
        for run in periods.chunk_by(|a, b| a.is_exempt == b.is_exempt) {
            let span = Span::new(run[0].span.from_ms, run[run.len() - 1].span.until_ms);
            let gaps = self.gaps(span);
            let listed = gaps.iter().filter(|it| it.length_ms() > LISTED_MS_MIN);
            if run[0].is_exempt {
                series.outages.extend(listed.map(|it| self.exempt(*it)));
                continue;
            }
            series.outages.extend(listed.map(|it| self.rate_gap(*it)));
            let failures = run.iter().filter_map(|it| self.rate_failures(it));
            series.outages.extend(failures);
            let lengths = gaps.iter().map(|it| it.length_ms());
            series.longest_gap_ms = lengths.fold(series.longest_gap_ms, u64::max);
            let (probes, failed) = self.count(|it| span.contains(it));
            series.probes += probes;
            series.failed += failed;
        }
        series
    }

    /// Divides `span` at each success.
    fn gaps(&self, span: Span) -> Vec<Span> {
        let successes = self.probes.iter().filter(|it| it.is_ok);
        span.split(successes.map(|it| it.span.until_ms))
    }

    /// Returns the number of the selected probes, and of the failed ones among them.
    fn count(&self, is_selected: impl Fn(Span) -> bool) -> (u64, u64) {
        let selected = self.probes.iter().filter(|it| is_selected(it.span));
        selected.fold((0, 0), |(all, failed), it| {
            (all + 1, failed + u64::from(!it.is_ok))
        })
    }

    /// Returns the faults that can affect this service.
    fn faults(&self) -> impl Iterator<Item = &'a Disruption> {
        let all = self.timeline.disruptions.iter();
        all.filter(|it| it.can_affect(self.node, self.service))
    }

    /// Returns the time that the cluster has to adapt to the start and to the end of each fault, in order.
    fn grace_periods(&self) -> Vec<(Span, &'a Disruption)> {
        let mut periods = Vec::new();
        for it in self.faults() {
            let Span { from_ms, until_ms } = it.span;
            let budget = self.timeline.budget(it.kind);
            let gap_ms = self.timeline.gap_ms(it.kind, from_ms);
            periods.push((Span::new(from_ms, from_ms + gap_ms), it));
            let last_ms = until_ms.saturating_sub(1);
            let active = Vec::from_iter(self.faults().filter(|it| it.span.includes(last_ms)));
            // Another node's slow start is no reason to stop serving.
            let recovery_ms =
                match self
                    .timeline
                    .is_exempt(self.node, self.service, last_ms, &active)
                {
                    true => budget.recovery_ms,
                    false => budget.recovery_ms.min(budget.gap_ms),
                };
            periods.push((Span::new(until_ms, until_ms + recovery_ms), it));
        }
        periods.sort_by_key(|(span, _)| span.from_ms);
        periods
    }

    /// Returns the fault that started or ended last, among those that are active or in a grace period. Minor faults
    /// come last, because they should cause no outage.
    fn cause(&self, at_ms: u64) -> Option<&'a Disruption> {
        let moment = Span::new(at_ms, at_ms + CAUSE_LAG_MS);
        let active = self.faults().map(|it| (it.span, it));
        let candidates = active.chain(self.grace_periods());
        candidates
            .filter(|(span, _)| span.overlaps(moment))
            .max_by_key(|(span, it)| (it.kind != FaultKind::Minor, span.from_ms))
            .map(|(_, it)| it)
    }

    fn exempt(&self, gap: Span) -> Outage<'a> {
        let active = self.faults().filter(|it| it.span.includes(gap.from_ms));
        let cause = active.max_by_key(|it| {
            let suffices = self
                .timeline
                .is_exempt(self.node, self.service, gap.from_ms, &[it]);
            (suffices, it.kind != FaultKind::Minor, it.span.from_ms)
        });
        self.outage(gap, Measure::Gap { budget_ms: None }, cause, Rating::Exempt)
    }

    fn rate_gap(&self, gap: Span) -> Outage<'a> {
        let cause = self.cause(gap.from_ms);
        let kind = cause.map_or(FaultKind::Minor, |it| it.kind);
        let mut deadline_ms = gap.from_ms + self.timeline.gap_ms(kind, gap.from_ms);
        // A fault that starts or ends extends the deadline, unless the gap is already over budget.
        for (grace, _) in self.grace_periods() {
            if grace.from_ms <= deadline_ms.min(gap.until_ms) {
                deadline_ms = deadline_ms.max(grace.until_ms);
            }
        }
        let budget_ms = deadline_ms - gap.from_ms;
        let starved = self.timeline.starvation();
        let parts = gap.split(starved.flat_map(|it| [it.from_ms, it.until_ms]));
        let is_proof = |it: &Span| it.length_ms() > budget_ms && !self.timeline.is_starved(*it);
        let rating = rate(gap.length_ms() > budget_ms, parts.iter().any(is_proof));
        let budget_ms = Some(budget_ms);
        self.outage(gap, Measure::Gap { budget_ms }, cause, rating)
    }

    /// Rates the probes of a period that follow its grace periods. This finds a node that succeeds just often enough to
    /// have no long gap.
    fn rate_failures(&self, period: &Period) -> Option<Outage<'a>> {
        let Span { from_ms, until_ms } = period.span;
        let graces = self.grace_periods().into_iter().map(|(span, _)| span);
        let ends = graces
            .filter(|it| it.from_ms <= from_ms)
            .map(|it| it.until_ms);
        let span = Span::new(ends.fold(from_ms, u64::max), until_ms);
        let active = self.faults().filter(|it| it.span.includes(from_ms));
        let cause = active.max_by_key(|it| {
            let percent = self.timeline.budget(it.kind).failed_percent;
            (percent, it.kind != FaultKind::Minor, it.span.from_ms)
        });
        let budget = self
            .timeline
            .budget(cause.map_or(FaultKind::Minor, |it| it.kind));
        let is_over = |(all, failed): (u64, u64)| {
            failed >= FAILURES_MIN && failed * 100 > all * budget.failed_percent
        };
        let (all, failed) = self.count(|it| span.contains(it));
        if failed < FAILURES_MIN {
            return None;
        }
        // Starvation may cause a gap, as a fault does.
        let unstarved = self.count(|it| {
            let recent = Span::new(it.from_ms.saturating_sub(budget.gap_ms), it.until_ms);
            span.contains(it) && !self.timeline.is_starved(recent)
        });
        let measure = Measure::Failures {
            percent: (failed * 100).div_ceil(all),
            budget_percent: budget.failed_percent,
        };
        let rating = rate(is_over((all, failed)), is_over(unstarved));
        Some(self.outage(span, measure, cause, rating))
    }

    fn outage(
        &self,
        span: Span,
        measure: Measure,
        cause: Option<&'a Disruption>,
        rating: Rating,
    ) -> Outage<'a> {
        Outage {
            node: self.node,
            service: self.service,
            span,
            measure,
            cause,
            rating,
        }
    }
}

fn rate(is_over: bool, is_over_without_starvation: bool) -> Rating {
    match (is_over, is_over_without_starvation) {
        (false, _) => Rating::Within,
        (true, false) => Rating::Inconclusive,
        (true, true) => Rating::Exceeded,
    }
}

fn seconds(ms: u64) -> String {
    format!("{:.1} s", ms as f64 / 1e3)
}
