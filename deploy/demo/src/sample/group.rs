//! The sample group, with a reply and a reaction.
use anyhow::Context;
use reqwest::Method;
use serde_json::{Value, json};

use super::{Person, list, text};
use crate::http::Api;

const NAME: &str = "Whale watching";
/// Only friends can be added, and Anton is a friend of both other members.
const OWNER: usize = 1;
const OTHERS: [usize; 2] = [0, 3];

/// (sender, text, the index of the message that it answers), in order.
const MESSAGES: [(usize, &str, Option<usize>); 5] = [
    (1, "Sofía, is there room for two more on Saturday?", None),
    (3, "Of course. The boat leaves at six.", None),
    (1, "Six in the morning? That is when I go to bed.", None),
    (0, "Perfect, we will see the sunrise.", Some(1)),
    (3, "Bring warm jackets. I will bring the coffee.", None),
];

/// (person, the index of the message, emoji).
const REACTION: (usize, usize, &str) = (3, 2, "😂");

/// Adds what is missing of the group.
pub(super) async fn add(api: &Api, people: &[Person]) -> anyhow::Result<()> {
    let group = find_or_create(api, people).await?;
    let path = format!("/v1/conversations/{group}/messages");
    let page = api.read(&path, &people[OWNER].token).await?;
    let mut ids: Vec<String> = Vec::new();
    for (sender, content, reply_to) in MESSAGES {
        let existing = list(&page, "items").iter().find(|it| it["text"] == content);
        let message = if let Some(existing) = existing {
            existing.clone()
        } else {
            let mut new = json!({"text": content});
            if let Some(index) = reply_to {
                new["reply_to"] = Value::from(ids[index].as_str());
            }
            api.submit(&path, Some(&people[sender].token), &new).await?
        };
        ids.push(text(&message, "id").to_owned());
    }
    let (person, index, emoji) = REACTION;
    let path = format!("{path}/{}/reaction", ids[index]);
    let reaction = json!({"emoji": emoji}).to_string();
    let token = Some(people[person].token.as_str());
    api.send(Method::PUT, &path, token, reaction.as_bytes())
        .await
        .map(drop)
}

/// Returns the group's id.
async fn find_or_create(api: &Api, people: &[Person]) -> anyhow::Result<String> {
    let token = &people[OWNER].token;
    let inbox = api.read("/v1/conversations?groups=true", token).await?;
    let mut groups = list(&inbox, "items").iter().map(|it| &it["group"]);
    if let Some(group) = groups.find(|it| it["name"] == NAME) {
        return Ok(text(group, "id").to_owned());
    }
    let new = json!({"name": NAME, "member_ids": OTHERS.map(|it| &people[it].id)});
    let created = api.submit("/v1/groups", Some(token), &new).await;
    Ok(text(&created.context("creating it")?, "id").to_owned())
}
