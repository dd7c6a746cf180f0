//! A placeholder for a misconfigured bucket: it rejects every request with the reason.

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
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

impl Blobs for UnusableBucket {
    fn create<'a>(
        &'a self,
        _key: &'a str,
        _content_type: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn Writer>, Error>> {
        Box::pin(async move { self.reject() })
    }

    fn put<'a>(
        &'a self,
        _key: &'a str,
        _content_type: &'a str,
        _body: Bytes,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move { self.reject() })
    }

    fn read<'a>(
        &'a self,
        _key: &'a str,
        _wanted: ByteRange,
    ) -> BoxFuture<'a, Result<Download, Error>> {
        Box::pin(async move { self.reject() })
    }

    fn size<'a>(&'a self, _key: &'a str) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(async move { self.reject() })
    }

    fn delete<'a>(&'a self, _key: &'a str) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move { self.reject() })
    }

    fn list(&self, _prefix: &str) -> BoxStream<'static, Result<(String, u64), Error>> {
        stream::iter([self.reject()]).boxed()
    }
}
