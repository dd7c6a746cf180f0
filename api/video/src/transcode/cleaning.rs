//! Removes private metadata from the file of an imported video.
use std::path::Path;

use media::{Cleaned, Clip, InvalidVideo};
use tempfile::TempPath;

/// Describes the clean file. Also returns `new` if a copy with the same samples had to be written there.
pub(super) fn clean(old: &Path, new: TempPath) -> Result<(Clip, Option<TempPath>), InvalidVideo> {
    match media::clean_file(old, &new)? {
        Cleaned::Already => Ok((media::inspect(old)?, None)),
        Cleaned::Written => {
            media::compare_samples(old, &new)?;
            Ok((media::inspect(&new)?, Some(new)))
        }
    }
}
