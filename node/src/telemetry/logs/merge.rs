//! Merges the logs of several nodes by time, page by page.
use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use crate::telemetry::logs::line::HeadOfLine;
use crate::telemetry::logs::page::{LogPage, LogPosition};

/// What a node asks of all nodes. Older builds ignore fields that they do not know.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ClusterLogRequest {
    /// As in `LogQuery`.
    pub(crate) level: String,
    pub(crate) since: String,
    /// Where the last page of each node ended. A node that is missing here begins at its beginning.
    pub(crate) after: BTreeMap<u64, LogPosition>,
    /// Nodes that are not asked this time.
    pub(crate) without: Vec<u64>,
}

/// The next page of one node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct NodeLogPage {
    /// The node's number; 0 if the log was read without a node.
    pub(crate) node: u64,
    pub(crate) page: LogPage,
    /// Why there is no page. It is empty then.
    pub(crate) problem: Option<String>,
}

/// Collects the pages of all nodes, and returns their lines by time.
#[derive(Debug, Default)]
pub(crate) struct LogMerger {
    nodes: BTreeMap<u64, MergedNode>,
}

#[derive(Debug, Default)]
struct MergedNode {
    /// Lines that were not returned yet.
    waiting: VecDeque<String>,
    next: LogPosition,
    is_end: bool,
}

impl LogMerger {
    /// Fills in which pages are needed next.
    pub(crate) fn request(&self, level: &str, since: &str) -> ClusterLogRequest {
        let nodes = self.nodes.iter();
        let without = nodes.filter(|(_, it)| it.is_end || !it.waiting.is_empty());
        ClusterLogRequest {
            level: level.to_owned(),
            since: since.to_owned(),
            without: without.map(|(node, _)| *node).collect(),
            after: self.nodes.iter().map(|(id, it)| (*id, it.next)).collect(),
        }
    }

    /// Adds the responses. A node with a problem has no more lines for now. Neither has one without a response: it has
    /// left the cluster.
    pub(crate) fn add(&mut self, pages: Vec<NodeLogPage>) {
        for node in self.nodes.values_mut() {
            node.is_end |= node.waiting.is_empty();
        }
        for response in pages {
            let node = self.nodes.entry(response.node).or_default();
            if response.problem.is_some() {
                node.is_end = true;
                continue;
            }
            node.waiting.extend(response.page.lines);
            node.next = response.page.next;
            node.is_end = response.page.is_end;
        }
    }

    /// Returns the next line with its node. `None` if a page that is still missing may have an earlier one, or
    /// if there are no more.
    pub(crate) fn next_line(&mut self) -> Option<(u64, String)> {
        let mut first: Option<(&str, u64)> = None;
        for (id, node) in &self.nodes {
            match node.waiting.front() {
                Some(line) => {
                    let time = HeadOfLine::of(line).map_or("", |head| head.time);
                    if first.is_none_or(|first| (time, *id) < first) {
                        first = Some((time, *id));
                    }
                }
                None if node.is_end => {}
                None => return None,
            }
        }
        let (_, id) = first?;
        let line = self.nodes.get_mut(&id)?.waiting.pop_front()?;
        Some((id, line))
    }

    /// Returns whether no page was added yet.
    pub(crate) fn is_new(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Returns whether all lines so far were added and returned.
    pub(crate) fn is_done(&self) -> bool {
        let mut nodes = self.nodes.values();
        nodes.all(|node| node.is_end && node.waiting.is_empty())
    }

    /// Continues behind the end: nodes may have logged more meanwhile.
    pub(crate) fn go_on(&mut self) {
        for node in self.nodes.values_mut() {
            node.is_end = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(node: u64, seconds: &[u64], is_end: bool) -> NodeLogPage {
        let lines = seconds.iter().map(|second| {
            format!("{{\"timestamp\":\"2026-12-22T07:01:{second:02}.000000Z\",\"level\":\"INFO\"}}")
        });
        let page = LogPage {
            lines: lines.collect(),
            is_end,
            ..LogPage::default()
        };
        NodeLogPage {
            node,
            page,
            problem: None,
        }
    }

    /// Returns node and second of each line that can be returned now.
    fn take(merger: &mut LogMerger) -> Vec<(u64, u64)> {
        let lines = std::iter::from_fn(|| merger.next_line());
        lines
            .map(|(node, line)| (node, line[31..33].parse().unwrap()))
            .collect()
    }

    #[test]
    fn lines_come_by_time_and_wait_for_missing_pages() {
        let mut merger = LogMerger::default();
        merger.add(vec![page(1, &[1, 5, 9], true), page(2, &[2, 3], false)]);
        // Node 2 may have more lines before second 5.
        assert_eq!(take(&mut merger), [(1, 1), (2, 2), (2, 3)]);
        assert!(!merger.is_done());
        assert_eq!(merger.request("", "").without, [1]);
        merger.add(vec![page(2, &[5, 6], true)]);
        assert_eq!(take(&mut merger), [(1, 5), (2, 5), (2, 6), (1, 9)]);
        assert!(merger.is_done());

        merger.go_on();
        assert!(merger.request("", "").without.is_empty());
        assert!(!merger.is_done());
    }

    #[test]
    fn a_node_that_has_left_holds_up_no_other() {
        let mut merger = LogMerger::default();
        merger.add(vec![page(1, &[], true), page(2, &[], true)]);
        merger.go_on();
        merger.add(vec![page(1, &[1], true)]);
        assert_eq!(take(&mut merger), [(1, 1)]);
        assert!(merger.is_done());
    }

    #[test]
    fn a_node_that_does_not_respond_holds_up_no_other() {
        let mut merger = LogMerger::default();
        let silent = NodeLogPage {
            problem: Some("node 2 cannot be reached".to_owned()),
            ..page(2, &[], false)
        };
        merger.add(vec![page(1, &[1], true), silent]);
        assert_eq!(take(&mut merger), [(1, 1)]);
        assert!(merger.is_done());
    }
}
