//! Assigns each mutant to a finder: the simplest one that can show it.

/// A program that finds bugs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Finder {
    /// The state machine alone (`model`).
    Model,
    /// The real storage engines on a real directory (`disk`).
    Disk,
    /// A whole cluster, simulated (`sim`).
    Sim,
    /// The same, with the profile `federation`.
    Federation,
    /// Real processes on a real network (`jepsen chaos`), with these faults.
    Chaos(&'static str),
}

impl Finder {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Model => "model",
            Self::Disk => "disk",
            Self::Sim | Self::Federation => "sim",
            Self::Chaos(_) => "chaos",
        }
    }

    /// Returns how many seeds one try may use.
    pub(crate) fn seeds_max(self) -> u64 {
        match self {
            Self::Model | Self::Sim | Self::Federation => 200,
            Self::Disk => 40,
            Self::Chaos(_) => 1,
        }
    }

    /// Returns how many of the seeds that showed a bug are run again without it. A real cluster
    /// does not repeat by seed, so hours of chaos without a bug prove more there.
    pub(crate) fn alarms_looked_for(self) -> usize {
        match self {
            Self::Model | Self::Disk | Self::Sim | Self::Federation => usize::MAX,
            Self::Chaos(_) => 3,
        }
    }

    /// Returns the time limit of a process in seconds, with its start and end.
    pub(crate) fn seconds_max(self) -> &'static str {
        match self {
            Self::Model | Self::Disk => "120",
            Self::Sim | Self::Federation => "60",
            // A cluster with a bug may not recover. The finder waits for that, too.
            Self::Chaos(_) => "360",
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Assigned {
    pub(crate) mutant: &'static str,
    pub(crate) finder: Finder,
}

impl Assigned {
    /// Returns the number in the name of the patch.
    pub(crate) fn number(&self) -> usize {
        let before = mutants::ALL.iter().take_while(|it| **it != self.mutant);
        before.count() + 1
    }
}

const fn by(finder: Finder, mutant: &'static str) -> Assigned {
    Assigned { mutant, finder }
}

/// All mutants, by number.
pub(crate) const ASSIGNED: &[Assigned] = &[
    by(Finder::Sim, "log-unsynced"),
    by(Finder::Sim, "vote-unsynced"),
    by(Finder::Sim, "ack-before-commit"),
    by(Finder::Sim, "stale-linearizable-read"),
    by(Finder::Sim, "long-lease"),
    by(Finder::Sim, "session-ignored"),
    by(Finder::Sim, "retry-without-request"),
    by(Finder::Model, "memory-not-in-snapshot"),
    by(Finder::Model, "memory-forgets-early"),
    by(Finder::Sim, "forwarded-twice"),
    by(Finder::Model, "follow-in-two"),
    by(Finder::Model, "repeated-like-counts"),
    by(Finder::Disk, "applied-apart"),
    by(Finder::Disk, "snapshot-omits"),
    by(Finder::Disk, "install-in-steps"),
    by(Finder::Sim, "purged-too-early"),
    by(Finder::Model, "order-by-wall-clock"),
    by(Finder::Model, "page-by-offset"),
    by(Finder::Disk, "shortened-log"),
    by(Finder::Sim, "sync-error-ignored"),
    by(Finder::Sim, "false-not-applied"),
    by(Finder::Sim, "removed-serves"),
    by(
        Finder::Chaos("disk-lose-log,disk-flip-log,partition-one"),
        "wiped-keeps-id",
    ),
    by(Finder::Model, "chance-in-apply"),
    by(
        // The record appears only if the video's upload is interrupted and its small cover arrives.
        Finder::Chaos("s3-cut-uploads"),
        "row-before-bytes",
    ),
    by(Finder::Sim, "commit-without-quorum"),
    by(Finder::Sim, "canary"),
    by(Finder::Sim, "issued-by-wall-clock"),
    by(Finder::Sim, "clock-believed"),
    by(Finder::Sim, "level-too-early"),
    by(Finder::Sim, "copy-believed"),
    by(Finder::Chaos("operator-second-cluster"), "bucket-its-own"),
    by(Finder::Disk, "corruption-forgotten"),
    by(Finder::Chaos("partition-one"), "waiter-not-woken"),
    by(Finder::Sim, "late-not-applied"),
    by(Finder::Sim, "session-not-revoked"),
    // `model` finds it, too. This proves that settings change in the simulator while users register.
    by(Finder::Sim, "settings-apart"),
    by(Finder::Sim, "job-unfenced"),
    by(Finder::Sim, "restricted-media-served"),
    // This proves that the simulator purges videos that have likes, and recounts afterwards.
    by(Finder::Sim, "purge-keeps-count"),
    by(Finder::Chaos("partition-one"), "resume-skips-event"),
    by(Finder::Federation, "lagging-peer-forgotten"),
    // Its histories have so few remixes that only a restore leaves a review unfinished.
    by(Finder::Model, "remix-waits-for-review"),
    by(Finder::Model, "remix-keeps-source"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_mutant_has_a_finder() {
        let assigned: Vec<_> = ASSIGNED.iter().map(|it| it.mutant).collect();
        assert_eq!(assigned, mutants::ALL);
    }
}
