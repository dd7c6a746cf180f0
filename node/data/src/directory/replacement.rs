//! Replaces the node in a data directory, and keeps the old one's files in `damaged-N`.
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

use super::{DataDirectory, STARTS, StoredIdentity, is_there};

/// Prefix of directories with corrupt data. A number follows.
const CORRUPT: &str = "damaged-";
/// In such a directory, this file means that its data is not corrupt, but an older copy that was rolled back.
const INTACT: &str = "rolled-back";
/// A complete new node. While this directory exists, its files are being moved into place.
const REPAIRED: &str = "repaired.tmp";
/// What each node has. The identity is last, because with it the directory belongs to the node.
const REQUIRED: [&str; 4] = ["log", "state", "seal.json", "identity.json"];
/// What else belongs to one node id.
const OPTIONAL: [&str; 4] = ["renewing.json", "founding.json", "former.json", STARTS];

/// Returns whether the data in `aside` was replaced by [`DataDirectory::stage_rollback`].
pub fn is_intact(aside: &Path) -> Result<bool> {
    is_there(&aside.join(INTACT))
}

impl DataDirectory {
    /// Gives this directory to a new identity, and returns where the old data was moved. After a crash,
    /// [`DataDirectory::finish_superseding`] completes it.
    pub fn supersede(&self, identity: &StoredIdentity) -> Result<PathBuf> {
        self.save_next_identity(identity)?;
        let kept = self.finish_superseding()?;
        kept.context("the new identity is gone: another process uses this directory")
    }

    /// Completes a change of identity after a crash. Returns where the old data was moved.
    pub fn finish_superseding(&self) -> Result<Option<PathBuf>> {
        if self.next_identity()?.is_none() {
            return Ok(None);
        }
        let aside = self.set_aside()?;
        self.promote_next_identity()?;
        Ok(Some(aside))
    }

    /// Moves log, state and identity to `damaged-N`, so that they can be examined later.
    pub(crate) fn set_aside(&self) -> Result<PathBuf> {
        self.move_aside(&REQUIRED)
    }

    /// Returns the directories with corrupt data that no operator has removed.
    pub fn kept_corruption(&self) -> Result<Vec<PathBuf>> {
        let mut kept = Vec::new();
        for entry in fs::read_dir(&self.path).context("reading the data directory")? {
            let name = entry?.file_name();
            let number = name.to_str().and_then(|name| name.strip_prefix(CORRUPT));
            if number.is_some_and(|number| number.parse::<u32>().is_ok()) {
                kept.push(self.path.join(name));
            }
        }
        Ok(kept)
    }

    /// Replaces the node by the one in `new`, a directory below this one. Returns where the old files are.
    pub fn replace_node(&self, new: &Path) -> Result<PathBuf> {
        fs::rename(new, self.path.join(REPAIRED))?;
        self.sync()?;
        self.finish_replacement()?
            .context("the repaired node is gone")
    }

    /// Like [`DataDirectory::replace_node`], for intact data that may still be open. The next [`DataDirectory::lock`]
    /// moves the files.
    pub fn stage_rollback(&self, new: &Path) -> Result<()> {
        fs::write(new.join(INTACT), "")?;
        fs::rename(new, self.path.join(REPAIRED))?;
        self.sync()
    }

    /// Completes [`DataDirectory::replace_node`], also after a crash at any step.
    pub(super) fn finish_replacement(&self) -> Result<Option<PathBuf>> {
        let new = self.path.join(REPAIRED);
        if !is_there(&new)? {
            return Ok(None);
        }
        let mut pending = Vec::new();
        for name in REQUIRED {
            pending.extend(is_there(&new.join(name))?.then_some(name));
        }
        let aside = self.move_aside(&pending)?;
        if is_intact(&new)? {
            fs::write(aside.join(INTACT), "")?;
        }
        for name in pending {
            fs::rename(new.join(name), self.path.join(name))
                .with_context(|| format!("moving the repaired {name} into place"))?;
        }
        self.sync()?;
        fs::remove_dir_all(new)?;
        self.sync()?;
        Ok(Some(aside))
    }

    fn move_aside(&self, names: &[&str]) -> Result<PathBuf> {
        let kept = self.kept_corruption()?;
        let mut candidates =
            (1..=kept.len() + 1).map(|number| self.path.join(format!("{CORRUPT}{number}")));
        let aside = candidates
            .find(|it| !kept.contains(it))
            .expect("there are more candidates than directories");
        fs::create_dir(&aside).context("creating a directory for the corrupt data")?;
        for name in names.iter().chain(&OPTIONAL) {
            let from = self.path.join(name);
            if is_there(&from)? {
                fs::rename(&from, aside.join(name))
                    .with_context(|| format!("moving {name} aside"))?;
            }
        }
        File::open(&aside)?.sync_all()?;
        self.sync()?;
        Ok(aside)
    }
}
