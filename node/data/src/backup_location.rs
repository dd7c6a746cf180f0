//! Parses a backup location, and rejects directories in which a node deletes files.
use std::fmt;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use serde::{Deserialize, Serialize};

const SCHEME: &str = "s3://";
/// The folders of a data directory whose contents a node deletes or moves.
pub(crate) const CLEARED: [&str; 11] = [
    "backup",
    "cache",
    "checkpoint.tmp",
    "drill",
    "log",
    "logs",
    "repair.tmp",
    "restore-test",
    "spool",
    "state",
    "videos",
];

/// A directory, or a folder in a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupLocation {
    Directory(PathBuf),
    /// The S3 server is part of each node's configuration. `folder` may be empty.
    Bucket {
        bucket: String,
        folder: String,
    },
}

impl BackupLocation {
    /// Parses an absolute path, or `s3://BUCKET/FOLDER`.
    pub fn parse(text: &str) -> Result<Self, String> {
        if Path::new(text).is_absolute() {
            return Ok(Self::Directory(Path::new(text).components().collect()));
        }
        let rest = text.strip_prefix(SCHEME);
        let (bucket, folder) =
            rest.map_or(("", ""), |rest| rest.split_once('/').unwrap_or((rest, "")));
        if bucket.is_empty() {
            return Err(
                "the location is neither an absolute path nor s3://BUCKET/FOLDER".to_owned(),
            );
        }
        if bucket.contains([':', '@']) || folder.contains('?') {
            return Err("a location has the form s3://BUCKET/FOLDER, without a server or credentials: those belong in the \
                 section [backup.s3] of each node's configuration file"
                .to_owned());
        }
        Ok(Self::Bucket {
            bucket: bucket.to_owned(),
            folder: folder.trim_matches('/').to_owned(),
        })
    }

    /// Parses a command-line argument, in which a path may be relative.
    pub fn from_argument(text: &str) -> Result<Self> {
        if text.contains("://") {
            return Self::parse(text).map_err(anyhow::Error::msg);
        }
        let path = std::path::absolute(text).with_context(|| format!("the path {text:?}"))?;
        Ok(Self::Directory(path.components().collect()))
    }

    /// Checks that no node deletes what is stored here. `video_bucket` is the bucket of the videos, if it is on
    /// the same server.
    pub fn check_is_permanent(&self, video_bucket: Option<&str>) -> Result<()> {
        match self {
            Self::Directory(path) => {
                for path in [path.clone(), resolve(path)] {
                    ensure!(
                        !is_cleared(&path),
                        "{self} is a data directory or one of its working directories, which a node clears: \
                         choose a directory outside it, preferably on another disk"
                    );
                }
            }
            Self::Bucket { bucket, folder } => {
                let is_swept = match folder.split('/').collect::<Vec<_>>()[..] {
                    ["v" | "c", ..] => true,
                    [cluster, "v" | "c" | "m", ..] => is_cluster_id(cluster),
                    _ => folder.starts_with("yin-check-"),
                };
                ensure!(
                    !is_swept || video_bucket != Some(bucket),
                    "{self} is a folder for videos, from which unused files are deleted: choose another folder"
                );
            }
        }
        Ok(())
    }
}

impl fmt::Display for BackupLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => path.display().fmt(f),
            Self::Bucket { bucket, folder } => write!(f, "{SCHEME}{bucket}/{folder}"),
        }
    }
}

/// Returns whether `name` has the form of a cluster id: 32 hexadecimal digits.
pub fn is_cluster_id(name: &str) -> bool {
    name.len() == 32 && name.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// Resolves `..` and symbolic links in a path whose end need not exist.
fn resolve(path: &Path) -> PathBuf {
    let mut resolved = PathBuf::new();
    for part in path.components() {
        if part == Component::ParentDir {
            resolved.pop();
            continue;
        }
        resolved.push(part);
        // A link may point to a folder that the node creates later.
        if let (Ok(target), Some(parent)) = (resolved.read_link(), resolved.parent()) {
            resolved = parent.join(target);
        }
        resolved = resolved.canonicalize().unwrap_or(resolved);
    }
    resolved
}

/// Returns whether `path` is the data directory of any node, or lies in a folder that the node clears.
fn is_cleared(path: &Path) -> bool {
    // A directory that this user cannot read is not a data directory of this user's nodes.
    let is_data = |folder: &Path| matches!(folder.join("identity.json").try_exists(), Ok(true));
    let is_working_folder = |folder: &Path| {
        let name = folder.file_name().unwrap_or_default().to_string_lossy();
        (CLEARED.contains(&&*name) || name.starts_with("damaged-"))
            && folder.parent().is_some_and(is_data)
    };
    is_data(path) || path.ancestors().any(is_working_folder)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locations_are_paths_or_buckets() {
        for (text, shown) in [
            ("/var/backups/", "/var/backups"),
            ("s3://yin", "s3://yin/"),
            ("s3://safe/a/b/", "s3://safe/a/b"),
        ] {
            assert_eq!(BackupLocation::parse(text).unwrap().to_string(), shown);
        }
        for wrong in [
            "backups",
            "s3://",
            "s3:///a",
            "https://a/b",
            "",
            "s3://key:secret@a/b",
        ] {
            let reason = BackupLocation::parse(wrong).unwrap_err();
            assert!(reason.contains("s3://BUCKET"), "{reason}");
        }
    }

    #[test]
    fn locations_that_a_node_clears_are_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        std::fs::create_dir(&data).unwrap();
        std::fs::write(data.join("identity.json"), "").unwrap();
        std::os::unix::fs::symlink(data.join("backup"), dir.path().join("link")).unwrap();
        let is_accepted = |text: &str| {
            let text = text.replace("DIR", dir.path().to_str().unwrap());
            let location = BackupLocation::parse(&text).unwrap();
            location.check_is_permanent(Some("yin")).is_ok()
        };
        let swept = format!("s3://yin/{}/v/a", "f".repeat(32));
        for cleared in [
            "DIR/data",
            "DIR/data/backup",
            "DIR/data/spool/a",
            "DIR/a/../data/drill",
            "DIR/link/a",
            "s3://yin/v",
            &swept,
        ] {
            assert!(!is_accepted(cleared), "{cleared}");
        }
        for kept in [
            "DIR/backup",
            "DIR/data/archive",
            "s3://yin/backups",
            "s3://other/v",
        ] {
            assert!(is_accepted(kept), "{kept}");
        }
    }
}
