//! Pagination: `limit`, opaque cursors, and the types of pages.
//!
//! A cursor contains the sort key of the last item, and the log index at which its page was read. The next page is
//! read at that index or later, so a lagging node cannot skip items. A checksum binds the cursor to its list. It
//! detects mistakes but not forgery, which is harmless: a cursor grants no access.
use api_common::http::error::{ApiError, Code};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use sha2::{Digest, Sha256};
use utoipa::IntoParams;
use utoipa::openapi::path::{Parameter, ParameterIn};
use utoipa::openapi::{KnownFormat, ObjectBuilder, SchemaFormat, Type};

use crate::service::call::session::Reader;
use crate::v1::call::V1Call;
use crate::v1::openapi::parameter;

const LIMIT_DEFAULT: usize = 20;
const LIMIT_MAX: usize = 100;
const CHECKSUM_BYTES: usize = 5;

/// Defines the page type for an item type. A generic type would make generators duplicate the item's schema.
macro_rules! page {
    ($page:ident of $item:ident) => {
        /// One page of a list.
        #[derive(serde::Serialize, utoipa::ToSchema)]
        pub(super) struct $page {
            /// May be short or empty before the end of the list.
            pub(super) items: Vec<$item>,
            /// The `cursor` of the next page. Absent at the end of the list.
            #[serde(skip_serializing_if = "Option::is_none")]
            #[schema(nullable = false)]
            pub(super) next_cursor: Option<String>,
        }
    };
}
pub(super) use page;

/// The page that a request requests.
pub(super) struct Paging<'a> {
    call: &'a V1Call,
    pub(super) limit: usize,
    /// The sort key of the previous page's last item.
    pub(super) after: Option<u64>,
    /// What the list has added to the cursor.
    pub(super) payload: Vec<u8>,
    /// The log index of the previous page.
    index: u64,
}

impl<'a> Paging<'a> {
    pub(super) fn of(call: &'a V1Call) -> Result<Self, ApiError> {
        let limit = call.query("limit")?.map_or(Ok(LIMIT_DEFAULT), str::parse);
        let Ok(limit @ 1..=LIMIT_MAX) = limit else {
            let message = format!("limit must be an integer from 1 to {LIMIT_MAX}");
            return Err(ApiError::invalid(Code::NumberInvalid, "limit", message));
        };
        let mut paging = Self {
            call,
            limit,
            after: None,
            payload: Vec::new(),
            index: 0,
        };
        if let Some(cursor) = call.query("cursor")? {
            let (after, index, payload) = paging.decode(cursor).ok_or_else(invalid_cursor)?;
            paging.after = Some(after);
            paging.index = index;
            paging.payload = payload;
        }
        Ok(paging)
    }

    /// Like [`V1Call::read`], with a view that is at least as recent as the previous page.
    pub(super) async fn read(&self) -> Result<Reader, ApiError> {
        self.catch_up(self.call.read().await?).await
    }

    /// Returns `reader`, or a newer one if it is older than the previous page.
    pub(super) async fn catch_up(&self, reader: Reader) -> Result<Reader, ApiError> {
        match self.call.catch_up(reader, self.index).await {
            Err(error) if error.code == Code::PositionFuture => Err(invalid_cursor()),
            reader => reader,
        }
    }

    /// Returns the sort key after which the page begins, and its limit.
    pub(super) fn range(&self) -> (Option<u64>, usize) {
        (self.after, self.limit)
    }

    /// Returns how many items to fetch. The extra one shows whether there is a next page.
    pub(super) fn fetch(&self) -> usize {
        self.limit + 1
    }

    /// Removes the extra item. If there was one, returns the last remaining item, whose key begins the next page.
    pub(super) fn trim<'b, T>(&self, items: &'b mut Vec<T>) -> Option<&'b T> {
        let has_more = items.len() > self.limit;
        items.truncate(self.limit);
        items.last().filter(|_| has_more)
    }

    /// Returns the cursor for the page after the sort key `after`; `None` for `None`.
    pub(super) fn cursor(&self, reader: &Reader, after: Option<u64>) -> Option<String> {
        Some(self.encode(after?, reader.position.index, &[]))
    }

    pub(super) fn encode(&self, after: u64, index: u64, payload: &[u8]) -> String {
        let mut bytes = [&after.to_be_bytes(), &index.to_be_bytes(), payload].concat();
        let mut hash = Sha256::new_with_prefix(&bytes);
        hash.update(self.call.trace.steps().route.map_or("", |route| route.path));
        for (_, value) in self.call.path.iter().flatten() {
            hash.update("/");
            hash.update(value);
        }
        if let Ok(Some(words)) = self.call.query("q") {
            hash.update(words);
        }
        if self.call.query("sort").is_ok_and(|it| it == Some("top")) {
            hash.update("?top");
        }
        bytes.extend_from_slice(&hash.finalize()[..CHECKSUM_BYTES]);
        URL_SAFE_NO_PAD.encode(bytes)
    }

    fn decode(&self, cursor: &str) -> Option<(u64, u64, Vec<u8>)> {
        let bytes = URL_SAFE_NO_PAD.decode(cursor).ok()?;
        let (after, rest) = bytes.split_first_chunk()?;
        let (index, rest) = rest.split_first_chunk()?;
        let (payload, _) = rest.split_last_chunk::<CHECKSUM_BYTES>()?;
        let after = u64::from_be_bytes(*after);
        let index = u64::from_be_bytes(*index);
        (self.encode(after, index, payload) == cursor).then(|| (after, index, payload.to_vec()))
    }
}

pub(super) fn invalid_cursor() -> ApiError {
    ApiError::from(Code::CursorInvalid).about("cursor")
}

impl IntoParams for Paging<'_> {
    fn into_params(_: impl Fn() -> Option<ParameterIn>) -> Vec<Parameter> {
        let mut limit = parameter(
            ParameterIn::Query,
            "limit",
            Some("The maximum number of items."),
        );
        let schema = ObjectBuilder::new()
            .schema_type(Type::Integer)
            .format(Some(SchemaFormat::KnownFormat(KnownFormat::Int64)))
            .minimum(Some(1))
            .maximum(Some(LIMIT_MAX))
            .default(Some(LIMIT_DEFAULT.into()));
        limit.schema = Some(schema.into());
        let cursor = "The `next_cursor` of the previous page, from any node.";
        vec![limit, parameter(ParameterIn::Query, "cursor", Some(cursor))]
    }
}
