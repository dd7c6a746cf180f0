//! Computes the paths where s3s-fs stores things, and checks which keys it can store.
//!
//! Each bucket is a directory, with each object as a file (the key is its path). Beside the buckets
//! are:
//! - per object `.bucket-<b64>.object-<b64>.{metadata,internal}.json`,
//! - per upload `.upload-<id>.json`, its parts `.upload_id-<id>.part-<n>`, their checksums
//!   `.upload_part_info-<id>.part-<n>.json`, and its metadata,
//! - `.tmp.<n>.internal.part` while a file is written.
//!
//! These names of s3s-fs 0.17 are not documented. A test compares them with the real files.

use std::path::{Path, PathBuf};

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use s3s::{S3Result, s3_error};

/// Limit for one file name on every Linux file system.
const NAME_BYTES_MAX: usize = 255;
/// The length of an upload's id, a UUID.
const UPLOAD_ID_BYTES: usize = 36;

/// The files of one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ObjectPaths {
    root: PathBuf,
    pub(crate) bucket: PathBuf,
    pub(crate) object: PathBuf,
    /// Content type and user metadata; ETag and checksums.
    pub(crate) sidecars: [PathBuf; 2],
}

impl ObjectPaths {
    /// Rejects keys that would leave the bucket or do not fit the file system.
    pub(crate) fn of(root: &Path, bucket: &str, key: &str) -> S3Result<Self> {
        if !s3s::path::check_bucket_name(bucket) {
            return Err(s3_error!(InvalidBucketName));
        }
        let is_path =
            key.split('/').all(|part| !matches!(part, "" | "." | "..")) && !key.contains('\0');
        if !is_path {
            return Err(s3_error!(
                InvalidArgument,
                "a key must not contain an empty, '.' or '..' segment"
            ));
        }
        let base = format!(".bucket-{}.object-{}", encode(bucket), encode(key));
        let longest = base.len() + ".upload-".len() + UPLOAD_ID_BYTES + ".metadata.json".len();
        if longest > NAME_BYTES_MAX || key.split('/').any(|part| part.len() > NAME_BYTES_MAX) {
            return Err(s3_error!(
                KeyTooLongError,
                "this server supports keys of up to about 130 bytes"
            ));
        }
        Ok(Self {
            root: root.into(),
            bucket: root.join(bucket),
            object: root.join(bucket).join(key),
            sidecars: ["metadata", "internal"].map(|kind| root.join(format!("{base}.{kind}.json"))),
        })
    }

    /// Returns what a put must sync: its files, then the directories from the innermost one to the
    /// root.
    pub(crate) fn to_sync(&self) -> Vec<PathBuf> {
        let files = std::iter::once(&self.object).chain(&self.sidecars).cloned();
        files.chain(self.directories()).collect()
    }

    /// Returns the directories from the object's own one to the root.
    pub(crate) fn directories(&self) -> impl Iterator<Item = PathBuf> {
        let inside = self
            .object
            .ancestors()
            .skip(1)
            .take_while(|dir| dir.starts_with(&self.root));
        inside.map(Path::to_path_buf)
    }
}

/// Returns the main file of an upload in parts. All files of an upload have its id in their names.
pub(crate) fn upload_info(root: &Path, upload: &str) -> PathBuf {
    root.join(format!(".upload-{upload}.json"))
}

/// Returns bucket, key and id of an upload from the name of the file with its attributes.
pub(crate) fn upload_target(name: &str) -> Option<(String, String, String)> {
    let (object, id) = name.strip_prefix(".bucket-")?.split_once(".upload-")?;
    let (bucket, key) = object.split_once(".object-")?;
    let id = id.strip_suffix(".metadata.json")?;
    Some((decode(bucket)?, decode(key)?, id.into()))
}

/// A file in the root directory, beside the buckets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RootFile {
    /// The file belongs to an object.
    Sidecar {
        bucket: String,
        key: String,
    },
    /// The file belongs to an upload in parts.
    Upload {
        id: String,
    },
    Other,
}

impl RootFile {
    pub(crate) fn of(name: &str) -> Self {
        Self::upload(name)
            .or_else(|| Self::sidecar(name))
            .unwrap_or(Self::Other)
    }

    fn upload(name: &str) -> Option<Self> {
        let part = name.strip_prefix(".upload_id-");
        let id = match part.or_else(|| name.strip_prefix(".upload_part_info-")) {
            Some(rest) => rest.split_once(".part-")?.0,
            None => match name.strip_prefix(".upload-") {
                Some(rest) => rest.strip_suffix(".json")?,
                None => name
                    .strip_prefix(".bucket-")?
                    .split_once(".upload-")?
                    .1
                    .strip_suffix(".metadata.json")?,
            },
        };
        Some(Self::Upload { id: id.into() })
    }

    fn sidecar(name: &str) -> Option<Self> {
        let name = name.strip_prefix(".bucket-")?;
        let name = name
            .strip_suffix(".metadata.json")
            .or_else(|| name.strip_suffix(".internal.json"))?;
        let (bucket, key) = name.split_once(".object-")?;
        Some(Self::Sidecar {
            bucket: decode(bucket)?,
            key: decode(key)?,
        })
    }
}

fn encode(text: &str) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(text)
}

fn decode(text: &str) -> Option<String> {
    String::from_utf8(BASE64_URL_SAFE_NO_PAD.decode(text).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use super::{ObjectPaths, RootFile, upload_info, upload_target};

    fn name(path: &Path) -> &str {
        path.file_name().unwrap().to_str().unwrap()
    }

    #[test]
    fn keys_stay_in_their_bucket() {
        let root = Path::new("/root");
        for key in [
            "",
            "/",
            "a//b",
            "../other/x",
            "a/../../x",
            "./a",
            "a/",
            "/a",
            "a\0b",
        ] {
            assert!(ObjectPaths::of(root, "bucket", key).is_err(), "{key:?}");
        }
        for bucket in ["", "..", "a/b", "Bucket", ".bucket"] {
            assert!(ObjectPaths::of(root, bucket, "a").is_err(), "{bucket:?}");
        }
        let paths = ObjectPaths::of(root, "bucket", "v/1/a.mp4").unwrap();
        assert_eq!(paths.object, Path::new("/root/bucket/v/1/a.mp4"));
        let directories: Vec<_> = paths.directories().collect();
        assert_eq!(
            directories,
            [
                "/root/bucket/v/1",
                "/root/bucket/v",
                "/root/bucket",
                "/root"
            ]
            .map(PathBuf::from)
        );
    }

    #[test]
    fn long_keys_are_rejected_before_the_file_system_does() {
        assert!(ObjectPaths::of(Path::new("/"), "bucket", &"k".repeat(129)).is_ok());
        assert!(ObjectPaths::of(Path::new("/"), "bucket", &"k".repeat(140)).is_err());
    }

    #[test]
    fn names_are_read_back() {
        let root = Path::new("/root");
        let paths = ObjectPaths::of(root, "bucket", "v/ü.mp4").unwrap();
        for sidecar in &paths.sidecars {
            let expected = RootFile::Sidecar {
                bucket: "bucket".into(),
                key: "v/ü.mp4".into(),
            };
            assert_eq!(RootFile::of(name(sidecar)), expected);
        }
        let upload = RootFile::Upload { id: "77".into() };
        assert_eq!(RootFile::of(name(&upload_info(root, "77"))), upload);
        for part in [".upload_id-77.part-3", ".upload_part_info-77.part-3.json"] {
            assert_eq!(RootFile::of(part), upload);
        }
        assert_eq!(
            RootFile::of(".bucket-YQ.object-Yg.upload-77.metadata.json"),
            upload
        );
        let target = upload_target(".bucket-YQ.object-Yg.upload-77.metadata.json");
        assert_eq!(target, Some(("a".into(), "b".into(), "77".into())));
        for other in [
            "bucket",
            ".tmp.3.internal.part",
            ".bucket-?.object-Yg.metadata.json",
            ".upload-",
            "",
        ] {
            assert_eq!(RootFile::of(other), RootFile::Other, "{other}");
        }
    }
}
