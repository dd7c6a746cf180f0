//! Builds inputs for the membership plan from one line of text.
use model::id::NodeId;

use crate::members::plan::Standing;

/// Returns a healthy cluster that wants three voters. `text` has the zones of the voters and, behind `|`, of
/// the learners, e.g. `eu us | eu`. The nodes are counted from 1, and node 1 leads. `-` is a node without a
/// zone.
pub(crate) fn cluster(text: &str) -> Standing {
    let mut standing = Standing {
        leader: Some(NodeId(1)),
        last_log_index: 20_000,
        voters_wanted: 3,
        ..Standing::default()
    };
    let (voters, learners) = text.split_once('|').unwrap_or((text, ""));
    let voters = voters.split_whitespace().map(|zone| (zone, true));
    let learners = learners.split_whitespace().map(|zone| (zone, false));
    for (id, (zone, is_voter)) in (1..).map(NodeId).zip(voters.chain(learners)) {
        if is_voter {
            standing.voters.insert(id);
        } else {
            standing.learners.insert(id);
        }
        standing.zones.insert(id, zone.replace('-', ""));
        standing.replicated.insert(id, 20_000);
        standing.alive.insert(id);
        standing.steady.insert(id);
    }
    standing
}
