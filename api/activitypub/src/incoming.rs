//! Parses activities into the few actions that yin understands.
//!
//! Parsing checks that an activity claims only objects of its actor's origin. The caller verifies that
//! the actor signed it, and that a stored object belongs to this very actor.

use serde_json::Value;
use url::Url;

use crate::actor::{self, Actor};
use crate::address::{parse_url, same_origin};
use crate::{Error, PUBLIC, json, text};

/// The maximum length of the text of a note or a report. Longer text is shortened.
pub const MAX_TEXT_CHARS: usize = 5000;

/// The maximum number of mentions in a note, and of objects in a report. Further ones are ignored.
const MAX_REFERENCES: usize = 20;

/// The types that peers use for replies.
const NOTE_TYPES: &[&str] = &[
    "Note", "Article", "Page", "Question", "Image", "Audio", "Video",
];

/// An activity whose signature has not been checked yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Activity {
    pub actor: Url,
    pub action: Action,
}

/// What an activity asks for.
///
/// An `id` is that of the activity, and has the actor's origin. Peers reuse ids, so it does not
/// identify a repetition. `undone` is the id of the activity that an `Undo` embeds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Follow {
        id: Url,
        object: Url,
    },
    /// Also an emoji reaction.
    Like {
        id: Option<Url>,
        object: Url,
    },
    Block {
        id: Option<Url>,
        object: Url,
    },
    UndoFollow {
        undone: Option<Url>,
        object: Url,
    },
    UndoLike {
        undone: Option<Url>,
        object: Url,
    },
    UndoBlock {
        undone: Option<Url>,
        object: Url,
    },
    /// Reverses an earlier activity of unknown type.
    UndoById {
        id: Url,
    },
    /// A note by the actor, which need not be public or a reply.
    Create(Box<Note>),
    Update(Box<Note>),
    /// The object was not embedded. It has the actor's origin.
    CreateById {
        object: Url,
    },
    /// As `CreateById`; the object may be the actor.
    UpdateById {
        object: Url,
    },
    UpdateActor(Box<Actor>),
    /// The object has the actor's origin, but may belong to another actor there.
    Delete {
        object: Url,
    },
    DeleteActor,
    /// A report of 1 to 20 distinct accounts and posts, with a comment in plain text.
    Flag {
        id: Option<Url>,
        objects: Vec<Url>,
        comment: String,
    },
    /// A boost.
    Announce {
        object: Url,
    },
    /// Any other type, such as `Move`.
    Ignored,
}

/// A post on another server. `id`, `author` and `url` have the same origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    pub id: Url,
    pub author: Url,
    /// The post's web page.
    pub url: Url,
    pub in_reply_to: Option<Url>,
    /// Whether `to` or `cc` contains the public collection.
    pub is_public: bool,
    /// Any content warning and the content, as plain text; may be empty.
    pub text: String,
    pub has_attachments: bool,
    /// The actors of at most 20 `Mention` tags.
    pub mentions: Vec<Url>,
    pub published_ms: Option<u64>,
    pub updated_ms: Option<u64>,
}

impl Activity {
    /// Parses the body of a request to an inbox.
    ///
    /// Fails with [`Error::Malformed`] or [`Error::Forbidden`].
    pub fn parse(body: &[u8]) -> Result<Activity, Error> {
        let activity = json::parse(body)?;
        if json::types(&activity).next().is_none() {
            return Err(Error::Malformed("the activity has no `type`".into()));
        }
        let actor = json::required_id(&activity, "actor")?;
        let action = match kind(&activity) {
            Some(kind) => action(kind, &activity, &actor)?,
            None if json::has_type(&activity, &["Announce"]) => {
                let object = json::ids(&activity["object"]).next();
                object.map_or(Action::Ignored, |object| Action::Announce { object })
            }
            None => Action::Ignored,
        };
        Ok(Activity { actor, action })
    }
}

impl Note {
    /// Parses the document that was fetched from `url`, which must be its id. A `Tombstone` is `None`.
    pub fn parse(body: &[u8], url: &Url) -> Result<Option<Note>, Error> {
        let object = json::parse_fetched(body, url)?;
        if json::has_type(&object, &["Tombstone"]) {
            return Ok(None);
        }
        if !json::has_type(&object, NOTE_TYPES) {
            return Err(Error::Malformed("the document is not a post".into()));
        }
        let author = json::ids(&object["attributedTo"])
            .find(|author| same_origin(author, url))
            .ok_or_else(|| Error::Forbidden("the post has no author on its server".into()))?;
        Self::from_json(&object, &Value::Null, &author).map(Some)
    }

    /// Returns at most `max_chars` characters, which end with a link to the post if they omit any of it.
    ///
    /// A link that would take more than half of the space is left out, unless there is no text.
    pub fn excerpt(&self, max_chars: usize) -> String {
        let link = self.url.as_str();
        let is_complete = !self.has_attachments && self.text.chars().count() <= max_chars;
        if self.text.is_empty() {
            text::shorten(link, max_chars)
        } else if is_complete || link.len() > max_chars / 2 {
            text::shorten(&self.text, max_chars)
        } else {
            let start = text::shorten(&self.text, max_chars - link.len() - 1);
            format!("{start} {link}")
        }
    }

    fn from_json(object: &Value, activity: &Value, author: &Url) -> Result<Note, Error> {
        let id = json::owned_id(object, "id", author)?;
        let authors = &object["attributedTo"];
        if !authors.is_null() && !json::ids(authors).any(|id| id == *author) {
            return Err(Error::Forbidden("`attributedTo` is not the actor".into()));
        }
        let is_addressed = !object["to"].is_null() || !object["cc"].is_null();
        let mentions = json::values(&object["tag"])
            .filter(|tag| json::has_type(tag, &["Mention"]))
            .flat_map(|tag| json::ids(&tag["href"]));
        Ok(Note {
            url: json::page(object, &id),
            id,
            author: author.clone(),
            in_reply_to: json::ids(&object["inReplyTo"]).next(),
            is_public: is_public(if is_addressed { object } else { activity }),
            text: note_text(object),
            has_attachments: !json::first(&object["attachment"]).is_null(),
            mentions: distinct(mentions),
            published_ms: json::time_ms(&object["published"]),
            updated_ms: json::time_ms(&object["updated"]),
        })
    }
}

#[derive(Clone, Copy)]
enum Kind {
    Follow,
    Like,
    Block,
    Undo,
    Create,
    Update,
    Delete,
    Flag,
}

fn kind(activity: &Value) -> Option<Kind> {
    json::types(activity).find_map(|name| match name {
        "Follow" => Some(Kind::Follow),
        "Like" | "EmojiReact" | "EmojiReaction" => Some(Kind::Like),
        "Block" => Some(Kind::Block),
        "Undo" => Some(Kind::Undo),
        "Create" => Some(Kind::Create),
        "Update" => Some(Kind::Update),
        "Delete" => Some(Kind::Delete),
        "Flag" => Some(Kind::Flag),
        _ => None,
    })
}

fn action(kind: Kind, activity: &Value, actor: &Url) -> Result<Action, Error> {
    let own_id = || json::owned_id(activity, "id", actor);
    // A transient activity has no id, or one that is not a URL.
    let id = json::ids(&activity["id"])
        .next()
        .map(|_| own_id())
        .transpose()?;
    let target = || json::required_id(activity, "object");
    let owned = || json::owned_id(activity, "object", actor);
    let object = json::first(&activity["object"]);
    let is_reference = json::types(object).all(|name| name == "Link");
    let is_note = json::has_type(object, NOTE_TYPES);
    let note = || Note::from_json(object, activity, actor).map(Box::new);
    Ok(match kind {
        Kind::Follow => Action::Follow {
            id: own_id()?,
            object: target()?,
        },
        Kind::Like => Action::Like {
            id,
            object: target()?,
        },
        Kind::Block => Action::Block {
            id,
            object: target()?,
        },
        Kind::Undo if object["object"].is_null() || is_reference => {
            Action::UndoById { id: owned()? }
        }
        Kind::Undo => undo(object, actor)?,
        Kind::Create if is_reference => Action::CreateById { object: owned()? },
        Kind::Update if is_reference => Action::UpdateById { object: owned()? },
        Kind::Create if is_note => Action::Create(note()?),
        Kind::Update if is_note => Action::Update(note()?),
        Kind::Update if json::has_type(object, actor::TYPES) => {
            if target()? != *actor {
                return Err(Error::Forbidden("an actor can update only itself".into()));
            }
            Action::UpdateActor(Box::new(Actor::from_json(object, actor)?))
        }
        Kind::Create | Kind::Update => Action::Ignored,
        Kind::Delete if target()? == *actor => Action::DeleteActor,
        Kind::Delete => Action::Delete { object: owned()? },
        Kind::Flag => flag(id, activity)?,
    })
}

fn undo(embedded: &Value, actor: &Url) -> Result<Action, Error> {
    if !embedded["actor"].is_null() && json::required_id(embedded, "actor")? != *actor {
        return Err(Error::Forbidden(
            "an actor can undo only its own activities".into(),
        ));
    }
    let object = json::required_id(embedded, "object");
    let undone = json::ids(&embedded["id"]).next();
    Ok(match kind(embedded) {
        Some(Kind::Follow) => Action::UndoFollow {
            undone,
            object: object?,
        },
        Some(Kind::Like) => Action::UndoLike {
            undone,
            object: object?,
        },
        Some(Kind::Block) => Action::UndoBlock {
            undone,
            object: object?,
        },
        Some(Kind::Undo | Kind::Create | Kind::Update | Kind::Delete | Kind::Flag) | None => {
            Action::Ignored
        }
    })
}

fn flag(id: Option<Url>, activity: &Value) -> Result<Action, Error> {
    let Some(first) = json::ids(&activity["object"]).next() else {
        return Err(Error::Malformed(
            "`object` must list the reported URLs".into(),
        ));
    };
    let comment = match json::string(activity, "content") {
        "" => json::string(activity, "summary"),
        content => content,
    };
    let comment = text::plain(comment, MAX_TEXT_CHARS);
    // Misskey reports an account, and names the posts in lines of the comment.
    let posts = comment
        .lines()
        .filter_map(|line| parse_url(line.strip_prefix("Note: ")?))
        .filter(|post| same_origin(post, &first));
    let objects = distinct(json::ids(&activity["object"]).chain(posts));
    Ok(Action::Flag {
        id,
        objects,
        comment,
    })
}

fn is_public(object: &Value) -> bool {
    json::values(&object["to"])
        .chain(json::values(&object["cc"]))
        .filter_map(json::reference)
        .any(|addressee| matches!(addressee, PUBLIC | "as:Public" | "Public"))
}

fn note_text(object: &Value) -> String {
    let convert = match object["mediaType"].as_str() {
        Some("text/plain" | "text/markdown") => text::plain,
        _ => text::from_html,
    };
    let warning = text::from_html(json::string(object, "summary"), MAX_TEXT_CHARS);
    let content = convert(json::string(object, "content"), MAX_TEXT_CHARS);
    text::plain(&format!("{warning}\n\n{content}"), MAX_TEXT_CHARS)
}

fn distinct(urls: impl Iterator<Item = Url>) -> Vec<Url> {
    let mut found = Vec::new();
    for url in urls {
        if found.len() < MAX_REFERENCES && !found.contains(&url) {
            found.push(url);
        }
    }
    found
}
