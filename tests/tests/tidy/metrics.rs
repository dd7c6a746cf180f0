//! Checks the tables of metrics (`src/metric_table.rs` of each package): they have exactly the metrics
//! that product code records, with their labels, and texts for operators name no others.
use std::collections::BTreeSet;

use crate::assert_none;
use crate::source::{self, File, split_tests, words};

/// How the names of our metrics begin.
const PREFIXES: [&str; 2] = ["yin_", "process_"];
/// What Prometheus appends to the name of a histogram.
const HISTOGRAM_ENDINGS: [&str; 3] = ["_bucket", "_count", "_sum"];

/// The name of a metric in product code.
struct Mention {
    /// The package's folder.
    package: String,
    name: String,
    /// The macro that gets the name: `describe_counter` in a table, `counter` where it is recorded,
    /// and nothing for a constant or a list of names.
    macro_name: String,
    /// What the macro gets, from the name on.
    arguments: String,
    is_in_table: bool,
    /// A counter is looked up and raised in one step, so it may appear with its first event.
    is_raised: bool,
}

impl Mention {
    fn is_row(&self) -> bool {
        self.macro_name.starts_with("describe_")
    }

    /// The table lets this counter begin at zero.
    fn is_beginning(&self) -> bool {
        self.is_in_table && self.macro_name == "counter"
    }

    fn is_same_metric(&self, other: &Mention) -> bool {
        self.package == other.package && self.name == other.name
    }

    /// The labels in `"label" => value`.
    fn labels(&self) -> impl Iterator<Item = &str> {
        let pairs = self.arguments.match_indices("=>");
        pairs.filter_map(|(at, _)| {
            let before = self.arguments[..at].trim_end().strip_suffix('"')?;
            before.rsplit('"').next()
        })
    }
}

/// All metrics with their labels, for texts that use them.
pub(crate) struct KnownMetrics(Vec<Mention>);

impl KnownMetrics {
    /// Returns the label names of a metric, or of a part of a histogram. `None` if there is no such metric.
    pub(crate) fn labels_of(&self, name: &str) -> Option<BTreeSet<&str>> {
        let row = self.0.iter().find(|it| it.is_row() && is_named(it, name))?;
        let same = self.0.iter().filter(|it| it.is_same_metric(row));
        Some(same.flat_map(Mention::labels).collect())
    }

    /// Returns the labels of all metrics.
    pub(crate) fn labels(&self) -> BTreeSet<&str> {
        self.0.iter().flat_map(Mention::labels).collect()
    }
}

pub(crate) fn is_metric_name(word: &str) -> bool {
    PREFIXES.iter().any(|prefix| word.starts_with(prefix))
}

/// Returns whether `word` is the metric of this row, or a part of its histogram.
fn is_named(row: &Mention, word: &str) -> bool {
    let is_part = |ending: &str| word.strip_suffix(ending) == Some(row.name.as_str());
    row.name == word
        || row.macro_name == "describe_histogram" && HISTOGRAM_ENDINGS.into_iter().any(is_part)
}

fn mentions(path: &str, text: &str) -> Vec<Mention> {
    let package = path.split("/src/").next().unwrap_or_default();
    // Its metrics begin at zero for each route, and only `api` knows the routes.
    let package = if package == "api/common" {
        "api"
    } else {
        package
    };
    let (product_code, _) = split_tests(text);
    let lines = product_code.lines();
    let lines = lines.filter(|line| !line.trim_start().starts_with("//"));
    let code = lines.collect::<Vec<_>>().join("\n");
    let mention = |at: usize, name: &str| {
        let call = code[..at].trim_end().strip_suffix("!(");
        let macro_name = call.and_then(|call| words(call).last());
        let (arguments, after) = match macro_name {
            Some(_) => until_bracket(&code[at..]),
            None => ("", ""),
        };
        Mention {
            package: package.to_owned(),
            name: name.to_owned(),
            macro_name: macro_name.unwrap_or_default().to_owned(),
            arguments: arguments.to_owned(),
            is_in_table: path.ends_with("/metric_table.rs"),
            is_raised: macro_name == Some("counter")
                && after.trim_start().starts_with(".increment("),
        }
    };
    let mut found = Vec::new();
    for prefix in PREFIXES {
        for (at, _) in code.match_indices(&format!("\"{prefix}")) {
            let name = words(&code[at..]).next().unwrap_or_default();
            found.push(mention(at, name));
            // A constant is used elsewhere in the file.
            let constant = code[..at].strip_suffix(": &str = ");
            if let Some(constant) = constant.and_then(|before| words(before).last()) {
                let calls = code.match_indices("!(").map(|(call, _)| call + 2);
                let uses = calls.filter(|&at| words(&code[at..]).next() == Some(constant));
                found.extend(uses.map(|at| mention(at, name)));
            }
        }
    }
    found
}

/// Splits code behind the bracket that closes the current one, except brackets in strings.
fn until_bracket(code: &str) -> (&str, &str) {
    let mut depth = 0_usize;
    let mut is_string = false;
    let mut is_escaped = false;
    for (at, character) in code.char_indices() {
        match character {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => is_string = !is_string,
            _ if is_string => {}
            '(' => depth += 1,
            ')' if depth == 0 => return (&code[..at], &code[at + 1..]),
            ')' => depth -= 1,
            _ => {}
        }
    }
    (code, "")
}

/// A metric needs one row, in the table of the package that records it, with the right kind and all labels.
fn wrong_rows(mentions: &[Mention]) -> Vec<String> {
    let (rows, others): (Vec<&Mention>, Vec<&Mention>) =
        mentions.iter().partition(|mention| mention.is_row());
    let (beginnings, records): (Vec<&Mention>, Vec<&Mention>) =
        others.into_iter().partition(|it| it.is_beginning());
    let mut violations = Vec::new();
    for record in records.iter().chain(&beginnings) {
        let Mention {
            package,
            name,
            macro_name,
            ..
        } = record;
        // Code that only reads the text of `/metrics` may name metrics of other packages.
        let is_read = macro_name.is_empty() && rows.iter().any(|row| row.name == *name);
        if is_read {
            continue;
        }
        let Some(row) = rows.iter().find(|row| row.is_same_metric(record)) else {
            violations.push(format!("{package}: `{name}` is not in src/metric_table.rs"));
            continue;
        };
        if !macro_name.is_empty() && row.macro_name != format!("describe_{macro_name}") {
            violations.push(format!(
                "{package}: `{name}` is a {macro_name}, not as its row says"
            ));
        }
        let unexplained = record
            .labels()
            .filter(|label| !words(&row.arguments).any(|word| word == *label));
        violations.extend(
            unexplained
                .map(|label| format!("{package}: the row of `{name}` lacks its label {label}")),
        );
        if record.is_raised && !beginnings.iter().any(|it| it.is_same_metric(record)) {
            violations.push(format!(
                "{package}: let `{name}` begin at zero in src/metric_table.rs: Prometheus does not see the \
                 first events of a counter that appears with them"
            ));
        }
    }
    for (at, row) in rows.iter().enumerate() {
        let Mention { package, name, .. } = row;
        if rows[..at].iter().any(|other| other.name == *name) {
            violations.push(format!("{package}: `{name}` has a second row"));
        }
        if !records.iter().any(|record| record.is_same_metric(row)) {
            violations.push(format!(
                "{package}: `{name}` has a row, but is never recorded"
            ));
        }
    }
    violations
}

/// Finds metrics in a text that have no row. A name that ends with `_` stands for all that begin so.
fn unknown_metrics(path: &str, text: &str, mentions: &[Mention]) -> Vec<String> {
    let is_known = |word: &str| {
        mentions.iter().filter(|it| it.is_row()).any(|row| {
            let is_group = word.ends_with('_') && row.name.starts_with(word);
            is_named(row, word) || is_group
        })
    };
    words(text)
        .filter(|word| word.starts_with("yin_") && !is_known(word))
        .map(|word| format!("{path}: there is no metric `{word}`"))
        .collect()
}

/// Returns all metrics that the product mentions.
pub(crate) fn known(files: &[File]) -> KnownMetrics {
    let files = files.iter().filter(|file| file.is_product());
    let found: Vec<Mention> = files
        .flat_map(|file| mentions(&file.path, &file.text))
        .collect();
    assert!(found.len() > 50, "the metrics were not found");
    KnownMetrics(found)
}

mod rules_can_fail {
    use super::*;

    const TABLE: &str = "describe_counter!(\n    \"yin_a_total\", Unit::Count, \"A, by (reason)\");\n\
                         describe_histogram!(\"yin_b_seconds\", Unit::Seconds, \"B\");\n\
                         counter!(\"yin_a_total\", \"reason\" => why).absolute(0);\n";
    const CODE: &str = "// \"yin_old\"\nconst A: &str = \"yin_a_total\";\n\
                        fn a() { counter!(A, \"reason\" => b(1)).increment(1); }\n\
                        fn b() { metrics::histogram!(\n    \"yin_b_seconds\"); }\n\
                        #[cfg(test)]\nmod tests { fn c() { counter!(\"yin_c\"); } }\n";

    fn violations(files: &[(&str, &str)]) -> Vec<String> {
        let files = files.iter();
        let found: Vec<Mention> = files
            .flat_map(|(path, text)| mentions(path, text))
            .collect();
        wrong_rows(&found)
    }

    #[test]
    fn a_wrong_table() {
        let table = ("a/src/metric_table.rs", TABLE);
        let code = ("a/src/b/c.rs", CODE);
        assert_none("good table", &violations(&[table, code]));
        assert_eq!(violations(&[code]).len(), 3, "no rows");
        assert_eq!(violations(&[table]).len(), 2, "never recorded");
        let reader = ("d/src/f.rs", "const A: [&str; 1] = [\"yin_a_total\"];\n");
        assert_none("a reader", &violations(&[table, code, reader]));
        let elsewhere = [("d/src/metric_table.rs", TABLE), ("d/src/e.rs", CODE)];
        let twice = [table, code, elsewhere[0], elsewhere[1]];
        assert_eq!(violations(&twice).len(), 2, "two tables");
        let changed = |from: &str, to: &str| {
            let code = CODE.replace(from, to);
            violations(&[table, ("a/src/b/c.rs", code.as_str())]).len()
        };
        assert_eq!(changed("histogram!", "gauge!"), 1, "its kind");
        assert_eq!(changed("\"reason\"", "\"how\""), 1, "its label");
        let late = TABLE.replace(
            "counter!(\"yin_a_total\", \"reason\" => why).absolute(0);",
            "",
        );
        let late = violations(&[("a/src/metric_table.rs", late.as_str()), code]);
        assert_eq!(late.len(), 1, "its beginning: {late:?}");
    }

    #[test]
    fn a_metric_that_does_not_exist() {
        let rows = mentions("a/src/metric_table.rs", TABLE);
        let good = "`yin_a_total`, yin_b_seconds_bucket, `yin_b_…`, yin.toml, YIN_LOG";
        assert_none("good text", &unknown_metrics("a.md", good, &rows));
        let bad = "yin_a, yin_a_total_sum, `yin_c_…`";
        assert_eq!(unknown_metrics("a.md", bad, &rows).len(), 3);
    }

    #[test]
    fn the_labels_of_a_metric() {
        let known = KnownMetrics(mentions("a/src/metric_table.rs", TABLE));
        assert_eq!(known.labels_of("yin_a_total"), Some(["reason"].into()));
        assert_eq!(known.labels_of("yin_b_seconds_sum"), Some([].into()));
        assert_eq!(known.labels_of("yin_a_total_sum"), None);
        assert_eq!(known.labels(), ["reason"].into());
    }
}

#[test]
fn every_metric_has_one_row() {
    assert_none("metrics", &wrong_rows(&known(&source::files()).0));
}

#[test]
fn operators_read_only_of_metrics_that_exist() {
    let files = source::files();
    let found = known(&files).0;
    let violations: Vec<String> = files
        .iter()
        .filter(|file| file.has_extension("md") || file.path.starts_with("deploy/"))
        .flat_map(|file| unknown_metrics(&file.path, &file.text, &found))
        .collect();
    assert_none("documents", &violations);
}
