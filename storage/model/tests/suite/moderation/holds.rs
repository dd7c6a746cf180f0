//! What legal holds cost, and how their copies are listed and purged. The rules are in `scripts/hold.txt`.
use model::account::profile::{EditProfile, SetAvatar};
use model::engine::command::{Operation, Reply};
use model::engine::key::{self, Key};
use model::engine::level;
use model::engine::memory::Memory;
use model::engine::read::Read as _;
use model::engine::record::Record as _;
use model::id::{UserId, VideoId};
use model::moderation::Subject;
use model::moderation::action::Measure;
use model::privacy::deletion::DeleteVideo;
use model::privacy::hold::{self, listing};
use model::privacy::purge::{PURGE_MAX, Part, Purge, PurgeId};
use model::restore::Comparison;
use model::social::favorite::{Like, Unlike};
use model::social::message::SendMessage;
use model::video::EditVideo;
use model::video::details::{Changes, SetCaptions};
use model::video::viewing::TuneFeed;

use super::decide;
use crate::chat::cost::measure;
use crate::formats::line;
use crate::samples::blob;
use crate::world::World;

/// Anna has a video, and ben and carl exist.
struct Site {
    world: World,
    anna: UserId,
    ben: UserId,
    video: VideoId,
}

impl Site {
    fn new() -> Self {
        Self::at_level(level::LATEST)
    }

    fn at_level(level: u32) -> Self {
        let mut world = World::at(1000);
        world.run("", level::raise(level));
        let [anna, ben, _] = ["anna", "ben", "carl"].map(|name| world.register(name));
        let video = world.publish("anna", "t");
        Self {
            world,
            anna,
            ben,
            video,
        }
    }

    fn with_hold() -> Self {
        let mut site = Self::new();
        site.decide(site.anna, Measure::LegalHold);
        site
    }

    fn decide(&mut self, user: UserId, measure: Measure) {
        self.run(decide(Subject::User(user), measure));
    }

    fn run(&mut self, operation: impl Into<Operation>) {
        let reply = self.world.run("anna", operation.into());
        assert!(!matches!(reply, Reply::Rejected(_)), "{reply:?}");
    }

    fn captions(&self, text: &str) -> SetCaptions {
        let video = self.video;
        let captions = crate::details::captions("en", Some(text));
        SetCaptions {
            video,
            captions,
            replaces: None,
        }
    }

    fn all<K: Key>(&self) -> Vec<K::Value> {
        let entries = self.world.memory.list::<K>((), None);
        entries.map(|it| it.unwrap().1).collect()
    }
}

pub(super) fn records(out: &mut String) {
    let mut site = Site::with_hold();
    for image in [Some(blob("a", "image/jpeg")), None] {
        site.run(SetAvatar { image });
    }
    line(out, "Kept", &site.all::<key::KeptCopy>()[0]);
    line(out, "ReplacedFile", &site.all::<key::ReplacedOf>()[0]);
    line(out, "Totals", &site.all::<key::Watermarks>()[0]);
}

/// Answers the query `kept` of scripts.
pub(crate) fn kept(view: &Memory, user: UserId) -> String {
    let items = listing::page(view, user, &[], usize::MAX).unwrap().items;
    let mut out = format!("{} records", items.len());
    for item in items {
        let value = (key::row(&item.key).unwrap().describe_value)(&item.value).unwrap();
        let by = item
            .actor
            .map_or_else(String::new, |it| format!(" by {it:?}"));
        let key = key::describe(&item.key);
        out += &format!("\n  {} {:?}{by}: {key} = {value}", item.time.0, item.fate);
    }
    let mut parts = out.split(", sha256: ");
    let first = parts.next().map(str::to_owned).unwrap();
    parts.fold(first, |out, it| out + it.split_once(']').unwrap().1)
}

#[test]
fn the_hold_of_another_user_adds_no_read_and_no_write_to_a_like() {
    let [without, with] = [false, true].map(|has_hold| {
        let mut site = Site::new();
        if has_hold {
            site.decide(site.ben, Measure::LegalHold);
        }
        let video = site.video;
        let operations: [Operation; 2] = [Like { video }.into(), Unlike { video }.into()];
        let costs = operations.map(|it| measure(&mut site.world, "carl", it));
        costs.map(|it| (it.keys_read, it.keys_written))
    });
    assert_eq!(with, without);
}

#[test]
fn a_short_edit_of_a_large_record_adds_no_more_than_a_message() {
    let mut site = Site::with_hold();
    let video = site.video;
    let message = SendMessage::text(site.ben, "x".repeat(248));
    let bound = measure(&mut site.world, "anna", message.into()).growth;
    let details = |changes| EditVideo {
        details: Some(changes),
        ..EditVideo::title(video, None)
    };
    site.run(details(Changes {
        description: Some("x".repeat(4_000)),
        ..Changes::default()
    }));
    site.run(site.captions(&"x".repeat(60_000)));
    for number in 0..300 {
        let video = site.world.publish("ben", &format!("v{number}"));
        site.run(TuneFeed::Dismiss(video));
    }
    for is_on in [true, false, true] {
        let switch = details(Changes {
            is_opted_out: Some(is_on),
            ..Changes::default()
        });
        let operations: [Operation; 5] = [
            switch.into(),
            EditVideo::title(video, Some(is_on.to_string())).into(),
            TuneFeed::Personalize(is_on).into(),
            TuneFeed::ClearHistory.into(),
            site.captions(&is_on.to_string().repeat(12_000)).into(),
        ];
        for operation in operations {
            let name = operation.name();
            let growth = measure(&mut site.world, "anna", operation).growth;
            assert!(growth <= bound, "{name}: {growth} bytes, above {bound}");
        }
    }
}

#[test]
fn pages_of_any_size_list_the_same_records() {
    let mut site = Site::with_hold();
    let Site { anna, video, .. } = site;
    site.run(crate::viewing::record_plays(video, anna));
    site.run(crate::viewing::record_plays(video, site.ben));
    site.run(TuneFeed::ClearHistory);
    for image in [Some(blob("a", "image/jpeg")), None] {
        site.run(SetAvatar { image });
    }
    site.run(site.captions("c"));
    site.run(DeleteVideo { video });
    let page = |from: &[u8], bytes| listing::page(&site.world.memory, anna, from, bytes).unwrap();
    let whole = page(&[], usize::MAX);
    let mut fates = Vec::from_iter(whole.items.iter().map(|it| format!("{:?}", it.fate)));
    fates.dedup();
    assert_eq!(fates[..4], ["Deleted", "Cleared", "Replaced", "Changed"]);
    for bytes in [0, 50, 300] {
        let next = |last: &listing::Page| last.next.as_ref().map(|from| page(from, bytes));
        let pages = Vec::from_iter(std::iter::successors(Some(page(&[], bytes)), next).take(99));
        assert!(pages.len() > 1);
        assert_eq!(
            Vec::from_iter(pages.into_iter().flat_map(|it| it.items)),
            whole.items
        );
    }
}

#[test]
fn expired_views_are_kept_only_for_the_held_user() {
    let mut site = Site::with_hold();
    site.run(site.world.setting("erasure.deadline_s", "10"));
    for user in [site.anna, site.ben] {
        site.run(crate::viewing::record_plays(site.video, user));
    }
    site.world.now += 3_000;
    site.run(model::engine::sweep::Sweep { limit: 9 });
    assert_eq!(site.all::<key::ViewBatch>(), []);
    let copies = site.all::<key::KeptCopy>();
    let views = format!(
        "user: {:?}, generation: 0, signals: [({:?}",
        site.anna, site.video
    );
    assert!(
        copies.len() == 1 && format!("{copies:?}").contains(&views),
        "{copies:?}"
    );
}

#[test]
fn a_restore_that_keeps_level_14_stores_nothing_that_its_release_cannot_read() {
    let mut site = Site::at_level(level::V0_13);
    let Site {
        anna, ben, video, ..
    } = site;
    let image = Some(blob("a", "image/jpeg"));
    site.run(SetAvatar { image });
    site.decide(ben, Measure::LegalHold);
    site.world.back_up();
    site.run(level::raise(level::LATEST));
    site.decide(ben, Measure::ReleaseHold);
    site.decide(anna, Measure::LegalHold);
    site.run(SetAvatar { image: None });
    site.run(EditVideo::title(video, Some("new".to_owned())));
    site.run(DeleteVideo { video });
    assert_eq!(site.all::<key::ReplacedOf>().len(), 1);
    assert_ne!(site.all::<key::KeptCopy>(), []);

    site.world.restore_by(Comparison::new(true), false);
    let view = &site.world.memory;
    assert_eq!(level::of(view), Ok(level::V0_13));
    assert_eq!(view.has(&key::LegalHold { user: anna }), Ok(true));
    assert_eq!(site.all::<key::ReplacedBlob>().len(), 1);
    assert_eq!(site.all::<key::ReplacedOf>(), []);
    assert_eq!(site.all::<key::ReplacedOwner>(), []);
    assert_eq!(site.all::<key::KeptCopy>(), []);
    assert_eq!(hold::is_purge_queued(view, ben), Ok(false));
    assert_eq!(
        site.all::<key::Watermarks>()[0].encode()[0],
        2,
        "the version"
    );
}

#[test]
fn a_hold_keeps_what_the_edits_of_another_branch_remove() {
    let base = Site::new().world.memory;
    let mut other = Site::new();
    let video = other.video;
    other.run(EditVideo::title(video, Some("new".to_owned())));
    let mut site = Site::with_hold();
    let latest = &other.world.memory;
    let view = &mut site.world.memory;
    let mut comparison = Comparison::default();
    while let Some(step) = comparison.step_since(Some(&base), view, latest, 1).unwrap() {
        view.commit(step);
    }
    assert_eq!(
        view.read(&key::VideoById { video }).unwrap().unwrap().title,
        "new"
    );
    let kept = kept(view, site.anna);
    assert!(kept.contains("title: \"t\""), "{kept}");
    assert_eq!(site.world.recount().differences, []);
}

#[test]
fn a_step_of_the_purge_is_bounded_by_keys_and_by_bytes() {
    let mut site = Site::with_hold();
    let id = PurgeId::of_user(Part::Kept, site.anna);
    for number in 0..=10 {
        site.run(site.captions(&format!("{number:60000}")));
        let bio = Some(number.to_string());
        site.run(EditProfile {
            display_name: None,
            bio,
            avatar: None,
        });
    }
    site.decide(site.anna, Measure::ReleaseHold);
    for (limit, removed) in [(1, 1..=1), (30, 3..=9), (PURGE_MAX, 1..=99)] {
        let before = site.all::<key::KeptCopy>().len();
        site.run(Purge { id, limit });
        let count = before - site.all::<key::KeptCopy>().len();
        assert!(removed.contains(&count), "{count} with the limit {limit}");
        assert_eq!(site.world.recount().differences, []);
    }
    assert_eq!(site.all::<key::KeptCopy>(), []);
    assert_eq!(
        hold::is_purge_queued(&site.world.memory, site.anna),
        Ok(false)
    );
}
