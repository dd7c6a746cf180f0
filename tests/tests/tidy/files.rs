//! Checks what every file needs: a `//!` comment, a limited length, and no sleeps in tests.

use crate::assert_none;
use crate::source::{self, File, code, split_tests, words};

/// The maximum number of lines of shipped Rust in one file. Unit tests do not count.
const FILE_LINES_MAX: usize = 500;

fn too_long(path: &str, text: &str) -> Option<String> {
    let (product_code, _) = split_tests(text);
    let lines = product_code.lines().count();
    (lines > FILE_LINES_MAX).then(|| format!("{path}: {lines} lines, {FILE_LINES_MAX} is the most"))
}

fn missing_module_comment(path: &str, text: &str) -> Option<String> {
    (!text.starts_with("//!")).then(|| format!("{path}: does not open with `//!` why it exists"))
}

/// Finds calls that respond with "no" when the disk cannot tell, so that a file without read permission
/// looks like a missing one. `try_exists` and matching on `NotFound` keep the two apart.
fn guessed_absence(path: &str, text: &str) -> Vec<String> {
    let code = code(text);
    let (product_code, _) = split_tests(&code);
    let dense: String = product_code.split_whitespace().collect();
    // A file type has already been read.
    let dense = dense.replace(".file_type().is_dir()", "");
    [".exists()", ".is_dir()", ".ok().flatten()"]
        .into_iter()
        .filter(|guess| dense.contains(guess))
        .map(|guess| format!("{path}: `{guess}` takes \"cannot be read\" for \"is not there\""))
        .collect()
}

/// Finds tests that sleep a second or more to let something happen. Such a test is slow on a fast
/// machine and fails on a slow one. It should await the condition (`wait.rs`) or use paused time.
/// Shorter sleeps are allowed: they play a slow client or server.
fn sleeping_tests(file: &File) -> Vec<String> {
    let code = code(&file.text);
    let tests = if file.is_test() {
        code.as_str()
    } else {
        split_tests(&code).1
    };
    if file.path.ends_with("/wait.rs") || words(tests).any(|word| word == "start_paused") {
        return Vec::new();
    }
    let dense: String = tests.split_whitespace().collect();
    dense
        .split("sleep(")
        .skip(1)
        .filter_map(|after| {
            let call = after.strip_prefix("Duration::from_")?;
            let (unit, amount) = call.split_once('(')?;
            let amount: u64 = amount.split_once(')')?.0.replace('_', "").parse().ok()?;
            let is_long = unit == "secs" && amount > 0 || unit == "millis" && amount >= 1_000;
            is_long.then(|| format!("{}: a test sleeps {amount} {unit}", file.path))
        })
        .collect()
}

/// Files that implement a trait which another library declares with the macro.
const ASYNC_TRAIT_USERS: [&str; 4] = [
    "gossip/src/chitchat_transport.rs",
    "node/dev-s3/src/durable.rs",
    "storage/src/blob/credentials.rs",
    "storage/src/blob/transport.rs",
];

/// Finds the macro `async_trait`. It adds lifetime bounds to each method, so rustc cannot reuse its proof that a future
/// is `Send`, and examines all types behind `Replica` again (rust-lang/rust issue 87012).
fn async_trait_use(path: &str, text: &str) -> Option<String> {
    let is_used =
        text.contains("async_trait") && words(&code(text)).any(|word| word == "async_trait");
    (is_used && !ASYNC_TRAIT_USERS.contains(&path))
        .then(|| format!("{path}: `async_trait` is slow to compile: return a `BoxFuture` instead"))
}

/// Finds settings (fields that are read from the configuration file) that the example file does not
/// show. A commented line counts as shown.
fn settings_without_example(path: &str, source: &str, example: &str) -> Vec<String> {
    let code = code(source);
    let structs = code.split("#[derive(").skip(1).filter(|item| {
        let derived = item.split(')').next().unwrap_or_default();
        derived.contains("Deserialize")
    });
    let fields = structs.flat_map(|item| {
        let body = item.split("\n}").next().unwrap_or_default();
        // No file can set a field that serde skips.
        let lines = body.lines().zip(body.lines().skip(1));
        let lines = lines.filter(|(before, _)| before.trim() != "#[serde(skip)]");
        lines.filter_map(|(_, line)| {
            let field = line
                .trim()
                .strip_prefix("pub")?
                .trim_start_matches("(crate)");
            let (name, _) = field.trim_start().split_once(':')?;
            Some(name.to_owned())
        })
    });
    let is_shown = |name: &str| {
        let is_set = example
            .match_indices(&format!("{name} ="))
            .any(|(at, _)| !ends_in_word(&example[..at]));
        let is_table = |line: &str| line.starts_with('[') && line.ends_with(&format!("{name}]"));
        is_set || example.lines().any(is_table)
    };
    fields
        .filter(|name| !is_shown(name))
        .map(|name| format!("{path}: `{name}` is not in deploy/yin.toml"))
        .collect()
}

fn ends_in_word(text: &str) -> bool {
    text.ends_with(|character: char| character.is_alphanumeric() || character == '_')
}

fn violations_of<C: IntoIterator<Item = String>>(
    is_concerned: impl Fn(&File) -> bool,
    rule: impl Fn(&File) -> C,
) -> Vec<String> {
    source::files()
        .iter()
        .filter(|file| is_concerned(file))
        .flat_map(rule)
        .collect()
}

mod rules_can_fail {
    use super::*;

    #[test]
    fn a_long_file() {
        let line = "fn a() {}\n";
        assert_none(
            "short",
            &too_long("a.rs", &line.repeat(500))
                .into_iter()
                .collect::<Vec<_>>(),
        );
        assert!(too_long("a.rs", &line.repeat(501)).is_some());
        let tests = format!("{line}#[cfg(test)]\nmod tests {{\n{}}}\n", line.repeat(501));
        assert!(too_long("a.rs", &tests).is_none());
    }

    #[test]
    fn a_file_without_reason() {
        assert!(missing_module_comment("a.rs", "use b;\n").is_some());
        assert!(missing_module_comment("a.rs", "//! Why.\nuse b;\n").is_none());
    }

    #[test]
    fn a_guessed_absence() {
        let guesses = |text| guessed_absence("a.rs", text).len();
        assert_eq!(guesses("fn a() { if path\n.exists() {} }"), 1);
        assert_eq!(guesses("fn a() { open(path).ok()\n.flatten() }"), 1);
        assert_eq!(guesses("// .exists()\nfn a() { path.try_exists()? }"), 0);
        assert_eq!(
            guesses("#[cfg(test)]\nmod tests { fn a() { b.exists() } }"),
            0
        );
    }

    #[test]
    fn a_sleeping_test() {
        let sleeps = |path: &str, text: &str| {
            let path = path.to_owned();
            let text = text.to_owned();
            sleeping_tests(&File { path, text }).len()
        };
        let long = "tokio::time::sleep(Duration::from_millis(2_000)).await;";
        let unit = "#[cfg(test)]\nmod tests { fn a() { sleep(\n Duration::from_secs(1)); } }";
        assert_eq!(sleeps("api/src/a.rs", unit), 1);
        assert_eq!(sleeps("tests/tests/a.rs", &long.repeat(2)), 2);
        assert_eq!(sleeps("api/src/a.rs", long), 0, "it ships");
        assert_eq!(sleeps("tests/harness/src/wait.rs", long), 0);
        assert_eq!(
            sleeps("api/tests/a.rs", "sleep(Duration::from_millis(30)).await;"),
            0
        );
        let paused = format!("#[tokio::test(start_paused = true)] async fn a() {{ {long} }}");
        assert_eq!(sleeps("gossip/tests/a.rs", &paused), 0);
    }

    #[test]
    fn an_async_trait() {
        let text = "#[async_trait]\nimpl Job for A {}";
        assert!(async_trait_use("a.rs", text).is_some());
        assert!(async_trait_use(ASYNC_TRAIT_USERS[0], text).is_none());
        assert!(async_trait_use("a.rs", "impl Job for A {}").is_none());
    }

    #[test]
    fn a_setting_without_example() {
        let source = "#[derive(Clone, Deserialize)]\npub struct A {\n    pub shown: u8,\n    \
                      pub(crate) table: B,\n    pub hidden: u8,\n}\n\
                      #[derive(Clone)]\npub struct C {\n    pub inner: u8,\n}\n";
        let example = "# shown = 1\n[api.table]\nx = 1 # no hidden\n";
        let violations = settings_without_example("a.rs", source, example);
        assert_eq!(violations, ["a.rs: `hidden` is not in deploy/yin.toml"]);
    }
}

#[test]
fn files_respect_the_length_limit() {
    let violations = violations_of(
        |file| file.is_rust() && !file.is_test(),
        |file| too_long(&file.path, &file.text),
    );
    assert_none("length", &violations);
}

#[test]
fn every_file_has_a_module_comment() {
    let violations = violations_of(File::is_rust, |file| {
        missing_module_comment(&file.path, &file.text)
    });
    assert_none("reasons", &violations);
}

#[test]
fn unreadable_is_not_missing() {
    let holds_data = |file: &File| {
        let layers = [
            "node/src/",
            "node/backup/",
            "node/data/",
            "raft/",
            "storage/src/",
        ];
        file.is_rust() && !file.is_test() && layers.iter().any(|layer| file.path.starts_with(layer))
    };
    let violations = violations_of(holds_data, |file| guessed_absence(&file.path, &file.text));
    assert_none("guesses", &violations);
}

#[test]
fn no_test_sleeps() {
    let may_sleep = |file: &File| file.is_rust() && file.text.contains("sleep(");
    assert_none("sleeps", &violations_of(may_sleep, sleeping_tests));
}

#[test]
fn our_traits_return_boxed_futures() {
    let violations = violations_of(File::is_rust, |file| {
        async_trait_use(&file.path, &file.text)
    });
    assert_none("async_trait", &violations);
}

#[test]
fn every_setting_is_in_the_example() {
    let example = source::file("deploy/yin.toml");
    let violations: Vec<String> = [
        "node/src/config/settings.rs",
        "node/data/src/config.rs",
        "node/backup/src/config.rs",
        "api/common/src/options.rs",
        "api/src/server/certificate.rs",
    ]
    .into_iter()
    .flat_map(|path| settings_without_example(path, &source::file(path), &example))
    .collect();
    assert_none("settings", &violations);
}
