//! What other servers are told, for each cause. Commands are in the syntax of the golden scripts.
use model::account::registration::NameForms;
use model::cluster::rebootstrap::rebootstrap;
use model::cluster::timeline::Cause;
use model::engine::command::Operation;
use model::engine::key::{self, Key};
use model::engine::read::Read as _;
use model::engine::record::Record as _;
use model::federation::change::{self, Change, Kind};
use model::federation::delivery::{Host, Lag, Progress, SettleDeliveries};
use model::federation::member::{self, Federate, SetSearchable};
use model::federation::policy::{self, Policy};
use model::federation::post::{self, Post};
use model::federation::review::{self, Review, ReviewPosts};
use model::federation::site::{self, SetFederationKey, SigningKey};
use model::id::{CommentId, UserId, VideoId};
use model::privacy::journal;
use model::time::Timestamp;
use model::video::media::{Media, Need, Status};

use crate::formats::line;
use crate::samples;
use crate::scripts::line::{Args, Line};
use crate::scripts::player::Player;
use crate::world::World;

const DAY_MS: u64 = 86_400_000;

/// Each way to withdraw alice's video, with its reversal.
#[rustfmt::skip]
const CAUSES: [(&str, &str); 11] = [
    ("alice: edit_video v1 audience=private", "alice: edit_schedule v1 at=1; publish_due"),
    ("alice: edit_video v1 audience=unlisted link=7", "alice: edit_video v1 audience=public"),
    ("alice: edit_video v1 audience=followers", "alice: edit_video v1 audience=public"),
    ("alice: set_privacy private=yes", "alice: set_privacy private=no"),
    ("alice: limit_reach on", "alice: limit_reach off"),
    ("alice: federate", "alice: federate alice"),
    ("configure site.reach false", "configure site.reach true"),
    ("decide operator hold video=v1", "decide operator approve video=v1"),
    ("decide operator take_down video=v1", "decide operator restore video=v1"),
    ("decide operator suspend user=alice", "decide operator unsuspend user=alice"),
    ("decide operator suspend user=alice ms=1", "sweep"),
];

#[rustfmt::skip]
pub(crate) fn operations(name: Option<&str>, number: u64) -> [Operation; 4] {
    let forms = Vec::from_iter((number > 0).then_some(number));
    let lagging = name.map(|it| (it.to_owned(), Lag { cursor: 1, error: "e".into() })).into_iter().collect();
    [
        Federate { handle: name.map(Into::into), forms: NameForms { own: forms.clone(), conflicting: forms } }.into(),
        SetFederationKey { origin: name.unwrap_or_default().into(), key: SigningKey(number.to_string().into()), rotation: number }.into(),
        ReviewPosts { limit: 300 }.into(),
        SettleDeliveries { progress: Progress { cursor: number, lagging } }.into(),
    ]
}

pub(crate) fn operation(word: &str, args: &Args) -> Option<Operation> {
    let name = args.words.first().map(String::as_str);
    if word == "set_searchable" {
        let is_on = name == Some("on");
        return Some(SetSearchable { is_on }.into());
    }
    let number = args.number("n");
    let mut all = operations(name, number.unwrap_or(0)).into_iter();
    all.find(|it| samples::word(it) == word)
}

#[rustfmt::skip]
pub(crate) fn records(out: &mut String) {
    let mut site = Site::new();
    site.run("set_federation_key o; alice: edit_video v1 title=t; settle_deliveries h n=1");
    let view = &site.0.world.memory;
    let publication = site.publication().unwrap();
    line(out, "site::Site", &site::stored(view).unwrap().unwrap());
    let member = member::of(view, publication.author).unwrap().unwrap();
    line(out, "member::Member", &member::Member { search: None, ..member.clone() });
    line(out, "member::Member", &member);
    line(out, "post::Publication", &publication);
    line(out, "review::Review", &Review { is_publishing: true, from: vec![7] });
    line(out, "change::Bounds", &change::bounds(view).unwrap());
    line(out, "delivery::Progress", &model::federation::delivery::progress(view).unwrap());
    line(out, "delivery::Host", &Host { inbox: "i".into(), since: 300 });
    let author = UserId(1);
    let user = UserId(2);
    let post = Post::comment(VideoId(3), CommentId(4));
    let id = 300;
    for kind in [
        Kind::Create { author, post, id }, Kind::Update { author, post, id }, Kind::Delete { author, post, id },
        Kind::Profile { user }, Kind::AccountDeleted { user },
        Kind::Accept { follower: author, followee: user, follow: "f".into() },
        Kind::Reject { follower: author, followee: user, follow: "f".into() },
        Kind::KeyReplaced, Kind::ProfileWithdrawn { user }, Kind::DeleteAt { host: "h".into(), author, post, id },
        Kind::SearchWithdrawn { user },
    ] {
        line(out, "change::Change", &Change { time: Timestamp(9), sequence: 8, kind });
    }
}

/// Opts carol in. Only large accounts and restores leave the last two keys.
pub(crate) fn add_data(world: &mut World) {
    world.run("", world.setting("federation.mode", "open"));
    let rotation = site::needs_key(&world.memory).unwrap().unwrap();
    world.run("", operations(Some("o"), rotation)[1].clone());
    for operation in operations(Some("carol"), 0) {
        world.run("carol", operation);
    }
    for value in ["false", "true"] {
        world.run("", world.setting("site.reach", value));
    }
    let shared = world
        .memory
        .list::<key::VideoById>((), None)
        .next()
        .unwrap()
        .unwrap()
        .0;
    put(
        world,
        &key::FormerlyShared {
            video: shared.video,
        },
        &(),
    );
    let user = UserId(0);
    let video = VideoId(1);
    put(
        world,
        &key::QueuedReview { user, video },
        &Review::default(),
    );
    put(world, &key::WithdrawnVideo { video }, &1);
}

/// Returns the changes for one of [`CAUSES`].
fn withdrawals(cause: &str) -> &'static str {
    if cause.contains("v1") {
        "-v1 -c1"
    } else if cause.contains("site.reach") {
        "!alice !bob -v1 -c1"
    } else {
        "!alice -v1 -c1"
    }
}

fn put<K: Key>(world: &mut World, key: &K, value: &K::Value) {
    let change = (key.encode(), Some(value.encode()));
    world.memory.commit([change].into());
}

/// Alice and bob have opted in, and carol has not. Bob has commented on alice's video.
struct Site(Player);

impl Site {
    fn new() -> Self {
        Self::with(Player::at_latest_level())
    }

    fn with(player: Player) -> Self {
        let mut site = Self(player);
        site.run("bootstrap; register alice; register bob; register carol");
        site.run("configure federation.mode open; alice: federate alice; bob: federate b");
        site.expect("alice: publish a; bob: add_comment v1 hi", "+v1 +c1");
        site
    }

    /// Runs commands, and returns the changes that they queue: `+` creates, `~` updates, `-` deletes, `!` empties, and
    /// `?` withdraws from search.
    fn run(&mut self, commands: &str) -> String {
        let from = change::bounds(&self.0.world.memory).unwrap().next;
        for command in commands.split("; ") {
            let out = self.0.play(Line::parse(&format!("> {command}")).unwrap());
            assert!(!out.starts_with("rejected"), "{command}: {out}");
            assert_eq!(self.0.world.recount().differences, [], "{command}");
        }
        let name = |it: Post| {
            it.comment
                .map_or(format!("{:?}", it.video), |it| format!("{it:?}"))
        };
        let changes = change::list(&self.0.world.memory, from).map(|it| match it.unwrap().1.kind {
            Kind::Create { post, .. } => format!("+{}", name(post)),
            Kind::Update { post, .. } => format!("~{}", name(post)),
            Kind::Delete { post, .. } => format!("-{}", name(post)),
            Kind::Profile { user } => format!("~{user:?}"),
            Kind::AccountDeleted { user } => format!("-{user:?}"),
            Kind::ProfileWithdrawn { user } => format!("!{user:?}"),
            Kind::SearchWithdrawn { user } => format!("?{user:?}"),
            other => format!("{other:?}"),
        });
        self.0.named(Vec::from_iter(changes).join(" "))
    }

    #[track_caller]
    fn expect(&mut self, commands: &str, changes: &str) {
        assert_eq!(self.run(commands), changes, "{commands}");
    }

    fn publication(&self) -> Option<post::Publication> {
        post::current(&self.0.world.memory, Post::video(self.0.video("v1"))).unwrap()
    }

    fn is_searchable(&self) -> bool {
        let view = &self.0.world.memory;
        let alice = member::by_handle(view, "alice").unwrap().unwrap();
        member::of(view, alice).unwrap().unwrap().is_searchable()
    }

    fn finish_reviews(&mut self) -> String {
        let mut changes = String::new();
        while review::is_due(&self.0.world.memory).unwrap() {
            changes += &self.run("review_posts");
        }
        changes
    }
}

#[test]
fn every_cause_deletes_the_video_and_its_reversal_creates_a_new_id() {
    for (cause, reversal) in CAUSES {
        let mut site = Site::new();
        let old = site.publication().unwrap();
        site.expect(cause, withdrawals(cause));
        assert_eq!(site.publication(), None, "{cause}");
        assert!(site.run(reversal).ends_with("+v1"), "{reversal}");
        assert!(site.publication().unwrap().id > old.id, "{reversal}");
    }
}

#[test]
fn what_happens_while_off_is_queued_when_the_mode_returns() {
    for (cause, _) in CAUSES {
        let mut site = Site::new();
        site.expect(&format!("configure federation.mode off; {cause}"), "");
        site.expect("configure federation.mode allowlist", withdrawals(cause));
    }
    let mut site = Site::new();
    site.expect("configure federation.mode off; alice: publish b", "");
    site.expect("bob: delete_account; purge bob part=account", "");
    site.expect("configure federation.mode open", "+v2 -c1 -bob");
}

#[test]
#[rustfmt::skip]
fn each_command_queues_its_changes() {
    for (commands, changes) in [
        ("alice: edit_video v1 title=b; alice: edit_video v1 title=b", "~v1"),
        ("alice: edit_details v1 description=d; decide operator label sensitive video=v1", "~v1 ~v1"),
        ("alice: edit_profile bio=b; alice: set_avatar a; decide operator reset_bio user=alice", "~alice ~alice ~alice"),
        ("alice: change_name alma; decide operator reset_name user=alice", "~alice ~alice"),
        ("bob: like v1; alice: like_comment v1 comment=c1; alice: set_privacy hides_likes=yes; alice: federate alice", ""),
        ("carol: publish b; bob: add_comment v2 hi; carol: add_comment v1 hi; carol: edit_profile bio=b", ""),
        ("alice: publish b audience=followers; alice: add_comment v2 hi; alice: edit_video v2 audience=public", "+v2"),
        ("bob: edit_comment v1 comment=c1; alice: add_reply v1 c1 re; bob: delete_comment v1 c1", "~c1 +c2 -c1 -c2"),
        ("decide operator suspend user=bob", "!bob -c1"),
        ("carol: add_comment v1 q; alice: add_reply v1 c2 a; bob: add_reply v1 c3 b; carol: add_reply v1 c1 c; bob: add_reply v1 c5 d", ""),
        ("alice: add_reply v1 c1 a; alice: add_reply v1 c2 b; bob: federate", "+c2 +c3 !bob -c1 -c2 -c3"),
        ("alice: add_reply v1 c1 a; bob: add_reply v1 c2 b; alice: delete_comment v1 c2", "+c2 +c3 -c2 -c3"),
        ("decide operator take_down video=v1 comment=c1", "-c1"),
        ("alice: delete_video v1; purge v1 part=video", "-v1 -c1"),
        ("alice: delete_account; purge alice part=account", "-v1 -alice -c1"),
        ("bob: federate; bob: delete_account", "!bob -c1 -bob"),
        ("alice: publish b need=playable; claim_job v2 task=backfill; finish_job v2 task=backfill", ""),
        ("announce_transcoder yes; alice: publish b need=playable; claim_job v2; finish_job v2 file=r", "+v2"),
        ("alice: publish_dated b created=1; alice: delete_video v2", "-v2"),
        ("carol: publish b; carol: add_comment v1 hi; carol: federate c; carol: delete_video v2", "-v2"),
    ] {
        Site::new().expect(commands, changes);
    }
}

#[test]
fn a_reply_names_the_comment_that_it_answers() {
    let mut site = Site::new();
    site.run("bob: add_reply v1 c1 a; alice: add_reply v1 c2 b");
    let reply = Post::comment(site.0.video("v1"), site.0.comment("c3"));
    let found = post::current(&site.0.world.memory, reply).unwrap();
    assert_eq!(found.unwrap().parent, Some(site.0.comment("c2")));
}

#[test]
fn level_12_keeps_its_rules_and_the_upgrade_withdraws_answers_to_local_comments() {
    let mut player = Player::default();
    player.play(Line::parse("> raise_level 12").unwrap());
    let mut site = Site::with(player);
    site.expect("carol: add_comment v1 q; alice: add_reply v1 c2 a", "+c3");
    site.run("bob: delete_comment v1 c1; bob: publish b");
    for _ in 0..4 {
        site.expect("bob: federate; bob: federate b", "-v2 ~bob +v2");
    }
    site.expect("raise_level 13; review_posts", "-c3");
}

#[test]
fn after_three_withdrawals_a_video_returns_the_next_day_and_new_ones_leave_at_once() {
    for ((cause, reversal), today, tomorrow) in [
        (CAUSES[2], "-v1 -c1 +v1 -v1 +v1 -v1", "+v1"),
        (
            CAUSES[5],
            "!alice -v1 -c1 ~alice +v1 !alice -v1 ~alice +v1 !alice -v1",
            "~alice +v1",
        ),
    ] {
        let mut site = Site::new();
        site.expect(&[cause, reversal].repeat(15).join("; "), today);
        site.expect("alice: edit_video v1 title=t; review_posts", "");
        assert_eq!(site.publication(), None);
        site.expect(
            "alice: publish b audience=private; alice: edit_video v2 audience=public",
            "+v2",
        );
        site.expect("alice: edit_video v2 audience=private", "-v2");
        site.0.world.now += DAY_MS;
        site.expect("sweep; review_posts", tomorrow);
    }
}

#[test]
fn an_old_video_is_announced_only_by_itself() {
    let mut site = Site::new();
    site.0.world.now += 8 * DAY_MS;
    site.expect(
        "alice: federate; alice: federate alice",
        "!alice -v1 -c1 ~alice",
    );
    site.expect(CAUSES[2].0, "-v1");
    site.expect(CAUSES[2].1, "+v1");
}

#[test]
fn slow_a_large_account_is_hidden_at_once_and_returns_at_most_daily() {
    let mut site = Site::new();
    let titles = (0..review::WITHDRAWALS_PER_DAY).map(|it| it.to_string());
    let videos = Vec::from_iter(titles.map(|it| site.0.world.publish("alice", &it)));
    let first = site.run("alice: limit_reach on; alice: limit_reach off");
    assert!(first.split(' ').count() <= 102);
    // No step has reached it, but a peer may have seen that it was gone.
    let last = Post::video(*videos.last().unwrap());
    assert_eq!(post::current(&site.0.world.memory, last), Ok(None));
    let all = first + &site.finish_reviews();
    assert_eq!(["-", "+"].map(|it| all.matches(it).count()), [1_002, 0]);
    site.0.world.now += DAY_MS;
    site.run("sweep; settle_deliveries n=2006");
    assert_eq!(change::bounds(&site.0.world.memory).unwrap().first, 1_000);
    assert_eq!(site.finish_reviews().matches('+').count(), 1_001);
}

#[test]
fn an_overflow_keeps_deletions() {
    let mut site = Site::new();
    site.expect("bob: delete_comment v1 c1", "-c1");
    let mut bounds = change::bounds(&site.0.world.memory).unwrap();
    bounds.next = change::QUEUED_MAX;
    put(&mut site.0.world, &key::ChangeQueue {}, &bounds);
    site.run("bob: publish b; bob: publish c; bob: publish d");
    let numbers = change::list(&site.0.world.memory, 0).map(|it| it.unwrap().0);
    assert_eq!(Vec::from_iter(numbers), [2, 100_000, 100_001, 100_002]);
}

#[test]
fn a_restore_repeats_withdrawals_from_the_latest_state_or_the_journal_alone() {
    for (cause, reversal) in CAUSES {
        let mut site = Site::new();
        let mut backup = site.0.world.memory.clone();
        site.0.world.back_up();
        site.run(cause);
        let latest = &site.0.world.memory;
        let entries = journal::entries(latest, 1..=journal::length(latest).unwrap()).unwrap();
        backup.commit(journal::repeat(&backup, &entries).unwrap());

        site.0.world.restore();
        assert_eq!(site.finish_reviews(), withdrawals(cause), "{cause}");
        assert!(site.run(reversal).ends_with("+v1"), "{reversal}");
        site.0.world.memory = backup;
        assert!(site.finish_reviews().ends_with("-v1 -c1"), "{cause}");
    }
}

#[test]
fn a_restore_adopts_what_peers_know_and_turns_the_mode_off() {
    let mut site = Site::new();
    site.run("set_federation_key o");
    site.0.world.back_up();
    site.run("alice: limit_reach on; alice: limit_reach off; carol: federate c");
    site.run("request_rotation; rotate_keys n=1; set_federation_key p n=1");
    let known = site.publication();
    site.0.world.restore();
    let memory = &mut site.0.world.memory;
    let mut timeline = samples::start_timeline(2);
    timeline.cause = Cause::Restore;
    let changes = rebootstrap(
        memory,
        &samples::identity(),
        samples::node(2),
        timeline,
        false,
    );
    memory.commit(changes.unwrap());

    assert_eq!(site::active(memory), Ok(None));
    assert_eq!(site::stored(memory).unwrap().unwrap().key.0, b"1");
    let carol = member::by_handle(memory, "C").unwrap().unwrap();
    assert_eq!(member::is_federated(memory, carol), Ok(false));
    site.expect("configure federation.mode open", "!carol -c1");
    assert_eq!(site.publication(), known);
}

#[test]
fn the_attachment_is_the_largest_playable_file_below_40_mib() {
    for (need, bytes, expected) in [
        (Need::Smaller, (40 << 20) - 1, "upload"),
        (Need::Smaller, 40 << 20, "rendition"),
        (Need::Exposed, 1, "rendition"),
        (Need::Withheld, 1, "rendition"),
    ] {
        let mut upload = samples::blob("upload", "video/mp4");
        upload.bytes = bytes;
        let mut media = Media::new(samples::properties(need), Status::Ready);
        media
            .renditions
            .push(samples::rendition("rendition").into());
        let found = post::attachment(&upload, Some(&media)).unwrap();
        assert_eq!(found.file.key, expected);
    }
}

#[test]
fn a_large_video_leaves_as_a_link_once_no_job_can_make_a_smaller_file() {
    let mut site = Site::new();
    site.run("alice: publish b need=smaller audience=private");
    let video = site.0.video("v2");
    let world = &mut site.0.world;
    let mut record = model::video::record(&world.memory, video).unwrap().unwrap();
    let user = record.author;
    record.video.bytes = 40 << 20;
    put(world, &key::VideoById { video }, &record);
    put(world, &key::SizeOf { user, video }, &record.video.bytes);
    put(world, &key::StoredBy { user }, &(record.video.bytes + 300));
    site.expect("alice: edit_video v2 audience=public", "");
    site.expect(
        "claim_job v2 task=backfill; finish_job v2 task=backfill",
        "+v2",
    );
}

#[test]
fn a_domain_includes_its_subdomains_and_ports() {
    let mut site = Site::new();
    site.run("configure federation.mode allowlist");
    site.run("configure federation.allowed_domains \"A.test, b.test.,\"");
    site.run("configure federation.blocked_domains bad.a.test");
    let policy = Policy::read(&site.0.world.memory).unwrap();
    for host in ["a.test", "x.a.test:8080", "b.test", "notbad.a.test"] {
        assert!(policy.permits(host), "{host}");
    }
    for host in ["aa.test", "a.test.x", "test", "", "x.BAD.a.test.:1"] {
        assert!(!policy.permits(host), "{host}");
    }
    for list in ["https://a.test", "a.test:1", "*.test", "a b", "ä.test"] {
        assert!(!policy::is_domain_list(list), "{list}");
    }
}

#[test]
fn the_upgrade_to_level_14_withdraws_members_from_search_once() {
    for (before, at_once, later) in [
        ("bob: federate", "?alice", "~bob ?bob"),
        ("configure federation.mode off", "", "?alice ?bob"),
    ] {
        let mut player = Player::default();
        player.play(Line::parse("> raise_level 13").unwrap());
        let mut site = Site::with(player);
        site.run(before);
        assert!(!site.is_searchable());
        site.expect("raise_level latest; review_posts", at_once);
        let resume = "configure federation.mode allowlist; bob: federate b";
        site.expect(resume, later);
        site.expect("configure federation.mode open", "");
    }
}

#[test]
fn search_ends_at_once_and_after_three_withdrawals_returns_the_next_day() {
    let mut site = Site::new();
    let toggles = ["alice: set_searchable on", "alice: set_searchable off"].repeat(5);
    site.expect(&toggles.join("; "), &["~alice ?alice"; 3].join(" "));
    site.expect("alice: set_searchable on; review_posts", "");
    assert!(!site.is_searchable());
    site.0.world.now += DAY_MS;
    site.expect("sweep; review_posts", "~alice");
    assert!(site.is_searchable());
    // The return supersedes the empty profile, if that is still queued.
    site.expect(
        "alice: federate; alice: federate alice",
        "!alice -v1 -c1 ~alice ?alice +v1",
    );
    // That counted as one withdrawal.
    site.expect(&toggles[..3].join("; "), "~alice ?alice ~alice");
}

#[test]
fn a_restore_repeats_the_end_of_search_from_the_latest_state_or_the_journal_alone() {
    let mut site = Site::new();
    site.run("alice: set_searchable on");
    let mut backup = site.0.world.memory.clone();
    site.0.world.back_up();
    site.run("alice: set_searchable off");
    let latest = &site.0.world.memory;
    let entries = journal::entries(latest, 1..=journal::length(latest).unwrap()).unwrap();
    backup.commit(journal::repeat(&backup, &entries).unwrap());
    site.0.world.restore();
    for memory in [site.0.world.memory.clone(), backup] {
        site.0.world.memory = memory;
        assert!(!site.is_searchable());
        assert_eq!(site.finish_reviews(), "?alice");
    }
}
