//! Samples and stored data of remixes, and the cases that are too large for their scripts.
mod copies;
mod rollback;
pub(crate) mod work;

use model::engine::command::{Operation, Reply};
use model::engine::key::{self, Key as _};
use model::engine::level;
use model::engine::record::{Record as _, Video, VideoCounts};
use model::federation::post::{self, Post};
use model::id::{UserId, VideoId};
use model::privacy::journal;
use model::privacy::purge::Purge;
use model::privacy::visibility::{self, Context};
use model::verify;
use model::video::details::{Captions, Cue, Cues, SetCaptions};
use model::video::job::{JobResult, Task};
use model::video::remix::review::{self, ReviewRemixes};
use model::video::remix::{self, Kind, NewRemix, Recipe, RemoveSource};
use model::video::{self, BlobRef, Publish, details, feed, ladder};
use sha2::{Digest as _, Sha256};

use crate::formats::line;
use crate::samples::blob;
use crate::scripts::line::Line;
use crate::scripts::player::Player;
use crate::world::World;

pub(crate) fn operations() -> [Operation; 2] {
    [
        RemoveSource { video: VideoId(2) }.into(),
        ReviewRemixes { limit: 300 }.into(),
    ]
}

/// Returns a blob with a hash of its own.
pub(crate) fn file(key: &str) -> BlobRef {
    BlobRef {
        sha256: Sha256::digest(key).into(),
        ..blob(key, "video/mp4")
    }
}

/// A stitch begins with 200 ms of its source.
pub(crate) fn of(source: VideoId, kind: Kind) -> NewRemix {
    let recipe = Recipe {
        kind,
        start_ms: 100,
        end_ms: (kind == Kind::Stitch).then_some(300),
        own_volume: 0,
        source_volume: 80,
    };
    NewRemix { source, recipe }
}

pub(crate) fn stitch(source: VideoId) -> NewRemix {
    of(source, Kind::Stitch)
}

/// Returns the upload of a video that allows remixes.
pub(crate) fn upload(name: &str, remix: Option<NewRemix>) -> Publish {
    let mut publish = Publish {
        title: name.to_owned(),
        video: file(&format!("{name}.upload")),
        cover: file(&format!("{name}.poster")),
        is_current: true,
        remix,
        ..Publish::default()
    };
    publish.details.permissions.allows_remixes = Some(true);
    publish
}

pub(crate) fn records(out: &mut String) {
    let mut world = World::default();
    world.run("", level::raise(level::LATEST));
    let [_, video] = add_remix(&mut world);
    let mut record = video::record(&world.memory, video).unwrap().unwrap();
    line(out, "Video", &record);
    record.access.is_source_unavailable = true;
    record.remix.as_mut().unwrap().is_purged = true;
    line(out, "Video", &record);
    record
        .remix
        .as_mut()
        .unwrap()
        .inherited_labels
        .is_ai_generated = true;
    line(out, "Video", &record);
    line(out, "Fingerprint", &copies::stored_sample());
    let counts = VideoCounts {
        remix_count: 300,
        ..VideoCounts::default()
    };
    line(out, "VideoCounts", &counts);
    line(out, "Vec<u8>", &vec![1_u8, 2]);
}

/// Adds two users, a remix, and an unfinished review.
pub(crate) fn add_data(world: &mut World) {
    let [source, remix] = add_remix(world);
    // The recount cannot miss these jobs, or details without captions.
    for (author, video) in [("singer", source), ("dancer", remix)] {
        crate::details::add_data(world, author, video);
        crate::ladder::finish(world, video, Task::Compare, JobResult::Compared(None));
    }
    let review = key::QueuedRemixReview {
        source,
        source_author: UserId(0),
        author: UserId(0),
    };
    let from = Vec::<u8>::new().encode();
    world.memory.commit([(review.encode(), Some(from))].into());
}

/// Returns a source and its remix.
fn add_remix(world: &mut World) -> [VideoId; 2] {
    let mut publish = |name: &str, remix| {
        world.register(name);
        match world.run(name, upload(name, remix).into()) {
            Reply::Published { video, .. } => video,
            other => panic!("{name} has not published: {other:?}"),
        }
    };
    let source = publish("singer", None);
    [source, publish("dancer", Some(stitch(source)))]
}

/// Alice has published `v1`, which allows remixes. Bob and carol federate.
struct Site(Player);

impl Site {
    fn new() -> Self {
        let mut site = Self(Player::at_latest_level());
        site.run("bootstrap; register alice; register bob; register carol");
        site.run("configure federation.mode open; bob: federate bob; carol: federate carol");
        site.run("alice: publish_extended song remixes=yes");
        site
    }

    fn run(&mut self, commands: &str) {
        for command in commands.split("; ") {
            let out = self.0.play(Line::parse(&format!("> {command}")).unwrap());
            assert!(!out.starts_with("rejected"), "{command}: {out}");
        }
    }

    fn work(&mut self) {
        work::finish_jobs(&mut self.0.world);
    }

    /// Adds `count` remixes of `source` by bob.
    fn add_crowd(&mut self, source: &str, count: usize) {
        for number in 0..count {
            self.run(&format!("bob: publish_extended r{number} of={source}"));
        }
    }

    fn is_due(&self) -> bool {
        review::is_due(&self.0.world.memory).unwrap()
    }

    fn settle(&mut self) {
        work::settle(&mut self.0.world);
        assert_eq!(self.0.world.recount().differences, []);
    }

    fn is_shown(&self, name: &str) -> bool {
        let video = self.0.video(name);
        let found = visibility::video(&self.0.world.memory, None, video, Context::Media);
        found.unwrap().is_some()
    }

    fn remix_count(&self) -> u64 {
        let view = &self.0.world.memory;
        let source = self.0.video("v1");
        let author = video::record(view, source).unwrap().unwrap().author;
        let item = video::item(view, Some(author), source).unwrap();
        item.unwrap().remix_count
    }
}

#[test]
fn one_entry_hides_all_remixes_and_the_review_follows_in_steps() {
    for (cause, reversal) in [
        (
            "alice: edit_video v1 audience=private",
            "alice: edit_video v1 audience=public",
        ),
        (
            "alice: set_privacy private=yes",
            "alice: set_privacy private=no",
        ),
        ("alice: set_block bob", "alice: set_block bob on=no"),
    ] {
        let mut site = Site::new();
        site.add_crowd("v1", 60);
        site.run(cause);
        assert!(
            (2..=61).all(|it| !site.is_shown(&format!("v{it}"))),
            "{cause}"
        );
        assert_eq!(site.remix_count(), 10, "{cause}");
        site.run("review_remixes limit=7");
        assert_eq!((site.remix_count(), site.is_due()), (3, true));
        site.run("review_remixes limit=7");
        assert_eq!((site.remix_count(), site.is_due()), (0, false));

        site.run(reversal);
        assert_eq!(site.remix_count(), 50, "{reversal}");
        site.settle();
        assert!(
            (2..=61).all(|it| site.is_shown(&format!("v{it}"))),
            "{reversal}"
        );
    }
}

#[test]
fn a_purge_that_overtakes_the_review_releases_the_files_of_all_remixes() {
    let mut site = Site::new();
    site.run("bob: publish_extended first of=v1");
    site.work();
    site.add_crowd("v1", 60);
    site.run("alice: delete_video v1");
    let world = &mut site.0.world;
    while let Some(&id) = work::purges(world).first() {
        world.run("", Purge { id, limit: 100 }.into());
    }
    assert_eq!(world.recount().differences, []);
    for entry in video::records(&world.memory, VideoId(0)).skip(1) {
        let (_, record) = entry.unwrap();
        assert_eq!(Vec::from_iter(record.blobs()), [&record.video]);
    }
    assert!(
        feed::before(&world.memory, None, None, 9)
            .unwrap()
            .is_empty()
    );
}

/// The block hides the middle of a chain, and ends before the review has recorded that.
#[test]
fn the_end_of_a_chain_returns_after_a_block_that_no_review_has_recorded() {
    for end in ["alice: set_block bob on=no", "bob: remove_source v62"] {
        let mut site = Site::new();
        site.add_crowd("v1", 60);
        site.run("bob: publish_extended middle of=v1 remixes=yes");
        site.work();
        site.run("carol: publish_extended end of=v62");
        site.work();
        site.run("alice: set_block bob");
        assert!(!site.is_shown("v63"));
        // Federation evaluates the edited video.
        site.run("carol: edit_video v63 title=new");
        site.run(end);
        site.settle();
        let post = Post::video(site.0.video("v63"));
        assert!(
            post::current(&site.0.world.memory, post).unwrap().is_some(),
            "{end}"
        );
    }
}

#[test]
fn remixes_are_listed_in_pages() {
    let mut site = Site::new();
    site.add_crowd("v1", 3);
    let source = site.0.video("v1").into();
    let page = |after| {
        let page = remix::list(&site.0.world.memory, None, source, after, 2).unwrap();
        Vec::from_iter(page.unwrap().iter().map(|it| it.id))
    };
    let [first, second, third] = ["v4", "v3", "v2"].map(|it| site.0.video(it));
    assert_eq!(page(None), [first, second]);
    assert_eq!(page(Some(second.0)), [third]);
}

#[test]
fn a_remix_gets_no_av1_even_after_its_source_is_removed() {
    let mut site = Site::new();
    site.run("bob: publish_extended mixed of=v1; bob: publish_video plain need=playable");
    let [remix, plain] = ["v2", "v3"].map(|it| site.0.video(it));
    let wants_av1 = |site: &mut Site, video| {
        site.work();
        let mut view = site.0.world.memory.clone();
        let counts = VideoCounts {
            view_count: 1_000_000,
            ..VideoCounts::default()
        };
        view.commit([(key::VideoCount { video }.encode(), Some(counts.encode()))].into());
        let record = video::record(&view, video).unwrap().unwrap();
        ladder::missing(&view, video, &record)
            .unwrap()
            .contains(&Task::Av1)
    };
    assert!(wants_av1(&mut site, plain));
    assert!(!wants_av1(&mut site, remix));
    site.run("bob: remove_source v2");
    assert!(!wants_av1(&mut site, remix));
}

#[test]
fn the_captions_of_a_stitch_lose_the_part_of_the_source_once_even_in_a_restore() {
    let mut site = Site::new();
    site.run("bob: publish_extended mixed of=v1 stitch");
    let video = site.0.video("v2");
    let cues = |times: &[(u64, u64)]| {
        let cue = |&(start_ms, end_ms)| Cue {
            start_ms,
            end_ms,
            text: "t".to_owned(),
        };
        Cues(times.iter().map(cue).collect())
    };
    let captions = Captions {
        language: "en".to_owned(),
        cues: cues(&[(0, 200), (150, 250), (300, 400)]),
    };
    site.0.world.run(
        "bob",
        SetCaptions {
            video,
            captions,
            replaces: None,
        }
        .into(),
    );
    site.0.world.back_up();
    site.run("bob: remove_source v2; bob: remove_source v2");
    let shifted = cues(&[(0, 50), (100, 200)]);
    assert_eq!(
        details::cues(&site.0.world.memory, video, "en").unwrap(),
        shifted
    );
    site.0.world.restore();
    assert_eq!(
        details::cues(&site.0.world.memory, video, "en").unwrap(),
        shifted
    );
}

#[test]
fn the_journal_alone_repeats_the_withdrawals_that_it_records() {
    for cause in [
        "alice: delete_video v1",
        "alice: delete_account",
        "decide operator take_down video=v1",
        "decide operator suspend user=alice",
    ] {
        let mut site = Site::new();
        site.run("bob: publish_extended mixed of=v1");
        site.work();
        let mut backup = site.0.world.memory.clone();
        site.run(cause);
        let latest = &site.0.world.memory;
        let entries = journal::entries(latest, 1..=journal::length(latest).unwrap()).unwrap();
        backup.commit(journal::repeat(&backup, &entries).unwrap());
        site.0.world.memory = backup;
        assert!(!site.is_shown("v2"), "{cause}");
        site.settle();
        let record = video::record(&site.0.world.memory, site.0.video("v2"))
            .unwrap()
            .unwrap();
        assert!(record.access.is_source_unavailable, "{cause}");
        assert_eq!(
            record.is_purged_remix(),
            cause.contains("delete"),
            "{cause}"
        );
    }
}

#[test]
fn the_recount_finds_a_wrong_availability_and_the_files_of_a_purged_remix() {
    let mut site = Site::new();
    site.run("bob: publish_extended mixed of=v1; bob: edit_video v2 audience=private");
    let video = site.0.video("v2");
    let is_found = |site: &Site, change: fn(&mut Video)| {
        let mut view = site.0.world.memory.clone();
        let mut record = video::record(&view, video).unwrap().unwrap();
        change(&mut record);
        view.commit([(key::VideoById { video }.encode(), Some(record.encode()))].into());
        verify::recount(&view).unwrap().difference_count > 0
    };
    assert!(!is_found(&site, |_| ()));
    assert!(is_found(&site, |it| it.access.is_source_unavailable = true));
    site.run("alice: delete_video v1");
    site.settle();
    assert!(is_found(&site, |it| it.access.is_source_unavailable = false));
    assert!(is_found(&site, |it| it.cover = it.video.clone()));
}
