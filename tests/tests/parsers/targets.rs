//! The parsers, each called as the node calls it, with its samples and bounds.
use std::convert::Infallible;

use activitypub::Url;
use activitypub::actor::{self, Actor};
use activitypub::incoming::{Activity, Note};
use activitypub::key::PrivateKey;
use api_common::http::multipart::{self, Multipart};
use api_common::http::{form, json};
use api_common::options::BODY_BYTES_MAX;
use api_video::captions;
use bytes::Bytes;
use futures_util::{FutureExt as _, stream};
use harness::rng::Rng;
use index::search::{MutedWords, Query, Search};
use index::{Coverage, Index as _};
use model::account::registration::Register;
use model::account::token::TokenHash;
use model::engine::command::{Command, Operation, Reply, RequestId};
use model::engine::memory::Memory;
use model::time::Timestamp;
use model::video::media::Trim;
use model::video::{BlobRef, Publish};
use serde_json::json;
use tests::fuzz::videos::Clip;

use crate::inputs::Samples;

const MIB: u64 = 1 << 20;
const ACTOR: &str = "https://a.example/ann";
const NOTE: &str = "https://a.example/note";
/// Users' names, videos' titles and queries.
const SEARCHED: [&str; 5] = [
    "iphone15手机壳 #猫咪",
    "maomi Crème",
    "한국어 노래",
    "والكتاب",
    "一二三四五六七",
];

pub(crate) struct Target {
    pub(crate) name: &'static str,
    /// The largest input that reaches the parser.
    pub(crate) bytes_max: usize,
    /// The most that it may allocate at a time.
    pub(crate) memory_max: u64,
    /// The number of inputs in the quick test, which should take about a second.
    pub(crate) quick_inputs: u64,
    pub(crate) samples: fn() -> Samples,
    /// Returns whether the input was accepted.
    pub(crate) parse: fn(&[u8], &mut Rng) -> bool,
}

pub(crate) const CAPTIONS: Target = Target {
    name: "captions",
    bytes_max: captions::FILE_BYTES_MAX,
    memory_max: 16 * MIB,
    quick_inputs: 24,
    samples: || {
        let samples = include_str!("../../../api/video/src/captions/samples.txt").split("==== ");
        let files = samples.filter_map(|it| it.split_once('\n')?.1.split_once("----\n"));
        let syntax = &[
            "\n", " \n", "a\n\n", "-->\n", "<b>", "<ruby>", "<", "{\\an8}", "{", "&amp;", "&#",
            ":", "0", ",",
        ];
        Samples::Texts(files.map(|it| it.0.to_owned()).collect(), syntax)
    },
    parse: |file, _| {
        drop(captions::embedded(file, Trim::default()));
        let written = captions::parse(file).map(|cues| captions::write(&cues));
        written.is_ok()
    },
};

pub(crate) const FORMS: Target = Target {
    name: "forms",
    bytes_max: BODY_BYTES_MAX,
    memory_max: 3 * MIB,
    quick_inputs: 100,
    samples: || {
        let form = "username=ann&password=a+b%20c&text=%E4%BD%A0&empty".to_owned();
        Samples::Texts(vec![form], &["&", "&a", "=", "%", "%ff", "+"])
    },
    parse: |body, _| form::decode(body).is_ok(),
};

pub(crate) const MULTIPART: Target = Target {
    name: "multipart",
    bytes_max: BODY_BYTES_MAX,
    memory_max: 8 * MIB,
    quick_inputs: 500,
    samples: || {
        let body = "--XX\r\nContent-Disposition: form-data; filename=\"a.mp4\"; name=\"data\"\r\n\r\nvideo\r\n\
            --XX\r\nContent-Disposition: form-data; name=title\r\n\
            Content-Type: application/json; charset=latin1\r\n\r\n\"a title\"\r\n--XX--";
        let syntax = &[
            "\r\n",
            "\r\n ",
            "\r\n--X",
            "\r\n--XX\r\nA: b\r\n\r\n",
            "\\\";",
            ";a=b",
            "[",
        ];
        Samples::Texts(vec![body.to_owned()], syntax)
    },
    parse: |body, rng| {
        let pieces = body.chunks(BODY_BYTES_MAX >> rng.below(15));
        let pieces = pieces.map(|it| Ok(Bytes::copy_from_slice(it)));
        let mut form = Multipart::new(stream::iter(pieces), "XX");
        let read = async {
            while let Some(head) = form.next_field().await? {
                let mut value = Vec::new();
                while let Some(chunk) = form.chunk().await? {
                    value.extend_from_slice(&chunk);
                }
                drop(head.encoding.decode(value.into()));
            }
            Ok::<_, multipart::Error<Infallible>>(())
        };
        read.now_or_never().expect("all pieces are there").is_ok()
    },
};

pub(crate) const CONTAINERS: Target = Target {
    name: "containers",
    // The limit of the index. The rest of a file is not read into memory.
    bytes_max: 32 << 20,
    memory_max: 64 * MIB,
    quick_inputs: 60,
    samples: || Samples::Clips(Clip::all()),
    parse: |file, _| {
        let dir = tempfile::tempdir().expect("a folder");
        let upload = dir.path().join("upload");
        std::fs::write(&upload, file).expect("written");
        let cleaned = media::Input::inspect(&upload).and_then(|input| {
            media::declares_ai(&upload, input.kind())?;
            media::clean_file(&upload, &dir.path().join("cleaned"))
        });
        cleaned.is_ok()
    },
};

pub(crate) const ACTIVITIES: Target = Target {
    name: "activities",
    bytes_max: activitypub::MAX_DOCUMENT_BYTES,
    memory_max: 10 * MIB,
    quick_inputs: 500,
    samples: || {
        let key = PrivateKey::for_tests(0).public_key().to_pem();
        let person = json!({
            "type": "Person", "id": ACTOR, "inbox": ACTOR, "name": "Ann", "summary": "<p>Hello</p>",
            "publicKey": {"id": ACTOR, "owner": ACTOR, "publicKeyPem": key},
        });
        let note = json!({
            "type": "Note", "id": NOTE, "attributedTo": ACTOR, "to": ["as:Public"], "url": [{"href": NOTE}],
            "content": "<p class=a>Some text, <a href='x'>a link</a><br>&lt;3</p><pre> and code </pre>",
            "tag": [{"type": "Mention", "href": ACTOR}], "published": "2026-01-01T00:00:00Z",
        });
        let activity = |kind, object| json!({"type": kind, "actor": ACTOR, "object": object});
        let like = activity("Like", json!(NOTE));
        let documents = [
            activity("Create", note.clone()),
            activity("Update", person.clone()),
            activity("Flag", json!([ACTOR, NOTE])),
            activity("Undo", like),
            note,
            person,
        ];
        let syntax = &[
            "[",
            "{\"\":",
            "0,",
            "{\"\":0},",
            "\"\":[],",
            "<p>",
            "<a b ",
            "<!--",
            "&amp;",
            "\\n",
            "\\u597d",
        ];
        Samples::Texts(documents.map(|it| it.to_string()).into(), syntax)
    },
    parse: |body, _| {
        let [actor, note] = [ACTOR, NOTE].map(|it| Url::parse(it).expect("a URL"));
        json::check_values(body).is_ok()
            && (Activity::parse(body).is_ok()
                | Note::parse(body, &note).is_ok()
                | Actor::parse(body, &actor).is_ok()
                | actor::parse_key(body, &actor, &actor).is_ok())
    },
};

pub(crate) const SEARCH_QUERIES: Target = Target {
    name: "search queries",
    // A query has 100 characters.
    bytes_max: 400,
    // Most of it is the index.
    memory_max: 16 * MIB,
    quick_inputs: 500,
    samples: || {
        let syntax = &[" ", "#", "a1", "zh", "ال", "ㄱ", "一"];
        Samples::Texts(SEARCHED.map(str::to_owned).into(), syntax)
    },
    parse: |text, _| {
        thread_local!(static INDEX: Search = small_index());
        let text = String::from_utf8_lossy(text).into_owned();
        let query = Query::new(&text);
        let is_muted = MutedWords::new([&text]).are_in(SEARCHED[0]);
        let found = INDEX.with(|index| {
            index.videos(&query, None, 9).items.len()
                + index.users(&query, None, None, 9).items.len()
                + index.tags(&query, None, 9).items.len()
                + index.tagged(&query, None, 9).items.len()
        });
        is_muted || found > 0
    },
};

fn small_index() -> Search {
    let mut state = Memory::default();
    let mut requests = 0_u128;
    let mut run = |actor, operation: Operation| {
        requests += 1;
        let command = Command {
            request: RequestId(requests.to_be_bytes()),
            issued: Timestamp(1),
            stamp: Timestamp(1),
            actor,
            operation,
        };
        let outcome = model::engine::apply::apply(&state, command).expect("no fault");
        assert!(!matches!(outcome.reply, Reply::Rejected(_)), "{outcome:?}");
        state.commit(outcome.changes);
    };
    for (number, text) in (0..).zip(SEARCHED) {
        let token = TokenHash([number; 32]);
        let register = Register::new(text.to_owned(), String::new(), token);
        run(None, register.into());
        let [video, cover] = ["v", "c"].map(|kind| BlobRef {
            key: format!("{kind}{number}"),
            ..BlobRef::default()
        });
        let publish = Publish {
            title: text.to_owned(),
            video,
            cover,
            ..Publish::default()
        };
        run(Some(token), publish.into());
    }
    Search::build(&state, Coverage::FULL).expect("no fault")
}
