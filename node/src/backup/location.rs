//! Names the place where backups are kept.
use std::fmt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

const SCHEME: &str = "s3://";

/// A directory, or a folder in a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum BackupPlace {
    Directory(PathBuf),
    /// The bucket is on the S3 server that also holds the videos. `folder` may be empty.
    Bucket {
        bucket: String,
        folder: String,
    },
}

impl BackupPlace {
    /// Reads an absolute path, or `s3://BUCKET/FOLDER`.
    ///
    /// # Errors
    /// Says what is allowed.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        if Path::new(text).is_absolute() {
            return Ok(Self::Directory(text.into()));
        }
        let rest = text.strip_prefix(SCHEME);
        let (bucket, folder) =
            rest.map_or(("", ""), |rest| rest.split_once('/').unwrap_or((rest, "")));
        if bucket.is_empty() {
            return Err(format!(
                "{text:?} is neither an absolute path nor s3://BUCKET/FOLDER"
            ));
        }
        Ok(Self::Bucket {
            bucket: bucket.to_owned(),
            folder: folder.trim_matches('/').to_owned(),
        })
    }
}

impl fmt::Display for BackupPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => path.display().fmt(f),
            Self::Bucket { bucket, folder } => write!(f, "{SCHEME}{bucket}/{folder}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_paths_or_buckets() {
        for (text, shown) in [
            ("/var/backups", "/var/backups"),
            ("s3://yin", "s3://yin/"),
            ("s3://safe/a/b/", "s3://safe/a/b"),
        ] {
            assert_eq!(BackupPlace::parse(text).unwrap().to_string(), shown);
        }
        for wrong in ["backups", "s3://", "s3:///a", "https://a/b", ""] {
            let why = BackupPlace::parse(wrong).unwrap_err();
            assert!(why.contains("s3://BUCKET"), "{why}");
        }
    }
}
