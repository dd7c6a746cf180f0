//! Changes of cluster settings: their differences, their consequences, and the target of a rollback.
use std::collections::{BTreeMap, BTreeSet};

use jiff::SignedDuration;
use model::cluster::{SettingRevision, setting};
use serde::{Deserialize, Serialize};
use yin_backup::options::BackupOptions;

/// The prefix of a rollback's stored reason, followed by the revision. Later rollbacks parse it, so it must not
/// change.
const ROLLBACK: &str = "rollback to revision ";

/// One change of one setting.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RevisionInfo {
    pub(crate) revision: u64,
    pub(crate) name: String,
    /// `None`: the default.
    pub(crate) old: Option<String>,
    /// `None`: the default.
    pub(crate) new: Option<String>,
    /// Cluster time, in milliseconds since the Unix epoch.
    pub(crate) changed_ms: u64,
    pub(crate) author: String,
    pub(crate) reason: String,
}

impl From<SettingRevision> for RevisionInfo {
    fn from(change: SettingRevision) -> Self {
        Self {
            revision: change.revision,
            name: change.name,
            old: change.old,
            new: Some(change.new).filter(|value| !value.is_empty()),
            changed_ms: change.changed.0,
            author: change.author,
            reason: change.reason,
        }
    }
}

/// By name: the value before and after; `None` is the default.
pub(crate) type Differences = BTreeMap<String, [Option<String>; 2]>;

/// Describes how a new value affects existing data, logins and requests.
pub(crate) fn consequence(stored_name: &str, new: Option<&str>) -> Option<&'static str> {
    Some(match (setting::split_node(stored_name).0, new) {
        ("token.lifetime_days", None) => {
            "a login now ends only when it has been unused for 90 days"
        }
        ("token.lifetime_days", Some(_)) => {
            "this applies to new logins only. Existing logins keep their present expiry, so a shorter lifetime \
             does not end them. Use no longer extends any login"
        }
        ("cluster.voters", Some("1")) => {
            "with one voter, a write is acknowledged when it is on one disk. If that node fails, writes \
             stop, and acknowledged writes may be lost"
        }
        ("chat.friends_only", Some("true")) => {
            "existing conversations between users that are not friends stay readable, but cannot be continued"
        }
        ("registration", None | Some("open")) => {
            "anybody can register now. To require invitations, run `yin config set registration invite`"
        }
        ("registration", Some("invite")) => {
            "`yin invite` creates an invitation. Douyin clients and `yin bench` can no longer register"
        }
        ("quota.stored_bytes", Some(_)) => {
            "no video is deleted, but users above the quota cannot upload until they delete some"
        }
        ("media.release_originals_after", None | Some("never")) => {
            "uploaded files are kept from now on. Those that were already released do not return"
        }
        ("media.release_originals_after", Some(_)) => {
            "uploaded files that have renditions will be deleted, also those of existing videos. This cannot be \
             undone: viewers and exports then get at most the largest rendition"
        }
        ("erasure.deadline_s", Some(seconds))
            if seconds.parse().is_ok_and(|it: u64| it <= 86_400) =>
        {
            "the evidence in open cases is deleted once this deadline passes. Keep it above one day (86400)"
        }
        ("api.cdn_url", _) => {
            "clients keep the URLs that they already received: keep the previous address working for a while"
        }
        ("api.upload.bytes_max", _) => "stored videos and running uploads are not affected",
        (name, _) if name.starts_with("api.words.") => {
            "this applies to new text only. Stored text and names are neither masked nor unmasked"
        }
        _ => return None,
    })
}

/// Describes how the scheduled backups conflict with the erasure deadline, if `changes` affect either.
pub(crate) fn backup_conflicts(
    changes: &Differences,
    backup: &BackupOptions,
    deadline_ms: u64,
) -> Vec<String> {
    let is_affected = changes.keys().any(|name| {
        matches!(
            setting::split_node(name).0,
            "erasure.deadline_s"
                | "backup.to"
                | "backup.keep"
                | "backup.every_h"
                | "backup.log_every_s"
        )
    });
    let mut conflicts = Vec::new();
    if !is_affected || backup.to.is_none() {
        return conflicts;
    }
    let [allowed, wanted] = [deadline_ms / 4 * 3, backup.keep as u64 * backup.every_ms()]
        .map(|ms| SignedDuration::from_millis(ms.cast_signed()));
    if allowed < wanted {
        conflicts.push(format!(
            "backups are kept for at most {allowed:#}, which is three quarters of erasure.deadline_s, instead of \
             the {wanted:#} of backup.keep and backup.every_h. Older ones are deleted within seconds"
        ));
    }
    let step_s = deadline_ms / 8_000;
    if backup.log_every_s >= step_s {
        conflicts.push(format!(
            "the log cannot be erased until it is archived: keep backup.log_every_s well below an eighth of \
             erasure.deadline_s, which is {step_s} s"
        ));
    }
    conflicts
}

pub(crate) fn differences(
    old: &BTreeMap<String, String>,
    new: &BTreeMap<String, String>,
) -> Differences {
    let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    let pairs = names.into_iter().map(|name| {
        (
            name.clone(),
            [old, new].map(|values| values.get(name).cloned()),
        )
    });
    pairs.filter(|(_, [old, new])| old != new).collect()
}

/// Returns the reason that the history stores for a rollback. `reason` is the operator's, and may be empty.
pub(crate) fn rollback_reason(to: u64, reason: &str) -> String {
    match reason {
        "" => format!("{ROLLBACK}{to}"),
        reason => format!("{ROLLBACK}{to}: {reason}"),
    }
}

/// Returns the revisions to which successive rollbacks lead. `history` has the latest change first.
///
/// Rollbacks, and the changes that they undid, are skipped. A change of several settings is one step.
pub(crate) fn rollback_targets(history: &[RevisionInfo]) -> Vec<u64> {
    let is_one_change = |one: &RevisionInfo, other: &RevisionInfo| {
        (one.changed_ms, &one.author, &one.reason)
            == (other.changed_ms, &other.author, &other.reason)
    };
    let mut targets = Vec::new();
    let mut in_force = u64::MAX;
    for change in history.chunk_by(is_one_change) {
        let Some(first) = change.last().filter(|first| first.revision <= in_force) else {
            continue;
        };
        let to = first.reason.strip_prefix(ROLLBACK);
        match to.and_then(|rest| rest.split(':').next()?.parse().ok()) {
            Some(to) => in_force = to,
            None => targets.push(first.revision - 1),
        }
    }
    targets
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_rollback_goes_further_back() {
        // Time and reason of each revision, oldest first.
        let targets = |changes: &[(u64, &str)]| {
            let history = (1..).zip(changes).map(|(revision, it)| RevisionInfo {
                revision,
                name: String::new(),
                old: None,
                new: None,
                changed_ms: it.0,
                author: String::new(),
                reason: it.1.to_owned(),
            });
            let mut history: Vec<_> = history.collect();
            history.reverse();
            rollback_targets(&history)
        };
        let to_1 = rollback_reason(1, "too low");
        let to_0 = rollback_reason(0, "");
        assert_eq!(targets(&[(1, ""), (2, ""), (2, "")]), [1, 0]);
        assert_eq!(targets(&[(1, ""), (2, ""), (3, &to_1)]), [0]);
        assert_eq!(targets(&[(1, ""), (2, ""), (3, &to_1), (4, "")]), [3, 0]);
        assert_eq!(targets(&[(1, ""), (2, ""), (3, &to_1), (4, &to_0)]), [0; 0]);
    }
}
