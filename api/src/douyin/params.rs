//! Request parameters: from the query string first, then from a form body, regardless of the method.
use std::net::IpAddr;

use api_common::http::body::{
    Drain, REPEATED_CHARACTERS_MAX, compression, content_type, describe_body,
};
use api_common::http::error::{ApiError, Code};
use api_common::http::form::Field;
use api_common::http::multipart::Multipart;
use api_common::http::part::{PartHead, TextEncoding};
use api_common::http::{form, multipart};
use api_common::limits::fair_share::Share;
use axum::body::{Body, HttpBody};
use bytes::Bytes;
use futures_util::stream;
use http::HeaderMap;

use crate::douyin::number::{self, Moment};
use crate::service::text::Input;

#[derive(Debug, Default)]
pub(crate) struct Params {
    /// By priority: the first that is not empty wins.
    fields: Vec<Field>,
    /// Why the body's fields are not (all) here. The client learns it only if one is needed.
    broken: Option<&'static str>,
    /// What the body is, if no parameters are read from it. The client learns it if one is missing.
    unread: Option<String>,
    /// The encoding of texts that the body names, if it is not UTF-8.
    charset: Option<String>,
}

impl Params {
    pub(crate) fn of_query(query: Option<&str>) -> Result<Self, ApiError> {
        Ok(Self {
            fields: form::decode(query.unwrap_or_default().as_bytes())?,
            ..Self::default()
        })
    }

    /// Adds the fields of a form body. A body of any other kind is not read.
    pub(crate) async fn read_body(
        &mut self,
        headers: &HeaderMap,
        body: Body,
        drain: &Drain,
        bytes_max: usize,
        share: &mut Share<IpAddr>,
    ) -> Result<(), ApiError> {
        let boundary = multipart::boundary(headers);
        let is_form = is_urlencoded(headers) || boundary != Ok(None);
        if !is_form || compression(headers).is_some() {
            self.unread = (!body.is_end_stream()).then(|| describe_body(headers));
            drain.leave(headers, body);
            return Ok(());
        }
        let bytes = drain.read(headers, body, bytes_max, share).await?;
        match boundary {
            _ if bytes.is_empty() => {}
            Ok(None) => {
                let encoding = TextEncoding::of(content_type(headers));
                let fields = form::decode(&bytes)?.into_iter();
                let fields = fields.map(|(name, value)| (name, encoding.decode(value)));
                self.fields.extend(fields);
                self.note_charset(encoding.charset);
            }
            Ok(Some(boundary)) => self.add_multipart(bytes, &boundary).await,
            Err(reason) => self.broken = Some(reason),
        }
        Ok(())
    }

    async fn add_multipart(&mut self, bytes: Bytes, boundary: &str) {
        let whole = stream::iter([Ok::<_, std::convert::Infallible>(bytes)]);
        let mut multipart = Multipart::new(whole, boundary);
        let all = async {
            while let Some(head) = multipart.next_field().await? {
                let mut value = Vec::new();
                while let Some(chunk) = multipart.chunk().await? {
                    value.extend_from_slice(&chunk);
                }
                self.add(head, value.into());
            }
            Ok(())
        };
        match all.await {
            Ok(()) => {}
            Err(multipart::Error::Broken(reason)) => self.broken = Some(reason),
            Err(multipart::Error::Stream(never)) => match never {},
        }
    }

    /// Adds a part of a multipart form behind all others.
    pub(crate) fn add(&mut self, head: PartHead, value: Bytes) {
        let value = head.encoding.decode(value);
        self.fields.push((head.name.into_bytes(), value));
        self.note_charset(head.encoding.charset);
    }

    fn note_charset(&mut self, charset: Option<String>) {
        let is_utf8 = |charset: &String| {
            ["utf-8", "utf8"]
                .iter()
                .any(|name| charset.eq_ignore_ascii_case(name))
        };
        let charset = charset.filter(|charset| !is_utf8(charset));
        self.charset = self.charset.take().or(charset);
    }

    /// Returns the error for a parameter that is missing.
    fn missing(&self, name: &str) -> ApiError {
        self.unread_body(Code::ParameterMissing, name)
            .unwrap_or_else(|| ApiError::missing(name))
    }

    /// Returns an error for a missing parameter if the request has a body that was not parsed.
    pub(crate) fn unread_body(&self, code: Code, name: &str) -> Option<ApiError> {
        let body = self.unread.as_ref()?;
        let message = format!(
            "{body} is not supported: send {name} in the URL, or in an uncompressed form (multipart/form-data or \
             application/x-www-form-urlencoded)"
        );
        Some(ApiError::new(code, message))
    }

    /// A text; empty means absent.
    pub(crate) fn text(&self, name: &str) -> Result<Option<&str>, ApiError> {
        let found = self
            .fields
            .iter()
            .find(|(field, value)| field == name.as_bytes() && !value.is_empty());
        match (found, self.broken) {
            (Some((_, value)), _) => std::str::from_utf8(value)
                .map(Some)
                .map_err(|_| self.not_utf8(name)),
            (None, Some(reason)) => Err(ApiError::new(Code::BodyMalformed, reason)),
            (None, None) => Ok(None),
        }
    }

    pub(crate) fn required(&self, name: &str) -> Result<&str, ApiError> {
        self.text(name)?.ok_or_else(|| self.missing(name))
    }

    /// Like [`Params::required`], for a use case that validates the text.
    pub(crate) fn input(&self, field: &'static str) -> Result<Input<'_>, ApiError> {
        let value = self.required(field)?;
        Ok(Input { field, value })
    }

    fn not_utf8(&self, name: &str) -> ApiError {
        let reason = match &self.charset {
            Some(charset) => {
                let charset: String = charset.chars().take(REPEATED_CHARACTERS_MAX).collect();
                format!("the parameter {name} is sent as {charset}: send it as UTF-8")
            }
            None => format!("the parameter {name} is not UTF-8"),
        };
        ApiError::new(Code::ParameterNotUtf8, reason)
    }

    /// An id or a count.
    pub(crate) fn number(&self, name: &str) -> Result<Option<u64>, ApiError> {
        let Some(text) = self.text(name)? else {
            return Ok(None);
        };
        number::id_or_count(text).map(Some).ok_or_else(|| {
            ApiError::new(
                Code::NumberInvalid,
                format!("the parameter {name} is not an integer from 0 to 9007199254740991"),
            )
        })
    }

    pub(crate) fn id<T>(&self, name: &str, make: impl FnOnce(u64) -> T) -> Result<T, ApiError> {
        self.number(name)?
            .map(make)
            .ok_or_else(|| self.missing(name))
    }

    /// A bound in time; an invalid one is none.
    pub(crate) fn moment(&self, name: &str) -> Option<Moment> {
        Moment::parse(self.text(name).ok().flatten())
    }

    /// Returns whether `action_type` is 1 (and not 2).
    pub(crate) fn is_first_action(&self) -> Result<bool, ApiError> {
        match self.number("action_type")? {
            Some(1) => Ok(true),
            Some(2) => Ok(false),
            Some(_) => Err(ApiError::new(
                Code::ActionUnknown,
                "action_type must be 1 or 2",
            )),
            None => Err(self.missing("action_type")),
        }
    }
}

fn is_urlencoded(headers: &HeaderMap) -> bool {
    let kind = content_type(headers).split(';').next().unwrap_or_default();
    kind.trim()
        .eq_ignore_ascii_case("application/x-www-form-urlencoded")
}

#[cfg(test)]
mod tests {
    use api_common::limits::fair_share::Pool;
    use http::header::{CONTENT_ENCODING, CONTENT_TYPE};

    use super::*;

    fn share() -> Share<IpAddr> {
        Pool::new(1_000_000).share(None)
    }

    async fn params(
        query: &str,
        content_type: &str,
        body: &'static [u8],
    ) -> Result<Params, ApiError> {
        let mut params = Params::of_query(Some(query))?;
        let headers = [(CONTENT_TYPE, content_type.parse().unwrap())]
            .into_iter()
            .collect();
        params
            .read_body(
                &headers,
                Body::from(body),
                &Drain::default(),
                1_000,
                &mut share(),
            )
            .await?;
        Ok(params)
    }

    const FORM: &str = "application/x-www-form-urlencoded; charset=UTF-8";
    const MULTIPART: &str = "multipart/form-data; boundary=XX";

    #[tokio::test]
    async fn the_query_comes_before_the_body_and_the_first_before_the_second() {
        let params = params("a=1&a=2&c=", FORM, b"a=3&b=4&c=5").await.unwrap();
        assert_eq!(params.text("a"), Ok(Some("1")));
        assert_eq!(params.text("b"), Ok(Some("4")));
        assert_eq!(params.text("c"), Ok(Some("5")));
        assert_eq!(params.text("d"), Ok(None));
        assert_eq!(
            params.required("d").unwrap_err().code,
            Code::ParameterMissing
        );
    }

    #[tokio::test]
    async fn multipart_bodies_count_as_well() {
        let body = b"--XX\r\nContent-Disposition: form-data; name=\"a\"\r\n\r\n1\r\n--XX--";
        assert_eq!(
            params("", MULTIPART, body).await.unwrap().id("a", |id| id),
            Ok(1)
        );
    }

    #[tokio::test]
    async fn a_broken_body_matters_only_for_what_is_missed() {
        for (kind, body) in [
            (MULTIPART, &b"--XX\r\nCont"[..]),
            ("multipart/form-data", b"--XX"),
        ] {
            let params = params("a=1", kind, body).await.unwrap();
            assert_eq!(params.text("a"), Ok(Some("1")));
            assert_eq!(params.text("b").unwrap_err().code, Code::BodyMalformed);
        }
        assert_eq!(
            params("", MULTIPART, b"").await.unwrap().text("a"),
            Ok(None)
        );
        assert_eq!(
            params("", "application/json", b"{")
                .await
                .unwrap()
                .text("a"),
            Ok(None)
        );
    }

    #[tokio::test]
    async fn a_body_that_is_not_read_is_named_when_a_parameter_is_missing() {
        let json = params("a=1", "application/json", b"{}").await.unwrap();
        assert_eq!(json.required("a"), Ok("1"));
        let missing = json.required("b").unwrap_err();
        assert_eq!(missing.code, Code::ParameterMissing);
        assert!(missing.message.contains("application/json"), "{missing:?}");
        let nothing = params("", "application/json", b"").await.unwrap();
        assert_eq!(nothing.required("b"), Err(ApiError::missing("b")));

        let mut packed = Params::default();
        let headers = [
            (CONTENT_TYPE, FORM.parse().unwrap()),
            (CONTENT_ENCODING, "gzip".parse().unwrap()),
        ];
        let headers = headers.into_iter().collect();
        let drain = Drain::default();
        let mut share = share();
        let read = packed.read_body(&headers, Body::from("b=1"), &drain, 1_000, &mut share);
        read.await.unwrap();
        let missing = packed.required("b").unwrap_err();
        assert!(missing.message.contains("gzip"), "{missing:?}");
    }

    #[tokio::test]
    async fn texts_come_in_several_encodings() {
        let form = |charset| format!("application/x-www-form-urlencoded; charset={charset}");
        let latin = params("", &form("ISO-8859-1"), b"a=%E9").await;
        assert_eq!(latin.unwrap().text("a"), Ok(Some("é")));
        let quoted = b"--XX\r\nContent-Disposition: form-data; name=\"a\"\r\n\
            Content-Type: application/json\r\n\r\n\"hi\"\r\n--XX--";
        let quoted = params("", MULTIPART, quoted).await;
        assert_eq!(quoted.unwrap().text("a"), Ok(Some("hi")));
        let chinese = params("", &form("GBK"), b"a=%C4%E3").await.unwrap();
        let rejected = chinese.text("a").unwrap_err();
        assert_eq!(rejected.code, Code::ParameterNotUtf8);
        assert!(rejected.message.contains("GBK"), "{rejected:?}");
        let wrong = params("", &form("utf8"), b"a=%C4%E3").await.unwrap();
        let rejected = wrong.text("a").unwrap_err();
        assert!(rejected.message.contains("is not UTF-8"), "{rejected:?}");
    }

    #[tokio::test]
    async fn invalid_utf8_is_reported_when_it_is_requested() {
        let params = params("a=%ff&b=1", FORM, b"").await.unwrap();
        assert_eq!(params.text("b"), Ok(Some("1")));
        assert_eq!(params.text("a").unwrap_err().code, Code::ParameterNotUtf8);
    }

    #[tokio::test]
    async fn a_large_body_is_rejected_with_and_without_its_size() {
        let large = [b'x'; 2_000].as_slice();
        let error = params("", FORM, Box::leak(large.into())).await.unwrap_err();
        assert_eq!(error.code, Code::TooLarge);
        let mut headers: HeaderMap = [(CONTENT_TYPE, FORM.parse().unwrap())]
            .into_iter()
            .collect();
        headers.insert("content-length", "1001".parse().unwrap());
        let mut params = Params::default();
        let drain = Drain::default();
        let mut share = share();
        let read = params.read_body(&headers, Body::empty(), &drain, 1_000, &mut share);
        assert_eq!(read.await.unwrap_err().code, Code::TooLarge);
    }

    #[test]
    fn action_types_are_one_and_two() {
        let action = |query| Params::of_query(Some(query)).unwrap().is_first_action();
        assert_eq!(action("action_type=1"), Ok(true));
        assert_eq!(action("action_type=2.0"), Ok(false));
        assert_eq!(
            action("action_type=3").unwrap_err().code,
            Code::ActionUnknown
        );
        assert_eq!(
            action("action_type=x").unwrap_err().code,
            Code::NumberInvalid
        );
        assert_eq!(action("").unwrap_err().code, Code::ParameterMissing);
    }
}
