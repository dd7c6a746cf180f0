//! Settings as people type and save them: the editor, lists, variables, and files with secrets.
use harness::client::Outcome;
use harness::cluster::{KEYS, Node, command};
use harness::process::{path, yin};
use harness::wait::{self, TIMEOUT};
use serde_json::{Value, json};
use tests::cluster::Cluster;

use super::config::config;

const SECRET: &str = "hunter2hunter2";
const BLOCKED: &str = "federation.blocked_domains";

/// Runs `yin` to its end. Returns whether it succeeded, and all that it printed.
fn run(arguments: &[&str], environment: &[(&str, &str)]) -> (bool, String) {
    let mut pending = command(yin());
    pending.args(arguments).envs(environment.iter().copied());
    let output = pending.output().expect("yin can be started");
    let printed = [output.stdout, output.stderr].concat();
    let printed = String::from_utf8(printed).expect("text");
    (output.status.success(), printed)
}

/// Runs `yin config edit` with a shell script as the editor, whose argument is the file.
fn edit(cluster: &Cluster, script: &str) -> (bool, String) {
    let file = cluster.dir.path().join("editor.sh");
    std::fs::write(&file, script).expect("written");
    let editor = format!("sh {}", path(&file));
    let data = path(&cluster.nodes[0].data);
    let environment = [
        ("VISUAL", editor.as_str()),
        ("TMPDIR", path(cluster.dir.path())),
        ("YIN_DATA", data),
    ];
    run(&["config", "edit"], &environment)
}

fn value(node: &Node, name: &str) -> Value {
    config(node, &["get", name]).expect("a setting")["value"].take()
}

async fn configured(cluster: Cluster, name: &str, value: &str) -> Cluster {
    wait::until("the setting to be accepted", TIMEOUT, || async {
        config(&cluster.nodes[0], &["set", name, value]).ok()
    })
    .await;
    cluster
}

async fn closed_site() -> Cluster {
    configured(Cluster::start(1).await, "registration", "closed").await
}

fn utf16(text: &str) -> Vec<u8> {
    let units = "\u{feff}".encode_utf16().chain(text.encode_utf16());
    units.flat_map(u16::to_le_bytes).collect()
}

#[tokio::test]
async fn an_emptied_or_truncated_edit_changes_nothing() {
    let cluster = closed_site().await;
    for script in [
        ": > $1",
        "printf ' \\r\\n\\n' > $1",
        "sed -i '/^[a-z]/d' $1",
        "sed -i '20,$d' $1",
    ] {
        let (_, printed) = edit(&cluster, script);
        assert_eq!(value(&cluster.nodes[0], "registration"), "closed");
        assert!(printed.contains("nothing was changed"), "{printed}");
    }
}

#[tokio::test]
async fn an_edit_is_toml_and_keeps_what_others_change_meanwhile() {
    let cluster = closed_site().await;
    let node = &cluster.nodes[0];
    let set = format!("{} config set", path(&yin()));
    let name = "echo 'site.name = \"Clips\" # short' >> $1";
    let (is_done, printed) = edit(&cluster, &format!("{name}; {set} review all"));
    assert!(is_done, "{printed}");
    assert_eq!(value(node, "site.name"), "Clips");
    assert_eq!(value(node, "review"), "all");

    let script = format!("sed -i s/Clips/Mine/ $1; {set} site.name Theirs");
    let (is_done, printed) = edit(&cluster, &script);
    assert!(!is_done && printed.contains("are saved in"), "{printed}");
    assert_eq!(value(node, "site.name"), "Theirs");
}

#[tokio::test]
async fn a_list_is_read_as_it_is_meant() {
    let cluster = closed_site().await;
    let node = &cluster.nodes[0];
    for (name, text, stored) in [
        ("names.reserved", "admin、root、官方", "admin, root, 官方"),
        ("api.words.list", "spam\r\nham\r\n", "spam, ham"),
        (BLOCKED, "bücher.example", "xn--bcher-kva.example"),
    ] {
        config(node, &["set", name, text]).expect("it is set");
        assert_eq!(value(node, name), stored);
    }
}

#[tokio::test]
async fn the_first_doubtful_entry_of_a_list_is_named() {
    let cluster = closed_site().await;
    let file = cluster.dir.path().join("words.txt");
    std::fs::write(&file, "# ours\nspam\t1\ncasino\t2\n").expect("written");
    for (name, text, expected) in [
        ("api.words.file", path(&file), "line 2: \"spam\\t1\""),
        (BLOCKED, "a.example,suspend,b.example,noop", "Mastodon"),
        (BLOCKED, "a.example\nb.example:443", "line 2: \"b.example"),
    ] {
        let reason = config(&cluster.nodes[0], &["set", name, text]).expect_err(text);
        assert!(reason.contains(expected), "{reason}");
    }
}

#[tokio::test]
async fn a_rollback_returns_to_a_doubtful_word_file() {
    let cluster = closed_site().await;
    let node = &cluster.nodes[0];
    let file = cluster.dir.path().join("words.txt");
    let set = ["set", "api.words.file", path(&file)];
    std::fs::write(&file, "spam\n").expect("written");
    config(node, &set).expect("it is set");
    config(node, &["set", "api.words.file", "--default"]).expect("it is reset");
    std::fs::write(&file, "spam\nf[u]ck\n").expect("written");
    config(node, &set).expect_err("it is doubtful");
    config(node, &["rollback"]).expect("it is rolled back");
    assert_eq!(value(node, "api.words.file"), path(&file));
}

#[tokio::test]
async fn a_doubtful_word_file_in_the_configuration_filters_and_is_named() {
    let folder = tempfile::tempdir().expect("a directory");
    let file = folder.path().join("words.txt");
    std::fs::write(&file, "spam\t1\ncasino\t2\n").expect("written");
    let lines = format!("[api.words]\nfile = {:?}\n", path(&file));
    let cluster = Cluster::start_configured(1, &lines).await;
    let node = &cluster.nodes[0];
    let parameters = [("username", "casino"), ("password", "secret")];
    let client = node.client();
    let response = client.try_post("/douyin/user/register/", &parameters).await;
    assert!(matches!(response, Outcome::Responded(body) if body["status_code"] == 1010));
    let warnings = node.query("status").expect("a status")["warnings"].to_string();
    assert!(warnings.contains("line 1"), "{warnings}");
}

#[tokio::test]
async fn an_unknown_variable_is_named_without_its_value() {
    let unknown = ["YIN_BACKUP_KEY_FILE", "YIN_PORT", "YIN_DOMAIN"].map(|it| (it, SECRET));
    let cluster = Cluster::start_with(1, |_, node| {
        let variables = unknown.map(|(name, value)| (name.to_owned(), value.to_owned()));
        node.environment.extend(variables);
    })
    .await;
    let node = &cluster.nodes[0];
    let status = node.query("status").expect("a status");
    assert_eq!(status["warnings"], json!([]));
    let (_, of_command) = run(&["backup", "list", "--data", path(&node.data)], &unknown);
    assert!(of_command.contains("backup.key_file"), "{of_command}");
    for text in [status["suggestions"].to_string(), node.log()] {
        for expected in [
            "YIN_BACKUP_KEY_FILE",
            "backup.key_file",
            "YIN_PORT",
            "YIN_DOMAIN",
        ] {
            assert!(text.contains(expected), "{expected}: {text}");
        }
        assert!(!text.contains(SECRET) && !text.contains("YIN_S3_ACCESS_KEY"));
    }
}

#[tokio::test]
async fn no_error_or_help_repeats_a_secret() {
    let mut cluster = Cluster::start(1).await;
    cluster.stop(0).await;
    let endpoint = format!("http://{}", cluster.s3.address);
    let url = format!("ftp://ann:{SECRET}@localhost/?token={SECRET}");
    let texts = [
        format!("cluster.join = '{SECRET}'"),
        format!("cluster.profile = '{SECRET}'"),
        format!("http.listen = '{SECRET}'"),
        format!("trace.endpoint = '{url}'"),
        format!("api.public_url = '{url}'"),
        format!("mail.password_file = '{SECRET}'"),
    ];
    let data = path(&cluster.nodes[0].data);
    let serve = ["serve", "--data", data, "--s3-endpoint", &endpoint];
    let mut results = Vec::from_iter(
        texts
            .iter()
            .map(|text| run(&serve, &[("YIN_CONFIG_TEXT", text)])),
    );
    results.extend([
        run(&["serve", "--help"], &[("YIN_TRACE_ENDPOINT", &url)]),
        run(&["backup", "list", "--help"], &[("YIN_S3_ENDPOINT", &url)]),
        run(&["serve", SECRET], &[]),
        run(&["token", SECRET], &[]),
        run(&["serve", "--http-listen", SECRET], &[]),
        run(&serve, &[("YIN_PROFILE", SECRET)]),
        run(&serve, &[("YIN_LOG", SECRET)]),
        run(&serve, &[("YIN_CONFIG", &format!("token = '{SECRET}'"))]),
    ]);
    results.retain(|(_, printed)| printed.is_empty() || printed.contains(SECRET));
    assert_eq!(results, []);
}

#[tokio::test]
async fn a_rejected_setting_is_not_repeated() {
    let cluster = closed_site().await;
    let url = format!("s3://key:a/{SECRET}@bucket/folder");
    for (name, text) in [
        ("registration", SECRET),
        ("api.cdn_url", SECRET),
        ("backup.to", &url),
        (BLOCKED, &url),
        (&format!("mail.password={SECRET}"), "a"),
    ] {
        let reason = config(&cluster.nodes[0], &["set", name, text]).expect_err(name);
        assert!(!reason.contains(SECRET), "{reason}");
    }
}

#[tokio::test]
async fn files_with_a_byte_order_mark_are_read() {
    let mut cluster = Cluster::start(1).await;
    cluster.stop(0).await;
    let folder = cluster.dir.path().to_owned();
    for (name, key) in KEYS {
        let file = folder.join(name);
        std::fs::write(&file, format!("\u{feff}{key}\r\n")).expect("written");
        cluster.nodes[0].environment.extend([
            (name.to_owned(), String::new()),
            (format!("{name}_FILE"), path(&file).to_owned()),
        ]);
    }
    let words = folder.join("words.txt");
    std::fs::write(&words, utf16("spam\r\n")).expect("written");
    cluster.configure(&format!("[api.words]\nfile = {:?}\n", path(&words)));
    let file = folder.join("yin.toml");
    let text = std::fs::read_to_string(&file).expect("read");
    std::fs::write(&file, utf16(&text)).expect("written");
    cluster.run(0);
    let node = &cluster.nodes[0];
    node.ready().await;
    wait::until("the bucket to accept the keys", TIMEOUT, || async {
        (node.query("status").ok()?["warnings"] == json!([])).then_some(())
    })
    .await;
}

#[tokio::test]
async fn empty_key_files_do_not_select_other_credentials() {
    let cluster = Cluster::start(1).await;
    let file = cluster.dir.path().join("key");
    std::fs::write(&file, "\n").expect("written");
    let endpoint = format!("http://{}", cluster.s3.address);
    let [(_, access_key), (_, secret_key)] = KEYS;
    let environment = [
        ("YIN_S3_ENDPOINT", endpoint.as_str()),
        ("YIN_S3_PATH_STYLE", "true"),
        ("YIN_S3_ACCESS_KEY", ""),
        ("YIN_S3_SECRET_KEY", ""),
        ("YIN_S3_ACCESS_KEY_FILE", path(&file)),
        ("YIN_S3_SECRET_KEY_FILE", path(&file)),
        ("AWS_ACCESS_KEY_ID", access_key),
        ("AWS_SECRET_ACCESS_KEY", secret_key),
    ];
    let (is_done, printed) = run(
        &["backup", "list", "--from", "s3://yin/backups"],
        &environment,
    );
    assert!(!is_done && printed.contains("names is empty"), "{printed}");
}

#[tokio::test]
async fn control_characters_are_escaped_in_tables() {
    let cluster = closed_site().await;
    let node = &cluster.nodes[0];
    let reason = "a\x1b[2J\u{9b}\nb";
    config(node, &["set", "site.name", "Clips", "--reason", reason]).expect("it is set");
    let history = node.yin(&["config", "history"]).await;
    assert!(history.contains(r"a\u{1b}[2J\u{9b}\nb"), "{history:?}");
    let json = node.yin(&["config", "history", "--output", "json"]).await;
    assert!(!json.contains('\u{9b}'), "{json:?}");
    let changes: Value = serde_json::from_str(&json).expect("JSON");
    assert_eq!(changes[0]["reason"], reason);
}
