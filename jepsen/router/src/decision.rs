//! Decides at random what a link does to a packet. The result depends only on the seed, the link
//! and the number of the packet. So the same seed drops the same packets, regardless of thread
//! scheduling.
use std::time::Duration;

use crate::link::Link;
use crate::member::Member;

/// Long enough for others to overtake a reordered packet, and short compared with any timeout.
const HELD_BACK_MIN: Duration = Duration::from_millis(2);
const HELD_BACK_MAX: Duration = Duration::from_millis(12);

/// What happens to one packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    Cut,
    Oversized,
    Lost,
    Passes {
        /// How long the packet is in progress.
        takes: Duration,
        /// It lets later packets overtake.
        is_reordered: bool,
        /// How long its copy is in progress, if there is one.
        copy_takes: Option<Duration>,
    },
}

/// The random numbers of one packet.
#[derive(Clone, Copy)]
pub(crate) struct PacketRng(u64);

/// Each decision gets its own random number, so that they are independent.
#[derive(Clone, Copy)]
enum Purpose {
    Lost = 1,
    Duplicated = 2,
    Reordered = 3,
    Jitter = 4,
    JitterOfCopy = 5,
    HeldBack = 6,
}

impl PacketRng {
    pub(crate) fn new(seed: u64, from: Member, to: Member, number: u64) -> Self {
        let link = u64::from(from.host()) << 8 | u64::from(to.host());
        Self(mix(mix(mix(seed) ^ link) ^ number))
    }

    /// Returns what `link` does to a packet of `bytes`.
    pub(crate) fn decision(self, link: &Link, bytes: usize) -> Decision {
        if link.is_cut {
            return Decision::Cut;
        }
        if link.largest_packet.is_some_and(|largest| bytes > largest) {
            return Decision::Oversized;
        }
        if self.is(Purpose::Lost, link.loss) {
            return Decision::Lost;
        }
        let is_reordered = self.is(Purpose::Reordered, link.reorder);
        let mut takes = self.delay(Purpose::Jitter, link);
        if is_reordered {
            let more = HELD_BACK_MAX - HELD_BACK_MIN;
            takes += HELD_BACK_MIN + more.mul_f64(self.throw(Purpose::HeldBack));
        }
        let copy_takes = self
            .is(Purpose::Duplicated, link.duplicate)
            .then(|| self.delay(Purpose::JitterOfCopy, link));
        Decision::Passes {
            takes,
            is_reordered,
            copy_takes,
        }
    }

    fn is(self, purpose: Purpose, probability: f64) -> bool {
        self.throw(purpose) < probability
    }

    fn delay(self, purpose: Purpose, link: &Link) -> Duration {
        let least = link.delay.saturating_sub(link.jitter);
        let most = link.delay + link.jitter;
        least + (most - least).mul_f64(self.throw(purpose))
    }

    /// Returns a uniform number from 0 to below 1.
    fn throw(self, purpose: Purpose) -> f64 {
        /// A double holds 53 bits exactly.
        const BITS: u32 = 53;
        let bits = mix(self.0 ^ purpose as u64) >> (u64::BITS - BITS);
        bits as f64 / (1_u64 << BITS) as f64
    }
}

/// One step of SplitMix64: every bit of the result depends on every bit of `value`.
fn mix(value: u64) -> u64 {
    let mut mixed = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACKETS: u64 = 100_000;

    fn decisions(seed: u64, from: Member, to: Member, link: Link) -> Vec<Decision> {
        let rng = |number| PacketRng::new(seed, from, to, number);
        (0..PACKETS).map(|n| rng(n).decision(&link, 100)).collect()
    }

    fn share(decisions: &[Decision], is: impl Fn(&Decision) -> bool) -> f64 {
        decisions.iter().filter(|decision| is(decision)).count() as f64 / PACKETS as f64
    }

    fn assert_near(found: f64, expected: f64, what: &str) {
        assert!(
            (found - expected).abs() < 0.01,
            "{what}: {found}, not {expected}"
        );
    }

    #[test]
    fn a_perfect_wire_does_nothing() {
        let untouched = Decision::Passes {
            takes: Duration::ZERO,
            is_reordered: false,
            copy_takes: None,
        };
        let decisions = decisions(7, Member::Node(0), Member::Clients, Link::default());
        assert!(decisions.iter().all(|decision| *decision == untouched));
    }

    #[test]
    fn rates_are_kept_and_do_not_hang_together() {
        let link = Link {
            loss: 0.2,
            duplicate: 0.3,
            reorder: 0.1,
            ..Link::default()
        };
        let decisions = decisions(1, Member::Node(0), Member::Node(1), link);
        assert_near(
            share(&decisions, |decision| *decision == Decision::Lost),
            0.2,
            "lost",
        );
        let is_copied = |decision: &Decision| {
            matches!(
                decision,
                Decision::Passes {
                    copy_takes: Some(_),
                    ..
                }
            )
        };
        let is_late = |decision: &Decision| {
            matches!(
                decision,
                Decision::Passes {
                    is_reordered: true,
                    ..
                }
            )
        };
        assert_near(share(&decisions, is_copied), 0.8 * 0.3, "duplicated");
        assert_near(share(&decisions, is_late), 0.8 * 0.1, "reordered");
        let both = share(&decisions, |decision| {
            is_copied(decision) && is_late(decision)
        });
        assert_near(both, 0.8 * 0.3 * 0.1, "both");
    }

    #[test]
    fn certain_things_are_certain() {
        let pair = (Member::Node(0), Member::Node(1));
        let always = Link {
            loss: 1.0,
            ..Link::default()
        };
        assert_near(
            share(&decisions(1, pair.0, pair.1, always), |decision| {
                *decision == Decision::Lost
            }),
            1.0,
            "lost",
        );
        let rng = PacketRng::new(1, pair.0, pair.1, 1);
        let cut = Link {
            is_cut: true,
            ..Link::default()
        };
        assert_eq!(rng.decision(&cut, 100), Decision::Cut);
        let narrow = Link {
            largest_packet: Some(600),
            ..Link::default()
        };
        assert_eq!(rng.decision(&narrow, 601), Decision::Oversized);
        assert!(matches!(
            rng.decision(&narrow, 600),
            Decision::Passes { .. }
        ));
    }

    #[test]
    fn delays_fill_the_range_of_the_jitter() {
        let link = Link {
            delay: Duration::from_millis(40),
            jitter: Duration::from_millis(10),
            ..Link::default()
        };
        let takes: Vec<Duration> = decisions(3, Member::Clients, Member::Node(2), link)
            .iter()
            .map(|decision| match decision {
                Decision::Passes { takes, .. } => *takes,
                other => panic!("{other:?}"),
            })
            .collect();
        let least = takes.iter().min().expect("some");
        let most = takes.iter().max().expect("some");
        assert!(*least >= Duration::from_millis(30) && *least < Duration::from_millis(31));
        assert!(*most <= Duration::from_millis(50) && *most > Duration::from_millis(49));
    }

    #[test]
    fn copies_have_a_delay_of_their_own() {
        let link = Link {
            jitter: Duration::from_millis(10),
            loss: 0.5,
            duplicate: 1.0,
            reorder: 0.5,
            ..Link::default()
        };
        let copies: Vec<Duration> = decisions(3, Member::Node(0), Member::Node(1), link)
            .iter()
            .filter_map(|decision| match decision {
                Decision::Passes { copy_takes, .. } => *copy_takes,
                _ => None,
            })
            .collect();
        let half = Duration::from_millis(5);
        let early = copies.iter().filter(|takes| **takes < half).count();
        assert_near(early as f64 / copies.len() as f64, 0.5, "in the first half");
    }

    #[test]
    fn a_jitter_above_the_delay_is_no_travel_back_in_time() {
        let link = Link {
            delay: Duration::from_millis(5),
            jitter: Duration::from_millis(20),
            ..Link::default()
        };
        let Decision::Passes { takes, .. } =
            PacketRng::new(1, Member::Node(0), Member::Node(1), 5).decision(&link, 1)
        else {
            panic!("it passes");
        };
        assert!(takes <= Duration::from_millis(25));
    }

    #[test]
    fn a_seed_replays_and_another_differs() {
        let link = Link {
            loss: 0.5,
            ..Link::default()
        };
        let a = Member::Node(0);
        let b = Member::Node(1);
        let first = decisions(42, a, b, link);
        assert!(
            first == decisions(42, a, b, link),
            "the same seed decides the same"
        );
        for other in [
            decisions(43, a, b, link),
            decisions(42, b, a, link),
            decisions(42, a, Member::Clients, link),
        ] {
            let same = first.iter().zip(&other).filter(|(x, y)| x == y).count();
            assert_near(same as f64 / PACKETS as f64, 0.5, "what two have in common");
        }
    }
}
