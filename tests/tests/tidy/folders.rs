//! The layers inside a crate: a top-level module may import only from its own line and the lines below it.
use crate::assert_none;
use crate::source::{self, File};

/// Lines of top-level modules, from the highest to the lowest.
type Lines = &'static [&'static [&'static str]];

/// Every top-level module of these crates must be listed. `lib.rs` and `main.rs` may import anything.
const CRATES: &[(&str, Lines)] = &[
    (
        "api/src/",
        &[
            &["server", "background", "metric_table"],
            &["pages"],
            &["douyin", "v1"],
            &["service", "federation"],
            &["notify", "edge"],
        ],
    ),
    (
        "api/video/src/",
        &[
            &["transcode", "metric_table"],
            &["upload", "delivery"],
            &["captions"],
        ],
    ),
    (
        "api/common/src/",
        &[
            &["signing"],
            &["http", "limits", "traces"],
            &["options", "runtime", "words", "calendar"],
            &["list", "text"],
            &["redact"],
        ],
    ),
    (
        "node/src/",
        &[
            &["cli"],
            &["serve"],
            &["admin", "acme", "rpc"],
            &["membership", "import", "settings"],
            &["telemetry"],
            &["config", "version"],
        ],
    ),
];

/// Returns the first segment of each path that begins with `root`, including those in `root{a::b, c}`.
fn imported<'a>(code: &'a str, root: &str) -> Vec<&'a str> {
    let segment = |path: &'a str| {
        let mut words = path
            .trim_start()
            .split(|it: char| !it.is_alphanumeric() && it != '_');
        words.next().filter(|word| !word.is_empty())
    };
    let mut found = Vec::new();
    for path in code.split(root).skip(1) {
        found.extend(segment(path));
        let mut depth = 0;
        for (at, character) in path.char_indices() {
            depth += i32::from(character == '{') - i32::from(character == '}');
            if depth <= 0 {
                break;
            }
            if depth == 1 && matches!(character, '{' | ',') {
                found.extend(segment(&path[at + 1..]));
            }
        }
    }
    found
}

fn upward_imports(folder: &str, lines: Lines, file: &File) -> Vec<String> {
    let Some(path) = file.path.strip_prefix(folder).filter(|_| file.is_product()) else {
        return Vec::new();
    };
    let module = path.split(['/', '.']).next().unwrap_or_default();
    if ["lib", "main"].contains(&module) {
        return Vec::new();
    }
    let line_of = |module: &str| lines.iter().position(|line| line.contains(&module));
    let Some(own) = line_of(module) else {
        return vec![format!(
            "{}: add `{module}` to CRATES in folders.rs",
            file.path
        )];
    };
    let code = file
        .text
        .lines()
        .take_while(|line| !line.ends_with("mod tests {"));
    let code: String = code
        .filter(|line| !line.trim_start().starts_with("//"))
        .collect();
    let mut modules = imported(&code, "crate::");
    // Enough `super`s lead to the crate's root, too.
    modules.extend(imported(&code, &"super::".repeat(path.split('/').count())));
    // What is not listed is an item of the crate's root, which is above all modules.
    modules.retain(|module| line_of(module).is_none_or(|line| line < own));
    let violation = |above: &&str| format!("{}: `{module}` must not import `{above}`", file.path);
    modules.iter().map(violation).collect()
}

#[test]
fn no_folder_imports_from_above() {
    let files = source::files();
    let mut violations = Vec::new();
    for (folder, lines) in CRATES {
        violations.extend(
            files
                .iter()
                .flat_map(|file| upward_imports(folder, lines, file)),
        );
    }
    assert_none("layers inside a crate", &violations);
}

#[test]
fn upward_imports_are_found() {
    let count = |path: &str, text: &str| {
        let file = File {
            path: format!("api/src/{path}"),
            text: text.to_owned(),
        };
        upward_imports("api/src/", &[&["top"], &["left", "right"], &["low"]], &file).len()
    };
    assert_eq!(
        count(
            "left/a.rs",
            "use crate::{right::{A, top}, low};\n/// [`crate::top`]"
        ),
        0
    );
    assert_eq!(count("left/a.rs", "use crate::top::A;"), 1);
    assert_eq!(
        count("low.rs", "use crate::{\n  left::{A, B},\n  top,\n};"),
        2
    );
    assert_eq!(
        count("low/a.rs", "fn a() { super::super::top::b(); super::c() }"),
        1
    );
    assert_eq!(count("low.rs", "use crate::Reexported;"), 1);
    assert_eq!(count("unlisted.rs", ""), 1);
}
