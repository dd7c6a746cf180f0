//! `yin config edit`: changes cluster settings in a text editor, as TOML.
use std::collections::BTreeMap;
use std::io::{IsTerminal as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, bail};
use model::cluster::site;
use toml::{Table, Value};

use super::{ChangeNote, change, settings, stored_form};
use crate::admin::settings::{EditRequest, SettingInfo, SettingsResponse};
use crate::cli::client::AdminArgs;
use crate::cli::output;
use crate::config::{cluster_settings, source};

/// A text without both of these lines may have lost others by accident, so its missing settings keep their values.
const FIRST_LINE: &str = "# Cluster settings, as TOML. To cancel, save an empty file.";
const LAST_LINE: &str = "# End of the settings.";

/// What an edited text asks for.
#[derive(Debug, Default)]
struct Edits {
    requests: Vec<EditRequest>,
    /// The settings that an incomplete text lacks, and that have a value.
    kept: Vec<String>,
}

/// Edits the settings in an editor. After a mistake, a terminal can return to the editor, and the file is kept.
pub(super) async fn edit(admin: &AdminArgs, note: &ChangeNote) -> Result<()> {
    let all = settings(&admin.data).await?;
    let file = write_text(&to_text(&all))?;
    let saved = || format!("your edits are saved in {}", file.display());
    loop {
        open_editor(&file).with_context(saved)?;
        match apply(admin, note, &all, &file).await {
            Ok(()) => break,
            Err(error) if wants_to_correct(&error).with_context(saved)? => {}
            Err(error) => return Err(error.context(saved())),
        }
    }
    std::fs::remove_file(&file).with_context(|| format!("deleting {}", file.display()))
}

async fn apply(
    admin: &AdminArgs,
    note: &ChangeNote,
    all: &SettingsResponse,
    file: &Path,
) -> Result<()> {
    let text = api_common::text::read(file, source::FILE_BYTES_MAX);
    let Edits { requests, kept } = to_edits(all, &text.context("reading the edited settings")?)?;
    if !kept.is_empty() {
        eprintln!(
            "note: the file is empty or incomplete, so these settings keep their values: {}. To reset one, run \
             `yin config set NAME --default`",
            kept.join(", ")
        );
    }
    if requests.is_empty() {
        eprintln!("nothing was changed");
        return Ok(());
    }
    change(admin, note, requests).await
}

fn wants_to_correct(error: &anyhow::Error) -> Result<bool> {
    if !std::io::stdin().is_terminal() || !std::io::stderr().is_terminal() {
        return Ok(false);
    }
    eprint!("error: {}\nEdit again? [Y/n] ", output::error_text(error));
    let mut answer = String::new();
    let bytes = std::io::stdin().read_line(&mut answer)?;
    Ok(bytes > 0 && ["", "y", "yes"].contains(&answer.trim().to_lowercase().as_str()))
}

fn write_text(text: &str) -> Result<PathBuf> {
    let number = u64::from_ne_bytes(yin_data::random::bytes());
    let path = std::env::temp_dir().join(format!("yin-config-{number:016x}.toml"));
    let mut options = std::fs::OpenOptions::new();
    let file = options.write(true).create_new(true).mode(0o600).open(&path);
    let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
    written.with_context(|| format!("writing {}", path.display()))?;
    Ok(path)
}

fn open_editor(file: &Path) -> Result<()> {
    let named = |name: &str| std::env::var(name).ok().filter(|it| !it.trim().is_empty());
    let editor = named("VISUAL").or_else(|| named("EDITOR"));
    let editor = editor.unwrap_or_else(|| "vi".to_owned());
    // The variable may have flags, as in `code --wait`.
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(format!("{editor} \"$1\"")).arg("sh");
    let ended = shell.arg(file).status();
    let ended = ended.with_context(|| format!("starting the editor {editor}"))?;
    if !ended.success() {
        bail!("the editor {editor} failed ({ended}), so nothing was changed");
    }
    Ok(())
}

/// Formats each setting as a line `name = value`. Settings without a cluster value are commented out.
fn to_text(all: &SettingsResponse) -> String {
    let mut text = format!("{FIRST_LINE}\n# A setting without a line has its default value.\n");
    for setting in &all.settings {
        let unit = match setting.unit.as_str() {
            "" => String::new(),
            unit => format!(" ({unit})"),
        };
        text.push_str(&format!(
            "\n# {}\n# Allowed{unit}: {}\n",
            setting.purpose, setting.range
        ));
        if let Some(value) = &setting.starting_value {
            text.push_str(&format!("# Default on this site: {value}\n"));
        }
        let name = &setting.name;
        let value = to_toml(
            name,
            setting.cluster_value.as_ref().unwrap_or(&setting.default),
        );
        let line = format!("{name} = {value}");
        text.push_str(&match setting.cluster_value {
            Some(_) => format!("{line}\n"),
            None => format!("# {}\n", line.replace('\n', "\n# ")),
        });
    }
    format!("{text}\n{LAST_LINE}\n")
}

fn to_toml(name: &str, stored: &str) -> Value {
    match (stored.parse::<i64>(), stored.parse()) {
        (Ok(number), _) if number.to_string() == stored => Value::Integer(number),
        (_, Ok(is_on)) => Value::Boolean(is_on),
        _ if site::has_lines(name) => Value::String(site::unescape(stored)),
        _ => Value::String(stored.to_owned()),
    }
}

/// Returns what differs from `all` in an edited text.
fn to_edits(all: &SettingsResponse, text: &str) -> Result<Edits> {
    let table: Table = text.parse().map_err(|it| source::locate(&it, text))?;
    let mut values = BTreeMap::new();
    flatten("", table, &mut values)?;
    let has_line = |line| text.lines().any(|it| it.trim() == line);
    let is_complete = !values.is_empty() && has_line(FIRST_LINE) && has_line(LAST_LINE);
    let mut edits = Edits::default();
    for setting in &all.settings {
        let value = match (values.remove(&setting.name), &setting.cluster_value) {
            (Some(value), _) => to_stored(setting, &value)?,
            (None, Some(_)) if !is_complete => {
                edits.kept.push(setting.name.clone());
                continue;
            }
            (None, _) => String::new(),
        };
        if value != setting.cluster_value.as_deref().unwrap_or_default() {
            edits.requests.push(EditRequest {
                name: setting.name.clone(),
                value,
                seen: Some(setting.revision),
                is_rollback: false,
            });
        }
    }
    match values.keys().next() {
        Some(name) => bail!(cluster_settings::unknown(name)),
        None => Ok(edits),
    }
}

/// Adds the values of a table under their dotted names.
fn flatten(prefix: &str, table: Table, values: &mut BTreeMap<String, Value>) -> Result<()> {
    for (key, value) in table {
        let name = format!("{prefix}{key}");
        if let Value::Table(inner) = value {
            flatten(&format!("{name}."), inner, values)?;
        } else if values.insert(name.clone(), value).is_some() {
            bail!("{name} appears twice");
        }
    }
    Ok(())
}

/// An untouched value stays as it is stored, even if it would be rejected today.
fn to_stored(setting: &SettingInfo, value: &Value) -> Result<String> {
    let name = &setting.name;
    let old = setting.cluster_value.as_ref();
    if let Some(old) = old.filter(|it| to_toml(name, it) == *value) {
        return Ok(old.clone());
    }
    let text = |value: &Value| match value {
        Value::String(text) => Ok(text.clone()),
        Value::Integer(_) | Value::Boolean(_) => Ok(value.to_string()),
        _ => bail!(
            "{name} must be {}: put a text in double quotes",
            setting.range
        ),
    };
    let text = match value {
        Value::Array(items) => items
            .iter()
            .map(text)
            .collect::<Result<Vec<_>>>()?
            .join("\n"),
        _ => text(value)?,
    };
    stored_form(name, &text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::settings::{SettingInfo, SettingOrigin};

    fn setting(name: &str, value: Option<&str>, revision: u64) -> SettingInfo {
        SettingInfo {
            name: name.to_owned(),
            value: value.unwrap_or("7").to_owned(),
            origin: SettingOrigin::Cluster,
            cluster_value: value.map(str::to_owned),
            default: "7".to_owned(),
            starting_value: None,
            range: "1 to 9".to_owned(),
            unit: String::new(),
            purpose: "A test.".to_owned(),
            revision,
            canaries: BTreeMap::new(),
            problem: None,
        }
    }

    fn all() -> SettingsResponse {
        SettingsResponse {
            revision: 4,
            settings: vec![
                setting("a", Some("1"), 4),
                setting("b", None, 0),
                setting("backup.to", Some("/it's \"#1\""), 2),
                setting("names.reserved", Some("admin*"), 1),
                setting("site.rules", Some(r"Be kind.\nC:\\new"), 3),
            ],
        }
    }

    fn edits(text: &str) -> Vec<String> {
        let edits = to_edits(&all(), text).unwrap().requests.into_iter();
        edits
            .map(|it| format!("{}={} {}", it.name, it.value, it.seen.unwrap()))
            .collect()
    }

    #[test]
    fn an_unchanged_emptied_or_truncated_text_changes_nothing() {
        let text = to_text(&all());
        let (start, end) = text.split_once("# b = 7").unwrap();
        let comments = format!("{FIRST_LINE}\n{LAST_LINE}");
        for text in [
            &text,
            &text.replace('\n', "\r\n"),
            "",
            " \n",
            &comments,
            start,
            end,
        ] {
            assert_eq!(edits(text), [""; 0], "{text}");
        }
    }

    #[test]
    fn an_edited_text_reports_what_was_seen() {
        let text = to_text(&all()).replace("a = 1", "b = 5_0");
        assert_eq!(edits(&text), ["a= 4", "b=50 0"]);
        assert_eq!(
            edits("[backup]\nto = '/nas' # the NAS"),
            ["backup.to=/nas 2"]
        );
        assert_eq!(
            edits("names.reserved = ['a', 'b']"),
            ["names.reserved=a, b 1"]
        );
        for wrong in [
            "a",
            "a = 1\na = 2",
            "d = 1",
            "a = 1.5",
            "backup.to = /nas # the NAS",
        ] {
            assert!(to_edits(&all(), wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn all_settings_fit_into_one_document() {
        let settings = cluster_settings::specs().map(|it| setting(it.name, Some("1"), 1));
        let all = SettingsResponse {
            revision: 1,
            settings: settings.collect(),
        };
        assert!(to_edits(&all, &to_text(&all)).unwrap().requests.is_empty());
    }
}
