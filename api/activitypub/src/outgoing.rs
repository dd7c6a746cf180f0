//! Renders our actors, posts and activities, in the shapes that the most peers accept.
//!
//! All text is given as plain text, and escaped here. An `id` argument is the id of the result.

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::address::{MAX_URL_BYTES, parse_url};
use crate::{NAMESPACE, PUBLIC};

/// A local user, or the site itself.
#[derive(Clone, Debug, Default)]
pub struct Actor {
    pub id: String,
    pub handle: String,
    pub name: String,
    pub summary: String,
    /// The profile page.
    pub url: String,
    pub inbox: String,
    pub shared_inbox: String,
    pub outbox: String,
    pub key_id: String,
    pub public_key_pem: String,
    pub followers: Option<String>,
    pub following: Option<String>,
    /// The collection of posts that peers fetch with the profile, and pin to it.
    pub featured: Option<String>,
    /// Peers may show the actor and its posts in their search, directory and trends.
    pub is_discoverable: bool,
    /// The URL of the avatar.
    pub icon: Option<String>,
    pub published_ms: Option<u64>,
    pub is_site: bool,
    pub approves_followers: bool,
}

/// A public video or comment.
#[derive(Clone, Debug, Default)]
pub struct Note {
    pub id: String,
    pub author: String,
    /// The author's collection of followers.
    pub followers: String,
    /// The web page. The content ends with a link to it, unless the note is a reply.
    pub url: String,
    pub text: String,
    pub published_ms: u64,
    pub updated_ms: Option<u64>,
    pub sensitive: bool,
    pub in_reply_to: Option<String>,
    pub hashtags: Vec<Tag>,
    /// Those that do not occur in the text are put before it.
    pub mentions: Vec<Tag>,
    pub video: Option<Video>,
    /// A BCP 47 tag.
    pub language: Option<String>,
    pub like_count: u64,
    /// The ids of replies, at any depth.
    pub replies: Option<Vec<String>>,
}

/// A hashtag or a mention, which becomes a link where it occurs in the text.
#[derive(Clone, Debug, Default)]
pub struct Tag {
    /// Without the leading `#` or `@`.
    pub name: String,
    pub href: String,
}

/// An MP4 file, with its size in pixels and the URL of its JPEG cover.
#[derive(Clone, Debug, Default)]
pub struct Video {
    pub url: String,
    pub width: u32,
    pub height: u32,
    pub cover: Option<String>,
}

impl Actor {
    pub fn to_json(&self) -> Value {
        document(json!({
            "id": self.id,
            "type": if self.is_site { "Application" } else { "Person" },
            "preferredUsername": self.handle,
            "name": self.name,
            "summary": paragraph(&linked(&self.summary, |_| None)),
            "url": self.url,
            "inbox": self.inbox,
            "outbox": self.outbox,
            "followers": self.followers,
            "following": self.following,
            "featured": self.featured,
            "discoverable": self.is_discoverable,
            "indexable": self.is_discoverable,
            "endpoints": {"sharedInbox": self.shared_inbox},
            "icon": self.icon.as_ref().map(|url| json!({"type": "Image", "url": url})),
            "published": self.published_ms.map(date),
            "manuallyApprovesFollowers": self.approves_followers,
            "publicKey": {"id": self.key_id, "owner": self.id, "publicKeyPem": self.public_key_pem},
        }))
    }
}

impl Note {
    pub fn to_json(&self) -> Value {
        let mentioned = self.mentions.iter().map(|mention| &mention.href);
        let cc: Vec<_> = std::iter::once(&self.followers).chain(mentioned).collect();
        let tags = self.tags().map(|(sign, tag)| {
            let kind = if sign == '#' { "Hashtag" } else { "Mention" };
            json!({"type": kind, "name": format!("{sign}{}", tag.name), "href": tag.href})
        });
        let content = self.content();
        document(json!({
            "id": self.id,
            "type": "Note",
            "attributedTo": self.author,
            "to": [PUBLIC],
            "cc": cc,
            "url": self.url,
            "inReplyTo": self.in_reply_to,
            "content": content,
            "contentMap": self.language.as_deref().map(|language| json!({language: content})),
            "likes": {"type": "Collection", "totalItems": self.like_count},
            "replies": self.replies.as_ref().map(|ids| json!({"type": "Collection", "items": ids})),
            "published": date(self.published_ms),
            "updated": self.updated_ms.map(date),
            "sensitive": self.sensitive,
            "tag": Value::from_iter(tags),
            "attachment": Value::from_iter(self.video.iter().map(attachment)),
        }))
    }

    fn tags(&self) -> impl Iterator<Item = (char, &Tag)> {
        let hashtags = self.hashtags.iter().map(|tag| ('#', tag));
        hashtags.chain(self.mentions.iter().map(|tag| ('@', tag)))
    }

    fn content(&self) -> String {
        let mut absent: Vec<&Tag> = self.mentions.iter().collect();
        let html = linked(&self.text, |rest| {
            let tag = self.tag_at(rest)?;
            absent.retain(|mention| mention.href != tag.href);
            Some(tag)
        });
        let mention = |tag: &Tag| link(&tag.href, &format!("@{}", tag.name)) + " ";
        let prefix: String = absent.into_iter().map(mention).collect();
        let mut content = paragraph(&(prefix + &html));
        if self.in_reply_to.is_none() {
            content += &paragraph(&link(&self.url, &self.url));
        }
        content
    }

    /// Returns the longest tag with which `text` begins, as a whole word.
    fn tag_at(&self, text: &str) -> Option<&Tag> {
        let matching = self.tags().filter_map(|(sign, tag)| {
            let (name, tail) = text.strip_prefix(sign)?.split_at_checked(tag.name.len())?;
            let is_whole = !tail.starts_with(|c: char| c.is_alphanumeric() || c == '_');
            (is_whole && name.to_lowercase() == tag.name.to_lowercase()).then_some(tag)
        });
        matching.max_by_key(|tag| tag.name.len())
    }
}

pub fn create(id: &str, note: &Note) -> Value {
    public_activity("Create", id, &note.author, &note.to_json())
}

/// Renders an edit. Peers ignore it unless both `id` and `note.updated_ms` are new.
pub fn update(id: &str, note: &Note) -> Value {
    public_activity("Update", id, &note.author, &note.to_json())
}

pub fn update_actor(id: &str, actor: &Actor) -> Value {
    public_activity("Update", id, &actor.id, &actor.to_json())
}

/// Renders the deletion of a post, with the `Tombstone` that Pixelfed requires.
pub fn delete(id: &str, actor: &str, object: &str) -> Value {
    public_activity("Delete", id, actor, &tombstone(object))
}

pub fn delete_actor(id: &str, actor: &str) -> Value {
    public_activity("Delete", id, actor, &json!(actor))
}

/// Renders the acceptance of a follow, with the whole `Follow` that Pixelfed requires.
pub fn accept(id: &str, actor: &str, follow_id: &str, follower: &str) -> Value {
    follow_response("Accept", id, actor, follow_id, follower)
}

/// Renders the rejection of a new or an existing follow.
pub fn reject(id: &str, actor: &str, follow_id: &str, follower: &str) -> Value {
    follow_response("Reject", id, actor, follow_id, follower)
}

pub fn tombstone(id: &str) -> Value {
    document(json!({"id": id, "type": "Tombstone"}))
}

/// Renders a collection. Without the URL of a `first` page, its members are not disclosed.
pub fn collection(id: &str, total: Option<u64>, first: Option<&str>) -> Value {
    document(json!({"id": id, "type": "OrderedCollection", "totalItems": total, "first": first}))
}

/// Renders a collection that has all its members, as ids.
pub fn short_collection(id: &str, items: &[String]) -> Value {
    document(
        json!({"id": id, "type": "OrderedCollection", "totalItems": items.len(), "orderedItems": items}),
    )
}

pub fn collection_page(id: &str, part_of: &str, items: Vec<Value>, next: Option<&str>) -> Value {
    document(json!({
        "id": id,
        "type": "OrderedCollectionPage",
        "partOf": part_of,
        "orderedItems": items,
        "next": next,
    }))
}

/// Removes the null properties and the contexts of a value, at any depth.
pub(crate) fn pruned(value: Value) -> Value {
    match value {
        Value::Object(properties) => properties
            .into_iter()
            .filter(|(name, value)| name != "@context" && !value.is_null())
            .map(|(name, value)| (name, pruned(value)))
            .collect(),
        Value::Array(members) => members.into_iter().map(pruned).collect(),
        scalar => scalar,
    }
}

pub(crate) fn timestamp(time_ms: u64) -> Timestamp {
    Timestamp::from_millisecond(time_ms.try_into().unwrap_or(i64::MAX)).unwrap_or(Timestamp::MAX)
}

fn public_activity(kind: &str, id: &str, actor: &str, object: &Value) -> Value {
    document(json!({
        "id": id,
        "type": kind,
        "actor": actor,
        "to": [PUBLIC],
        "cc": object["cc"],
        "published": object[if kind == "Create" { "published" } else { "updated" }],
        "object": object,
    }))
}

fn follow_response(kind: &str, id: &str, actor: &str, follow_id: &str, follower: &str) -> Value {
    let follow = json!({"id": follow_id, "type": "Follow", "actor": follower, "object": actor});
    document(json!({"id": id, "type": kind, "actor": actor, "to": [follower], "object": follow}))
}

fn attachment(video: &Video) -> Value {
    let icon = |url| json!({"type": "Image", "mediaType": "image/jpeg", "url": url});
    json!({
        "type": "Document",
        "mediaType": "video/mp4",
        "url": video.url,
        "width": video.width,
        "height": video.height,
        "icon": video.cover.as_ref().map(icon),
    })
}

fn document(object: Value) -> Value {
    let mut object = pruned(object);
    object["@context"] = json!([NAMESPACE, "https://w3id.org/security/v1", {
        "Hashtag": "as:Hashtag",
        "manuallyApprovesFollowers": "as:manuallyApprovesFollowers",
        "sensitive": "as:sensitive",
        "toot": "http://joinmastodon.org/ns#",
        "discoverable": "toot:discoverable",
        "indexable": "toot:indexable",
        "featured": {"@id": "toot:featured", "@type": "@id"},
    }]);
    object
}

fn date(time_ms: u64) -> String {
    format!("{:.3}", timestamp(time_ms))
}

/// Escapes a text, and links its web addresses and tags. `tag_at` returns the tag with which its argument begins.
fn linked<'a>(mut text: &str, mut tag_at: impl FnMut(&str) -> Option<&'a Tag>) -> String {
    let mut html = String::new();
    while !text.is_empty() {
        let (length, href) = if let Some(address) = address_at(text) {
            (address.len(), Some(address))
        } else if let Some(tag) = tag_at(text) {
            (1 + tag.name.len(), Some(tag.href.as_str()))
        } else {
            (text.ceil_char_boundary(1), None)
        };
        let (piece, rest) = text.split_at(length);
        html += &href.map_or_else(|| escape(piece), |href| link(href, piece));
        text = rest;
    }
    html
}

/// Returns the HTTP or HTTPS address with which `text` begins, without the punctuation of its sentence.
fn address_at(text: &str) -> Option<&str> {
    let has_prefix = |prefix: &str| {
        text.get(..prefix.len())
            .is_some_and(|it| it.eq_ignore_ascii_case(prefix))
    };
    if !has_prefix("https://") && !has_prefix("http://") {
        return None;
    }
    let text = &text[..text.ceil_char_boundary(MAX_URL_BYTES + 1)];
    let mut depth = 0;
    let mut slashes = 0;
    let end = text.find(|c: char| {
        depth += i32::from("([".contains(c)) - i32::from(")]".contains(c));
        slashes += usize::from(c == '/');
        // Chinese text follows a host name without a space, but a path may have any letters.
        let is_allowed = c.is_ascii_graphic() || (slashes > 2 && c.is_alphanumeric());
        !is_allowed || depth < 0 || "<>\"".contains(c)
    });
    let address =
        text[..end.unwrap_or(text.len())].trim_end_matches(['.', ',', ':', ';', '!', '?', '\'']);
    parse_url(address).map(|_| address)
}

/// The classes tell peers to open a hashtag or a profile in their own interface, without a preview.
fn link(href: &str, label: &str) -> String {
    let attributes = match label.chars().next() {
        Some('#') => r#" class="mention hashtag" rel="tag""#,
        Some('@') => r#" class="u-url mention""#,
        _ => "",
    };
    format!(
        r#"<a href="{}"{attributes}>{}</a>"#,
        escape(href),
        escape(label)
    )
}

fn paragraph(html: &str) -> String {
    if html.is_empty() {
        return String::new();
    }
    format!("<p>{}</p>", html.replace('\n', "<br>"))
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}
