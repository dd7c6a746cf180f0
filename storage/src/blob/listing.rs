//! Lists keys and folders, also beside the keys of other programs.
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use object_store::ListResult;
use object_store::client::{HttpError, HttpResponse, HttpResponseBody};
use object_store::list::{PaginatedListOptions, PaginatedListStore as _};
use object_store::path::Path;

use super::Error;
use super::bucket::{LIST, S3Bucket};

impl S3Bucket {
    /// Returns the names of the blobs and folders directly in `folder`, which is empty or ends with a slash.
    ///
    /// # Errors
    /// When the bucket rejects the listing, or does not respond.
    pub async fn children(&self, folder: &str) -> Result<Vec<String>, Error> {
        let mut names = Vec::new();
        let mut pages = self.pages(folder, Some("/"));
        while let Some(page) = pages.try_next().await? {
            let paths = page
                .objects
                .into_iter()
                .map(|it| it.location)
                .chain(page.common_prefixes);
            names.extend(paths.filter_map(|it| Some(it.as_ref().strip_prefix(folder)?.to_owned())));
        }
        Ok(names)
    }

    /// Lists the keys that begin with `prefix`, which may end inside a name.
    pub(super) fn pages(
        &self,
        prefix: &str,
        delimiter: Option<&'static str>,
    ) -> BoxStream<'static, Result<ListResult, Error>> {
        let bucket = self.clone();
        let prefix = (!prefix.is_empty()).then(|| prefix.to_owned());
        // The state is `None` after the last page, and otherwise the token of the next one.
        let pages = stream::try_unfold(Some(None), move |next| {
            let bucket = bucket.clone();
            let prefix = prefix.clone();
            async move {
                let Some(page_token) = next else {
                    return Ok(None);
                };
                let options = PaginatedListOptions {
                    delimiter: delimiter.map(Into::into),
                    page_token,
                    ..PaginatedListOptions::default()
                };
                let listing = bucket.store().list_paginated(prefix.as_deref(), options);
                let page = bucket.send(LIST, "", 0, listing).await?;
                Ok(Some((
                    page.result,
                    page.page_token.filter(|it| !it.is_empty()).map(Some),
                )))
            }
        });
        pages.boxed()
    }
}

/// Removes the entries that yin cannot have written from a page, since object_store rejects all of it for one such key.
pub(super) async fn without_foreign_keys(
    response: HttpResponse,
) -> Result<HttpResponse, HttpError> {
    let (parts, body) = response.into_parts();
    let body = body.bytes().await?;
    let page = retain_valid(&String::from_utf8_lossy(&body), "Contents", "Key");
    let page = retain_valid(&page, "CommonPrefixes", "Prefix");
    Ok(HttpResponse::from_parts(
        parts,
        HttpResponseBody::from(page),
    ))
}

/// It works on the text, because a control character in a key is not even valid XML.
fn retain_valid(mut xml: &str, entry: &str, name: &str) -> String {
    let [open, close, open_name, close_name] = [
        format!("<{entry}>"),
        format!("</{entry}>"),
        format!("<{name}>"),
        format!("</{name}>"),
    ];
    let mut kept = String::with_capacity(xml.len());
    while let Some((before, rest)) = xml.split_once(&open)
        && let Some((inner, after)) = rest.split_once(&close)
    {
        kept.push_str(before);
        let key = inner
            .split_once(&open_name)
            .and_then(|it| it.1.split_once(&close_name));
        if key.is_none_or(|(key, _)| is_valid(key)) {
            kept.extend([open.as_str(), inner, close.as_str()]);
        }
        xml = after;
    }
    kept + xml
}

fn is_valid(escaped: &str) -> bool {
    let is_control = |rest: &str| {
        let number = rest.split(';').next().unwrap_or_default();
        let code = number
            .strip_prefix('x')
            .map_or(number.parse(), |it| u32::from_str_radix(it, 16));
        code.ok()
            .and_then(char::from_u32)
            .is_none_or(char::is_control)
    };
    !escaped.starts_with('/')
        && Path::parse(escaped).is_ok()
        && !escaped.split("&#").skip(1).any(is_control)
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_keys_that_are_no_paths_leave_a_page() {
        let page = |keys: &[&str]| {
            let entries = keys
                .iter()
                .map(|it| format!("<Contents><Key>{it}</Key><Size>1</Size></Contents>"));
            format!(
                "<R>{}<IsTruncated>true</IsTruncated></R>",
                String::from_iter(entries)
            )
        };
        let all = page(&[
            "a/b", "a//b", "a/../b", "./b", "/b", "a&#x1;", "a&#10;b", "a\tb", "it&#39;s", "z/",
        ]);
        assert_eq!(
            super::retain_valid(&all, "Contents", "Key"),
            page(&["a/b", "it&#39;s", "z/"])
        );
    }
}
