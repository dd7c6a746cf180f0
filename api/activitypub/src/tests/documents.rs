//! The shapes of documents that peers send, and forgeries of them.

use serde_json::{Value, json};

use crate::actor::{Actor, parse_key};
use crate::address::{parse_url, registrable_domain};
use crate::incoming::{Action, Activity, MAX_TEXT_CHARS, Note};
use crate::key::PrivateKey;
use crate::{Error, MAX_DOCUMENT_BYTES, PUBLIC, Url, is_media_type};

const ANN: &str = "https://a.example/ann";
const BOB: &str = "https://a.example/bob";
const OWN: &str = "https://a.example/1";
const FOREIGN: &str = "https://b.example/1";
const MEI: &str = "https://yin.example/mei";
const POST: &str = "https://yin.example/1";

#[test]
fn activities_are_read_in_every_shape() {
    let like = |id| Action::Like {
        id,
        object: url(POST),
    };
    let delete = || Action::Delete { object: url(OWN) };
    let undo = || Action::UndoById { id: url(OWN) };
    let flag = |comment: &str| Action::Flag {
        id: None,
        objects: vec![url(MEI), url(POST)],
        comment: comment.into(),
    };
    let misskey = format!("Note: {POST}\nNote: {FOREIGN}\n-----\nspam");
    #[rustfmt::skip]
    let cases = [
        (json!({"id": OWN}), like(Some(url(OWN)))),
        (json!({"id": "urn:uuid:1", "actor": [{"id": ANN}], "object": [null, {"id": POST}]}), like(None)),
        (json!({"id": null, "type": ["x:Other", "as:Like"], "_misskey_reaction": "🎉"}), like(None)),
        (json!({"type": "EmojiReact", "object": {"type": "Link", "href": POST}}), like(None)),
        (json!({"type": "Follow", "id": OWN, "object": MEI}), Action::Follow { id: url(OWN), object: url(MEI) }),
        (json!({"type": "Block", "object": MEI}), Action::Block { id: None, object: url(MEI) }),
        (of("Undo", of("Like", POST)), Action::UndoLike { undone: None, object: url(POST) }),
        (of("Undo", of("Follow", MEI)), Action::UndoFollow { undone: None, object: url(MEI) }),
        (of("Undo", of("Block", MEI)), Action::UndoBlock { undone: None, object: url(MEI) }),
        (of("Undo", json!({"id": OWN, "type": "Like", "object": POST})), Action::UndoLike { undone: Some(url(OWN)), object: url(POST) }),
        (of("Undo", of("Announce", POST)), Action::Ignored),
        (of("Undo", OWN), undo()),
        (of("Undo", json!({"id": OWN, "type": "Like"})), undo()),
        (of("Create", OWN), Action::CreateById { object: url(OWN) }),
        (of("Update", ANN), Action::UpdateById { object: url(ANN) }),
        (of("Update", person(json!({}))), Action::UpdateActor(actor(json!({})).unwrap().into())),
        (of("Create", json!({"id": OWN, "type": "ChatMessage"})), Action::Ignored),
        (of("Delete", OWN), delete()),
        (of("Delete", json!({"id": OWN, "type": "Tombstone"})), delete()),
        (of("Delete", person(json!({}))), Action::DeleteActor),
        (json!({"type": "Flag", "object": [MEI, {"id": POST}, MEI], "content": null}), flag("")),
        (json!({"type": "Flag", "object": MEI, "content": misskey}), flag(&misskey)),
        (of("Move", 7), Action::Ignored),
    ];
    for (changes, expected) in cases {
        assert_eq!(action(changes.clone()), Ok(expected), "{changes}");
    }
}

#[test]
fn claims_on_the_objects_of_others_are_forbidden() {
    for changes in [
        json!({"id": FOREIGN}),
        of("Delete", FOREIGN),
        of("Delete", "http://a.example/1"),
        of("Delete", "https://a.example:8443/1"),
        of("Delete", "https://sub.a.example/1"),
        of("Undo", FOREIGN),
        of(
            "Undo",
            json!({"type": "Like", "actor": BOB, "object": POST}),
        ),
        of("Create", FOREIGN),
        of("Create", post(json!({"id": FOREIGN}))),
        of("Update", post(json!({"attributedTo": BOB}))),
        of("Update", person(json!({"id": BOB}))),
        of("Update", person(json!({"inbox": FOREIGN}))),
    ] {
        assert!(
            matches!(action(changes.clone()), Err(Error::Forbidden(_))),
            "{changes}"
        );
    }
    assert!(actor(json!({"id": BOB})).is_err());
    let fetch = |changes| Note::parse(post(changes).to_string().as_bytes(), &url(OWN));
    assert_eq!(fetch(json!({})), Ok(Some(note(json!({})))));
    assert_eq!(fetch(json!({"type": "Tombstone"})), Ok(None));
    assert!(fetch(json!({"type": "Tombstone", "id": BOB})).is_err());
    assert!(fetch(json!({"attributedTo": FOREIGN})).is_err());
}

#[test]
fn malformed_activities_are_rejected_with_a_reason() {
    for (changes, expected) in [
        (json!({"type": 1}), "`type`"),
        (json!({"actor": [ANN, BOB]}), "`actor`"),
        (json!({"actor": "javascript:x"}), "`actor`"),
        (json!({"actor": "https://a.example./ann"}), "`actor`"),
        (json!({"actor": "https://a.example@b.example/"}), "`actor`"),
        (json!({"actor": "https://a.example,b.example/"}), "`actor`"),
        (of("Like", POST.to_owned() + &"é".repeat(200)), "`object`"),
        (of("Follow", MEI), "`id`"),
        (of("Undo", Value::Null), "`object`"),
        (of("Flag", json!([])), "`object`"),
        (json!({"x": "x".repeat(MAX_DOCUMENT_BYTES)}), "exceeds"),
        (
            json!({"x": (0..130).fold(json!(0), |inner, _| json!([inner]))}),
            "JSON",
        ),
    ] {
        let result = action(changes);
        assert!(
            matches!(&result, Err(Error::Malformed(reason)) if reason.contains(expected)),
            "{result:?}"
        );
    }
}

#[test]
fn only_notes_addressed_to_the_public_are_public() {
    for (changes, expected) in [
        (json!({"to": PUBLIC}), true),
        (json!({"cc": [MEI, "as:Public"]}), true),
        (json!({"to": [{"id": "Public"}], "cc": null}), true),
        // The activity is public, which counts only if the note has no addressees of its own.
        (json!({"to": null}), true),
        (json!({"to": []}), false),
        (json!({"bcc": PUBLIC, "audience": PUBLIC}), false),
        (json!({"to": "https://a.example/#Public"}), false),
    ] {
        assert_eq!(note(changes.clone()).is_public, expected, "{changes}");
    }
}

#[test]
fn content_becomes_plain_text() {
    #[rustfmt::skip]
    let cases = [
        (json!({"content": "<p>a<br/>\n b</p>\n<P>c &amp; &lt;d&gt; &#x732b;"}), "a\nb\n\nc & <d> 猫"),
        (json!({"content": "<a title='>'>@<span>mei</span></a>  hi<!-- x --><img"}), "@mei hi"),
        (json!({"content": "a<script>'</style>x'</script><style>p{}</style>b"}), "ab"),
        (json!({"content": "<ul><li>a</li><li>b</ul><pre>c\n  d</pre>"}), "a\nb\n\nc\n  d"),
        (json!({"content": "a\u{0}&#27;\u{202e}b<br><br><br><br>c"}), "ab\n\nc"),
        (json!({"content": null, "summary": null, "contentMap": {"zh": "<p>好</p>"}}), "好"),
        (json!({"content": [{"@value": "b"}], "summary": "spoiler"}), "spoiler\n\nb"),
        (json!({"content": "a <b>\nc", "mediaType": "text/markdown"}), "a <b>\nc"),
    ];
    for (changes, expected) in cases {
        assert_eq!(note(changes).text, expected);
    }
}

#[test]
fn notes_are_bounded_and_link_to_what_they_omit() {
    let long = note(json!({"content": "猫".repeat(30_000), "url": FOREIGN}));
    assert_eq!(long.text.chars().count(), MAX_TEXT_CHARS);
    assert_eq!(long.excerpt(500), format!("{}… {OWN}", "猫".repeat(479)));
    assert_eq!(long.excerpt(3), "猫猫…");
    assert_eq!(note(json!({"content": "abc"})).excerpt(3), "abc");
    assert_eq!(note(json!({})).excerpt(500), OWN);
    let picture = note(json!({"content": "a", "attachment": {}, "url": [{"href": BOB}]}));
    assert_eq!(picture.excerpt(500), format!("a {BOB}"));
    let mention = |n| json!({"type": "Mention", "href": format!("{MEI}{n}")});
    assert_eq!(note(json!({"tag": mention(0)})).mentions.len(), 1);
    let many = Value::from_iter((0..99).map(mention));
    assert_eq!(note(json!({"tag": many})).mentions.len(), 20);
}

#[test]
fn an_actor_cannot_pose_as_part_of_another_server() {
    let ann = actor(json!({
        "preferredUsername": "mei@yin.example ", "name": "a\nb\u{202e}", "url": MEI,
        "endpoints": {"sharedInbox": FOREIGN},
    }))
    .unwrap();
    assert_eq!((&*ann.username, &*ann.name), ("mei_yin.example_", "a b"));
    assert_eq!((ann.url, ann.shared_inbox), (url(ANN), None));
    assert_eq!(actor(json!({})).unwrap().username, "ann");
}

#[test]
fn an_actor_has_only_its_own_keys() {
    let public = PrivateKey::for_tests(0).public_key();
    let key = |id, owner| json!({"id": id, "owner": owner, "publicKeyPem": public.to_pem()});
    let embedded = Some(Some(public.clone()));
    let other = json!({"id": BOB, "publicKeyPem": "unsupported"});
    for (listed, key_id, expected) in [
        (key(OWN, ANN), ANN, embedded.clone()),
        (json!([other, key(OWN, ANN)]), OWN, embedded),
        (json!(OWN), OWN, Some(None)),
        (key(OWN, ANN), BOB, None),
        (key(OWN, BOB), OWN, None),
        (key(FOREIGN, ANN), FOREIGN, None),
    ] {
        let ann = actor(json!({"publicKey": listed})).unwrap();
        let found = ann.key(&url(key_id)).map(|key| key.key.clone());
        assert_eq!(found, expected, "{listed}");
    }
    for (document, is_accepted) in [
        (key(OWN, ANN), true),
        (json!({"id": ANN, "publicKey": key(OWN, ANN)}), true),
        (key(OWN, BOB), false),
        (key(BOB, ANN), false),
    ] {
        let result = parse_key(document.to_string().as_bytes(), &url(OWN), &url(ANN));
        assert_eq!(result.is_ok(), is_accepted, "{document}");
    }
}

#[test]
fn subdomains_share_a_registrable_domain() {
    assert_eq!(registrable_domain("a.b.example.co.uk"), "example.co.uk");
    assert_eq!(registrable_domain("a.b.example"), "b.example");
    for host in ["localhost", "192.0.2.1", "[::1]", "co.uk"] {
        assert_eq!(registrable_domain(host), host);
    }
}

#[test]
fn only_the_media_types_of_activitypub_are_accepted() {
    let profiled = r#"application/ld+json; profile="https://www.w3.org/ns/activitystreams""#;
    assert!(is_media_type(profiled));
    assert!(is_media_type("Application/Activity+JSON; charset=utf-8"));
    for other in [
        "application/json",
        "application/ld+json",
        "text/plain; application/activity+json",
    ] {
        assert!(!is_media_type(other), "{other}");
    }
}

fn url(text: &str) -> Url {
    parse_url(text).unwrap()
}

fn with(mut object: Value, mut changes: Value) -> Value {
    let properties = object.as_object_mut().unwrap();
    properties.append(changes.as_object_mut().unwrap());
    object
}

fn of(kind: &str, object: impl Into<Value>) -> Value {
    json!({"type": kind, "actor": ANN, "to": PUBLIC, "object": object.into()})
}

fn action(changes: Value) -> Result<Action, Error> {
    let body = with(of("Like", POST), changes).to_string();
    Activity::parse(body.as_bytes()).map(|activity| activity.action)
}

fn post(changes: Value) -> Value {
    let post = json!({"id": OWN, "type": "Note", "attributedTo": ANN, "to": MEI});
    with(post, changes)
}

fn note(changes: Value) -> Note {
    match action(of("Create", post(changes))) {
        Ok(Action::Create(note)) => *note,
        other => panic!("{other:?}"),
    }
}

fn person(changes: Value) -> Value {
    with(json!({"id": ANN, "type": "Person", "inbox": OWN}), changes)
}

fn actor(changes: Value) -> Result<Actor, Error> {
    Actor::parse(person(changes).to_string().as_bytes(), &url(ANN))
}
