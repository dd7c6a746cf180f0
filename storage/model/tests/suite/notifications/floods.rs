//! Which notifications a full inbox keeps, and what that costs.
use std::cmp::Reverse;

use model::engine::level;
use model::id::{UserId, VideoId};
use model::social::comment::AddComment;
use model::social::favorite::Like;
use model::social::notification::{
    self, KEPT, Kind, NotificationItem, ReadNotifications, STORED_MAX,
};
use model::social::relation::Follow;

use crate::chat::cost::measure;
use crate::world::World;

/// The creator `ann`, and her fans `fan0`, `fan1` and so on.
struct Creator {
    world: World,
    ann: UserId,
    videos: Vec<VideoId>,
    /// For each video, how many fans have acted on it.
    actions: Vec<u64>,
    fans: u64,
}

impl Creator {
    fn new(level: u32, videos: usize) -> Self {
        let mut world = World::at_level(1000, level);
        let ann = world.register("ann");
        let videos = Vec::from_iter((0..videos).map(|it| world.publish("ann", &it.to_string())));
        Self {
            world,
            ann,
            actions: vec![0; videos.len()],
            videos,
            fans: 0,
        }
    }

    /// Returns a fan who has not yet acted on the video at `index`.
    fn next_fan(&mut self, index: usize) -> String {
        let name = format!("fan{}", self.actions[index]);
        self.actions[index] += 1;
        if self.actions[index] > self.fans {
            self.fans += 1;
            self.world.register(&name);
        }
        name
    }

    fn act(&mut self, kind: Kind, index: usize) {
        let fan = self.next_fan(index);
        let video = self.videos[index];
        let comment = |text: &str| {
            let text = text.to_owned();
            AddComment { video, text }.into()
        };
        let operation = match kind {
            Kind::Like => Like { video }.into(),
            Kind::Comment => comment("nice"),
            Kind::Mention => comment("@ann"),
            _ => panic!("{kind:?} is no action on a video"),
        };
        self.world.run(&fan, operation);
    }

    fn read(&mut self) {
        let all = ReadNotifications { up_to: None };
        self.world.run("ann", all.into());
    }

    fn inbox(&self) -> Vec<NotificationItem> {
        assert_eq!(self.world.recount().differences, []);
        let page = notification::list(&self.world.memory, self.ann, None, usize::MAX);
        Vec::from_iter(page.unwrap())
    }

    /// Returns the actions on the videos at `indexes` that the inbox counts, and all of them.
    fn counted(&self, indexes: &[usize]) -> (u64, u64) {
        let is_chosen = |id| indexes.iter().any(|it| self.videos[*it] == id);
        let mut inbox = self.inbox();
        inbox.retain(|it| it.video.as_ref().is_some_and(|video| is_chosen(video.id)));
        let counted = inbox.iter().map(|it| it.actor_count).sum();
        (counted, indexes.iter().map(|it| self.actions[*it]).sum())
    }
}

/// Returns `count` indexes below `videos`, distributed by Zipf's law.
fn zipf(videos: usize, count: u64) -> Vec<usize> {
    let sums = (1..=videos as u64).scan(0, |sum, rank| {
        *sum += 1_000_000 / rank;
        Some(*sum)
    });
    let sums = Vec::from_iter(sums);
    let drawn = (0..count).map(|it| it.wrapping_mul(0x9e37_79b9_7f4a_7c15) % sums[videos - 1]);
    drawn
        .map(|number| sums.partition_point(|it| *it <= number))
        .collect()
}

#[test]
fn a_flood_keeps_the_groups_with_the_most_actors() {
    for kind in [Kind::Like, Kind::Comment, Kind::Mention] {
        let mut creator = Creator::new(level::LATEST, 300);
        for index in zipf(300, 500) {
            creator.act(kind, index);
        }
        let mut best = Vec::from_iter(0..300);
        best.sort_by_key(|it| Reverse(creator.actions[*it]));
        let (counted, all) = creator.counted(&best[..10]);
        assert!(counted * 10 >= all * 9, "{kind:?}: {counted} of {all}");
    }
}

#[test]
fn a_rising_video_and_the_largest_group_both_stay_among_many_large_groups() {
    let mut creator = Creator::new(level::LATEST, 330);
    let rising = 329;
    for index in 0..KEPT + 10 {
        for _ in 0..if index == 0 { 9 } else { 5 } {
            creator.act(Kind::Like, index);
        }
    }
    // It gets only two likes between one overflow and the next.
    for index in KEPT + 10..rising {
        if index % 14 == 0 {
            creator.act(Kind::Like, rising);
        }
        creator.act(Kind::Like, index);
    }
    assert_eq!(creator.counted(&[0]), (9, 9));
    assert_eq!(creator.counted(&[rising]), (16, 16));
    assert_eq!(creator.counted(&[rising - 1]), (1, 1));
}

#[test]
fn a_flood_spares_rare_news_and_displaces_what_is_read_first() {
    let mut creator = Creator::new(level::LATEST, 150);
    for index in 0..60 {
        creator.act(Kind::Comment, index);
    }
    creator.read();
    let user = creator.ann;
    creator.world.run("fan0", Follow { user }.into());
    creator.world.publish("fan0", "with @ann");
    for index in 0..150 {
        creator.act(Kind::Mention, index);
    }
    let inbox = creator.inbox();
    let rare = inbox.iter().filter(|it| it.comment.is_none());
    let rare = Vec::from_iter(rare.map(|it| it.kind));
    assert_eq!(rare, [Kind::Mention, Kind::Follow]);
    let read = inbox.iter().filter(|it| it.is_read).count();
    assert!((10..=25).contains(&read), "{read}");
}

#[test]
fn the_latest_read_notification_outlasts_a_flood_of_its_kind() {
    let mut creator = Creator::new(level::LATEST, 150);
    creator.act(Kind::Like, 0);
    creator.act(Kind::Like, 1);
    let latest = creator.inbox()[0].id;
    creator.read();
    for index in 0..150 {
        creator.act(Kind::Like, index);
    }
    let read = creator.inbox().into_iter().filter(|it| it.is_read);
    assert_eq!(Vec::from_iter(read.map(|it| it.id)), [latest]);
}

/// `--nocapture` prints the figures.
#[test]
fn the_likes_of_a_flood_cost_no_more_than_if_the_oldest_groups_are_removed() {
    let is_long = std::env::var_os("YIN_LONG").is_some();
    let (videos, likes) = if is_long { (1_000, 1_800) } else { (300, 500) };
    let [oldest, smallest] = [level::V0_13, level::LATEST].map(|level| {
        let mut creator = Creator::new(level, videos);
        let mut keys = (0, 0);
        let start = notification::head(&creator.world.memory).unwrap();
        for index in zipf(videos, likes) {
            let fan = creator.next_fan(index);
            let video = creator.videos[index];
            let cost = measure(&mut creator.world, &fan, Like { video }.into());
            keys = (keys.0 + cost.keys_read, keys.1 + cost.keys_written);
        }
        let summary = notification::settings(&creator.world.memory, creator.ann).unwrap();
        assert!(summary.trimmed > 0 && summary.count <= STORED_MAX);
        // Each like takes a sequence number, and so does each change that an event stream sends.
        let events = notification::head(&creator.world.memory).unwrap() - start - likes;
        println!("level {level}: {likes} likes read and write {keys:?} keys; {events} events");
        (keys.0, keys.1, events)
    });
    assert!(smallest.0 <= oldest.0 && smallest.1 <= oldest.1 && smallest.2 < oldest.2);
}
