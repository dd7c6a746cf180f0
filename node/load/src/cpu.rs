//! The CPU time of a process, as reported by the kernel.
use std::time::Duration;

/// Length of a clock tick in `/proc`: `USER_HZ` is 100 on every Linux that yin runs on.
const TICK: Duration = Duration::from_millis(10);

/// Returns the user and system time of all threads of this process; zero without `/proc`.
pub fn own() -> Duration {
    of("self", OWN).unwrap_or_default()
}

/// Returns the same for the process `pid` and its ended children; `None` if the process is gone.
pub fn of_family(pid: u32) -> Option<Duration> {
    of(&pid.to_string(), OWN + CHILDREN)
}

/// Number of fields: `utime` and `stime`, then the same two of the ended children.
const OWN: usize = 2;
const CHILDREN: usize = 2;

fn of(process: &str, fields: usize) -> Option<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    ticks(&stat, fields).map(|ticks| TICK.saturating_mul(ticks))
}

/// The process name in parentheses may contain anything, so fields are counted after it.
fn ticks(stat: &str, fields: usize) -> Option<u32> {
    let (_, rest) = stat.rsplit_once(')')?;
    let mut all = rest.split_whitespace().skip(11);
    (0..fields).try_fold(0_u32, |sum, _| sum.checked_add(all.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_counted_behind_the_name() {
        let stat = "12 (a) b) S 1 2 3 4 5 6 7 8 9 10 700 30 5 4 99";
        assert_eq!(ticks(stat, OWN), Some(730));
        assert_eq!(ticks(stat, OWN + CHILDREN), Some(739));
        assert_eq!(ticks("12 (a) S 1", OWN), None);
    }

    #[test]
    fn cpu_time_is_measured() {
        let before = own();
        let mut sum = 0_u64;
        // A tick is 10 ms, so some work is needed before the counter moves.
        for round in 0..2_000_000_000_u64 {
            sum = sum.wrapping_add(std::hint::black_box(round));
            if round % 1_000_000 == 0 && own() > before {
                break;
            }
        }
        std::hint::black_box(sum);
        assert!(own() > before);
        assert_eq!(of_family(u32::MAX), None);
    }
}
