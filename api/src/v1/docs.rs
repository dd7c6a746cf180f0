//! `/v1/docs`: the OpenAPI document as one HTML page, without scripts or external resources.
use std::fmt::{self, Write as _};
use std::sync::LazyLock;

use api_common::http::response::escape_html;
use axum::response::{Html, IntoResponse, Response};
use http::header::CONTENT_SECURITY_POLICY;
use serde_json::Value;

use crate::v1::call::V1Call;
use crate::v1::openapi::{DEFAULT_SITE, DOCUMENT};

const POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; frame-ancestors 'none'";
const HEAD: &str = r#"<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>yin API reference</title>
<style>
:root { color-scheme: light dark; font: 16px/1.5 system-ui, sans-serif }
body { max-width: 56rem; margin: auto; padding: 1rem }
h2 { text-transform: capitalize; margin-top: 2rem }
details, section { border-top: 1px solid #8886; padding: .4rem 0 }
summary { cursor: pointer }
summary b { display: inline-block; width: 4.5em; font-size: .85em }
summary span { float: right }
nav ul { columns: 10rem; text-transform: capitalize }
pre { white-space: pre-wrap; overflow-wrap: anywhere; background: #8882; padding: .75rem }
code { overflow-wrap: anywhere }
table { width: 100%; border-collapse: collapse; table-layout: fixed; margin-bottom: .5rem }
th, td { text-align: left; vertical-align: top; padding: .2rem .5rem .2rem 0 }
th:last-child { width: 45% }
:target { background: #8882 }
</style>
<main><h1>yin API reference</h1>
"#;

/// These tags come first, in this order. The others follow by name.
const FIRST_TAGS: [&str; 5] = ["feeds", "videos", "comments", "users", "sessions"];
const EXAMPLE: &str = r#"# The latest videos. Reading needs no token.
curl "$SITE/v1/feeds/latest?limit=5"

# Log in. The response has your "token".
curl "$SITE/v1/sessions" -d '{"name": "NAME", "password": "PASSWORD"}'

# Publish a video.
curl "$SITE/v1/videos" -H "Authorization: Bearer TOKEN" -F file=@clip.mp4 -F title=Hello"#;

/// `GET /v1/docs`
pub(super) async fn serve(call: V1Call) -> Response {
    static PAGE: LazyLock<String> = LazyLock::new(|| {
        let document = serde_json::from_str(&DOCUMENT).expect("the document is JSON");
        let mut html = HEAD.to_owned();
        write_page(&document, &mut html).expect("writing to a string cannot fail");
        html
    });
    let page = PAGE.replacen(DEFAULT_SITE, &escape_html(call.site().as_str()), 1);
    ([(CONTENT_SECURITY_POLICY, POLICY)], Html(page)).into_response()
}

fn write_page(document: &Value, html: &mut String) -> fmt::Result {
    let introduction = text(&document["info"]["description"]);
    let link = r#"<a href="openapi.json">openapi.json</a>"#;
    writeln!(html, "<p>{introduction}<p>Generate a client from {link}.")?;
    let mut operations = Vec::new();
    for (path, item) in members(&document["paths"]) {
        operations
            .extend(members(item).map(|(method, it)| (text(&it["tags"][0]), path, method, it)));
    }
    operations.sort_by_cached_key(|(tag, ..)| {
        let place = FIRST_TAGS.iter().position(|it| it == tag);
        (place.unwrap_or(FIRST_TAGS.len()), tag.clone())
    });
    let groups = operations.chunk_by(|one, other| one.0 == other.0);
    write_introduction(groups.clone().map(|it| it[0].0.as_str()), html)?;
    for group in groups {
        writeln!(html, r#"<h2 id="{0}">{0}</h2>"#, group[0].0)?;
        for (_, path, method, operation) in group {
            let method = method.to_uppercase();
            let summary = text(&operation["summary"]);
            writeln!(
                html,
                "<details><summary><b>{method}</b><code>{path}</code> <span>{summary}</span></summary>"
            )?;
            write_operation(operation, html)?;
            html.push_str("</details>\n");
        }
    }
    html.push_str("<h2 id=\"types\">Types</h2>\n");
    for (name, schema) in members(&document["components"]["schemas"]) {
        let description = text(&schema["description"]);
        writeln!(
            html,
            r#"<section id="{name}"><h3>{name}</h3><p>{description}"#
        )?;
        let rows = members(&schema["properties"]).map(|(name, member)| {
            let is_required = elements(&schema["required"]).any(|it| it == name);
            [
                format!("<code>{name}</code>"),
                kind(member, is_required),
                text(&member["description"]),
            ]
        });
        write_table("Member", rows, html)?;
        html.push_str("</section>\n");
    }
    html.write_str("</main></html>\n")
}

/// Writes the example, and the table of contents for these `tags`.
fn write_introduction<'a>(tags: impl Iterator<Item = &'a str>, html: &mut String) -> fmt::Result {
    let example = escape_html(EXAMPLE);
    writeln!(
        html,
        "<h2>Example</h2><pre>SITE={DEFAULT_SITE}\n\n{example}</pre>"
    )?;
    html.push_str("<nav><h2>Contents</h2><ul>\n");
    for tag in tags.chain(["types"]) {
        writeln!(html, r##"<li><a href="#{tag}">{tag}</a>"##)?;
    }
    html.write_str("</ul></nav>\n")
}

fn write_operation(operation: &Value, html: &mut String) -> fmt::Result {
    let token = match elements(&operation["security"]).count() {
        0 => "No token is needed.",
        1 => "A token is required.",
        _ => "A token is optional.",
    };
    writeln!(html, "<p>{} {token}", text(&operation["description"]))?;
    let parameters = elements(&operation["parameters"]).map(|it| {
        let name = format!("<code>{}</code> in {}", text(&it["name"]), text(&it["in"]));
        [
            name,
            kind(&it["schema"], it["required"] == true),
            text(&it["description"]),
        ]
    });
    let bodies = members(&operation["requestBody"]["content"]).map(|(media, it)| {
        [
            "body".to_owned(),
            kind(&it["schema"], true),
            format!("<code>{media}</code>"),
        ]
    });
    write_table("Input", parameters.chain(bodies), html)?;
    let responses = members(&operation["responses"]).map(|(status, it)| {
        let body = members(&it["content"]).map(|(_, body)| kind(&body["schema"], true));
        [status.clone(), body.collect(), text(&it["description"])]
    });
    write_table("Response", responses, html)
}

fn write_table(
    title: &str,
    rows: impl Iterator<Item = [String; 3]>,
    html: &mut String,
) -> fmt::Result {
    let rows: Vec<_> = rows.map(|cells| cells.join("<td>")).collect();
    if rows.is_empty() {
        return Ok(());
    }
    let rows = rows.join("\n<tr><td>");
    writeln!(
        html,
        "<table><tr><th>{title}<th>Type<th>Description\n<tr><td>{rows}</table>"
    )
}

/// Describes a schema's type and bounds.
fn kind(schema: &Value, is_required: bool) -> String {
    let name = schema["$ref"].as_str().and_then(|it| it.rsplit('/').next());
    let mut parts = vec![match (name, schema["type"].as_str()) {
        (Some(name), _) => format!(r##"<a href="#{name}">{name}</a>"##),
        (_, Some("array")) => format!("array of {}", kind(&schema["items"], true)),
        (_, Some("string")) if schema["format"].is_string() => text(&schema["format"]),
        _ => text(&schema["type"]),
    }];
    for (key, label) in [
        ("maximum", "at most"),
        ("maxLength", "length at most"),
        ("default", "default"),
    ] {
        parts.extend(schema.get(key).map(|bound| format!("{label} {bound}")));
    }
    parts.extend((!is_required).then(|| "optional".to_owned()));
    parts.join(", ")
}

/// Returns a string as HTML, with its `code spans` marked up.
fn text(value: &Value) -> String {
    let escaped = escape_html(value.as_str().unwrap_or_default());
    let parts = escaped
        .split('`')
        .zip(["</code>", "<code>"].into_iter().cycle());
    parts.flat_map(|(part, tag)| [tag, part]).skip(1).collect()
}

fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn elements(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}
