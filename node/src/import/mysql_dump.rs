//! Reads the rows in a dump of `mysqldump` or `mariadb-dump`.
//!
//! Such a dump is made for `mysql`, but its form is simple: one statement a line, and no line break inside a
//! text. MariaDB writes each row on its own line:
//!
//! ```text
//! CREATE TABLE `user` (
//!   `id` bigint(20) NOT NULL,
//!   `username` varchar(191) DEFAULT NULL,
//!   PRIMARY KEY (`id`)
//! ) ENGINE=InnoDB;
//! INSERT INTO `user` VALUES
//! (77,'ann'),
//! (78,'o\'neill');
//! ```
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};

use anyhow::{Context, Result, bail, ensure};

/// The longest line. The tools write statements of 1 MiB, and at most 16 MiB.
const LINE_BYTES_MAX: u64 = 64 << 20;
const NOT_UTF8: &str =
    "a text is not UTF-8: create the dump with `--default-character-set=utf8mb4`";

/// One row, with the names of its columns.
pub(crate) struct DumpedRow<'a> {
    columns: &'a [String],
    /// `None`: NULL.
    values: Vec<Option<String>>,
}

impl DumpedRow<'_> {
    /// Returns the text in `column`, empty for NULL.
    pub(crate) fn text(&mut self, column: &str) -> Result<String> {
        let index = self.columns.iter().position(|name| name == column);
        let index = index.with_context(|| format!("there is no column `{column}`"))?;
        Ok(self.values[index].take().unwrap_or_default())
    }

    /// Returns the number in `column`; `None` if it is NULL, negative or no number.
    pub(crate) fn number(&mut self, column: &str) -> Result<Option<u64>> {
        Ok(self.text(column)?.parse().ok())
    }
}

/// Calls `each` with the table and every row of the tables `wanted`, in the order of the dump.
///
/// # Errors
/// When this is no such dump, or `each` fails.
pub(crate) fn read_rows(
    dump: impl Read,
    wanted: &[&str],
    mut each: impl FnMut(&str, DumpedRow<'_>) -> Result<()>,
) -> Result<()> {
    let mut dump = BufReader::new(dump);
    let mut tables: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut part = DumpPart::Other;
    let mut line = Vec::new();
    for number in 1_u64.. {
        line.clear();
        dump.by_ref()
            .take(LINE_BYTES_MAX)
            .read_until(b'\n', &mut line)?;
        if line.is_empty() {
            ensure!(number > 1, "the dump is empty");
            break;
        }
        let at_line = || format!("line {number}");
        if let DumpPart::Columns(table) = &part {
            match quoted(line.trim_ascii_start()) {
                Some((column, _)) => tables.entry(table.clone()).or_default().push(column),
                None if line.starts_with(b")") => part = DumpPart::Other,
                None => {}
            }
            continue;
        }
        let mut rows = line.as_slice();
        if let Some(rest) = line.strip_prefix(b"CREATE TABLE ") {
            if let Some((table, _)) = quoted(rest) {
                tables.insert(table.clone(), Vec::new());
                part = DumpPart::Columns(table);
            }
            continue;
        } else if let Some(rest) = inserted(&line) {
            let (table, rest) = quoted(rest).with_context(at_line)?;
            tables.entry(table.clone()).or_default();
            if !wanted.contains(&table.as_str()) {
                part = DumpPart::Other;
                continue;
            }
            let (columns, rest) = listed_columns(rest).with_context(at_line)?;
            let columns = if columns.is_empty() {
                tables.get(&table).cloned().unwrap_or_default()
            } else {
                columns
            };
            part = DumpPart::Rows { table, columns };
            rows = rest;
        }
        let DumpPart::Rows { table, columns } = &part else {
            continue;
        };
        let is_last =
            read_line(&mut rows, columns, |row| each(table, row)).with_context(at_line)?;
        if is_last {
            part = DumpPart::Other;
        }
    }
    ensure!(
        wanted.iter().any(|table| tables.contains_key(*table)),
        "it contains none of the tables {}: specify the uncompressed SQL output of `mysqldump`, in UTF-8",
        wanted.join(", ")
    );
    Ok(())
}

/// Returns what follows the verb of a statement that inserts rows. Flags of `mysqldump` choose the verb.
fn inserted(line: &[u8]) -> Option<&[u8]> {
    let verbs: [&[u8]; 3] = [b"INSERT INTO ", b"INSERT  IGNORE INTO ", b"REPLACE INTO "];
    verbs.iter().find_map(|verb| line.strip_prefix(*verb))
}

/// Which part of the dump the next line belongs to.
enum DumpPart {
    /// The columns of this table.
    Columns(String),
    Rows {
        table: String,
        columns: Vec<String>,
    },
    Other,
}

/// Reads the rows of one line. Returns whether the statement ends there.
fn read_line(
    rest: &mut &[u8],
    columns: &[String],
    mut each: impl FnMut(DumpedRow<'_>) -> Result<()>,
) -> Result<bool> {
    while let Some((first, after)) = rest.split_first() {
        *rest = after;
        match first {
            b';' => return Ok(true),
            b'(' => {
                let values = read_row(rest)?;
                ensure!(
                    values.len() == columns.len(),
                    "a row has {} values, but its table has {} columns: create the dump with --complete-insert",
                    values.len(),
                    columns.len()
                );
                each(DumpedRow { columns, values })?;
            }
            b',' | b' ' | b'\r' | b'\n' => {}
            other => bail!("unexpected `{}` at the start of a row", char::from(*other)),
        }
    }
    Ok(false)
}

/// Reads the values up to the closing bracket.
fn read_row(rest: &mut &[u8]) -> Result<Vec<Option<String>>> {
    let mut values = Vec::new();
    loop {
        let here = *rest;
        // Marks the texts of binary columns.
        let value = here.strip_prefix(b"_binary ").unwrap_or(here);
        if let Some(text) = value.strip_prefix(b"'") {
            *rest = text;
            values.push(Some(read_text(rest)?));
        } else {
            let end = value.iter().position(|byte| b",)".contains(byte));
            let (plain, after) = value.split_at(end.context("unterminated row")?);
            *rest = after;
            let plain = String::from_utf8_lossy(plain).into_owned();
            values.push((plain != "NULL").then_some(plain));
        }
        let (separator, after) = rest.split_first().context("unterminated row")?;
        *rest = after;
        match separator {
            b',' => {}
            b')' => return Ok(values),
            other => bail!("unexpected `{}` after a value", char::from(*other)),
        }
    }
}

/// Reads a text up to its closing quote.
fn read_text(rest: &mut &[u8]) -> Result<String> {
    let mut text = Vec::new();
    loop {
        let (byte, after) = rest.split_first().context("unterminated string")?;
        *rest = after;
        match byte {
            b'\'' => match rest.strip_prefix(b"'") {
                Some(after) => {
                    text.push(b'\'');
                    *rest = after;
                }
                None => return String::from_utf8(text).ok().context(NOT_UTF8),
            },
            b'\\' => {
                let (escaped, after) = rest.split_first().context("unterminated string")?;
                *rest = after;
                text.push(match escaped {
                    b'0' => 0,
                    b'b' => 8,
                    b'n' => b'\n',
                    b'r' => b'\r',
                    b't' => b'\t',
                    b'Z' => 26,
                    other => *other,
                });
            }
            other => text.push(*other),
        }
    }
}

/// Returns the name in backticks at the start of `text`, and what follows it.
fn quoted(text: &[u8]) -> Option<(String, &[u8])> {
    let text = text.strip_prefix(b"`")?;
    let end = text.iter().position(|byte| *byte == b'`')?;
    let name = String::from_utf8_lossy(&text[..end]).into_owned();
    Some((name, &text[end + 1..]))
}

/// Reads what is between a table's name and the rows. Returns the columns, if they are listed there, and the
/// rows.
fn listed_columns(text: &[u8]) -> Result<(Vec<String>, &[u8])> {
    let mut columns = Vec::new();
    let mut rest = text.trim_ascii_start();
    if let Some(mut list) = rest.strip_prefix(b"(") {
        while let Some((column, after)) = quoted(list.trim_ascii_start()) {
            columns.push(column);
            list = after.strip_prefix(b",").unwrap_or(after);
        }
        rest = list
            .strip_prefix(b")")
            .context("unterminated column list")?;
    }
    let rows = rest.trim_ascii_start().strip_prefix(b"VALUES");
    Ok((columns, rows.context("an INSERT without VALUES")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(dump: &str) -> Result<Vec<String>> {
        let mut found = Vec::new();
        read_rows(dump.as_bytes(), &["user"], |table, mut row| {
            let id = row.number("id")?;
            found.push(format!("{table} {id:?} {:?}", row.text("username")?));
            Ok(())
        })?;
        Ok(found)
    }

    const TABLE: &str = "/*!40101 SET NAMES utf8mb4 */;\nCREATE TABLE `user` (\n  `id` bigint(20) NOT NULL,\n  \
                         `username` varchar(191),\n  PRIMARY KEY (`id`)\n) ENGINE=InnoDB;\n";

    #[test]
    fn rows_of_both_tools_are_read() {
        let texts = r"(1,'o\'neill, (x);\n\\'),(2,'it''s'),(-3,NULL)";
        let expected = [
            r#"user Some(1) "o'neill, (x);\n\\""#,
            r#"user Some(2) "it's""#,
            r#"user None """#,
        ];
        let other = "INSERT INTO `video` VALUES\n(1,2,3);\n";
        let of_mysql = format!("{TABLE}{other}INSERT INTO `user` VALUES {texts};\n");
        assert_eq!(rows(&of_mysql).unwrap(), expected);
        let lines = texts.replace("),(", "),\n(");
        let of_mariadb = format!("{TABLE}INSERT INTO `user` VALUES\n{lines};\n{other}");
        assert_eq!(rows(&of_mariadb).unwrap(), expected);
        for verb in ["INSERT INTO", "INSERT  IGNORE INTO", "REPLACE INTO"] {
            let with_columns = format!("{verb} `user` (`username`, `id`) VALUES ('ann',7);\n");
            assert_eq!(rows(&with_columns).unwrap(), [r#"user Some(7) "ann""#]);
        }
        assert!(rows(TABLE).unwrap().is_empty());
    }

    #[test]
    fn a_text_in_another_encoding_is_rejected_with_its_line() {
        let dump = b"INSERT INTO `user` (`username`) VALUES\n('Jos\xe9');\n";
        let error = read_rows(&dump[..], &["user"], |_, _| Ok(())).unwrap_err();
        assert_eq!(format!("{error:#}"), format!("line 2: {NOT_UTF8}"));
    }

    #[test]
    fn unreadable_input_is_named() {
        for (dump, expected) in [
            ("", "empty"),
            ("\x1f\n\u{8}", "uncompressed"),
            (
                "INSERT INTO `video` VALUES (1);\n",
                "none of the tables user",
            ),
            (
                "INSERT INTO `user` VALUES (1,'ann');\n",
                "--complete-insert",
            ),
            ("INSERT INTO `user` (`id`) VALUES (1);\n", "username"),
            ("INSERT INTO `user` (`id`) VALUES (1\n", "line 1"),
        ] {
            let error = format!("{:#}", rows(dump).unwrap_err());
            assert!(error.contains(expected), "{dump}: {error}");
        }
    }
}
