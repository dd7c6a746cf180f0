//! Zipf-distributed random numbers, which model the popularity of users and videos.
use harness::rng::Rng;

/// Returns a number below `end` (not 0) with about the distribution of Zipf's law with exponent 1.
/// Half of the results are below the square root of `end`.
#[allow(
    clippy::cast_possible_truncation,
    reason = "a fraction is to be cut off, and it is below `end` but for rounding"
)]
pub fn skewed(rng: &mut Rng, end: usize) -> usize {
    let unit = (rng.next_u64() >> 11) as f64 / (1_u64 << 53) as f64;
    let place = ((end + 1) as f64).powf(unit) - 1.0;
    (place as usize).min(end - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skewed_numbers_stay_below_their_end() {
        let mut rng = Rng::new(7);
        for _ in 0..10_000 {
            assert!(skewed(&mut rng, 3) < 3);
            assert_eq!(skewed(&mut rng, 1), 0);
        }
    }

    #[test]
    fn half_of_the_skewed_numbers_are_below_the_root() {
        let mut rng = Rng::new(7);
        let low = (0..10_000)
            .filter(|_| skewed(&mut rng, 10_000) < 100)
            .count();
        assert!((4_500..5_500).contains(&low), "{low}");
    }
}
