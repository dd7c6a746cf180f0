//! Tests that the form encodings of common HTTP libraries are parsed identically.
use reqwest::Method;
use serde_json::Value;

use crate::support::client::{Client, TestResponse, User};
use crate::support::clip::H264;
use crate::support::node::Cluster;

/// How one library writes the form of an upload.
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

const FORM_DATA: &str = "multipart/form-data; boundary=XX";
const PLAIN: &str = "Content-Disposition: form-data; name=\"NAME\"";
const FILE: &str = "Content-Disposition: form-data; name=\"data\"; filename=\"clip.mp4\"\r\n\
                    Content-Type: video/mp4";

const FORMS: [Form; 9] = [
    Form {
        library: "requests, undici, curl",
        content_type: FORM_DATA,
        text: PLAIN,
        quote: "",
        data: FILE,
    },
    Form {
        library: "OkHttp without setType",
        content_type: "multipart/mixed; boundary=XX",
        text: PLAIN,
        quote: "",
        data: FILE,
    },
    Form {
        library: "Retrofit with Gson or Moshi",
        content_type: FORM_DATA,
        text: "Content-Disposition: form-data; name=\"NAME\"\r\nContent-Transfer-Encoding: binary\r\n\
               Content-Type: application/json; charset=UTF-8",
        quote: "\"",
        data: FILE,
    },
    Form {
        library: "Dart",
        content_type: FORM_DATA,
        text: "content-disposition: form-data; name=\"NAME\"\r\n\
               content-type: text/plain; charset=utf-8\r\ncontent-transfer-encoding: binary",
        quote: "",
        data: "content-type: video/mp4\r\ncontent-disposition: form-data; name=\"data\"; filename=\"a\"",
    },
    Form {
        library: ".NET",
        content_type: "multipart/form-data; boundary=\"XX\"",
        text: "Content-Type: text/plain; charset=utf-8\r\nContent-Disposition: form-data; name=NAME",
        quote: "",
        data: "Content-Disposition: form-data; name=data; filename=a.mp4; filename*=utf-8''a.mp4",
    },
    Form {
        library: "Apache, which says Latin-1",
        content_type: "multipart/form-data; boundary=XX; charset=ISO-8859-1",
        text: "Content-Disposition: form-data; name=\"NAME\"\r\n\
               Content-Type: text/plain; charset=ISO-8859-1\r\nContent-Transfer-Encoding: 8bit",
        quote: "",
        data: FILE,
    },
    Form {
        library: "folded headers",
        content_type: FORM_DATA,
        text: "Content-Disposition: form-data;\r\n name=\"NAME\"",
        quote: "",
        data: "Content-Disposition: form-data;\r\n\tfilename=\"a.mp4\";\r\n\tname=\"data\"",
    },
    Form {
        library: "a path before the name",
        content_type: FORM_DATA,
        text: PLAIN,
        quote: "",
        data: "Content-Disposition: form-data; filename=\"C:\\clips\\\"; name=\"data\"",
    },
    Form {
        library: "a quote in the file's name",
        content_type: FORM_DATA,
        text: PLAIN,
        quote: "",
        data: "Content-Disposition: form-data; filename=\"a\\\"; name=\\\"b.mp4\"; name=\"data\"",
    },
];

fn part(head: &str, value: &[u8]) -> Vec<u8> {
    [b"--XX\r\n", head.as_bytes(), b"\r\n\r\n", value, b"\r\n"].concat()
}

async fn post(
    client: &Client,
    path: &str,
    headers: &[(&str, &str)],
    body: Vec<u8>,
) -> TestResponse {
    let mut request = client.request(Method::POST, path).body(body);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    client.send(request).await
}

async fn upload(client: &Client, user: &User, form: &Form, title: &[u8]) -> TestResponse {
    let text = |name: &str, value: &[u8]| {
        let quote = form.quote.as_bytes();
        part(
            &form.text.replace("NAME", name),
            &[quote, value, quote].concat(),
        )
    };
    let body = [
        text("token", user.token.as_bytes()),
        text("title", title),
        part(form.data, H264),
        b"--XX--\r\n".to_vec(),
    ];
    let headers = [("Content-Type", form.content_type)];
    post(client, "/douyin/publish/action/", &headers, body.concat()).await
}

async fn titles(client: &Client, user: &User) -> Vec<Value> {
    let path = format!("/douyin/publish/list/?user_id={}", user.id);
    let list = client.get(&path).await.ok();
    let videos = list["video_list"].as_array().unwrap();
    videos.iter().map(|video| video["title"].clone()).collect()
}

#[tokio::test]
async fn the_uploads_of_all_libraries_are_stored_identically() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let user = client.register("anna").await;
    for form in &FORMS {
        let got = upload(&client, &user, form, "café 你".as_bytes()).await;
        assert_eq!(got.code(), 0, "{}: {}", form.library, got.text);
    }
    assert_eq!(titles(&client, &user).await, vec!["café 你"; FORMS.len()]);
    // Apache's client replaces what Latin-1 does not have, and sends the rest in one byte each.
    let apache = FORMS.iter().find(|form| form.library.starts_with("Apache"));
    upload(&client, &user, apache.unwrap(), b"caf\xe9")
        .await
        .ok();
    assert_eq!(titles(&client, &user).await[0], "café");
}

/// The texts of other forms are read in the same way.
#[tokio::test]
async fn a_quoted_text_of_any_form_loses_its_quotes() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let user = client.register("anna").await;
    let video = client.publish(&user, "one").await;
    let json = |name: &str, value: &str| {
        let head = format!(
            "{}\r\nContent-Type: application/json",
            PLAIN.replace("NAME", name)
        );
        part(&head, value.as_bytes())
    };
    let body = [
        json("token", &format!("\"{}\"", user.token)),
        json("video_id", &video.to_string()),
        json("action_type", "1"),
        json("comment_text", r#""say \"hi\"""#),
        b"--XX--".to_vec(),
    ];
    let headers = [("Content-Type", "multipart/mixed; boundary=XX")];
    let got = post(&client, "/douyin/comment/action/", &headers, body.concat()).await;
    assert_eq!(got.ok()["comment"]["content"], "say \"hi\"");
}

#[tokio::test]
async fn a_body_that_is_not_read_is_named() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let json = ("Content-Type", "application/json");
    let form = ("Content-Type", "application/x-www-form-urlencoded");
    let parts = ("Content-Type", FORM_DATA);
    let gzip = ("Content-Encoding", "gzip");
    let register = "/douyin/user/register/";
    let like = "/douyin/favorite/action/";
    let publish = "/douyin/publish/action/";
    for (path, headers, code, named) in [
        (register, vec![json], 1001, "application/json"),
        (register, vec![form, gzip], 1001, "gzip"),
        (register, vec![], 1001, "without a Content-Type"),
        (like, vec![json], 2001, "application/json"),
        (publish, vec![json], 1001, "application/json"),
        (publish, vec![form], 1001, "multipart/form-data"),
        (publish, vec![parts, gzip], 1001, "gzip"),
    ] {
        let rejected = post(&client, path, &headers, b"{}".to_vec()).await;
        let rejected = rejected.rejected(code);
        let reason = rejected["status_msg"].as_str().unwrap();
        assert!(reason.contains(named), "{path}, {headers:?}: {reason}");
    }
}

#[tokio::test]
async fn a_parameter_with_an_invalid_encoding_is_named() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let user = client.register("anna").await;
    for (header, title, code, named) in [
        (
            "Content-Type: text/plain; charset=GBK",
            b"\xc4\xe3".as_slice(),
            1002,
            "GBK",
        ),
        (
            "Content-Transfer-Encoding: base64",
            b"aGk=",
            1006,
            "Content-Transfer-Encoding",
        ),
    ] {
        let head = |name: &str| format!("{}\r\n{header}", PLAIN.replace("NAME", name));
        let body = [
            part(&PLAIN.replace("NAME", "token"), user.token.as_bytes()),
            part(&head("title"), title),
            part(FILE, H264),
            b"--XX--\r\n".to_vec(),
        ];
        let headers = [("Content-Type", FORM_DATA)];
        let rejected = post(&client, "/douyin/publish/action/", &headers, body.concat()).await;
        let rejected = rejected.rejected(code);
        let reason = rejected["status_msg"].as_str().unwrap();
        assert!(reason.contains(named), "{reason}");
    }
    assert!(titles(&client, &user).await.is_empty());
    assert_eq!(cluster.first().spooled(), 0);
}
