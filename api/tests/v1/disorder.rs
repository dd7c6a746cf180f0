//! Activities that arrive in another order than that in which they were sent.
use model::engine::sweep::Sweep;
use serde_json::{Value, json};

use super::fediverse::{ORIGIN, Remote, Site, read};
use crate::support::client::now_ms;

impl Site {
    /// Lets up to a minute pass, and runs the leader's checks.
    async fn check_after(&self, seconds: u64) {
        self.skip_seconds(seconds);
        self.cluster.propose(Sweep { limit: 0 }.into()).await;
        let mut refetcher = api::federation::refetch::job(&self.cluster.first().app);
        refetcher.work().await.unwrap();
    }
}

impl Remote {
    /// Returns an activity whose id ends with `label`.
    fn labelled(&self, kind: &str, object: &str, label: &str) -> Value {
        let mut activity = self.activity(kind, object);
        activity["id"] = format!("{}/{kind}/{label}", self.id).into();
        activity
    }

    async fn posts(&self, activity: &Value) {
        let request = self.signed(ORIGIN, activity, now_ms());
        assert_eq!(self.client.send(request).await.status, 202, "{activity}");
    }
}

fn dated(mut note: Value, age_s: u64) -> Value {
    let seconds = (now_ms() / 1_000 - age_s).cast_signed();
    note["published"] = jiff::Timestamp::from_second(seconds)
        .unwrap()
        .to_string()
        .into();
    note
}

#[tokio::test]
async fn an_undo_cancels_its_own_activity_in_any_order() {
    let site = Site::start(1).await;
    let mut expected = [0, 0, 0];
    // A digit is an activity, and a letter the `Undo` of the first or the second.
    let orders = [
        ("a1", 0),
        ("aa1", 0),
        ("a12", 1),
        ("a21", 1),
        ("12a", 1),
        ("2a1", 1),
        ("1a2a", 1),
        ("2ab1", 0),
        ("ba21", 0),
    ];
    for (order, remains) in orders {
        let ann = site.remote("a.example", order);
        for (kind, object) in [("Follow", &site.actor), ("Like", &site.note)] {
            for step in order.chars() {
                let label = if "1a".contains(step) { "1" } else { "2" };
                let activity = ann.labelled(kind, object, label);
                match step {
                    '1' | '2' => ann.posts(&activity).await,
                    _ => ann.gets(202, "Undo", activity).await,
                }
            }
        }
        expected[0] += remains;
        expected[1] += remains;
        assert_eq!(site.counts().await, expected, "{order}");
    }
}

#[tokio::test]
async fn an_undone_block_and_a_retried_follow_have_no_effect() {
    let site = Site::start(1).await;
    let ann = site.remote("a.example", "ann");
    let follow = ann.labelled(
        "Follow",
        &site.actor,
        "7c9e6679-7425-40de-944b-e07fc1f90ae7",
    );
    ann.posts(&follow).await;
    let block = ann.labelled("Block", &site.actor, "1");
    ann.gets(202, "Undo", block["id"].clone()).await;
    ann.posts(&block).await;
    assert_eq!(site.counts().await, [1, 0, 0]);

    // The first response was lost.
    ann.gets(202, "Undo", follow.clone()).await;
    ann.posts(&follow).await;
    assert_eq!(site.counts().await, [0, 0, 0]);
}

#[tokio::test]
async fn withdrawals_of_unknown_things_cost_few_entries() {
    let site = Site::start(1).await;
    let ann = site.remote("a.example", "ann");
    let before = read(&site.cluster).await.position.index;
    for number in 0..20 {
        let like = ann.labelled("Like", &site.note, &number.to_string());
        ann.gets(202, "Undo", like).await;
        for kind in ["Undo", "Delete"] {
            ann.gets(202, kind, format!("{}/{number}", ann.id)).await;
        }
    }
    let entries = read(&site.cluster).await.position.index - before;
    assert!(entries < 10, "{entries}");
}

#[tokio::test]
async fn a_reply_is_checked_for_deletions_and_edits_that_overtook_it() {
    let site = Site::start(1).await;
    let ann = site.remote("a.example", "ann");
    let internet = &site.cluster.internet;
    for (number, age_s) in [(1, 3_600), (2, 0)] {
        let reply = dated(ann.reply(number, &site.note, "deleted"), age_s);
        internet.change(reply["id"].as_str().unwrap(), |it| it.status = 410);
        ann.gets(202, "Delete", reply["id"].clone()).await;
        ann.gets(202, "Create", reply).await;
    }
    // All versions have one date. Otherwise one of the next second would count as later than the served one.
    let first = dated(ann.reply(3, &site.note, "old"), 3_600);
    let version = |text| {
        let mut note = ann.reply(3, &site.note, text);
        note["published"] = first["published"].clone();
        note
    };
    internet.serve(&version("new"));
    ann.gets(202, "Update", version("new")).await;
    ann.gets(202, "Create", version("old")).await;
    site.check_after(0).await;
    assert_eq!(site.comments("/text").await, ["deleted", "new"]);
    site.check_after(60).await;
    assert_eq!(site.comments("/text").await, ["new"]);

    ann.gets(202, "Update", version("between")).await;
    site.check_after(0).await;
    assert_eq!(site.comments("/text").await, ["new"]);
}

#[tokio::test]
async fn an_answer_that_overtook_its_parent_is_retried() {
    let site = Site::start(1).await;
    let ann = site.remote("a.example", "ann");
    let parent = ann.reply(1, &site.note, "first");
    let unrelated = dated(ann.reply(2, parent["id"].as_str().unwrap(), "second"), 0);
    let mut answer = unrelated.clone();
    answer["tag"] = json!([{"type": "Mention", "href": site.actor}]);
    ann.gets(202, "Create", unrelated).await;
    ann.gets(202, "Create", dated(answer.clone(), 7_200)).await;
    ann.gets(429, "Create", answer.clone()).await;
    ann.gets(202, "Create", parent.clone()).await;
    ann.gets(202, "Create", answer.clone()).await;
    assert_eq!(site.counts().await, [0, 0, 2]);
    ann.gets(202, "Delete", parent["id"].clone()).await;
    ann.gets(202, "Create", answer).await;
    assert_eq!(site.counts().await, [0, 0, 0]);
}

#[tokio::test]
async fn an_older_update_of_an_actor_is_corrected() {
    let site = Site::start(1).await;
    let ann = site.remote("a.example", "ann");
    let internet = &site.cluster.internet;
    let reply = ann.reply(1, &site.note, "hello");
    internet.serve(&reply);
    ann.gets(202, "Create", reply).await;
    let [mut old, mut new] = [ann.document(), ann.document()];
    old["suspended"] = true.into();
    new["name"] = "Ann".into();
    internet.serve(&new);
    ann.gets(202, "Update", new).await;
    ann.gets(202, "Update", old).await;
    site.check_after(60).await;
    assert_eq!(site.comments("/author/display_name").await, ["Ann"]);
}

#[tokio::test]
async fn the_activities_of_a_deleted_actor_are_rejected() {
    let site = Site::start(1).await;
    let ann = site.remote("a.example", "ann");
    site.cluster.internet.change(&ann.id, |it| it.status = 410);
    ann.gets(202, "Delete", &*ann.id).await;
    ann.gets(401, "Follow", &*site.actor).await;
    assert_eq!(site.counts().await, [0, 0, 0]);
}
