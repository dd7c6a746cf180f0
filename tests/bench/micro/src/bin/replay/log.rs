//! Scores the impressions of a log before the index learns their outcomes.
use std::collections::{BTreeMap, BTreeSet};
use std::io::BufRead;

use anyhow::{Context as _, Result, bail, ensure};
use harness::rng::Rng;
use index::feed::{Description, FeedIndex, SOURCES_MAX};
use index::{Coverage, Index as _};
use model::engine::memory::Memory;
use model::id::{UserId, VideoId};
use model::time::Timestamp;
use model::video::viewing::{self, Group, LONG_VIEW_MS, Signal};

const MINUTE_MS: u64 = 60_000;
/// The replay judges this last part of the log.
const JUDGED_MS: u64 = 72 * 60 * MINUTE_MS;
const ROUNDS: usize = 4;
const PAGE: usize = 5;
/// Logs number authors and users separately.
const FIRST_AUTHOR: u64 = 1 << 40;

struct Row {
    time_ms: u64,
    user: UserId,
    video: VideoId,
    is_liked: bool,
    watched_ms: u64,
    duration_ms: u64,
    author: UserId,
    tags: String,
}

struct Ranker {
    index: FeedIndex,
    /// Replaces the scores of the index.
    random: Option<Rng>,
    retention_ms: u64,
    known: BTreeSet<VideoId>,
    liked: BTreeMap<UserId, Vec<VideoId>>,
}

/// The AUC of each ranking that has one, and the rows that were chosen.
type Outcome<'a> = (Vec<f64>, Vec<&'a Row>);

pub(crate) fn print(state: &Memory, input: impl BufRead) -> Result<()> {
    let mut rows = Vec::new();
    for (number, line) in (1..).zip(input.lines()).skip(1) {
        rows.push(Row::parse(&line?).with_context(|| format!("line {number} is invalid"))?);
    }
    ensure!(!rows.is_empty(), "the log is empty");
    ensure!(
        rows.is_sorted_by_key(|it| it.time_ms),
        "sort the log by time"
    );
    println!(
        "{:20} rankings    AUC  long views  watched  median duration  videos shown",
        ""
    );
    for (protocol, is_closed) in [("replay", false), ("closed loop", true)] {
        for (method, random) in [("random", Some(Rng::new(1))), ("for-you", None)] {
            let ranker = Ranker {
                index: FeedIndex::build(state, Coverage::FULL)?,
                random,
                retention_ms: viewing::retention_ms(state)?,
                known: BTreeSet::new(),
                liked: BTreeMap::new(),
            };
            let run = if is_closed { closed_loop } else { replay };
            println!("{protocol:12} {method:7} {}", summary(run(ranker, &rows)));
        }
    }
    Ok(())
}

/// Ranks all judged rows of a user just before the first of them, and chooses the best.
fn replay(mut ranker: Ranker, rows: &[Row]) -> Outcome<'_> {
    let is_judged = |it: &&Row| it.time_ms + JUDGED_MS > rows[rows.len() - 1].time_ms;
    let mut judged = by_user(rows.iter().filter(is_judged));
    let mut outcome = Outcome::default();
    for row in rows {
        if is_judged(&row)
            && let Some(mut own) = judged.remove(&row.user)
            && let Some(auc) = ranker.sort(row.user, &mut own, row.time_ms)
        {
            outcome.0.push(auc);
            outcome.1.push(own[0]);
        }
        ranker.learn(row, row.time_ms);
    }
    outcome
}

/// Gives each user in turn the best of their remaining rows. The index learns only those.
fn closed_loop(mut ranker: Ranker, rows: &[Row]) -> Outcome<'_> {
    let mut users = by_user(rows.iter());
    let mut outcome = Outcome::default();
    let mut now = 0;
    rows.iter().for_each(|row| ranker.publish(row, now));
    for round in 0..ROUNDS {
        for (user, own) in users.iter_mut().filter(|it| !it.1.is_empty()) {
            now += MINUTE_MS;
            let auc = ranker.sort(*user, own, now);
            let page = Vec::from_iter(own.drain(..PAGE.min(own.len())));
            page.iter().for_each(|row| ranker.learn(row, now));
            if round > 0 {
                outcome.0.extend(auc);
                outcome.1.extend(page);
            }
        }
    }
    outcome
}

/// Shuffles each user's rows, so that their order in the log decides no tie.
fn by_user<'a>(rows: impl Iterator<Item = &'a Row>) -> BTreeMap<UserId, Vec<&'a Row>> {
    let mut users = BTreeMap::<_, Vec<_>>::new();
    let mut rng = Rng::new(2);
    rows.for_each(|row| users.entry(row.user).or_default().push(row));
    users.values_mut().for_each(|own| rng.shuffle(own));
    users
}

fn summary((aucs, mut chosen): Outcome<'_>) -> String {
    chosen.sort_by_key(|it| it.duration_ms);
    let Some(median) = chosen.get(chosen.len() / 2) else {
        return "too few rows per user".to_owned();
    };
    let mean =
        |of: fn(&&Row) -> u64| chosen.iter().map(of).sum::<u64>() as f64 / chosen.len() as f64;
    format!(
        "{:8} {:6.3} {:10.1}% {:6.1} s {:14.1} s {:13}",
        aucs.len(),
        aucs.iter().sum::<f64>() / aucs.len() as f64,
        100.0 * mean(|it| it.is_long().into()),
        mean(|it| it.watched_ms.min(it.duration_ms)) / 1e3,
        median.duration_ms as f64 / 1e3,
        BTreeSet::from_iter(chosen.iter().map(|it| it.video)).len(),
    )
}

impl Ranker {
    /// Sorts a user's rows, best first. Returns the AUC, unless all or none of them are long views.
    fn sort(&mut self, user: UserId, rows: &mut Vec<&Row>, now: u64) -> Option<f64> {
        rows.iter().for_each(|row| self.publish(row, now));
        // Expiry visits every user, so it runs once per hour.
        let hour = now - now % (60 * MINUTE_MS);
        self.index
            .expire(Timestamp(hour.saturating_sub(self.retention_ms)));
        self.index.refresh(Timestamp(now));
        let viewer = crate::viewer(user, self.liked.get(&user).cloned().unwrap_or_default());
        let videos = Vec::from_iter(rows.iter().map(|it| it.video));
        let scores = match &mut self.random {
            Some(rng) => videos.iter().map(|_| rng.next_u64() as f64).collect(),
            None => self.index.scores(Some(&viewer), &videos),
        };
        let mut scored = Vec::from_iter(scores.into_iter().zip(rows.drain(..)));
        scored.sort_by(|one, other| other.0.total_cmp(&one.0));
        rows.extend(scored.iter().map(|it| it.1));
        let (long, short): (Vec<_>, Vec<_>) = scored.into_iter().partition(|it| it.1.is_long());
        let pairs = long
            .iter()
            .flat_map(|one| short.iter().map(|other| (one.0, other.0)));
        let halves: f64 = pairs
            .map(|it| f64::from(it.0 > it.1) + f64::from(it.0 >= it.1))
            .sum();
        let count = long.len() * short.len();
        (count > 0).then(|| halves / 2.0 / count as f64)
    }

    /// Logs have no publish times, so a video is published when it is first needed.
    fn publish(&mut self, row: &Row, now: u64) {
        if self.known.insert(row.video) {
            let description = Description {
                author: row.author,
                published: Timestamp(now),
                duration_ms: row.duration_ms,
                tags: row.tags.split_terminator(',').collect(),
                is_listed: true,
            };
            self.index.publish(row.video, &description);
        }
    }

    fn learn(&mut self, row: &Row, now: u64) {
        self.publish(row, now);
        let signal = Signal::of_play(row.watched_ms, Some(row.duration_ms));
        let mut group = Group::new(row.user, 0, vec![(row.video, signal)]);
        let liked = self.liked.entry(row.user).or_default();
        if row.is_liked {
            group.signals.push((row.video, Signal::Liked));
            liked.insert(0, row.video);
            liked.truncate(SOURCES_MAX);
        }
        self.index.set_likes(row.user, liked);
        self.index.retain_new(&mut group);
        self.index.add(Timestamp(now), &[group]);
    }
}

impl Row {
    fn parse(line: &str) -> Result<Self> {
        let fields = Vec::from_iter(line.split('\t'));
        let [time, user, video, kind, watched, duration, author, tags] = fields[..] else {
            bail!("it needs time, user, video, kind, watched_ms, duration_ms, author and tags");
        };
        let author = (!author.is_empty()).then(|| author.parse::<u64>());
        Ok(Self {
            time_ms: time.parse::<u64>()? * 1_000,
            user: UserId(user.parse()?),
            video: VideoId(video.parse()?),
            is_liked: kind == "like",
            watched_ms: watched.parse()?,
            duration_ms: duration.parse()?,
            author: UserId(author.transpose()?.map_or(0, |it| FIRST_AUTHOR + it)),
            tags: tags.to_owned(),
        })
    }

    /// The definition of KuaiRand, which does not depend on the ranker's.
    fn is_long(&self) -> bool {
        self.watched_ms >= self.duration_ms.min(LONG_VIEW_MS)
    }
}
