//! Runs commands, and compares the index that follows them with one that is built afterwards.
use std::collections::BTreeSet;

use harness::rng::Rng;
use model::command::{Command, Operation, Reply, RequestId};
use model::deletion::{DeleteVideo, ForceDelete};
use model::favorite::{Like, Unlike};
use model::memory::Memory;
use model::profile::EditProfile;
use model::time::Timestamp;
use model::token::TokenHash;
use model::user::Register;
use model::video::{BlobRef, EditVideo, Publish};

use super::*;

struct World {
    state: Memory,
    index: Search,
    commands: u128,
}

impl World {
    /// The users are numbered from 0. The first publishes the videos.
    fn new(names: &[&str], titles: &[&str]) -> (Self, Vec<VideoId>) {
        let (state, commands) = (Memory::default(), 0);
        let index = Search::build(&state).unwrap();
        let mut world = Self {
            state,
            index,
            commands,
        };
        world.run(None, model::level::raise(model::level::LATEST));
        for (number, name) in (0..).zip(names) {
            let (name, password_hash) = ((*name).to_owned(), String::new());
            let token = TokenHash([number; 32]);
            world.run(
                None,
                Register {
                    name,
                    password_hash,
                    token,
                },
            );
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
        let outcome = model::apply::apply(&self.state, command).unwrap();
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
        let title = title.to_owned();
        match self.run(
            Some(0),
            Publish {
                title,
                video,
                cover,
            },
        ) {
            Reply::Published { video, .. } => video,
            other => panic!("{other:?}"),
        }
    }

    /// Returns the titles, the names and the tags that `words` finds.
    fn find(&self, words: &str) -> [String; 3] {
        let (query, state) = (Query::new(words), &self.state);
        let all = |it: &Search| {
            (
                it.videos(&query, None, 9),
                it.users(&query, None, 9),
                it.tags(&query, None, 9),
            )
        };
        let found = all(&self.index);
        assert_eq!(found, all(&Search::build(state).unwrap()), "{words}");
        let title = |(_, id)| video::record(state, id).unwrap().unwrap().title;
        let name = |(_, user)| state.read(&key::UserById { user }).unwrap().unwrap().name;
        let tag =
            |(_, it): (_, Tag)| format!("{} {}", it.name(state).unwrap().unwrap(), it.video_count);
        let texts: [Vec<_>; 3] = [
            found.0.into_iter().map(title).collect(),
            found.1.into_iter().map(name).collect(),
            found.2.into_iter().map(tag).collect(),
        ];
        texts.map(|it| it.join("|"))
    }
}

/// Each row is a text, the queries that find it, and queries that do not.
fn check(rows: &[(&str, &str, &str)], column: usize) {
    for (text, found, missed) in rows {
        let (world, _) = World::new(&[text], &[text]);
        for (queries, expected) in [(found, *text), (missed, "")] {
            for query in queries.split('|') {
                assert_eq!(world.find(query)[column], expected, "{query}");
            }
        }
    }
}

#[test]
fn titles_are_found_as_people_type() {
    #[rustfmt::skip]
    check(&[
        ("可爱的猫咪在睡觉", "猫|貓咪|睡覺　可愛|猫咪可爱|#猫", "咪猫|猫狗|猫咪可怜|mao|| |#"),
        ("為什麼臺灣的麵這麼好吃，看著就餓", "为什么|台湾|面|看着", "吃看"),
        ("故郷の広島でﾗｰﾒﾝ、研究と選挙", "故乡|廣島|らーめん|ラーメン|研究|选举", "広島て"),
        ("iPhone 15手机壳和T恤", "iph|ＩＰＨＯＮＥ15|iphone手机壳|t恤|15", "phone|5|i恤|150"),
        ("Crème brûlée in der Straße, Đà Nẵng", "creme BRU|strasse|da nang", "rulee|cremes"),
        ("I don’t know 👍🏽 안녕하세요", "don't|👍|녕하|kno\u{200b}w", "👎|now"),
    ], 0);
}

#[test]
fn names_are_found_by_pinyin() {
    #[rustfmt::skip]
    check(&[
        ("曾小贤", "zeng|zengxiaoxian|zxx|zengx|xiao xia|xiao'xian|曾xx|曾小賢", "zengxian|iao|zxxx"),
        ("单長沙", "shan|changsha|shchsh|scs", "shasha"),
        ("吕乾隆", "lv|lu|lüqian|lvqianlong", "li"),
        ("xX_Alice99", "alice|lice9|xxalice99|@xx", "alice8"),
    ], 1);
}

#[test]
fn tags_are_cut_from_titles() {
    for (title, expected) in [
        (
            "好看#猫咪#可爱，＃ラーメン #猫咪 ##a_1. #वीडियो",
            "猫咪 可爱 ラーメン a_1 वीडियो",
        ),
        ("C# and https://example.org/#top #\u{fe0f}\u{20e3} #_ #", ""),
    ] {
        assert_eq!(tags(title).join(" "), expected);
    }
}

#[test]
fn results_follow_likes_edits_and_deletions() {
    let (mut world, videos) =
        World::new(&["猫王", "猫"], &["#貓", "猫 1", "猫 2 #猫粮", "#猫 #貓"]);
    assert_eq!(
        world.find("猫"),
        ["#猫 #貓|#貓|猫 2 #猫粮|猫 1", "猫|猫王", "猫 2|猫粮 1"]
    );
    for &video in &videos[..3] {
        world.run(Some(1), Like { video });
    }
    world.run(Some(1), Unlike { video: videos[2] });
    assert_eq!(
        world.find("猫"),
        ["#貓|#猫 #貓|猫 1|猫 2 #猫粮", "猫|猫王", "貓 2|猫粮 1"]
    );
    assert_eq!(world.find("mao"), ["", "猫|猫王", "貓 2|猫粮 1"]);
    let (_, user) = world.index.users(&Query::new("猫王"), None, 1)[0];
    world.run(Some(1), model::relation::Follow { user });
    assert_eq!(world.find("mao")[1], "猫王|猫");

    let (video, title) = (videos[2], Some("#狗".to_owned()));
    world.run(Some(0), EditVideo { video, title });
    world.run(Some(0), DeleteVideo { video: videos[0] });
    let display_name = Some("小狗".to_owned());
    world.run(
        Some(1),
        EditProfile {
            display_name,
            bio: None,
        },
    );
    assert_eq!(world.find("猫"), ["#猫 #貓|猫 1", "猫|猫王", "猫 1"]);
    assert_eq!(world.find("狗"), ["#狗", "猫", "狗 1"]);
    world.run(None, ForceDelete::Account(user));
    assert_eq!(world.find("猫"), ["", "猫", ""]);
}

#[test]
fn the_oldest_videos_make_room() {
    let (mut world, videos) = World::new(&["a"], &["#first", "#first too"]);
    (1..CAPACITY).for_each(|_| _ = world.publish("x"));
    let (video, title) = (videos[0], Some("#first again".to_owned()));
    world.run(Some(0), EditVideo { video, title });
    assert_eq!(world.find("first"), ["#first too", "", "first 1"]);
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
    let (mut queries, mut scanned) = (0, 0);
    for words in (0..100_000).filter_map(random).take(1_000) {
        let (query, mut found, mut after) = (Query::new(&words), BTreeSet::new(), None);
        while let page @ [.., (last, _)] = &world.index.videos(&query, after, 100)[..] {
            assert!(
                page.iter().all(|(_, id)| found.insert(*id)),
                "{words} repeats"
            );
            after = Some(*last);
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
