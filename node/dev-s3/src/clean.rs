//! Removes temporary files of an earlier run before the server starts listening.

use std::io;
use std::path::Path;
use std::time::Duration;

use crate::object_paths::{ObjectPaths, RootFile};

/// An upload in parts without a new part for this long is abandoned.
pub(crate) const UPLOAD_AGE_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// How many files were removed.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Cleaned {
    pub(crate) sidecars: u64,
    pub(crate) upload_files: u64,
}

/// Removes metadata without an object, and files of uploads of at least this age. This call blocks.
pub(crate) fn clean(root: &Path, upload_age_max: Duration) -> io::Result<Cleaned> {
    let mut cleaned = Cleaned::default();
    for entry in std::fs::read_dir(root)? {
        let entry = entry?;
        let Ok(name) = entry.file_name().into_string() else {
            continue;
        };
        match RootFile::of(&name) {
            RootFile::Sidecar { bucket, key } => {
                // No object can have this key, so another program wrote the file. It stays.
                let Ok(paths) = ObjectPaths::of(root, &bucket, &key) else {
                    continue;
                };
                if !paths.object.try_exists()? {
                    std::fs::remove_file(entry.path())?;
                    cleaned.sidecars += 1;
                }
            }
            RootFile::Upload { .. } => {
                // If the clock was set back, the file counts as new.
                let age = entry.metadata()?.modified()?.elapsed().unwrap_or_default();
                if age >= upload_age_max {
                    std::fs::remove_file(entry.path())?;
                    cleaned.upload_files += 1;
                }
            }
            RootFile::Other => {}
        }
    }
    Ok(cleaned)
}

/// Removes all files of one upload. This call blocks.
pub(crate) fn remove_upload(root: &Path, upload: &str) -> io::Result<()> {
    let ours = RootFile::Upload { id: upload.into() };
    for entry in std::fs::read_dir(root)? {
        let entry = entry?;
        if entry
            .file_name()
            .to_str()
            .is_some_and(|name| RootFile::of(name) == ours)
        {
            remove(&entry.path())?;
        }
    }
    Ok(())
}

/// Removes a file. A missing file is no error.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Cleaned, clean};
    use crate::object_paths::{ObjectPaths, upload_info};

    #[test]
    fn orphans_go_and_the_living_stay() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        let kept = ObjectPaths::of(root, "bucket", "kept").unwrap();
        let gone = ObjectPaths::of(root, "bucket", "gone").unwrap();
        std::fs::create_dir(&kept.bucket).unwrap();
        for path in kept
            .sidecars
            .iter()
            .chain(&gone.sidecars)
            .chain([&kept.object])
        {
            std::fs::write(path, b"x").unwrap();
        }
        let upload = [upload_info(root, "1"), root.join(".upload_id-1.part-1")];
        for path in &upload {
            std::fs::write(path, b"x").unwrap();
        }
        let young = clean(root, Duration::from_secs(3600)).unwrap();
        assert_eq!(
            young,
            Cleaned {
                sidecars: 2,
                upload_files: 0
            }
        );
        let old = clean(root, Duration::ZERO).unwrap();
        assert_eq!(
            old,
            Cleaned {
                sidecars: 0,
                upload_files: 2
            }
        );
        assert!(kept.to_sync().iter().all(|path| path.exists()));
        assert!(!gone.sidecars[0].exists() && !upload[0].exists());
    }
}
