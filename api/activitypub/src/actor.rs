//! Remote actors and their public keys.
//!
//! A key speaks for an actor only if the actor's own document lists it. Anybody can publish a key
//! document that names somebody else as its owner, so a lookup always starts at the actor.

use serde_json::Value;
use url::Url;

use crate::address::same_origin;
use crate::key::PublicKey;
use crate::{Error, json, text};

pub(crate) const TYPES: &[&str] = &["Person", "Service", "Application", "Group", "Organization"];

const MAX_USERNAME_CHARS: usize = 64;
const MAX_NAME_CHARS: usize = 100;
const MAX_SUMMARY_CHARS: usize = 500;
const MAX_KEYS: usize = 8;

/// An account on another server. All its URLs have the origin of `id`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Actor {
    pub id: Url,
    /// 1 to 64 letters, digits, `_`, `.` and `-`. For display only: it need not be unique.
    pub username: String,
    /// One line of at most 100 characters; may be empty.
    pub name: String,
    /// Plain text of at most 500 characters.
    pub summary: String,
    /// The profile page.
    pub url: Url,
    pub inbox: Url,
    pub shared_inbox: Option<Url>,
    /// At most 8. Keys of other owners and unsupported keys are omitted.
    pub keys: Vec<ActorKey>,
    /// Its server has suspended it, which may be temporary.
    pub is_suspended: bool,
}

/// A key that an actor lists as its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActorKey {
    pub id: Url,
    /// `None` if the actor only refers to the key: fetch `id`, and use [`parse_key`].
    pub key: Option<PublicKey>,
}

impl Actor {
    /// Parses the document that was fetched from `url`, which must be its id.
    pub fn parse(body: &[u8], url: &Url) -> Result<Actor, Error> {
        Self::from_json(&json::parse_fetched(body, url)?, url)
    }

    /// Finds the key that a signature names. Some servers name the actor, and mean its first key.
    pub fn key(&self, key_id: &Url) -> Option<&ActorKey> {
        let exact = self.keys.iter().find(|key| key.id == *key_id);
        exact.or(self.keys.first().filter(|_| *key_id == self.id))
    }

    pub(crate) fn from_json(object: &Value, id: &Url) -> Result<Actor, Error> {
        if !json::has_type(object, TYPES) {
            return Err(Error::Malformed("the document is not an actor".into()));
        }
        let endpoints = json::first(&object["endpoints"]);
        let keys = json::values(&object["publicKey"]).take(MAX_KEYS);
        Ok(Actor {
            id: id.clone(),
            username: username(object, id),
            name: text::plain(json::string(object, "name"), MAX_NAME_CHARS).replace('\n', " "),
            summary: text::from_html(json::string(object, "summary"), MAX_SUMMARY_CHARS),
            url: json::page(object, id),
            // An inbox elsewhere would let a stranger direct our deliveries at a third party.
            inbox: json::owned_id(object, "inbox", id)?,
            shared_inbox: json::owned_id(endpoints, "sharedInbox", id).ok(),
            keys: keys.filter_map(|key| actor_key(key, id)).collect(),
            is_suspended: json::first(&object["suspended"]).as_bool() == Some(true),
        })
    }
}

/// Reads the document at `key_id`: either the key itself, or an object with it in `publicKey`.
///
/// Call it only for a key that [`Actor::key`] of `owner` returned.
pub fn parse_key(body: &[u8], key_id: &Url, owner: &Url) -> Result<PublicKey, Error> {
    let document = json::parse(body)?;
    json::values(&document["publicKey"])
        .take(MAX_KEYS)
        .chain([&document])
        .filter_map(|key| actor_key(key, owner))
        .filter(|key| key.id == *key_id)
        .find_map(|key| key.key)
        .ok_or_else(|| Error::Signature("the key document has no such RSA key of the actor".into()))
}

/// Returns the actor on the same server that the document at `key_id` names as the key's owner.
///
/// This is only a claim: the caller must find the key with [`Actor::key`] of that actor.
pub fn parse_key_owner(body: &[u8], key_id: &Url) -> Result<Url, Error> {
    let document = json::parse(body)?;
    let key = json::values(&document["publicKey"])
        .next()
        .unwrap_or(&document);
    json::owned_id(key, "owner", key_id).or_else(|_| json::owned_id(key, "controller", key_id))
}

fn actor_key(value: &Value, actor: &Url) -> Option<ActorKey> {
    let id = json::ids(value)
        .next()
        .filter(|id| same_origin(id, actor))?;
    let mut owners = json::ids(&value["owner"]).chain(json::ids(&value["controller"]));
    if owners.any(|owner| owner != *actor) {
        return None;
    }
    let pem = json::first(&value["publicKeyPem"]).as_str();
    let key = pem.map(PublicKey::from_pem).transpose().ok()?;
    Some(ActorKey { id, key })
}

/// Replaces the characters with which a name could imitate an address on another server.
fn username(object: &Value, id: &Url) -> String {
    let name = std::iter::once(json::string(object, "preferredUsername"))
        .chain(id.path().rsplit('/'))
        .find(|name| !name.is_empty())
        .unwrap_or("actor");
    let safe = |c: char| {
        if c.is_alphanumeric() || ".-".contains(c) {
            c
        } else {
            '_'
        }
    };
    name.chars().take(MAX_USERNAME_CHARS).map(safe).collect()
}
