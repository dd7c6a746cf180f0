//! Combines the timings of several nodes into one request's span tree.
use std::time::{Duration, Instant};

use api_common::traces::{FinishedRequest, TimedStep, WrittenEntry};
use raft::entry_times::EntryStep;
use serde::{Deserialize, Serialize};

/// A request and its parts, as `yin trace --output json` prints it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Trace {
    /// 32 hexadecimal digits, as in the header `traceparent`.
    pub(crate) trace_id: String,
    /// The client's span, if it sent one: 16 hexadecimal digits.
    pub(crate) parent_id: Option<String>,
    /// The value of `X-Request-Id`.
    pub(crate) request_id: String,
    /// Microseconds since 1970, by the clock of the node that got the request.
    pub(crate) began_us: u64,
    pub(crate) method: String,
    pub(crate) route: String,
    pub(crate) status: u16,
    pub(crate) code: u16,
    /// The part of the time in which a chat poll waited for messages.
    pub(crate) waited_us: u64,
    /// The request itself; its parts are the children.
    pub(crate) root: Span,
}

/// A part of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Span {
    /// The span's id for a collector; 0: none yet.
    #[serde(skip)]
    pub(crate) id: u64,
    pub(crate) name: String,
    /// The node that did it.
    pub(crate) node: u64,
    /// Counted from the beginning of the request. Slightly wrong, and perhaps below zero, if another node did
    /// it.
    pub(crate) after_us: i64,
    pub(crate) took_us: u64,
    pub(crate) is_failed: bool,
    pub(crate) children: Vec<Span>,
}

/// What a node did for an entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StepInfo {
    entry: u64,
    name: String,
    began_us_ago: u64,
    took_us: u64,
}

/// The steps of one node, and when it told them.
pub(crate) struct NodeSteps {
    pub(crate) node: u64,
    pub(crate) reported: Instant,
    pub(crate) steps: Vec<StepInfo>,
}

impl StepInfo {
    pub(crate) fn of(entry: u64, step: EntryStep) -> Self {
        Self {
            entry,
            name: step.name.to_owned(),
            began_us_ago: micros(step.began_ago),
            took_us: micros(step.took),
        }
    }
}

impl Trace {
    /// Returns whether the request failed with a server error.
    pub(crate) fn is_failed(&self) -> bool {
        self.root.is_failed
    }

    /// Returns how long the client waited, except for messages of others.
    pub(crate) fn busy_us(&self) -> u64 {
        self.root.took_us.saturating_sub(self.waited_us)
    }

    /// Builds the trace of a request that `me` responded. `now_us` is the current time.
    pub(crate) fn new(me: u64, request: FinishedRequest, nodes: &[NodeSteps], now_us: u64) -> Self {
        let mut children: Vec<Span> = Vec::with_capacity(request.steps.len());
        for step in &request.steps {
            let mut span = own_span(me, step);
            if let Some(entry) = step.entry {
                span.children = entry_spans(&span, entry, request.began, nodes);
            }
            children.push(span);
        }
        children.sort_by_key(|span| span.after_us);
        let is_failed = request.is_failed();
        Self {
            trace_id: format!("{:032x}", request.trace),
            parent_id: request.parent.map(|parent| format!("{parent:016x}")),
            request_id: request.request_id,
            began_us: now_us.saturating_sub(micros(request.began.elapsed())),
            method: request.method.to_owned(),
            route: request.route.to_owned(),
            status: request.status,
            code: request.code,
            waited_us: micros(request.waited),
            root: Span {
                name: format!("{} {}", request.method, request.route),
                node: me,
                took_us: micros(request.took),
                is_failed,
                children,
                ..Span::default()
            },
        }
    }
}

fn own_span(me: u64, step: &TimedStep) -> Span {
    Span {
        id: step.span.unwrap_or_default(),
        name: step.name.to_owned(),
        node: me,
        after_us: signed(micros(step.after)),
        took_us: micros(step.took),
        is_failed: step.is_failed,
        children: Vec::new(),
    }
}

/// Returns the parts of a write. The leader's are below `forward` if it is another node, and the syncs are
/// below its `propose`, which waits for a majority of them.
fn entry_spans(
    write: &Span,
    entry: WrittenEntry,
    began: Instant,
    nodes: &[NodeSteps],
) -> Vec<Span> {
    let mut lead = Vec::new();
    let mut syncs = Vec::new();
    let mut others = Vec::new();
    for node in nodes {
        let announced_to_us = signed(micros(node.reported.saturating_duration_since(began)));
        for step in node.steps.iter().filter(|step| step.entry == entry.index) {
            let span = Span {
                name: step.name.clone(),
                node: node.node,
                after_us: announced_to_us.saturating_sub(signed(step.began_us_ago)),
                took_us: step.took_us,
                ..Span::default()
            };
            match step.name.as_str() {
                // The oldest write of the entry may have waited longer than this one.
                "wait" => lead.push(no_earlier(span, write.after_us)),
                "propose" => lead.push(span),
                "sync" => syncs.push(span),
                _ => others.push(span),
            }
        }
    }
    syncs.sort_by_key(|span| span.after_us);
    match lead.iter_mut().find(|span| span.name == "propose") {
        Some(propose) => propose.children = syncs,
        None => others.append(&mut syncs),
    }
    let leader = lead.first().map(|span| span.node);
    if leader.is_some_and(|leader| leader != write.node) {
        let forward = Span {
            name: "forward".to_owned(),
            node: write.node,
            after_us: write.after_us,
            took_us: micros(entry.responded_after),
            children: lead,
            ..Span::default()
        };
        lead = vec![forward];
    }
    others.sort_by_key(|span| span.after_us);
    lead.append(&mut others);
    lead
}

fn no_earlier(mut span: Span, after_us: i64) -> Span {
    let early_us = u64::try_from(after_us.saturating_sub(span.after_us)).unwrap_or(0);
    span.after_us = span.after_us.max(after_us);
    span.took_us = span.took_us.saturating_sub(early_us);
    span
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

fn signed(micros: u64) -> i64 {
    i64::try_from(micros).unwrap_or(i64::MAX)
}

/// A write at node 2, whose leader is node 1.
#[cfg(test)]
pub(crate) fn example() -> Trace {
    let began = Instant::now().checked_sub(Duration::from_millis(50));
    let began = began.expect("this machine has run for a while");
    let ms = Duration::from_millis;
    let write = TimedStep {
        name: "write",
        after: ms(2),
        took: ms(20),
        is_failed: false,
        span: None,
        entry: Some(WrittenEntry {
            index: 9,
            responded_after: ms(15),
        }),
    };
    let request = FinishedRequest {
        trace: 0xabc,
        parent: Some(0xdef),
        request_id: "mine".to_owned(),
        method: "POST",
        route: "/douyin/favorite/action/",
        status: 200,
        code: 0,
        began,
        took: ms(25),
        waited: ms(0),
        steps: vec![write],
        is_exported: true,
        is_shown: true,
    };
    let steps = |node, steps: &[(&str, u64, u64)]| NodeSteps {
        node,
        reported: began + ms(40),
        steps: steps
            .iter()
            .map(|(name, ago, took)| StepInfo {
                entry: 9,
                name: (*name).to_owned(),
                began_us_ago: ago * 1_000,
                took_us: took * 1_000,
            })
            .collect(),
    };
    let of_leader = [
        ("wait", 39, 4),
        ("propose", 35, 10),
        ("sync", 34, 3),
        ("apply", 27, 1),
    ];
    let nodes = [
        steps(1, &of_leader),
        steps(2, &[("sync", 33, 5), ("apply", 20, 1)]),
        steps(3, &[("sync", 32, 6), ("apply", 19, 1)]),
    ];
    Trace::new(2, request, &nodes, 1_000_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(span: &Span, depth: usize) -> String {
        let Span { name, node, .. } = span;
        let after = span.after_us / 1_000;
        let took = span.took_us / 1_000;
        let own = format!("{}{name} @{node} {after}+{took}\n", " ".repeat(depth));
        let children = span.children.iter().map(|child| lines(child, depth + 1));
        own + &children.collect::<String>()
    }

    #[test]
    fn the_parts_of_all_nodes_are_one_tree() {
        let trace = example();
        let expected = "\
POST /douyin/favorite/action/ @2 0+25
 write @2 2+20
  forward @2 2+15
   wait @1 2+3
   propose @1 5+10
    sync @1 6+3
    sync @2 7+5
    sync @3 8+6
  apply @1 13+1
  apply @2 20+1
  apply @3 21+1
";
        assert_eq!(lines(&trace.root, 0), expected);
        assert!(!trace.is_failed() && trace.began_us < 1_000_000);
        let text = serde_json::to_string(&trace).unwrap();
        assert_eq!(serde_json::from_str::<Trace>(&text).unwrap(), trace);
    }
}
