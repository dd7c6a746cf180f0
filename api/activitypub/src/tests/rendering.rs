//! The details of our documents that peers depend on.

use serde_json::json;

use crate::PUBLIC;
use crate::discovery::parse_account;
use crate::outgoing::{self, Note, Tag, Video};

#[test]
fn a_video_is_a_note_with_one_document_and_escaped_content() {
    let tag = |name: &str, href: &str| {
        vec![Tag {
            name: name.into(),
            href: href.into(),
        }]
    };
    let note = Note {
        followers: "F".into(),
        url: "P".into(),
        language: Some("zh".into()),
        like_count: 3,
        text: "<猫> #Cat\n#cats".into(),
        updated_ms: Some(1500),
        hashtags: tag("cat", "\"T"),
        mentions: tag("ann@a.example", "A"),
        video: Some(Video {
            url: "V".into(),
            width: 9,
            height: 16,
            cover: None,
        }),
        ..Note::default()
    };
    let content = concat!(
        r#"<p><a href="A" class="u-url mention">@ann@a.example</a> &lt;猫&gt; "#,
        r#"<a href="&quot;T" class="mention hashtag" rel="tag">#Cat</a><br>#cats</p><p><a href="P">P</a></p>"#,
    );
    let expected = json!({
        "id": "", "type": "Note", "attributedTo": "", "url": "P", "to": [PUBLIC], "cc": ["F", "A"],
        "published": "1970-01-01T00:00:00.000Z", "updated": "1970-01-01T00:00:01.500Z",
        "content": content, "sensitive": false, "contentMap": {"zh": content},
        "likes": {"type": "Collection", "totalItems": 3},
        "tag": [
            {"type": "Hashtag", "name": "#cat", "href": "\"T"},
            {"type": "Mention", "name": "@ann@a.example", "href": "A"},
        ],
        "attachment": [{"type": "Document", "mediaType": "video/mp4", "url": "V", "width": 9, "height": 16}],
    });
    assert_eq!(outgoing::update("U", &note)["object"], expected);
}

#[test]
fn deletions_and_acceptances_embed_their_object() {
    let tombstone = json!({"id": "N", "type": "Tombstone"});
    assert_eq!(outgoing::delete("D", "M", "N")["object"], tombstone);
    let follow = json!({"id": "F", "type": "Follow", "actor": "A", "object": "M"});
    assert_eq!(outgoing::accept("I", "M", "F", "A")["object"], follow);
}

#[test]
fn webfinger_resources_are_split() {
    for resource in ["acct:Mei@h:80", "ACCT:@Mei@h:80", "Mei@h:80"] {
        assert_eq!(parse_account(resource), Some(("Mei", "h:80")));
    }
    for resource in ["https://h/@mei", "acct:mei", "mei@", "a@b@c"] {
        assert_eq!(parse_account(resource), None);
    }
}

#[test]
fn an_address_becomes_a_link_without_the_text_around_it() {
    for (text, href) in [
        ("See https://a.test/x.", Some("https://a.test/x")),
        (
            "(https://a.test/Li_(river))",
            Some("https://a.test/Li_(river)"),
        ),
        ("看https://a.test很好", Some("https://a.test")),
        ("https://a.test/漓江，很好", Some("https://a.test/漓江")),
        ("Http://a.test/?a&b#cat", Some("Http://a.test/?a&amp;b#cat")),
        ("https://a.test/\"onclick=", Some("https://a.test/")),
        ("https://a.test@b.test https:// javascript:a", None),
    ] {
        let actor = outgoing::Actor {
            summary: text.into(),
            ..Default::default()
        }
        .to_json();
        assert_eq!(
            actor["summary"].as_str().unwrap().split('"').nth(1),
            href,
            "{text}"
        );
    }
}
