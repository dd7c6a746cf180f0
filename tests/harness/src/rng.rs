//! Random numbers for tests and measurements: the same seed gives the same run on every machine.
//!
//! Seeds are recorded in tests and reports, so each method's sequence must never change.
use std::hash::{DefaultHasher, Hasher};

/// A generator of pseudo-random numbers: SplitMix64 (Steele, Lea and Flood, 2014).
#[derive(Clone, Debug)]
pub struct Rng(u64);

impl Rng {
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// Returns the generator of a run for one purpose. With one for each purpose, changing one part
    /// leaves the others' numbers as they were.
    pub fn for_purpose(seed: u64, purpose: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write_u64(seed);
        hasher.write(purpose.as_bytes());
        Self(hasher.finish())
    }

    /// Like [`Self::for_purpose`], but with another hash (FNV-1a). The seeds of `jepsen` depend on it.
    pub fn named(seed: u64, name: &str) -> Self {
        let hash = name.bytes().fold(seed, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        Self(hash)
    }

    pub fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        mix(self.0)
    }

    /// Returns a number from 0 to below `end`; 0 if `end` is 0.
    pub fn below(&mut self, end: u64) -> u64 {
        self.next_u64().checked_rem(end).unwrap_or(0)
    }

    /// Returns an index into a list of this length; 0 if the list is empty.
    pub fn index(&mut self, length: usize) -> usize {
        usize::try_from(self.below(length as u64)).expect("below a length")
    }

    /// Returns a number from `low` to `high`, both included.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low) + 1)
    }

    /// Returns true in `times` of a thousand cases.
    pub fn in_thousand(&mut self, times: u64) -> bool {
        self.below(1_000) < times
    }

    /// Returns one element, if there are any. For an empty list it draws no number.
    pub fn choose<'a, T>(&mut self, from: &'a [T]) -> Option<&'a T> {
        if from.is_empty() {
            return None;
        }
        self.pick(from)
    }

    /// Like [`Self::choose`], but draws a number for an empty list, too. So the numbers after it do not
    /// depend on the list.
    pub fn pick<'a, T>(&mut self, from: &'a [T]) -> Option<&'a T> {
        from.get(self.index(from.len()))
    }

    /// Puts the elements in random order (Fisher and Yates).
    pub fn shuffle<T>(&mut self, these: &mut [T]) {
        for last in (1..these.len()).rev() {
            let other = self.index(last + 1);
            these.swap(last, other);
        }
    }
}

/// Spreads a number over 64 bits. Different numbers give different results.
#[must_use]
pub fn mix(number: u64) -> u64 {
    let mut mixed = number;
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

#[cfg(test)]
mod tests {
    use super::Rng;

    /// The first two are those of the authors' own code. If one changes, no recorded seed repeats
    /// its run.
    #[test]
    fn seeds_keep_their_numbers() {
        assert_eq!(Rng::new(0).next_u64(), 0xe220_a839_7b1d_cdaf);
        assert_eq!(Rng::new(1_234_567).next_u64(), 0x599e_d017_fb08_fc85);
        let named = Rng::named(7, "schedule").next_u64();
        assert_eq!(named, 0x99ce_c679_9008_a10f);
        let purpose = Rng::for_purpose(7, "network").next_u64();
        assert_eq!(purpose, 0x5692_45a6_ee1f_7db1);
    }

    #[test]
    fn purposes_have_numbers_of_their_own() {
        for make in [Rng::for_purpose, Rng::named] {
            let numbers = |seed, purpose| {
                let mut rng = make(seed, purpose);
                [(); 4].map(|()| rng.next_u64())
            };
            assert_eq!(numbers(1, "network"), numbers(1, "network"));
            assert_ne!(numbers(1, "network"), numbers(2, "network"));
            assert_ne!(numbers(1, "network"), numbers(1, "disk"));
        }
    }

    #[test]
    fn numbers_stay_within_their_bounds() {
        let mut rng = Rng::new(7);
        for _ in 0..1_000 {
            assert!((3..=5).contains(&rng.between(3, 5)));
            assert!(rng.index(3) < 3);
        }
        assert_eq!(rng.below(0), 0);
    }

    #[test]
    fn an_empty_list_costs_a_number_only_where_documented() {
        let mut rng = Rng::new(7);
        let mut same = Rng::new(7);
        assert_eq!(rng.choose::<u8>(&[]), None);
        assert_eq!(rng.next_u64(), same.next_u64());
        assert_eq!(rng.pick::<u8>(&[]), None);
        same.next_u64();
        assert_eq!(rng.next_u64(), same.next_u64());
    }

    #[test]
    fn a_shuffle_keeps_all() {
        let mut all: Vec<u32> = (0..50).collect();
        Rng::new(3).shuffle(&mut all);
        assert!(all.windows(2).any(|pair| pair[0] > pair[1]), "not shuffled");
        all.sort_unstable();
        assert_eq!(all, (0..50).collect::<Vec<_>>());
    }
}
