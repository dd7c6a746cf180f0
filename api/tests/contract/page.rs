//! The web app's page and files.
use reqwest::Method;

use crate::support::node::Cluster;

#[tokio::test]
async fn the_page_is_there_and_closed_to_the_outside() {
    let cluster = Cluster::one().await;
    let got = cluster.client().get("/").await;
    assert_eq!(got.status, 200);
    assert_eq!(got.header("content-type"), Some("text/html; charset=utf-8"));
    assert!(
        got.header("content-security-policy")
            .unwrap()
            .starts_with("default-src 'none'")
    );
    assert_eq!(got.header("x-content-type-options"), Some("nosniff"));
    assert!(got.text.contains("<div id=\"app\">"));
}

#[tokio::test]
async fn its_files_are_kept_until_they_change() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let page = client.get("/").await.text;
    let (_, link) = page.split_once("<link rel=\"stylesheet\" href=\"").unwrap();
    let (path, _) = link.split_once('"').unwrap();
    let version = path.split('/').nth(1).unwrap();
    let style = client.get(&format!("/{path}")).await;
    assert_eq!(style.status, 200);
    assert_eq!(
        style.header("content-type"),
        Some("text/css; charset=utf-8")
    );
    let keep = style.header("cache-control").unwrap();
    assert!(keep.contains("immutable"), "{keep}");
    let older = client.get("/app/older/vendor/preact.mjs").await;
    assert_eq!(older.header("cache-control"), Some("no-cache"));
    let missing = client.get(&format!("/app/{version}/nothing.js")).await;
    assert_eq!(missing.status, 404);
    for (version, status) in [(version, 200), ("current", 200), ("older", 404)] {
        let later = client.get(&format!("/app/{version}/pages/about.js")).await;
        assert_eq!(later.status, status, "{version}");
    }
}

#[tokio::test]
async fn a_browser_gets_a_page_for_a_mistyped_address() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let video = client.publish(&anna, "Dance").await;
    let browse = |path: &str| {
        let request = client.request(Method::GET, path);
        request.header("accept", "text/html,*/*;q=0.8")
    };
    for page in [&format!("/v/{video}?t=1"), "/@anna?t=1", "/about?t=1"] {
        let found = browse(&page.replace('?', "/?")).send().await.unwrap();
        assert_eq!(found.status(), 200);
        assert!(found.url().as_str().ends_with(page), "{}", found.url());
    }
    for (path, root) in [
        ("/nope", "./"),
        ("/nope/", "../"),
        ("/v/1/2/3", "../../../"),
    ] {
        let missing = client.send(browse(path)).await;
        assert_eq!(missing.status, 404);
        assert!(
            missing.text.contains(&format!("<base href=\"{root}\">")),
            "{path}"
        );
        assert_eq!(client.get(path).await.code(), 4001);
    }
    for path in ["/v1/nope", "/douyin/nope/", "/ap/nope"] {
        let missing = client.send(browse(path)).await;
        assert!(
            missing.header("content-type").unwrap().contains("json"),
            "{path}"
        );
    }
}
