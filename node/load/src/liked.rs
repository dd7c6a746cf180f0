//! Tracks the likes in preloaded data, and chooses new ones.

/// All videos form a ring in the order of the world. Each user already likes `each` consecutive
/// videos of that ring, beginning at a place of their own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Liked {
    /// By user: the index of the first liked video.
    pub from: Vec<usize>,
    pub each: usize,
    /// After this many new likes, as many are undone. The data set therefore keeps its size, and a
    /// small one does not run out of pairs.
    pub turn: u64,
}

impl Liked {
    /// Returns operation `number`: the user, the video (an index below `videos`), and `true` for a
    /// like or `false` for taking it back. Consecutive operations use different users. Within a
    /// turn all pairs differ, if enough pairs are not liked at the start.
    pub(crate) fn next(&self, number: u64, videos: usize) -> (usize, usize, bool) {
        let turn = number / self.turn;
        let timeout = number % self.turn;
        let pair = index(turn / 2 * self.turn + timeout);
        let users = self.from.len();
        let user = pair % users;
        let step = pair / users % (videos - self.each);
        let video = (self.from[user] + self.each + step) % videos;
        (user, video, turn.is_multiple_of(2))
    }
}

fn index(number: u64) -> usize {
    usize::try_from(number).expect("below a usize")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn likes_are_new_and_then_undone() {
        let videos = 8;
        let turn = 9;
        let liked = Liked {
            from: vec![0, 6, 3],
            each: 5,
            turn,
        };
        let mut now: BTreeSet<(usize, usize)> = (0..3)
            .flat_map(|user| (0..5).map(move |step| (user, step)))
            .map(|(user, step)| (user, (liked.from[user] + step) % videos))
            .collect();
        let before = now.clone();
        for number in 0..20 * turn {
            let (user, video, is_on) = liked.next(number, videos);
            let has_changed = if is_on {
                now.insert((user, video))
            } else {
                now.remove(&(user, video))
            };
            assert!(has_changed, "{number}");
            if (number + 1).is_multiple_of(2 * turn) {
                assert_eq!(now, before);
            }
        }
    }
}
