//! `yin config edit`: changes cluster settings in a text editor.
use std::collections::BTreeMap;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, bail};

use super::{ChangeNote, change, settings};
use crate::admin::settings::{EditRequest, SettingsResponse};
use crate::cli::client::AdminArgs;
use crate::config::cluster_settings;

/// Edits the settings in an editor. If the node rejects them, the file is kept.
pub(super) async fn edit(admin: &AdminArgs, note: &ChangeNote) -> Result<()> {
    let all = settings(&admin.data).await?;
    let text = to_text(&all);
    let file = write_text(&text)?;
    let changed = async {
        open_editor(&file)?;
        let edited = std::fs::read_to_string(&file).context("reading the edited settings")?;
        let edits = to_edits(&all, &edited)?;
        if edits.is_empty() {
            eprintln!("nothing was changed");
            return Ok(());
        }
        change(admin, note, edits).await
    };
    let changed = changed.await;
    if changed.is_err() {
        return changed.with_context(|| format!("your edits are saved in {}", file.display()));
    }
    std::fs::remove_file(&file).with_context(|| format!("deleting {}", file.display()))
}

fn write_text(text: &str) -> Result<PathBuf> {
    let number = u64::from_ne_bytes(yin_data::random::bytes());
    let path = std::env::temp_dir().join(format!("yin-config-{number:016x}.txt"));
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
    let mut text = "# Cluster settings, one `name = value` per line.\n\
         # A setting without a line has its default value.\n"
        .to_owned();
    for setting in &all.settings {
        let unit = match setting.unit.as_str() {
            "" => String::new(),
            unit => format!(" ({unit})"),
        };
        text.push_str(&format!(
            "\n# {}\n# Allowed{unit}: {}\n",
            setting.purpose, setting.range
        ));
        match &setting.cluster_value {
            Some(value) => text.push_str(&format!("{} = {value}\n", setting.name)),
            None => text.push_str(&format!("# {} = {}\n", setting.name, setting.default)),
        }
    }
    text
}

/// Returns what differs from `all` in an edited text.
fn to_edits(all: &SettingsResponse, text: &str) -> Result<Vec<EditRequest>> {
    let mut values = BTreeMap::new();
    for line in text.lines().map(str::trim) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let Some((name, value)) = line.split_once('=') else {
            bail!("{line:?} is not of the form `name = value`");
        };
        let name = name.trim();
        let value = value.trim();
        if all.settings.iter().all(|setting| setting.name != name) {
            bail!(cluster_settings::unknown(name));
        }
        if values.insert(name, value).is_some() {
            bail!("{name} appears twice");
        }
    }
    let edits = all.settings.iter().filter_map(|setting| {
        let new = values
            .get(setting.name.as_str())
            .copied()
            .unwrap_or_default();
        let old = setting.cluster_value.as_deref().unwrap_or_default();
        (new != old).then(|| EditRequest {
            name: setting.name.clone(),
            value: new.to_owned(),
            seen: Some(setting.revision),
        })
    });
    Ok(edits.collect())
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
                setting("c", Some("3"), 2),
            ],
        }
    }

    #[test]
    fn an_unchanged_text_changes_nothing() {
        let all = all();
        assert!(to_edits(&all, &to_text(&all)).unwrap().is_empty());
    }

    #[test]
    fn an_edited_text_reports_what_was_seen() {
        let edits = to_edits(&all(), "a = 2\n# c = 3\n b=5 \n").unwrap();
        let edits: Vec<_> = edits
            .iter()
            .map(|edit| (edit.name.as_str(), edit.value.as_str(), edit.seen))
            .collect();
        assert_eq!(
            edits,
            [("a", "2", Some(4)), ("b", "5", Some(0)), ("c", "", Some(2))]
        );
        for wrong in ["a", "a = 1\na = 2", "d = 1"] {
            assert!(to_edits(&all(), wrong).is_err(), "{wrong}");
        }
    }
}
