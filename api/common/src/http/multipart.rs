//! A streaming multipart parser with bounded memory.
//!
//! It is our own, so that our limits apply to every byte of an untrusted upload.
use bytes::{Bytes, BytesMut};
use futures_util::{Stream, StreamExt};
use http::HeaderMap;
use http::header::CONTENT_TYPE;
use memchr::memmem;

use crate::http::form::FIELDS_MAX;
use crate::http::part::{PartHead, parameter};

/// Bytes before the first boundary; they mean nothing.
const PREAMBLE_BYTES_MAX: usize = 8 << 10;
/// All headers of one field.
const HEADER_BYTES_MAX: usize = 16 << 10;
/// RFC 2046 says 70; some clients are longer.
const BOUNDARY_BYTES_MAX: usize = 200;

/// Why a body cannot be read on.
#[derive(Debug, PartialEq, Eq)]
pub enum Error<E> {
    /// It is not valid multipart, for this reason.
    Broken(&'static str),
    /// The stream below failed.
    Stream(E),
}

pub struct Multipart<S> {
    stream: S,
    buffer: BytesMut,
    delimiter: memmem::Finder<'static>,
    state: ParserState,
    fields: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ParserState {
    /// Before the first boundary.
    Preamble,
    /// Right behind a boundary.
    Boundary,
    /// Within a field's bytes.
    Data,
    /// Behind the last boundary.
    Done,
}

/// The boundary, if the headers announce a multipart form. `OkHttp` calls one `multipart/mixed` by default.
///
/// # Errors
/// When they do, but name no valid boundary.
pub fn boundary(headers: &HeaderMap) -> Result<Option<String>, &'static str> {
    let Some(value) = headers
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
    else {
        return Ok(None);
    };
    let (kind, parameters) = value.split_once(';').unwrap_or((value, ""));
    let kind = kind.trim().to_ascii_lowercase();
    if !kind.starts_with("multipart/") {
        return Ok(None);
    }
    parameter(parameters, "boundary")
        .filter(|boundary| !boundary.is_empty() && boundary.len() <= BOUNDARY_BYTES_MAX)
        .map(Some)
        .ok_or("the multipart Content-Type has no boundary: let your HTTP library set this header")
}

impl<S, E> Multipart<S>
where
    S: Stream<Item = Result<Bytes, E>> + Unpin,
{
    pub fn new(stream: S, boundary: &str) -> Self {
        Self {
            stream,
            // The first boundary needs no line break before it. This one makes it like the others.
            buffer: BytesMut::from(&b"\r\n"[..]),
            delimiter: memmem::Finder::new(&format!("\r\n--{boundary}")).into_owned(),
            state: ParserState::Preamble,
            fields: 0,
        }
    }

    /// Goes to the next field and returns its head. The rest of the previous one is skipped.
    pub async fn next_field(&mut self) -> Result<Option<PartHead>, Error<E>> {
        self.skip_preamble().await?;
        while self.chunk().await?.is_some() {}
        if self.state == ParserState::Done || self.is_last().await? {
            return Ok(None);
        }
        self.fields += 1;
        if self.fields > FIELDS_MAX {
            return Err(Error::Broken("the multipart body has too many fields"));
        }
        let head = PartHead::parse(&self.headers().await?);
        if head.is_transformed {
            return Err(Error::Broken(
                "a field of the multipart body has a Content-Transfer-Encoding: send it unencoded",
            ));
        }
        self.state = ParserState::Data;
        Ok(Some(head))
    }

    /// Returns the next bytes of the current field; `None` at its end.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, Error<E>> {
        if self.state != ParserState::Data {
            return Ok(None);
        }
        let length = self.delimiter.needle().len();
        loop {
            if let Some(at) = self.delimiter.find(&self.buffer) {
                if at > 0 {
                    return Ok(Some(self.buffer.split_to(at).freeze()));
                }
                drop(self.buffer.split_to(length));
                self.state = ParserState::Boundary;
                return Ok(None);
            }
            // The end may be the start of a boundary.
            if self.buffer.len() >= length {
                let sure = self.buffer.len() + 1 - length;
                return Ok(Some(self.buffer.split_to(sure).freeze()));
            }
            self.fill().await?;
        }
    }

    async fn skip_preamble(&mut self) -> Result<(), Error<E>> {
        while self.state == ParserState::Preamble {
            if let Some(at) = self.delimiter.find(&self.buffer) {
                drop(self.buffer.split_to(at + self.delimiter.needle().len()));
                self.state = ParserState::Boundary;
            } else if self.buffer.len() > PREAMBLE_BYTES_MAX {
                return Err(Error::Broken(
                    "the multipart body does not begin with its boundary",
                ));
            } else {
                self.fill().await?;
            }
        }
        Ok(())
    }

    /// Returns whether that was the closing boundary.
    async fn is_last(&mut self) -> Result<bool, Error<E>> {
        while self.buffer.len() < 2 {
            self.fill().await?;
        }
        let is_last = self.buffer.starts_with(b"--");
        if is_last {
            self.state = ParserState::Done;
        }
        Ok(is_last)
    }

    /// The headers between a boundary and a field's bytes.
    async fn headers(&mut self) -> Result<Bytes, Error<E>> {
        loop {
            // The buffer can hold a whole body.
            let allowed = &self.buffer[..self.buffer.len().min(HEADER_BYTES_MAX)];
            if let Some(at) = memmem::find(allowed, b"\r\n\r\n") {
                let headers = self.buffer.split_to(at + 4).freeze();
                return Ok(headers.slice(..at));
            }
            if self.buffer.len() > HEADER_BYTES_MAX {
                return Err(Error::Broken(
                    "the headers of a multipart field are too large",
                ));
            }
            self.fill().await?;
        }
    }

    async fn fill(&mut self) -> Result<(), Error<E>> {
        match self.stream.next().await {
            Some(Ok(bytes)) => {
                self.buffer.extend_from_slice(&bytes);
                Ok(())
            }
            Some(Err(error)) => Err(Error::Stream(error)),
            None => Err(Error::Broken(
                "the multipart body ends before its last boundary",
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use futures_util::stream;

    use super::*;

    /// Reads a whole body that arrives in pieces of `size` bytes.
    async fn read(body: &[u8], size: usize) -> Result<Vec<(String, Vec<u8>)>, Error<Infallible>> {
        let pieces: Vec<_> = body
            .chunks(size)
            .map(|piece| Ok(Bytes::copy_from_slice(piece)))
            .collect();
        let mut multipart = Multipart::new(stream::iter(pieces), "XX");
        let mut fields = Vec::new();
        while let Some(head) = multipart.next_field().await? {
            let mut value = Vec::new();
            while let Some(chunk) = multipart.chunk().await? {
                value.extend_from_slice(&chunk);
            }
            fields.push((head.name, value));
        }
        Ok(fields)
    }

    fn part(head: &str, value: &[u8]) -> Vec<u8> {
        [b"--XX\r\n", head.as_bytes(), b"\r\n\r\n", value, b"\r\n"].concat()
    }

    #[tokio::test]
    async fn fields_are_intact_however_they_are_cut() {
        let tricky = b"\r\n--X\r\n--\r\n\r\r\n--XY--\0\xff";
        let body = [
            b"a preamble\r\n".to_vec(),
            part("Content-Disposition: form-data; name=\"token\"", b"t"),
            part(
                "content-disposition: form-data; filename=\"name=x.mp4\"; name=data\r\nContent-Type: video/mp4",
                tricky,
            ),
            part("Content-Disposition: form-data; name=\"a\\\"b%22c\"", b""),
            part("X: y", b"nameless"),
            b"--XX--\r\nan epilogue".to_vec(),
        ]
        .concat();
        let expected = vec![
            ("token".to_owned(), b"t".to_vec()),
            ("data".to_owned(), tricky.to_vec()),
            ("a\"b\"c".to_owned(), Vec::new()),
            (String::new(), b"nameless".to_vec()),
        ];
        for size in 1..=body.len() {
            assert_eq!(
                read(&body, size).await.as_ref(),
                Ok(&expected),
                "pieces of {size}"
            );
        }
    }

    #[tokio::test]
    async fn a_body_that_is_interrupted_anywhere_is_broken() {
        let body = [
            part("Content-Disposition: form-data; name=\"a\"", b"12345"),
            b"--XX--".to_vec(),
        ]
        .concat();
        assert!(read(&body, 7).await.is_ok());
        for end in 0..body.len() {
            assert!(
                matches!(read(&body[..end], 7).await, Err(Error::Broken(_))),
                "cut at {end}"
            );
        }
    }

    #[tokio::test]
    async fn nothing_is_buffered_without_bound() {
        let no_boundary = vec![b'x'; 1 << 20];
        assert!(
            matches!(read(&no_boundary, 4_096).await, Err(Error::Broken(reason)) if reason.contains("begin"))
        );
        let endless_head = [b"--XX\r\n".to_vec(), vec![b'x'; 1 << 20]].concat();
        assert!(
            matches!(read(&endless_head, 4_096).await, Err(Error::Broken(reason)) if reason.contains("headers"))
        );
        let long_head = part(&"x".repeat(HEADER_BYTES_MAX), b"");
        assert!(
            matches!(read(&long_head, 1 << 20).await, Err(Error::Broken(reason)) if reason.contains("headers"))
        );
        let many: Vec<u8> = (0..300).flat_map(|_| part("A: b", b"")).collect();
        assert!(
            matches!(read(&many, 4_096).await, Err(Error::Broken(reason)) if reason.contains("too many"))
        );
    }

    #[tokio::test]
    async fn a_field_that_nobody_reads_is_skipped() {
        let body = [
            part("A: b", &[b'x'; 100_000]),
            part("A: b", b"last"),
            b"--XX--".to_vec(),
        ]
        .concat();
        let pieces = body
            .chunks(1_000)
            .map(|piece| Ok::<_, Infallible>(Bytes::copy_from_slice(piece)));
        let mut multipart = Multipart::new(stream::iter(pieces), "XX");
        multipart.next_field().await.unwrap();
        multipart.next_field().await.unwrap();
        assert_eq!(multipart.chunk().await.unwrap().unwrap(), "last");
        assert_eq!(multipart.next_field().await, Ok(None));
        assert_eq!(multipart.next_field().await, Ok(None));
    }

    #[test]
    fn the_boundary_is_found_in_the_content_type() {
        let of = |value: &str| {
            let headers = [(CONTENT_TYPE, value.parse().unwrap())]
                .into_iter()
                .collect();
            boundary(&headers)
        };
        assert_eq!(
            of("multipart/form-data; boundary=abc"),
            Ok(Some("abc".to_owned()))
        );
        assert_eq!(
            of("Multipart/Form-Data; charset=utf-8; boundary=\"a b\""),
            Ok(Some("a b".to_owned()))
        );
        assert_eq!(
            of("multipart/mixed; boundary=abc"),
            Ok(Some("abc".to_owned()))
        );
        assert_eq!(of("application/json"), Ok(None));
        // Scripts often set this header by hand.
        let reason = of("multipart/form-data").unwrap_err();
        assert!(reason.contains("let your HTTP library set"), "{reason}");
        assert!(of("multipart/form-data; boundary=").is_err());
        assert_eq!(boundary(&HeaderMap::new()), Ok(None));
    }
}
