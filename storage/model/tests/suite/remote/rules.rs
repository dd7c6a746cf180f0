//! What remote accounts can do, and where they must not appear.
use model::account::{CodeHash, IssueResetCode, registration, user};
use model::engine::sweep::Sweep;
use model::error::Rejection;
use model::federation::change::{self, Kind};
use model::federation::note::due;
use model::federation::receive::Effect::{NewAccount, Nothing, Rejected, Write};
use model::federation::receive::recheck;
use model::moderation::{queue, report, spam};
use model::privacy::visibility::Role;
use model::social::message::SendMessage;
use model::social::{notification, relation};

use super::*;

impl Site {
    fn wait(&mut self, ms: u64) {
        self.world.now += ms;
        self.run("", Sweep { limit: 0 });
    }

    /// Waits a minute at a time, and returns the minutes after which `check` found work.
    fn minutes_with_work(&mut self, minutes: u64, check: impl Fn(&mut Self) -> bool) -> Vec<u64> {
        Vec::from_iter((1..=minutes).filter(|_| {
            self.wait(60_000);
            check(self)
        }))
    }

    fn notifications(&self, user: UserId) -> String {
        let page = notification::list(&self.world.memory, user, None, 9).unwrap();
        Vec::from_iter(page.iter().map(|it| it.kind.name())).join(" ")
    }

    fn flag(&mut self, address: &str, id: usize, text: &str) -> Effect {
        let flag = Activity::Flag {
            id: id.to_string(),
            users: Vec::new(),
            posts: vec![Post::Video(self.video)],
            text: text.to_owned(),
        };
        self.send(address, flag)
    }

    fn cases(&self) -> Vec<queue::QueueItem> {
        let page =
            queue::Queue::Reports.page(&self.world.memory, None, queue::Filter::default(), None, 9);
        page.unwrap().items
    }

    /// More accounts than a notification names follow, like, reply and report.
    fn wave(&mut self) {
        for number in 0..=notification::ACTORS_MAX {
            let address = format!("u{number}@a.example");
            for activity in [
                add("f", Relation::Follow(self.mei)),
                add("l", Relation::Like(Post::Video(self.video))),
                reply(Post::Video(self.video), &address, "1"),
                flag(self.mei, Some(self.video)),
            ] {
                self.run("", from(&address, activity));
            }
        }
    }

    fn profile(&self, address: &str) -> Option<user::Profile> {
        user::profile(&self.world.memory, None, self.user(address)?).unwrap()
    }
}

#[test]
fn repeats_are_accepted_again_at_a_limited_rate() {
    let mut site = Site::new();
    let follow = Relation::Follow(site.mei);
    let like = Relation::Like(Post::Video(site.video));
    let effects = ["1", "1", "2", "3"].map(|id| site.send(ANN, add(id, follow.clone())));
    assert_eq!(effects, [NewAccount, Write, Write, Nothing]);
    assert_eq!(
        ["a", "a", "b", "d", "e"].map(|id| site.send(ANN, add(id, like.clone()))),
        [Write, Nothing, Write, Write, Nothing]
    );
    site.wait(60_000);
    assert_eq!(site.send(ANN, add("4", follow)), Write);
    assert_eq!(
        ["a", "c"].map(|id| site.send(ANN, add(id, like.clone()))),
        [Nothing, Write]
    );

    let effects = ["1", "4", "a", "c"].map(|id| site.send(ANN, Activity::UndoId(id.to_owned())));
    assert_eq!(effects, [Nothing, Write, Nothing, Write]);
    let answers = change::list(&site.world.memory, 0).filter_map(|it| match it.unwrap().1.kind {
        Kind::Accept { follow, .. } | Kind::Reject { follow, .. } => Some(follow),
        _ => None,
    });
    assert_eq!(Vec::from_iter(answers), ["1", "1", "2", "4"]);
}

#[test]
fn a_follow_that_the_member_ends_is_rejected() {
    let mut site = Site::new();
    for id in ["removed", "blocked"] {
        site.send(ANN, add(id, Relation::Follow(site.mei)));
        let user = site.user(ANN).unwrap();
        match id {
            "removed" => site.run("mei", relation::RemoveFollower { user }),
            _ => site.run("mei", model::privacy::block::SetBlock { user, is_on: true }),
        }
        let (_, last) = change::list(&site.world.memory, 0).last().unwrap().unwrap();
        assert!(matches!(last.kind, Kind::Reject { follow, .. } if follow == id));
    }
}

#[test]
fn what_has_not_left_the_site_is_irrelevant() {
    let mut site = Site::new();
    let bob = site.world.register("bob");
    let video = site.world.publish("bob", "w");
    for activity in [
        add("", Relation::Follow(bob)),
        add("", Relation::Block(bob)),
        add("", Relation::Like(Post::Video(video))),
        reply(Post::Video(video), ANN, "1"),
        reply(Post::Remote(url(BEN)), ANN, "1"),
        flag(bob, Some(video)),
        Activity::UpdateActor,
        Activity::DeleteActor,
    ] {
        assert_eq!(
            activity.is_relevant(&site.world.memory, &url(ANN)),
            Ok(false)
        );
        assert_eq!(site.send(ANN, activity), Nothing);
    }
}

#[test]
fn only_its_writer_changes_a_note() {
    let mut site = Site::new();
    site.reply(ANN, "1");
    let edit = |text: &str, time| {
        Activity::Update(Note {
            text: text.to_owned(),
            updated: Some(Timestamp(time)),
            ..note(ANN, "1")
        })
    };
    let forged = reply(Post::Video(site.video), ANN, "2");
    assert_eq!(site.send(BEN, forged), Rejected(Rejection::NotTheAuthor));
    assert_eq!(site.user(BEN), None);
    for other in [BEN, "cy@a.example"] {
        let like = Relation::Like(Post::Remote(note(ANN, "1").id));
        assert_eq!(site.send(other, add("l", like)), NewAccount);
        for activity in [edit("x", 9), Activity::Delete(note(ANN, "1").id)] {
            assert_eq!(
                site.send(other, activity),
                Rejected(Rejection::NotTheAuthor)
            );
        }
    }
    site.send(ANN, Activity::UndoId("l".to_owned()));
    let effects =
        [edit("a", 7), edit("b", 7), edit("b", 7), edit("old", 6)].map(|it| site.send(ANN, it));
    assert_eq!(effects, [Write, Write, Nothing, Nothing]);
    assert_eq!(
        (site.texts().as_str(), site.comments()[0].like_count),
        ("b", 2)
    );
}

#[test]
fn a_removed_thread_does_not_return_even_after_a_restore() {
    let mut site = Site::new();
    site.world.back_up();
    site.reply(ANN, "1");
    site.send(BEN, reply(Post::Remote(note(ANN, "1").id), BEN, "2"));
    let top = site.comments()[0].reply_to.unwrap();
    site.run(
        "",
        decision(Subject::Comment(site.video, top), Measure::TakeDown),
    );
    assert_eq!(
        [site.reply(ANN, "1"), site.reply(BEN, "2")],
        [Nothing, Nothing]
    );
    site.world.restore();
    site.run("", crate::samples::start_timeline(2));
    assert_eq!(
        [site.reply(ANN, "1"), site.reply(ANN, "3")],
        [Nothing, NewAccount]
    );
}

#[test]
fn only_tags_mention_and_only_members_are_notified() {
    let mut site = Site::new();
    let [bob, eve] = ["bob", "eve"].map(|it| site.member(it));
    let parent = Post::Video(site.video);
    let mut tagged = note(ANN, "@bob@other.example");
    tagged.mentions = vec![site.mei, eve, UserId(999)];
    site.send(
        ANN,
        Activity::Create {
            parent,
            note: tagged,
        },
    );
    let video = site.video;
    let reply_to = site.comments()[0].id;
    let text = "@bob@b.example".to_owned();
    site.run(
        "mei",
        comment::AddReply {
            video,
            reply_to,
            text,
        },
    );
    let users = [site.mei, bob, eve, site.user(ANN).unwrap()];
    assert_eq!(
        users.map(|it| site.notifications(it)),
        ["comment", "", "mention", ""]
    );
    let own = Post::Comment(video, site.comments()[0].id);
    assert_eq!(site.send(ANN, reply(own, ANN, "2")), Write);
    assert_eq!(site.notifications(site.mei), "reply comment");
}

#[test]
fn quotas_apply() {
    for quota in [
        "quota.comments_per_day",
        "quota.new_account_actions_per_day",
    ] {
        let mut site = Site::new();
        site.set(quota, "1");
        assert!(matches!(
            ["1", "2"].map(|it| site.reply(ANN, it)),
            [NewAccount, Rejected(_)]
        ));
    }
}

#[test]
fn a_blocked_domain_is_hidden_until_it_is_unblocked() {
    let mut site = Site::new();
    let ann = "ann@sub.a.example:8443";
    site.send(ann, add("f", Relation::Follow(site.mei)));
    site.reply(ann, "1");
    for (domains, is_shown) in [("a.example", false), ("b.example", true)] {
        site.set("federation.blocked_domains", domains);
        let followers = relation::followers(&site.world.memory, None, site.mei, None, 9);
        let hidden = [
            followers.unwrap().unwrap().is_empty(),
            site.texts().is_empty(),
            site.notifications(site.mei).is_empty(),
            site.profile(ann).is_none(),
            site.reply(ann, "2") == Rejected(Rejection::FederationOff),
        ];
        assert_eq!(hidden, [!is_shown; 5]);
    }
}

#[test]
fn a_remote_account_is_no_member() {
    let mut site = Site::new();
    add_data(&mut site.world, site.mei, site.video);
    let user = site.user(ANN).unwrap();
    let namesake = site.world.register(ANN);
    for operation in [
        relation::Follow { user }.into(),
        SendMessage::text(user, "m".to_owned()).into(),
        IssueResetCode {
            user,
            code: CodeHash([1; 32]),
            mailed_to: None,
        }
        .into(),
        decision(Subject::User(user), Measure::SetRole(Role::Admin)).into(),
    ] {
        assert!(matches!(
            site.world.run("mei", operation),
            Reply::Rejected(_)
        ));
    }
    assert_eq!(queue::site_counts(&site.world.memory).unwrap().users, 2);
    assert_eq!(
        registration::unindexed_names(&site.world.memory, 9),
        Ok(vec![])
    );
    assert_eq!(site.send(ANN, Activity::DeleteActor), Write);
    site.purge();
    assert_eq!(user::named(&site.world.memory, ANN), Ok(Some(namesake)));
}

#[test]
fn a_new_key_survives_a_restore_and_does_not_undo_a_reset() {
    let mut site = Site::new();
    site.reply(ANN, "1");
    site.run(
        "",
        decision(Subject::User(site.user(ANN).unwrap()), Measure::ResetBio),
    );
    site.world.back_up();
    let mut update = from(ANN, Activity::UpdateActor);
    assert_eq!(site.receive(update.clone()), Nothing);
    let actor = update.document.as_mut().unwrap();
    actor.endpoints.key = vec![2];
    actor.display_name = "Ann".to_owned();
    assert_eq!(site.receive(update), Write);
    site.world.restore();
    let profile = site.profile(ANN).unwrap();
    assert_eq!([profile.display_name, profile.bio], ["Ann", ""]);
    let account = remote::account(&site.world.memory, profile.id).unwrap();
    assert_eq!(account.unwrap().endpoints.key, [2]);
}

#[test]
fn a_flag_becomes_one_report_and_hides_nothing() {
    let mut site = Site::new();
    for (video, subject) in [
        (Some(site.video), Subject::Video(site.video)),
        (None, Subject::User(site.mei)),
    ] {
        site.send(ANN, flag(site.mei, video));
        let reports =
            report::by_user(&site.world.memory, site.user(ANN).unwrap(), None).map(Result::unwrap);
        let open = reports.filter(|it| it.status == report::CaseStatus::Open);
        assert_eq!(Vec::from_iter(open.map(|it| it.target.subject)), [subject]);
        assert!(
            model::video::item(&site.world.memory, None, site.video)
                .unwrap()
                .is_some()
        );
        site.run("", decision(subject, Measure::Dismiss));
        assert_eq!(site.send(ANN, flag(site.mei, video)), Nothing);
    }
}

#[test]
fn notes_are_due_again_within_the_erasure_deadline() {
    let mut site = Site::new();
    let ids =
        |site: &Site| Vec::from_iter(due(&site.world.memory, 9).unwrap().iter().map(|it| it.0));
    site.set("erasure.deadline_s", "40");
    site.reply(ANN, "1");
    site.reply(ANN, "2");
    site.wait(10_000);
    let mut kept = ids(&site);
    let gone = kept.split_off(1);
    site.run(
        "",
        CheckNotes {
            kept: kept.clone(),
            gone,
        },
    );
    assert_eq!((site.texts().as_str(), ids(&site)), ("1", vec![]));
    site.wait(10_000);
    assert_eq!(ids(&site), kept);
}

#[test]
fn the_reports_of_one_server_count_once_and_keep_ten_texts() {
    let mut site = Site::new();
    for (id, text) in ["", "a", "a", "", "b"].into_iter().enumerate() {
        site.flag(ANN, id, text);
    }
    assert_eq!(site.cases()[0].reports[0].text, "a\n\n\nb");
    let added = (10..20).filter(|id| site.flag(ANN, *id, &id.to_string()) == Write);
    assert_eq!(added.count(), 8);
    assert_eq!(site.cases()[0].report_count, 1);
}

#[test]
fn a_suspension_by_its_server_survives_a_restore() {
    let mut site = Site::new();
    site.reply(ANN, "1");
    site.world.back_up();
    site.receive(suspension(ANN));
    site.world.restore();
    assert_eq!([site.texts(), site.notifications(site.mei)], ["", ""]);
    site.send(ANN, Activity::UpdateActor);
    assert_eq!(site.texts(), "1");
}

#[test]
fn a_blocked_wave_asks_for_no_attention_and_can_be_removed() {
    let mut site = Site::new();
    let ada = site.world.register("ada");
    site.run(
        "",
        decision(Subject::User(ada), Measure::SetRole(Role::Moderator)),
    );
    site.wave();
    assert_eq!(site.cases().len(), 1);
    site.set("federation.blocked_domains", "a.example");
    assert_eq!(site.notifications(site.mei), "");
    assert_eq!(site.cases(), []);

    let filter = spam::AccountFilter {
        text: "A.example",
        ..Default::default()
    };
    let page = |after| {
        let unknown = spam::Shortlist::default();
        spam::accounts(&site.world.memory, Some(ada), filter, unknown, after, 2).unwrap()
    };
    let pages = std::iter::successors(Some(page(None)), |it| Some(page(Some(it.next?))));
    let users = Vec::from_iter(pages.flatten().map(|it| it.profile.id));
    assert_eq!(users.len(), 9);
    let reason = "spam".to_owned();
    site.run("ada", spam::RemoveSpam { users, reason });
    site.purge();
    site.set("federation.blocked_domains", "c.example");
    let video = model::video::item(&site.world.memory, None, site.video)
        .unwrap()
        .unwrap();
    assert_eq!(
        [
            video.favorite_count,
            video.comment_count,
            video.author.follower_count
        ],
        [0; 3]
    );
    assert_eq!(site.notifications(site.mei), "");
    assert_eq!(site.cases(), []);
}

#[test]
fn a_blocked_wave_hides_no_action_of_a_member() {
    let mut site = Site::new();
    let video = site.video;
    site.world.register("bob");
    site.run("bob", relation::Follow { user: site.mei });
    site.wave();
    site.run("bob", model::social::favorite::Like { video });
    let all = notification::list(&site.world.memory, site.mei, None, 9).unwrap();
    assert_eq!(
        Vec::from_iter(all.iter().map(|it| it.actor_count)),
        [9, 10, 10]
    );
    site.flag(BEN, 1, "honest");
    site.set("federation.blocked_domains", "a.example");
    assert_eq!(site.notifications(site.mei), "like follow");
    assert!(
        site.cases()[0]
            .reports
            .iter()
            .map(|it| &it.text)
            .eq(["honest"])
    );
}

#[test]
fn an_early_undo_expires_and_lets_a_reused_id_through_the_second_time() {
    let mut site = Site::new();
    let follow = Relation::Follow(site.mei);
    let follows = |site: &Site| {
        let follower = site.user(ANN).unwrap();
        let followee = site.mei;
        site.world.memory.has(&key::Follows { follower, followee })
    };
    for expected in [false, true, true] {
        site.send(ANN, undo("f", follow.clone()));
        site.send(ANN, add("f", follow.clone()));
        assert_eq!(follows(&site), Ok(expected));
    }
    let changes = change::list(&site.world.memory, 0).map(|it| it.unwrap().1.kind);
    let rejects = changes.filter(|it| matches!(it, Kind::Reject { follow, .. } if follow == "f"));
    assert_eq!(rejects.count(), 1);
    // Misskey names the same other id in each `Undo`.
    for id in ["g", "h"] {
        site.send(ANN, add(id, follow.clone()));
        site.send(ANN, undo("other", follow.clone()));
        assert_eq!(follows(&site), Ok(false));
    }
    site.send(ANN, undo("late", follow.clone()));
    site.minutes_with_work(3 * 24 * 60, |_| false);
    site.send(ANN, add("late", follow));
    assert_eq!(follows(&site), Ok(true));
}

#[test]
fn new_notes_and_updated_actors_are_checked_a_few_times() {
    let mut site = Site::new();
    // Log time must exceed the regular interval.
    site.set("erasure.deadline_s", "9600");
    site.minutes_with_work(40, |_| false);
    site.reply(ANN, "1");
    let checks = site.minutes_with_work(60, |site| {
        let kept = Vec::from_iter(due(&site.world.memory, 9).unwrap().iter().map(|it| it.0));
        let gone = Vec::new();
        let is_due = !kept.is_empty();
        site.run("", CheckNotes { kept, gone });
        is_due
    });
    assert_eq!(checks, [1, 18, 58]);

    site.receive(suspension(ANN));
    assert_eq!(site.send(ANN, Activity::Rechecked), Nothing);
    let checks = site.minutes_with_work(20, |site| {
        let is_due = !recheck::due(&site.world.memory, 9).unwrap().is_empty();
        is_due && site.send(ANN, Activity::Rechecked) == Write
    });
    assert_eq!((checks, site.texts().as_str()), (vec![1, 6], "1"));
}

#[test]
fn activities_that_older_nodes_cannot_decode_need_level_14() {
    for activity in [undo("f", Relation::Follow(UserId(1))), Activity::Rechecked] {
        assert_eq!(Operation::from(from(ANN, activity)).level(), level::V0_13);
    }
}
