//! Checks deletions, blocks, audiences and moderation. After a restriction is acknowledged, no read returns the video
//! until the restriction is lifted. While there is no restriction, every read returns it.
//!
//! [`requests`] defines the requests that the simulator and the chaos workload send for this checker.
pub mod requests;

use std::collections::BTreeMap;

use crate::history::{Action, Call, Outcome, Restriction};
use crate::possible::Flag;
use crate::verdict::Verdict;

/// The maximum number of writes of one restriction that a verdict lists.
const LISTED_MAX: usize = 3;

/// Checks every [`Action::ReadVideo`] against the [`Action::Restrict`] operations on its video. Each video must
/// have been published, without restrictions, before its first operation.
pub fn check(calls: &[Call]) -> Verdict {
    let mut videos: BTreeMap<&str, BTreeMap<Restriction, Flag>> = BTreeMap::new();
    for call in calls {
        if let Action::Restrict { video, by, is_on } = &call.action {
            let flag = videos.entry(video).or_default().entry(*by).or_default();
            flag.write(call, *is_on);
        }
    }
    let mut verdict = Verdict::Unknown {
        reason: "no read followed a restriction".into(),
    };
    for read in calls.iter().filter(|call| call.outcome == Outcome::Ok) {
        let Action::ReadVideo {
            video,
            route,
            is_guest,
            is_shown: Some(is_shown),
        } = &read.action
        else {
            continue;
        };
        let until = read.ended.unwrap_or(usize::MAX);
        let flags = videos.get(video.as_str()).into_iter().flatten();
        let flags = flags.filter(|(by, _)| !(*is_guest && **by == Restriction::Block));
        let possible = |flag: &Flag| flag.between(read.invoked, until);
        let certain = flags.clone().find(|(_, flag)| !possible(flag).is_out);
        let reason = match certain {
            Some((by, _)) if *is_shown => {
                format!(
                    "{route} returned video {video} despite an acknowledged restriction: {by:?}"
                )
            }
            Some(_) => {
                verdict = Verdict::Valid;
                continue;
            }
            None if *is_shown || flags.clone().any(|(_, flag)| possible(flag).is_in) => continue,
            None => format!("{route} did not return video {video}, which had no restriction"),
        };
        let writes = flags.flat_map(|(_, flag)| flag.latest(until, LISTED_MAX));
        let mut operations: Vec<usize> = writes.chain([read.invoked]).collect();
        operations.sort_unstable();
        return Verdict::Invalid { reason, operations };
    }
    verdict
}
