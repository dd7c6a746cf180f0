//! Runs commands, and compares the index that follows them with one that is built afterwards.
use std::collections::BTreeSet;

use harness::rng::Rng;
use model::account::profile::EditProfile;
use model::account::registration::Register;
use model::account::token::TokenHash;
use model::cluster::timeline::{StartTimeline, Timeline};
use model::engine::command::{Command, Operation, Reply, RequestId};
use model::engine::memory::Memory;
use model::privacy::deletion::{DeleteVideo, ForceDelete};
use model::social::favorite::{Like, Unlike};
use model::time::Timestamp;
use model::video::details::{Captions, Changes, Cue, Cues, SetCaptions};
use model::video::{BlobRef, EditVideo, Publish};

use super::*;

struct World {
    state: Memory,
    index: Search,
    coverage: Coverage,
    commands: u128,
}

impl World {
    /// The users are numbered from 0. The first publishes the videos.
    fn new(names: &[&str], titles: &[&str]) -> (Self, Vec<VideoId>) {
        let mut world = Self {
            state: Memory::default(),
            index: Search::build(&Memory::default(), Coverage::FULL).unwrap(),
            coverage: Coverage::FULL,
            commands: 0,
        };
        world.run(
            None,
            model::engine::level::raise(model::engine::level::LATEST),
        );
        for (number, name) in (0..).zip(names) {
            let register =
                Register::new((*name).to_owned(), String::new(), TokenHash([number; 32]));
            world.run(None, register);
        }
        let videos = titles.iter().map(|it| world.publish(it)).collect();
        (world, videos)
    }

    fn run(&mut self, user: Option<u8>, operation: impl Into<Operation>) -> Reply {
        self.commands += 1;
        let command = Command {
            request: RequestId(self.commands.to_be_bytes()),
            issued: Timestamp(1),
            stamp: Timestamp(1),
            actor: user.map(|user| TokenHash([user; 32])),
            operation: operation.into(),
        };
        let outcome = model::engine::apply::apply(&self.state, command).unwrap();
        assert!(!matches!(outcome.reply, Reply::Rejected(_)), "{outcome:?}");
        self.state.commit(outcome.changes);
        self.index.update(&self.state, &outcome.events).unwrap();
        outcome.reply
    }

    fn publish(&mut self, title: &str) -> VideoId {
        let [video, cover] = ["v", "c"].map(|kind| BlobRef {
            key: format!("{kind}{}", self.commands),
            ..BlobRef::default()
        });
        let publish = Publish {
            title: title.to_owned(),
            video,
            cover,
            ..Publish::default()
        };
        match self.run(Some(0), publish) {
            Reply::Published { video, .. } => video,
            other => panic!("{other:?}"),
        }
    }

    /// Sets one cue per second.
    fn caption(&mut self, video: VideoId, language: &str, texts: &[&str]) {
        let cue = |(second, text): (u64, &&str)| Cue {
            start_ms: second * 1_000,
            end_ms: second * 1_000 + 900,
            text: (*text).to_owned(),
        };
        let language = language.to_owned();
        let cues = Cues((0..).zip(texts).map(cue).collect());
        let captions = Captions { language, cues };
        self.run(
            Some(0),
            SetCaptions {
                video,
                captions,
                replaces: None,
            },
        );
    }

    fn describe(&mut self, video: VideoId, description: &str) {
        let changes = Changes {
            description: Some(description.to_owned()),
            ..Changes::default()
        };
        let edit = EditVideo::title(video, None);
        self.run(
            Some(0),
            EditVideo {
                details: Some(changes),
                ..edit
            },
        );
    }

    /// Returns the titles, the names and the tags that `words` finds.
    fn find(&self, words: &str) -> [String; 3] {
        let query = Query::new(words);
        let state = &self.state;
        let title = |id| video::record(state, id).unwrap().unwrap().title;
        let name = |user| state.read(&key::UserById { user }).unwrap().unwrap().name;
        let spelling = |it: &Tag| it.name(state).unwrap().unwrap();
        let tag = |it| format!("{} {}", spelling(&it), it.video_count);
        let [followed, built] =
            [&self.index, &Search::build(state, self.coverage).unwrap()].map(|it| {
                let videos = Vec::from_iter(it.videos(&query, None, 9).into_iter().map(title));
                let users = Vec::from_iter(it.users(&query, None, None, 9).into_iter().map(name));
                let tags = Vec::from_iter(it.tags(&query, None, 9).into_iter().map(tag));
                [videos, users, tags].map(|it| it.join("|"))
            });
        assert_eq!(followed, built, "{words}");
        followed
    }
}

#[test]
fn texts_are_found_as_people_type() {
    for line in include_str!("matches.txt")
        .lines()
        .filter(|it| !it.starts_with("//"))
    {
        let [kind, text, found, missed] = Vec::from_iter(line.split(" ; "))[..] else {
            panic!("{line}");
        };
        let (world, _) = World::new(&[text], &[text]);
        if kind == "tags" {
            assert_eq!(tags(text).join("|"), found);
            continue;
        }
        for (queries, expected) in [(found, text), (missed, "")] {
            for query in queries.split('|') {
                let found = world.find(query);
                assert_eq!(found[usize::from(kind == "name")], expected, "{query}");
            }
        }
    }
}

#[test]
fn results_follow_likes_edits_and_deletions() {
    let titles = ["#貓", "猫1", "#猫粮", "#猫#貓"];
    let (mut world, videos) = World::new(&["猫王", "猫"], &titles);
    let check = |world: &World, words, found| assert_eq!(world.find(words).join(";"), found);
    check(&world, "猫", "#猫#貓|#貓|#猫粮|猫1;猫|猫王;猫 2|猫粮 1");
    for &video in &videos[..3] {
        world.run(Some(1), Like { video });
    }
    world.run(Some(1), Unlike { video: videos[2] });
    check(&world, "猫", "#貓|#猫#貓|猫1|#猫粮;猫|猫王;貓 2|猫粮 1");
    let user = world.index.users(&Query::new("猫王"), None, None, 1)[0];
    world.run(Some(1), model::social::relation::Follow { user });
    check(&world, "mao", ";猫王|猫;");

    let video = videos[2];
    let title = Some("#狗".to_owned());
    world.run(Some(0), EditVideo::title(video, title));
    world.run(Some(0), DeleteVideo { video: videos[0] });
    let display_name = Some("小狗".to_owned());
    let bio = None;
    world.run(
        Some(1),
        EditProfile {
            display_name,
            bio,
            avatar: None,
        },
    );
    check(&world, "猫", "#猫#貓|猫1;猫|猫王;猫 1");
    check(&world, "狗", "#狗;猫;狗 1");
    world.run(None, ForceDelete::Account(user));
    check(&world, "猫", ";猫;");
}

#[test]
fn remote_accounts_are_not_found_and_do_not_rank() {
    use model::cluster::setting::ChangeSettings;
    use model::federation::member::Federate;
    use model::federation::receive::{Activity, Post, Receive, Relation};
    use model::federation::site::{SetFederationKey, SigningKey};

    let (mut world, videos) = World::new(&["cat1", "cat2"], &["cat 1", "cat 2"]);
    world.run(None, ChangeSettings::one("federation.mode", "open", 0));
    let origin = "https://yin.example".to_owned();
    let key = SigningKey(vec![1]);
    world.run(
        None,
        SetFederationKey {
            origin,
            key,
            rotation: 0,
        },
    );
    let handle = Some("cat1".to_owned());
    let forms = Default::default();
    world.run(Some(0), Federate { handle, forms });
    let user = model::account::user::named(&world.state, "cat1")
        .unwrap()
        .unwrap();
    for relation in [
        Relation::Follow(user),
        Relation::Like(Post::Video(videos[0])),
    ] {
        let (id, display_name, bio, endpoints) = Default::default();
        let receive = Receive {
            actor: "https://a.example/cat".to_owned(),
            document: Some(Box::new(remote::Actor {
                is_suspended: false,
                name: "cat".to_owned(),
                display_name,
                bio,
                endpoints,
            })),
            activity: Activity::Add { id, relation },
        };
        world.run(None, receive);
    }
    assert_eq!(world.find("cat"), ["cat 2|cat 1", "cat2|cat1", ""]);
}

#[test]
fn what_is_said_is_found_after_the_titles() {
    let (mut world, videos) = World::new(&["a"], &["kelp", "kelp soup", "dive", "lunch"]);
    world.caption(videos[1], "en", &["Kelp again"]);
    world.caption(
        videos[2],
        "en",
        &["Look, a forest", "of KELP", "a kelp forest!"],
    );
    world.caption(videos[2], "zh-TW", &["一片海帶森林"]);
    world.describe(videos[3], "Dried kelp.\n#Snack");
    world.run(Some(0), Like { video: videos[2] });
    assert_eq!(world.find("kelp")[0], "kelp soup|kelp|dive|lunch");
    assert_eq!(world.find("snack"), ["lunch", "", "Snack 1"]);
    for limit in 1..5 {
        let find = |after| world.index.videos(&Query::new("kelp"), after, limit);
        let pages = std::iter::successors(Some(find(None)), |it| Some(find(Some(it.next?))));
        assert!(
            pages
                .take(9)
                .flatten()
                .eq([1, 0, 2, 3].map(|it| videos[it]))
        );
    }
    for (words, start_ms) in [
        ("kelp", Some(1_000)),
        ("forest kelp", Some(2_000)),
        ("dive kelp", Some(1_000)),
        ("海带", Some(0)),
        ("dive", None),
    ] {
        assert!(world.find(words)[0].contains("dive"), "{words}");
        let found = Query::new(words).find_cue(&world.state, videos[2], "dive");
        assert_eq!(found.unwrap().map(|it| it.1.start_ms), start_ms, "{words}");
    }
    world.caption(videos[2], "en", &[]);
    world.run(Some(0), DeleteVideo { video: videos[3] });
    assert_eq!(world.find("kelp")[0], "kelp soup|kelp");
    assert_eq!(world.find("snack"), ["", "", ""]);
}

#[test]
fn descriptions_and_captions_take_bounded_memory() {
    let (mut world, videos) = World::new(&["a"], &["long"]);
    let words = Vec::from_iter((0..2_000).map(|it| format!("w{it}x \u{fdfa}")));
    world.describe(videos[0], &"猫".repeat(2_200));
    world.caption(
        videos[0],
        "en",
        &Vec::from_iter(words.iter().map(|it| &it[..])),
    );
    let bytes = content::document(&world.state, videos[0], "long")
        .unwrap()
        .len();
    assert!((3_900..=content::DOCUMENT_BYTES_MAX).contains(&bytes));
    (1..world.coverage.contents()).for_each(|_| _ = world.publish("x"));
    assert_eq!(world.find("猫 w7x")[0], "long");
    world.publish("x");
    assert_eq!(
        [&world.find("w7x")[0], &world.find("long")[0]],
        ["", "long"]
    );
}

#[test]
fn a_restore_keeps_older_videos_and_users_searchable() {
    let (mut world, videos) = World::new(&["oldie"], &["#old"]);
    world.describe(videos[0], "described");
    for described in ["#old", "#old", ""] {
        let Timeline {
            id,
            cause,
            supersedes,
            ..
        } = Timeline::default();
        world.run(
            None,
            StartTimeline {
                id,
                cause,
                shared_index: 0,
                supersedes,
            },
        );
        assert_eq!(world.find("old"), ["#old", "oldie", "old 1"]);
        assert_eq!(world.find("described")[0], described);
        (0..world.coverage.contents() / 2).for_each(|_| _ = world.publish("x"));
    }
}

#[test]
fn the_oldest_videos_make_space() {
    let (mut world, videos) = World::new(&["a"], &["#first", "#first too"]);
    world.coverage = Coverage::within(0);
    world.index = Search::build(&world.state, world.coverage).unwrap();
    (1..world.coverage.searched()).for_each(|_| _ = world.publish("x"));
    let video = videos[0];
    let title = Some("#first again".to_owned());
    world.run(Some(0), EditVideo::title(video, title));
    assert_eq!(world.find("first"), ["#first too", "", "first 1"]);
}

#[test]
fn the_named_user_comes_first_and_once_even_if_the_index_lacks_it() {
    let (world, _) = World::new(&["ann", "anna", "annie"], &[]);
    let find = |named, after, limit| world.index.users(&Query::new("an"), named, after, limit);
    let all = find(None, None, 9).items;
    for (named, limit) in [(all[1], 1), (all[2], 2), (UserId(7), 1)] {
        let pages = std::iter::successors(Some(find(Some(named), None, limit)), |page| {
            Some(find(Some(named), Some(page.next?), limit))
        });
        let others = all.iter().copied().filter(|it| *it != named);
        assert!(
            pages
                .take(9)
                .flatten()
                .eq([named].into_iter().chain(others))
        );
    }
}

#[test]
fn a_page_ends_after_many_candidates_that_do_not_match() {
    let (mut world, videos) = World::new(&["a"], &["一二三"]);
    (0..40).for_each(|_| _ = world.publish("一二 二三"));
    let find = |after| world.index.videos(&Query::new("一二三"), after, 1);
    assert!(find(None).is_empty());
    assert_eq!(find(find(None).next).items, videos);
}

/// `YIN_TITLES` names a file with real titles, each at the start of a line. Otherwise they are random.
#[test]
fn pages_have_every_title_that_a_scan_finds() {
    let mut rng = Rng::new(harness::tier::seed());
    let text = match std::env::var_os("YIN_TITLES") {
        Some(path) => std::fs::read_to_string(path).unwrap(),
        None => {
            let letters: Vec<_> = "的一是猫貓狗乾干发髮學校好看视频#，a1 \n".chars().collect();
            (0..8_000).map(|_| *rng.choose(&letters).unwrap()).collect()
        }
    };
    let cut = |line: &str| {
        line.chars()
            .take_while(|it| *it != '\t')
            .take(100)
            .collect()
    };
    let titles: Vec<String> = text.lines().map(cut).collect();
    let (world, videos) = World::new(&["a"], &Vec::from_iter(titles.iter().map(|it| &it[..])));
    let letters: Vec<_> = titles.join(" ").chars().collect();
    let random = |_| {
        let length = 1 + rng.index(4);
        let part = &letters[rng.index(letters.len() - length)..][..length];
        let is_chinese = part.iter().all(|it| ('\u{4e00}'..='\u{9fff}').contains(it));
        is_chinese.then(|| String::from_iter(part))
    };
    let mut queries = 0;
    let mut scanned = 0;
    for words in Vec::from_iter((0..100_000).filter_map(random).take(1_000)) {
        let query = Query::new(&words);
        let mut found = BTreeSet::new();
        let mut after = None;
        for _ in 0..titles.len() {
            let page = world.index.videos(&query, after, 1 + rng.index(50));
            assert!(page.iter().all(|id| found.insert(*id)), "{words} repeats");
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        for (title, id) in titles
            .iter()
            .zip(&videos)
            .filter(|it| it.0.contains(&words))
        {
            assert!(found.contains(id), "{words} misses {title}");
            scanned += 1;
        }
        queries += 1;
    }
    assert_eq!(queries, 1_000);
    println!(
        "{} titles, {queries} queries: found all {scanned} matches",
        titles.len()
    );
}

#[test]
fn hiding_and_showing_an_author_reads_no_video() {
    let (mut world, videos) = World::new(&["anna"], &["#cat 1", "#cat 2"]);
    world.describe(videos[0], "purring");
    let user = world.index.users(&Query::new("anna"), None, None, 1)[0];
    for (is_private, titles, tags) in [(true, "", ""), (false, "#cat 2|#cat 1", "cat 2")] {
        // The index follows a state that lacks the videos, so it would drop each one that it read.
        let old = visibility::standing(&world.state, user).unwrap();
        let mut index = std::mem::replace(
            &mut world.index,
            Search::build(&world.state, Coverage::FULL).unwrap(),
        );
        let privacy = model::privacy::SetPrivacy {
            is_private: Some(is_private),
            ..Default::default()
        };
        world.run(Some(0), privacy);
        let new = visibility::standing(&world.state, user).unwrap();
        let mut without_videos = world.state.clone();
        without_videos.commit(
            videos
                .iter()
                .map(|&video| (key::VideoById { video }.encode(), None))
                .collect(),
        );
        index
            .update(
                &without_videos,
                &[Event::StandingChanged { user, old, new }],
            )
            .unwrap();
        world.index = index;
        assert_eq!(world.find("cat"), [titles, "", tags]);
        assert_eq!(world.find("purring")[0].is_empty(), is_private);
    }
}

/// Returns 30 members, one of whom has a display name, and a 31st with an identity and the returned invitation.
fn members() -> (World, Option<u64>) {
    use model::account::CodeHash;
    use model::account::methods::{ExternalIdentity, LinkIdentity};
    use model::account::registration::CreateInvitation;
    use model::cluster::setting::ChangeSettings;

    let names = Vec::from_iter((0..30).map(|it| format!("Member{it}")));
    let (mut world, _) = World::new(&Vec::from_iter(names.iter().map(|it| &it[..])), &[]);
    let code = CodeHash([1; 32]);
    let invitation = CreateInvitation {
        code,
        uses: 1,
        lifetime_ms: 9_000,
        note: String::new(),
        is_operator: true,
        follows: false,
    };
    world.run(None, invitation);
    world.run(None, ChangeSettings::one("registration", "invite", 0));
    let mut guest = Register::new("Straße".to_owned(), String::new(), TokenHash([99; 32]));
    guest.invitation = Some(code);
    let Reply::Registered { user } = world.run(None, guest) else {
        panic!("not registered");
    };
    let invitation = world.state.read(&key::InvitedWith { user }).unwrap();
    let identity = ExternalIdentity {
        issuer: "https://id.example".to_owned(),
        subject: "S-4711".to_owned(),
    };
    world.run(None, LinkIdentity { user, identity });
    let edit = EditProfile {
        display_name: Some("小貓咪".to_owned()),
        bio: None,
        avatar: None,
    };
    world.run(Some(3), edit);
    (world, invitation.map(|it| it.id))
}

#[test]
fn a_shortlist_leaves_out_most_accounts_but_none_that_a_moderator_would_find() {
    use model::moderation::spam;

    let (world, invitation) = members();
    let state = &world.state;
    let built = Search::build(state, Coverage::FULL).unwrap();
    let newest = Accounts::build(state, 10).unwrap();
    for (text, invitation, count) in [
        ("", None, 31),
        ("BER1", None, 11),
        ("r29", None, 1),
        ("asse", None, 1),
        ("s-47", None, 1),
        ("貓", None, 1),
        ("nobody", None, 0),
        ("", invitation, 1),
    ] {
        let filter = AccountFilter {
            text,
            invitation,
            is_for_admin: true,
            ..AccountFilter::default()
        };
        let list = |index: Option<&Accounts>, limit| {
            let page = |after: Option<u64>| {
                let shortlist = index.map(|it| it.shortlist(filter, after.unwrap_or(u64::MAX)));
                spam::accounts(
                    state,
                    None,
                    filter,
                    shortlist.unwrap_or_default(),
                    after,
                    limit,
                )
                .unwrap()
            };
            let pages = std::iter::successors(Some(page(None)), |it| Some(page(Some(it.next?))));
            Vec::from_iter(pages.take(99).flatten().map(|it| it.profile.id))
        };
        let expected = list(None, 99);
        assert_eq!(expected.len(), count, "{text}");
        for index in [&world.index.accounts, &built.accounts, &newest] {
            assert_eq!(
                [list(Some(index), 2), list(Some(index), 7)],
                [&expected[..]; 2]
            );
        }
        if count <= 1 && text != "貓" {
            let Shortlist { start, users } = built.accounts(filter, None);
            assert!(start == 1 && users.len() <= 2, "{text}: {start}, {users:?}");
        }
    }
}
