//! A placeholder for a misconfigured bucket: it rejects every request with the reason.

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};

use super::{Blobs, ByteRange, Download, Error, Writer};

/// A bucket that cannot be used, with the reason.
#[derive(Clone, Debug)]
pub struct UnusableBucket {
    why: String,
}

impl UnusableBucket {
    #[must_use]
    pub fn new(why: impl Into<String>) -> Self {
        Self { why: why.into() }
    }

    fn refuse<T>(&self) -> Result<T, Error> {
        Err(Error::Refused {
            why: self.why.clone(),
        })
    }
}

#[async_trait]
impl Blobs for UnusableBucket {
    async fn create(&self, _key: &str, _content_type: &str) -> Result<Box<dyn Writer>, Error> {
        self.refuse()
    }

    async fn put(&self, _key: &str, _content_type: &str, _body: Bytes) -> Result<(), Error> {
        self.refuse()
    }

    async fn read(&self, _key: &str, _wanted: ByteRange) -> Result<Download, Error> {
        self.refuse()
    }

    async fn size(&self, _key: &str) -> Result<u64, Error> {
        self.refuse()
    }

    async fn delete(&self, _key: &str) -> Result<(), Error> {
        self.refuse()
    }

    fn list(&self, _prefix: &str) -> BoxStream<'static, Result<(String, u64), Error>> {
        stream::iter([self.refuse()]).boxed()
    }
}
