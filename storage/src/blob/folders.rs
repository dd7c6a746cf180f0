//! Lists the folders of a bucket, without the blobs in them.
use object_store::ObjectStore;

use super::Error;
use super::bucket::{LIST, S3Bucket};

impl S3Bucket {
    /// Returns the names of the folders at the top of the bucket, without a slash.
    ///
    /// # Errors
    /// [`Error`] when the bucket rejects the listing, or does not complete it within the response timeout.
    pub async fn top_folders(&self) -> Result<Vec<String>, Error> {
        let listing = self.store().list_with_delimiter(None);
        let listed = self.send(LIST, "", 0, listing).await?;
        Ok(Vec::from_iter(
            listed.common_prefixes.into_iter().map(String::from),
        ))
    }
}
