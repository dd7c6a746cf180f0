//! Restricts the node's data to its owner, because it contains messages, password hashes and keys.
use std::fs::Permissions;
use std::io::ErrorKind;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;

use rustix::fs::Mode;
use rustix::process::{getegid, geteuid, umask};

use crate::directory::is_there;

/// All rights of the group and of other users.
const OTHERS: u32 = 0o077;

/// From now on, new files and directories are only for the owner, whatever umask the shell set.
pub fn restrict_new_files() {
    umask(Mode::from_raw_mode(OTHERS));
}

/// Adds this process's user id to the `text` of an error that a lack of permission caused. The operator of a container
/// or a service often does not know that id. A text that has one, from a running node, is not changed.
#[must_use]
pub fn with_user_id(text: String) -> String {
    const NOTE: &str = "The process has the user id";
    let causes = ["Permission denied", "Operation not permitted"];
    if text.contains(NOTE) || !causes.iter().any(|it| text.contains(it)) {
        return text;
    }
    let user = geteuid().as_raw();
    let group = getegid().as_raw();
    let text = text.trim_end_matches('.');
    format!("{text}. {NOTE} {user} and the group id {group}")
}

/// Adds the remedy to an error from creating or locking the data directory `data`.
pub(crate) fn with_remedy(error: std::io::Error, data: &Path) -> anyhow::Error {
    if error.kind() != ErrorKind::PermissionDenied {
        return error.into();
    }
    let user = geteuid().as_raw();
    let group = getegid().as_raw();
    anyhow::anyhow!(
        "{error}. If this directory belongs to a site, run yin as its owner. Otherwise create it as root, and run \
         `chown -R {user}:{group} {}`; for a container, do that to the volume's directory on the host",
        data.display()
    )
}

/// Prevents root from writing to the data directory of another user's node, which could not read the new files.
///
/// # Errors
/// In that case. A missing or inaccessible directory is left to the caller.
pub(crate) fn reject_root(data: &Path) -> anyhow::Result<()> {
    let owner = std::fs::metadata(data.join("identity.json")).map_or(0, |it| it.uid());
    anyhow::ensure!(
        owner == 0 || !geteuid().is_root(),
        "{} belongs to the user with id {owner}, who could not read what this command writes: run it as that user, \
         with `sudo -u '#{owner}' yin …`",
        data.display()
    );
    Ok(())
}

/// Removes the rights of other users from a node's data directory. A copy may have
/// changed them. A directory without a node is not changed unless it is empty, because it may be the
/// wrong one. Files of other users are not changed either, such as the root of a container volume.
pub(crate) fn restrict_existing_files(data: &Path) {
    let is_empty = || std::fs::read_dir(data).is_ok_and(|mut entries| entries.next().is_none());
    // If this check fails, the start itself reports the error.
    if !is_there(&data.join("identity.json")).unwrap_or(false) && !is_empty() {
        return;
    }
    let mut failed = None;
    // The path may be a link to the data.
    match data.canonicalize() {
        Ok(data) => restrict(&data, &mut failed),
        Err(error) => failed = Some(error),
    }
    if let Some(error) = failed {
        tracing::warn!(
            %error,
            data = %data.display(),
            "other users of this machine may be able to read some of this node's data"
        );
    }
}

/// Removes the rights of other users below `path`, for everything that this user owns. Notes the first
/// failure and continues.
fn restrict(path: &Path, failed: &mut Option<std::io::Error>) {
    let mut note = |error: std::io::Error| {
        failed.get_or_insert(error);
    };
    let kind = match path.symlink_metadata() {
        Ok(kind) => kind,
        Err(error) => return note(error),
    };
    if kind.is_symlink() {
        return;
    }
    let mode = kind.permissions().mode();
    let is_own = kind.uid() == geteuid().as_raw();
    // Close the directory first, so that nothing in it can be reached.
    if is_own && mode & OTHERS != 0 {
        let closed = std::fs::set_permissions(path, Permissions::from_mode(mode & !OTHERS));
        closed.unwrap_or_else(&mut note);
    }
    match std::fs::read_dir(path) {
        Ok(entries) => {
            for entry in entries.flatten() {
                restrict(&entry.path(), failed);
            }
        }
        Err(error) if error.kind() == ErrorKind::NotADirectory || !is_own => {}
        Err(error) => note(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        path.metadata().unwrap().permissions().mode() & 0o777
    }

    fn open(path: &Path, mode: u32) {
        std::fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }

    #[test]
    fn only_a_lack_of_permission_names_the_user_and_only_once() {
        let explained = |errno: rustix::io::Errno| with_user_id(errno.to_string());
        let denied = explained(rustix::io::Errno::ACCESS);
        let user = format!("user id {} ", geteuid().as_raw());
        assert!(denied.contains(&user), "{denied}");
        assert_eq!(with_user_id(denied.clone()), denied);
        assert!(!explained(rustix::io::Errno::NOENT).contains("user id"));
    }

    #[test]
    fn root_is_rejected_only_in_another_users_directory() {
        let dir = tempfile::tempdir().unwrap();
        let identity = dir.path().join("identity.json");
        std::fs::write(&identity, "{}").unwrap();
        reject_root(dir.path()).unwrap();
        // Only root can give a file away.
        let is_root = std::os::unix::fs::chown(identity, Some(54_321), None).is_ok();
        assert_eq!(reject_root(dir.path()).is_err(), is_root);
    }

    #[test]
    fn a_nodes_directory_is_closed_and_no_other() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("log");
        std::fs::create_dir(&log).unwrap();
        std::fs::write(log.join("1"), "x").unwrap();
        for (path, mode) in [(dir.path(), 0o755), (&log, 0o775), (&log.join("1"), 0o644)] {
            open(path, mode);
        }
        restrict_existing_files(dir.path());
        assert_eq!(mode(dir.path()), 0o755, "no node lives here");
        std::fs::write(dir.path().join("identity.json"), "{}").unwrap();
        std::os::unix::fs::symlink("/etc/passwd", dir.path().join("link")).unwrap();
        // The operator may have moved the directory to another disk and left a link.
        let link = tempfile::tempdir().unwrap();
        let link = link.path().join("data");
        std::os::unix::fs::symlink(dir.path(), &link).unwrap();
        restrict_existing_files(&link);
        let modes = [dir.path(), &log, &log.join("1")].map(mode);
        assert_eq!(modes, [0o700, 0o700, 0o600]);
    }
}
