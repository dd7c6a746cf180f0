//! Groups through both APIs, the event stream, reports and the export. The model's suite has their rules.
use model::privacy::visibility::Role;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use super::live::Events;
use super::{Api, id, start};
use crate::support::node::{Cluster, TIMEOUT, options};

/// Anna's group with her friends Bert and Cleo, who do not follow each other.
struct Trio {
    anna: Api,
    bert: Api,
    cleo: Api,
    group: String,
}

impl Trio {
    async fn new(guest: &Api) -> Self {
        let anna = guest.register("anna").await;
        let bert = guest.register("bert").await;
        let cleo = guest.register("cleo").await;
        anna.befriend(&bert).await;
        anna.befriend(&cleo).await;
        let new = json!({"name": "Hikers", "member_ids": [bert.id(), cleo.id()]});
        let group = id(&anna.send("POST /groups", new).await.is(201)).to_owned();
        Self {
            anna,
            bert,
            cleo,
            group,
        }
    }

    fn member(&self, method: &str, user: &Api) -> String {
        format!("{method} /groups/{}/members/{}", self.group, user.id())
    }
}

impl Api {
    /// Asserts that each route responds for `group`, which has the message `message`, as for a missing one.
    async fn assert_looks_missing(&self, group: &str, message: &str) {
        let missing = (group.parse::<u64>().unwrap() + 1024).to_string();
        for route in [
            "GET /groups/{}".to_owned(),
            format!("PUT /groups/{{}}/members/{}", self.id()),
            format!("DELETE /groups/{{}}/members/{}", self.id()),
            "GET /conversations/{}/messages".to_owned(),
            "PUT /conversations/{}/read".to_owned(),
            "PUT /conversations/{}/mute".to_owned(),
            "DELETE /conversations/{}".to_owned(),
            format!("DELETE /conversations/{{}}/messages/{message}"),
            format!("DELETE /conversations/{{}}/messages/{message}/reaction"),
        ] {
            let got = self.call(&route.replace("{}", group)).await.is(404);
            let expected = self.call(&route.replace("{}", &missing)).await.is(404);
            assert_eq!(got["detail"], expected["detail"], "{route}");
        }
    }
}

impl Events {
    /// Returns the events about groups until `sender` has sent a message to `user`, which it does now.
    async fn about_groups(&mut self, sender: &Api, user: &Api) -> Vec<Value> {
        let marker = sender.say(&user.id(), json!({"text": "marker"})).await;
        let mut found = Vec::new();
        // One batch has its messages first, so the marker of a second one follows all of its events.
        let mut markers = vec![marker];
        let deadline = Instant::now() + 2 * TIMEOUT;
        loop {
            let event = timeout_at(deadline, self.any()).await.unwrap().unwrap();
            if event["message"]["id"] == markers[markers.len() - 1] {
                if markers.len() == 2 {
                    return found;
                }
                markers.push(sender.say(&user.id(), json!({"text": "marker"})).await);
            } else if event.get("group_id").is_some() {
                found.push(event);
            }
        }
    }
}

#[tokio::test]
async fn members_chat_at_any_node_and_old_clients_see_no_group() {
    let (cluster, guest) = start(2).await;
    let Trio {
        anna,
        bert,
        cleo,
        group,
    } = Trio::new(&guest).await;
    let cleo = cleo.at(&cluster.nodes[1]);
    let mut events = cleo.events("", "ping").await;
    anna.say(&cleo.id(), json!({"text": "older"})).await;
    let question = bert.say(&group, json!({"text": "when?"})).await;
    anna.say(&group, json!({"text": "noon", "reply_to": question}))
        .await;
    events.until("message").await.unwrap();
    let event = events.until("message").await.unwrap();
    assert_eq!(
        (event.get("user_id"), &event["group_id"]),
        (None, &json!(group))
    );
    assert_eq!(event["message"]["sender"]["name"], "bert");
    events.until("message").await.unwrap();

    let inbox = cleo.get("/conversations?groups=true").await["items"].take();
    assert_eq!(
        inbox[0]["group"],
        json!({"id": group, "name": "Hikers", "member_count": 3})
    );
    assert_eq!(inbox[0]["last_message"]["quoted"]["sender"]["name"], "bert");
    assert_eq!(inbox[0]["unread_count"], 2);
    assert_eq!(inbox[1]["user"]["name"], "anna");
    let unread = cleo.get("/me/unread").await;
    assert_eq!(
        (&unread["messages"], &unread["group_messages"]),
        (&json!(3), &json!(2))
    );
    let mark = format!("PUT /conversations/{group}/read");
    cleo.send(&mark, json!({"message_id": question}))
        .await
        .is(204);
    assert_eq!(cleo.get("/me/unread").await["group_messages"], 1);
    let path = format!("/conversations/{group}/messages");
    assert_eq!(cleo.get(&path).await["read_up_to"], question);
    assert_eq!(cleo.list(&path, "/text").await, ["noon", "when?", ""]);

    cleo.run(format!("DELETE /conversations/{group}")).await;
    assert_eq!(
        cleo.get("/groups").await["items"],
        json!([inbox[0]["group"]])
    );
    assert_eq!(cleo.list("/conversations", "/user/name").await, ["anna"]);
    let unknown = cleo.douyin("message/chat/?to_user_id=7").await;
    assert_eq!(
        cleo.douyin(&format!("message/chat/?to_user_id={group}"))
            .await,
        unknown
    );
    let token = &cleo.user.as_ref().unwrap().token;
    let send =
        format!("/douyin/message/action/?token={token}&to_user_id={group}&action_type=1&content=a");
    let sent = cleo
        .client
        .send(cleo.client.request(reqwest::Method::POST, &send))
        .await;
    assert_eq!(sent.json()["status_code"], 3001);
}

#[tokio::test]
async fn a_removed_member_gets_nothing_more_and_can_still_report() {
    let (cluster, guest) = start(1).await;
    let trio = Trio::new(&guest).await;
    let Trio {
        anna,
        bert,
        cleo,
        group,
    } = &trio;
    let insult = anna.say(group, json!({"text": "insult"})).await;
    let send = async || {
        let request = cleo.request(&format!("POST /conversations/{group}/messages"));
        let request = request
            .header("Idempotency-Key", "k")
            .json(&json!({"text": "stop"}));
        cleo.client.send(request).await.is(201)
    };
    let sent = send().await;
    let mut events = cleo.events("", "ping").await;
    bert.call(&trio.member("DELETE", cleo))
        .await
        .problem(403, "not_the_owner", "");
    anna.run(trio.member("DELETE", cleo)).await;
    let later = anna.say(group, json!({"text": "later"})).await;
    anna.run(format!("DELETE /conversations/{group}/messages/{insult}"))
        .await;
    let got = events.about_groups(anna, cleo).await;
    assert_eq!(
        got,
        [json!({"kind": "conversation_changed", "group_id": group})]
    );
    assert_eq!(send().await, sent, "a retry after the removal");

    cleo.assert_looks_missing(group, &later).await;

    let report = |message| json!({"group_id": group, "user_id": anna.id(), "message_id": message, "category": "harassment"});
    cleo.send("POST /reports", report(&later))
        .await
        .problem(404, "message_not_found", "");
    cleo.send("POST /reports", report(&insult)).await.is(201);
    let mia = guest.register_as(&cluster, "mia", Role::Moderator).await;
    assert_eq!(mia.queue("reports").await[0]["copied_text"], "insult");
    mia.call(&format!("GET /conversations/{group}/messages"))
        .await
        .is(404);

    anna.run(trio.member("PUT", cleo)).await;
    cleo.send("POST /reports", report(&insult)).await.is(201);
    cleo.send("POST /reports", report(&later)).await.is(404);
    let name = json!({"group_id": group, "category": "hate"});
    let filed = cleo.send("POST /reports", name).await.is(201);
    assert_eq!(filed["target"]["user_id"], anna.id());
    anna.say(group, json!({"text": "again", "reply_to": later}))
        .await;
    let seen = cleo.messages(group).await;
    assert_eq!((&seen[1]["kind"], seen.get(2)), (&json!("joined"), None));
    let file = format!("messages/{group}.json");
    let [groups, exported] = cleo
        .exported("secret-cleo", ["conversations.json", &file])
        .await;
    assert_eq!(groups[0]["name"], "Hikers");
    assert_eq!(exported[0]["text"], "stop");
    assert!(
        !format!("{seen}{exported}").contains("later"),
        "{seen}{exported}"
    );
}

#[tokio::test]
async fn a_block_hides_two_members_from_each_other_but_not_from_the_list() {
    let (_cluster, guest) = start(1).await;
    let Trio {
        anna,
        bert,
        cleo,
        group,
    } = Trio::new(&guest).await;
    let plan = anna.say(&group, json!({"text": "plan"})).await;
    bert.send("PATCH /me", json!({"bio": "hidden"}))
        .await
        .is(200);
    let mut events = cleo.events("", "ping").await;
    let mut own_events = bert.events("", "ping").await;
    bert.run(format!("PUT /users/{}/block", cleo.id())).await;
    let changed = own_events.until("conversation_changed").await.unwrap();
    assert_eq!(changed["group_id"], group);
    let hidden = bert.say(&group, json!({"text": "hidden"})).await;
    let reaction = format!("PUT /conversations/{group}/messages/{plan}/reaction");
    bert.send(&reaction, json!({"emoji": "👍"})).await.is(204);
    let deleted = bert.say(&group, json!({"text": "hidden"})).await;
    bert.run(format!("DELETE /conversations/{group}/messages/{deleted}"))
        .await;
    for _ in 0..model::social::group::RECENT_MAX {
        bert.say(&group, json!({"text": "hidden flood"})).await;
    }
    let row = cleo.get("/conversations?groups=true").await["items"][0].take();
    assert_eq!(
        (&row["last_message"]["text"], &row["unread_count"]),
        (&json!("plan"), &json!(1))
    );
    assert_eq!(row["last_message"].get("reactions"), None);
    assert_eq!(events.about_groups(&anna, &cleo).await, [] as [Value; 0]);

    anna.say(&group, json!({"text": "yes", "reply_to": hidden}))
        .await;
    let details = cleo.get(&format!("/groups/{group}")).await;
    assert_eq!(details["members"][1]["name"], "bert");
    let seen = format!("{details}{}", cleo.messages(&group).await);
    assert!(!seen.contains("hidden"), "{seen}");
}

#[tokio::test]
async fn a_creation_names_the_member_at_fault_and_names_are_filtered() {
    let mut options = options();
    options.words.list = Some("darn".to_owned());
    let cluster = Cluster::with(1, options).await;
    let guest = Api::new(cluster.client());
    let Trio {
        anna,
        bert,
        cleo,
        group,
    } = Trio::new(&guest).await;
    let create = async |owner: &Api, ids: Value| {
        owner
            .send("POST /groups", json!({"name": "n", "member_ids": ids}))
            .await
    };
    let ids = json!([anna.id(), cleo.id()]);
    create(&bert, ids)
        .await
        .problem(403, "friends_only", "member_ids[1]");
    create(&bert, json!([bert.id()]))
        .await
        .problem(400, "parameter_missing", "member_ids");
    let crowd = (1..=32).map(|it| it.to_string()).collect();
    create(&bert, crowd)
        .await
        .problem(409, "group_full", "member_ids");
    let rename = format!("PATCH /groups/{group}");
    let renamed = anna
        .send(&rename, json!({"name": "darn hills"}))
        .await
        .is(200);
    assert_eq!(renamed["name"], "**** hills");
}

#[tokio::test]
async fn a_moderator_takes_down_a_reported_message_and_a_reported_name() {
    let (cluster, guest) = start(1).await;
    let Trio {
        anna,
        bert,
        cleo,
        group,
    } = Trio::new(&guest).await;
    let mia = guest.register_as(&cluster, "mia", Role::Moderator).await;
    let spam = bert.say(&group, json!({"text": "spam"})).await;
    let message =
        json!({"group_id": group, "user_id": bert.id(), "message_id": spam, "category": "spam"});
    let name = json!({"group_id": group, "category": "hate"});
    for (report, user, text, is_name) in [
        (message, &bert, "spam", false),
        (name, &anna, "Hikers", true),
    ] {
        cleo.send("POST /reports", report).await.is(201);
        let case = mia.queue("reports").await[0].clone();
        assert_eq!(
            case["group"],
            json!({"id": group, "name": "Hikers", "is_name": is_name})
        );
        assert_eq!(
            (&case["copied_text"], &case["user"]["id"]),
            (&json!(text), &json!(user.id()))
        );
        let action = json!({"kind": "take_down", "user_id": user.id(), "message_id": case["target"]["message_id"], "reason": "r"});
        mia.send("POST /moderation/actions", action).await.is(201);
        assert_eq!(user.list("/me/actions", "/kind").await, ["take_down"]);
    }
    let row = cleo.get("/conversations?groups=true").await["items"][0].take();
    assert_eq!(row["group"]["name"], "Group");
    assert_eq!(
        (&row["last_message"]["deleted"], &row["unread_count"]),
        (&json!(true), &json!(0))
    );
}

#[tokio::test]
async fn neither_a_rename_nor_a_suspension_nor_a_deletion_saves_a_reported_name() {
    let (cluster, guest) = start(1).await;
    let Trio {
        anna, cleo, group, ..
    } = Trio::new(&guest).await;
    let mia = guest.register_as(&cluster, "mia", Role::Moderator).await;
    let report = json!({"group_id": group, "category": "hate"});
    let filed = cleo.send("POST /reports", report).await.is(201);
    let action = |kind| json!({"kind": kind, "user_id": anna.id(), "message_id": filed["target"]["message_id"], "reason": "r"});
    let path = format!("/groups/{group}");
    anna.send(&format!("PATCH {path}"), json!({"name": "Hikers!"}))
        .await
        .is(200);
    mia.send("POST /moderation/actions", action("suspend"))
        .await
        .is(201);
    let password = json!({"password": "secret-anna"});
    assert_eq!(anna.send("POST /me/deletion", password).await.status, 202);
    mia.send("POST /moderation/actions", action("take_down"))
        .await
        .is(201);
    assert_eq!(cleo.get(&path).await["name"], "Group");
}

#[tokio::test]
async fn a_blocked_owner_reaches_the_blocker_through_no_group() {
    let (_cluster, guest) = start(1).await;
    let Trio {
        anna,
        bert,
        cleo,
        group,
    } = Trio::new(&guest).await;
    let new = json!({"name": "Two", "member_ids": [cleo.id()]});
    let pair = id(&anna.send("POST /groups", new).await.is(201)).to_owned();
    let insult = anna.say(&pair, json!({"text": "insult"})).await;
    cleo.run(format!("PUT /users/{}/block", anna.id())).await;
    for renamed in [&group, &pair] {
        let route = format!("PATCH /groups/{renamed}");
        anna.send(&route, json!({"name": "threat"})).await.is(200);
    }
    let profile = json!({"display_name": "threat", "bio": "threat"});
    anna.send("PATCH /me", profile).await.is(200);

    let path = format!("/groups/{group}");
    let [exported] = cleo.exported("secret-cleo", ["conversations.json"]).await;
    let inbox = cleo.get("/conversations?groups=true").await;
    for seen in [
        inbox,
        cleo.get("/groups").await,
        cleo.get(&path).await,
        exported,
    ] {
        assert!(!seen.to_string().contains("threat"), "{seen}");
    }
    assert_eq!(cleo.list("/groups", "/name").await, ["Group"]);
    assert_eq!(bert.get(&path).await["name"], "threat");

    cleo.assert_looks_missing(&pair, &insult).await;
    for report in [
        json!({"group_id": pair, "user_id": anna.id(), "message_id": insult, "category": "hate"}),
        json!({"group_id": pair, "category": "hate"}),
        json!({"group_id": group, "category": "hate"}),
    ] {
        cleo.send("POST /reports", report).await.is(201);
    }
    let report = json!({"group_id": pair, "category": "hate"});
    bert.send("POST /reports", report)
        .await
        .problem(404, "group_not_found", "");
}
