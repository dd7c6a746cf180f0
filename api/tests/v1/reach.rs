//! What crawlers, feed readers and other sites get. `visibility.rs` checks these routes for every state of a video.
use model::cluster::setting::ChangeSettings;
use quick_xml::events::Event;
use serde_json::{Value, json};

use super::{Api, start};

const LISTS: [&str; 3] = ["/@anna/feed.xml", "/tags/CATS/feed.xml", "/sitemap.xml"];

/// Returns whether the share page at `page` is indexable, can be embedded, and is in the lists.
async fn reach(api: &Api, page: &str) -> [bool; 3] {
    let html = api.client.get(page).await.text;
    let is_indexable = !html.contains("noindex");
    assert_eq!(html.contains("ld+json"), is_indexable);
    let is_embeddable = html.contains("json+oembed");
    for path in [
        page.replace("/v/", "/embed/"),
        format!("/oembed?url={page}"),
    ] {
        assert_eq!(
            api.client.get(&path).await.status,
            if is_embeddable { 200 } else { 404 },
            "{path}"
        );
    }
    let mut found = Vec::new();
    let address = page.split('?').next().unwrap();
    for path in LISTS {
        found.push(api.client.get(path).await.text.contains(address));
    }
    assert_eq!(found, [found[0]; 3]);
    [is_indexable, is_embeddable, found[0]]
}

#[tokio::test]
async fn authors_and_the_site_opt_out_and_unlisted_videos_are_only_embedded() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let video = anna.publish("#cats").await;
    let page = video.replace("/videos/", "/v/");
    let edit = format!("PATCH {video}");
    assert_eq!(reach(&guest, &page).await, [true; 3]);

    anna.call("PUT /me/reach-limit").await.is(204);
    assert_eq!(reach(&guest, &page).await, [false; 3]);
    assert!(guest.client.get("/@anna").await.text.contains("noindex"));
    anna.call("DELETE /me/reach-limit").await.is(204);
    let sensitive = anna.publish("#cats").await;
    let label = json!({"sensitive": true});
    anna.send(&format!("PATCH {sensitive}"), label)
        .await
        .is(200);
    let sensitive = sensitive.replace("/videos/", "/v/");
    assert_eq!(reach(&guest, &sensitive).await, [false; 3]);

    let unlisted = anna
        .send(&edit, json!({"audience": "unlisted"}))
        .await
        .is(200);
    let (_, key) = unlisted["share_url"]
        .as_str()
        .unwrap()
        .split_once('?')
        .unwrap();
    assert_eq!(
        reach(&guest, &format!("{page}?{key}")).await,
        [false, true, false]
    );
    let oembed = guest
        .client
        .get(&format!("/oembed?url={page}?{key}"))
        .await
        .text;
    assert!(oembed.contains(key) && !oembed.contains("signature"));

    anna.send(&edit, json!({"audience": "public"}))
        .await
        .is(200);
    assert!(
        guest
            .client
            .get("/robots.txt")
            .await
            .text
            .contains("Sitemap: http")
    );
    cluster
        .propose(ChangeSettings::one("site.reach", "false", 0).into())
        .await;
    assert_eq!(reach(&guest, &page).await, [false; 3]);
    assert!(guest.client.get("/").await.text.contains("noindex"));
    assert!(
        !guest
            .client
            .get("/robots.txt")
            .await
            .text
            .contains("Sitemap")
    );
}

#[tokio::test]
async fn the_ai_label_precedes_every_title() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    for (title, label) in [
        ("Flying #cats", "[AI-generated]"),
        ("飞 #cats", "[AI 生成]"),
    ] {
        let video = anna.publish(title).await;
        anna.send(&format!("PATCH {video}"), json!({"ai_generated": true}))
            .await
            .is(200);
        let page = video.replace("/videos/", "/v/");
        let embed = video.replace("/videos/", "/embed/");
        let oembed = format!("/oembed?url={page}");
        for path in LISTS.into_iter().chain([&*page, &*embed, &*oembed]) {
            let text = guest.client.get(path).await.text;
            let labelled = text.matches(&format!("{label} {title}")).count();
            assert_eq!(labelled, text.matches(title).count().max(1), "{text}");
        }
    }
}

#[tokio::test]
async fn a_hostile_title_stays_text() {
    let (_cluster, guest) = start(1).await;
    let title = "</script>]]>\"&<b>{body}\u{ffff} #cats";
    let page = guest
        .register("anna")
        .await
        .publish(title)
        .await
        .replace("/videos/", "/v/");
    let html = guest.client.get(&page).await.text;
    let data = html
        .split("ld+json\">")
        .nth(1)
        .unwrap()
        .split("</script>")
        .next()
        .unwrap();
    assert_eq!(serde_json::from_str::<Value>(data).unwrap()["name"], title);
    assert!(html.contains("<title>&lt;/script&gt;]]&gt;&quot;&amp;&lt;b&gt;{body}"));
    assert!(
        !guest
            .client
            .get(&page.replace("/v/", "/embed/"))
            .await
            .text
            .contains("<b>")
    );
    for path in LISTS {
        let xml = guest.client.get(path).await.text;
        assert!(xml.contains("&lt;b&gt;{body} #cats</"), "{xml}");
        let mut reader = quick_xml::Reader::from_str(&xml);
        while reader.read_event().unwrap() != Event::Eof {}
    }
}

#[tokio::test]
async fn oembed_follows_its_specification() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let video = anna.get(&anna.publish("t").await).await;
    let url = video["share_url"].as_str().unwrap();
    let get = async |query: String| guest.client.get(&format!("/oembed?{query}")).await;
    let small = get(format!("url={url}&maxwidth=90&maxheight=50"))
        .await
        .is(200);
    assert!(
        small["width"].as_u64() <= Some(90) && small["height"].as_u64() <= Some(50),
        "{small}"
    );
    for (query, status) in [
        // What the address bar shows.
        (format!("url={}", url.replace("/v/", "/%23/video/")), 200),
        (format!("url={}", url.replace("http:", "https:")), 200),
        (
            format!("url={url}&maxwidth=99999999999999999999&maxheight=0"),
            200,
        ),
        (format!("url={url}&format=xml"), 501),
        (format!("url={}", url.replace("/v/", ".example/v/")), 404),
        (String::new(), 400),
    ] {
        assert_eq!(get(query.clone()).await.status, status, "{query}");
    }
}

#[tokio::test]
async fn right_to_left_text_does_not_reorder_a_page() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let name = json!({"display_name": "\u{2069}ليلى 2"});
    anna.send("PATCH /me", name).await.is(200);
    let video = anna.publish("مرحبا yin").await;
    let embed = guest
        .client
        .get(&video.replace("/videos/", "/embed/"))
        .await
        .text;
    assert!(embed.contains(r#"<h1 dir="auto">مرحبا yin<"#), "{embed}");
    assert!(embed.contains(">\u{2068}ليلى 2\u{2069} (@anna)"), "{embed}");
    let page = guest
        .client
        .get(&video.replace("/videos/", "/v/"))
        .await
        .text;
    assert!(
        page.contains("<title>\u{2068}مرحبا yin\u{2069} · "),
        "{page}"
    );
}
