//! Form encodings of common HTTP libraries, and the error messages for malformed requests.
//!
//! `tests/clients` uploads with the libraries themselves.
use harness::client::{Client, answered, clip};
use reqwest::header::{CONTENT_LENGTH, RANGE};
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};
use tests::cluster::Cluster;

const PUBLISH: &str = "/douyin/publish/action/";
const FORM_DATA: &str = "multipart/form-data; boundary=XX";
const TEXT: &str = "Content-Disposition: form-data; name=\"NAME\"";
const FILE: &str = "Content-Disposition: form-data; name=\"data\"; filename=\"clip.mp4\"";

/// How one library writes an upload.
struct Form {
    library: &'static str,
    content_type: &'static str,
    /// The headers of a text; `NAME` stands for its name.
    text: &'static str,
    /// What stands around a text.
    quote: &'static str,
    /// The headers of the video.
    data: &'static str,
}

const FORMS: [Form; 4] = [
    Form {
        library: "OkHttp without setType",
        content_type: "multipart/mixed; boundary=XX",
        text: TEXT,
        quote: "",
        data: FILE,
    },
    Form {
        library: "Retrofit with Gson, Moshi or kotlinx",
        content_type: FORM_DATA,
        text: "Content-Disposition: form-data; name=\"NAME\"\r\nContent-Transfer-Encoding: binary\r\n\
               Content-Type: application/json; charset=UTF-8",
        quote: "\"",
        data: FILE,
    },
    Form {
        library: "one with folded headers",
        content_type: FORM_DATA,
        text: "Content-Disposition: form-data;\r\n name=\"NAME\"",
        quote: "",
        data: "Content-Disposition: form-data;\r\n\tfilename=\"a.mp4\";\r\n\tname=\"data\"",
    },
    Form {
        library: "one that sends a path before the name",
        content_type: FORM_DATA,
        text: TEXT,
        quote: "",
        data: "Content-Disposition: form-data; filename=\"C:\\x\\\"; name=\"data\"",
    },
];

impl Form {
    fn body(&self, token: &str, title: &str) -> Vec<u8> {
        let text = |name: &str, value: &str| {
            let value = format!("{0}{value}{0}", self.quote);
            part(&self.text.replace("NAME", name), value.as_bytes())
        };
        let parts = [
            text("token", token),
            text("title", title),
            part(self.data, &clip()),
            b"--XX--\r\n".to_vec(),
        ];
        parts.concat()
    }
}

fn part(head: &str, value: &[u8]) -> Vec<u8> {
    [b"--XX\r\n", head.as_bytes(), b"\r\n\r\n", value, b"\r\n"].concat()
}

async fn post(client: &Client, path: &str, headers: &[(&str, &str)], body: Vec<u8>) -> Value {
    let mut request = client.raw(Method::POST, path).body(body);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    answered(path, client.send(request).await)
}

#[tokio::test]
async fn the_uploads_of_all_libraries_are_stored_alike() {
    let cluster = Cluster::start(1).await;
    let client = cluster.nodes[0].client();
    let author = client.register("anna").await;
    for form in &FORMS {
        let headers = [("Content-Type", form.content_type)];
        let body = form.body(&author.token, "café 你");
        let published = post(&client, PUBLISH, &headers, body).await;
        assert_eq!(published["status_code"], 0, "{}: {published}", form.library);
    }
    let feed = client.get("/douyin/feed/", &[]).await;
    let videos = feed["video_list"].as_array().expect("a list");
    assert_eq!(videos.len(), FORMS.len());
    for video in videos {
        assert_eq!(video["title"], "café 你");
        let url = video["play_url"].as_str().expect("a url");
        let played = reqwest::get(url).await.expect("reachable");
        assert!(played.bytes().await.expect("the video") == clip());
        // Only a GET has ranges.
        let head = reqwest::Client::new().head(url).header(RANGE, "bytes=0-9");
        let head = head.send().await.expect("reachable");
        assert_eq!(head.status(), StatusCode::OK);
        assert_eq!(head.headers()[CONTENT_LENGTH], clip().len().to_string());
    }
}

#[tokio::test]
async fn a_refusal_names_its_cause_and_has_all_fields() {
    let cluster = Cluster::start(1).await;
    let client = cluster.nodes[0].client();
    let author = client.register("anna").await;
    let json_type = ("Content-Type", "application/json");
    let form = ("Content-Type", "application/x-www-form-urlencoded");
    let parts = ("Content-Type", FORM_DATA);
    let (register, like) = ("/douyin/user/register/", "/douyin/favorite/action/");
    for (path, headers, cause) in [
        (register, vec![json_type], "application/json"),
        (register, vec![form, ("Content-Encoding", "gzip")], "gzip"),
        (like, vec![json_type], "application/json"),
        (PUBLISH, vec![json_type], "application/json"),
        (
            PUBLISH,
            vec![parts, ("Content-Encoding", "deflate")],
            "deflate",
        ),
    ] {
        let refused = post(&client, path, &headers, b"{}".to_vec()).await;
        assert_ne!(refused["status_code"], 0, "{refused}");
        let why = refused["status_msg"].as_str().expect("a text");
        assert!(why.contains(cause), "{path}: {why}");
    }
    let chinese = [
        part(&TEXT.replace("NAME", "token"), author.token.as_bytes()),
        part(
            &format!(
                "{}\r\nContent-Type: text/plain; charset=GBK",
                TEXT.replace("NAME", "title")
            ),
            b"\xc4\xe3",
        ),
        part(FILE, &clip()),
        b"--XX--\r\n".to_vec(),
    ];
    let refused = post(&client, PUBLISH, &[parts], chinese.concat()).await;
    let why = refused["status_msg"].as_str().expect("a text");
    assert!(why.contains("GBK"), "{refused}");

    // Strict decoders throw on null.
    let refused = client.get("/douyin/user/", &[("token", "old")]).await;
    assert_ne!(refused["status_code"], 0);
    let user = refused["user"].as_object().expect("a blank user");
    assert_eq!((&user["id"], &user["name"]), (&json!(0), &json!("")));
    assert!(!user.values().any(Value::is_null), "{user:?}");
}
