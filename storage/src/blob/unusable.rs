//! A placeholder for a misconfigured bucket: it rejects every request with the reason.

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};

use super::{Blobs, ByteRange, Download, Error, Writer};

/// A bucket that cannot be used, with the reason.
#[derive(Clone, Debug)]
pub struct UnusableBucket {
    reason: String,
}

impl UnusableBucket {
    #[must_use]
    pub fn new(reason: impl Into<String>) -> Self {
        Self {
            reason: reason.into(),
        }
    }

    fn reject<T>(&self) -> Result<T, Error> {
        Err(Error::Rejected {
            reason: self.reason.clone(),
        })
    }
}

#[async_trait]
impl Blobs for UnusableBucket {
    async fn create(&self, _key: &str, _content_type: &str) -> Result<Box<dyn Writer>, Error> {
        self.reject()
    }

    async fn put(&self, _key: &str, _content_type: &str, _body: Bytes) -> Result<(), Error> {
        self.reject()
    }

    async fn read(&self, _key: &str, _wanted: ByteRange) -> Result<Download, Error> {
        self.reject()
    }

    async fn size(&self, _key: &str) -> Result<u64, Error> {
        self.reject()
    }

    async fn delete(&self, _key: &str) -> Result<(), Error> {
        self.reject()
    }

    fn list(&self, _prefix: &str) -> BoxStream<'static, Result<(String, u64), Error>> {
        stream::iter([self.reject()]).boxed()
    }
}
