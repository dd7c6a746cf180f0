//! Mutates valid input, as a buggy client, a faulty link or an attacker would.
use harness::rng::Rng;

/// The maximum number of changes in one input. Most of it stays valid, so that it gets deep into the reader.
const CHANGES_MAX: u64 = 4;
/// The maximum number of bytes of a part that is cut out, doubled or added.
const PART_BYTES_MAX: usize = 200;
/// Bytes with a meaning in many formats.
const REPORTING: &[u8] = b"\0\x01\x7f\x80\xff\r\n\t :;,=&%+/?\"'<[{-0";
/// The smallest and largest numbers that fit in one to eight bytes, signed and unsigned.
const ENDS: [u64; 11] = [
    0,
    1,
    0x7f,
    0xff,
    0x7fff,
    0xffff,
    0x7fff_ffff,
    0xffff_ffff,
    (1 << 53) - 1,
    u64::MAX >> 1,
    u64::MAX,
];

/// Returns a random index below `length`, or 0 when `length` is 0.
pub fn place(length: usize, rng: &mut Rng) -> usize {
    usize::try_from(rng.below(length as u64)).expect("below a length")
}

/// Returns one of the numbers in `ENDS`.
pub fn end(rng: &mut Rng) -> u64 {
    *rng.pick(&ENDS).expect("there are some")
}

/// Returns 1 to `most` random bytes.
pub fn noise(most: usize, rng: &mut Rng) -> Vec<u8> {
    let length = place(most, rng) + 1;
    (0..length)
        .map(|_| rng.next_u64().to_le_bytes()[0])
        .collect()
}

/// Changes one to four places. Each change flips a bit, replaces a byte or a number, cuts a part
/// out, doubles it, inserts random bytes, or cuts off the rest.
pub fn mutate(bytes: &mut Vec<u8>, rng: &mut Rng) {
    for _ in 0..rng.between(1, CHANGES_MAX) {
        if bytes.is_empty() {
            return;
        }
        let at = place(bytes.len(), rng);
        let part = at..bytes.len().min(at + place(PART_BYTES_MAX, rng) + 1);
        match rng.below(12) {
            0..4 => bytes[at] ^= 1_u8 << rng.below(8),
            4..6 => bytes[at] = *rng.pick(REPORTING).expect("there are some"),
            6..8 => put_number(bytes, at, rng),
            8 => drop(bytes.drain(part)),
            9 => {
                let twice = bytes[part].to_vec();
                drop(bytes.splice(at..at, twice));
            }
            10 => drop(bytes.splice(at..at, noise(PART_BYTES_MAX, rng))),
            _ => bytes.truncate(at),
        }
    }
}

/// Overwrites two, four or eight bytes at `at` with one of the numbers in `ENDS`.
fn put_number(bytes: &mut [u8], at: usize, rng: &mut Rng) {
    let number = end(rng).to_be_bytes();
    let width = 2_usize << rng.below(3);
    let last = &number[number.len() - width..];
    for (byte, new) in bytes[at..].iter_mut().zip(last) {
        *byte = *new;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_seed_mutates_identically_and_nothing_grows_without_end() {
        let mutated = |seed| {
            let mut bytes = b"a valid input of some length".repeat(10);
            mutate(&mut bytes, &mut Rng::for_purpose(seed, "bend"));
            bytes
        };
        let whole = b"a valid input of some length".repeat(10);
        let changed = (0..1_000).filter(|seed| mutated(*seed) != whole).count();
        assert!(changed > 950, "only {changed} of 1,000 were changed");
        for seed in 0..1_000 {
            assert_eq!(mutated(seed), mutated(seed));
            assert!(mutated(seed).len() <= whole.len() + 4 * PART_BYTES_MAX);
        }
    }

    #[test]
    fn little_and_nothing_can_be_bent() {
        for seed in 0..1_000 {
            let mut rng = Rng::for_purpose(seed, "little");
            let mut bytes = vec![7];
            mutate(&mut bytes, &mut rng);
            bytes.clear();
            mutate(&mut bytes, &mut rng);
            assert!(bytes.is_empty());
        }
    }
}
