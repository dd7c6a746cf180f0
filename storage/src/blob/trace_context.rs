//! Propagates the trace context to the bucket in the W3C `traceparent` header. Stores that support tracing
//! continue the trace; others ignore the header.
use http::HeaderValue;
use object_store::client::HttpRequest;

tokio::task_local! {
    static PARENT: HeaderValue;
}

/// Runs `work`, and sends `parent` as the `traceparent` header of its bucket requests.
///
/// # Panics
/// When `parent` is not a valid header value.
pub async fn within<F: Future>(parent: String, work: F) -> F::Output {
    let parent = HeaderValue::try_from(parent).expect("digits and dashes can stand in a header");
    PARENT.scope(parent, work).await
}

/// Returns `work` for a task of its own, which does not know the parent of this one.
pub fn inherited<F: Future>(work: F) -> impl Future<Output = F::Output> {
    let parent = PARENT.try_with(Clone::clone).ok();
    async move {
        match parent {
            Some(parent) => PARENT.scope(parent, work).await,
            None => work.await,
        }
    }
}

/// Adds the header, if there is a trace.
pub(super) fn add_to(request: &mut HttpRequest) {
    // Without a trace, there is no parent.
    let _ = PARENT.try_with(|parent| {
        let headers = request.headers_mut();
        headers.insert("traceparent", parent.clone());
    });
}

#[cfg(test)]
mod tests {
    use object_store::client::HttpRequestBody;

    use super::*;

    const TEXT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    fn sent() -> Option<String> {
        let mut request = HttpRequest::new(HttpRequestBody::empty());
        add_to(&mut request);
        let value = request.headers().get("traceparent")?;
        Some(value.to_str().unwrap().to_owned())
    }

    #[tokio::test]
    async fn requests_name_their_trace_also_from_other_tasks() {
        assert_eq!(sent(), None);
        let both = async {
            let elsewhere = tokio::spawn(inherited(async { sent() }));
            (sent(), elsewhere.await.unwrap())
        };
        let parent = Some(TEXT.to_owned());
        assert_eq!(
            within(TEXT.to_owned(), both).await,
            (parent.clone(), parent)
        );
        assert_eq!(
            tokio::spawn(inherited(async { sent() })).await.unwrap(),
            None
        );
    }
}
