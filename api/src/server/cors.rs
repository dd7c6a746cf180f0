//! CORS headers. Any origin may use the API, because authorization depends on a token and never on a cookie.
//!
//! The headers are therefore the same for all requests.
use axum::response::Response;
use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE,
};
use http::{HeaderMap, HeaderValue, Method};

const ANY_ORIGIN: HeaderValue = HeaderValue::from_static("*");

/// The response headers that scripts may read.
const EXPOSED: HeaderValue = HeaderValue::from_static(
    "x-yin-session,x-yin-nearest,x-yin-node,x-yin-outcome,x-request-id,x-yin-staleness-ms,retry-after,\
     ratelimit-policy,ratelimit,etag,accept-ranges,content-range,content-length,content-type,location,\
     tus-resumable,tus-version,tus-extension,tus-max-size,upload-offset,upload-length,upload-defer-length,\
     upload-metadata,upload-expires",
);

/// Responds to a preflight, in which a browser asks whether a page may send a request. Returns `None` for other
/// requests. The response still needs [`allow_any_origin`].
pub(crate) fn preflight(method: &Method) -> Option<Response> {
    if method != Method::OPTIONS {
        return None;
    }
    let mut response = Response::default();
    for (name, value) in [
        (
            ACCESS_CONTROL_ALLOW_METHODS,
            "GET,HEAD,POST,PUT,PATCH,DELETE,OPTIONS",
        ),
        // By the Fetch standard, `*` does not stand for `Authorization`.
        (ACCESS_CONTROL_ALLOW_HEADERS, "*,authorization"),
        // In seconds: a day.
        (ACCESS_CONTROL_MAX_AGE, "86400"),
    ] {
        let value = HeaderValue::from_static(value);
        response.headers_mut().insert(name, value);
    }
    Some(response)
}

/// Lets a page of any origin read the response with these headers.
pub(crate) fn allow_any_origin(headers: &mut HeaderMap) {
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, ANY_ORIGIN);
    headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, EXPOSED);
}

#[cfg(test)]
mod tests {
    use api_common::limits::rate_limit::{ALLOWANCE_HEADER, POLICY_HEADER};

    use super::EXPOSED;
    use crate::edge::hint::NEAREST_HEADER;
    use crate::server::middleware::{
        NODE_HEADER, OUTCOME_HEADER, REQUEST_ID_HEADER, STALENESS_HEADER,
    };
    use crate::service::call::session::POSITION_HEADER;

    #[test]
    fn scripts_may_read_all_headers_of_a_node() {
        let exposed = EXPOSED;
        let exposed: Vec<&str> = exposed.to_str().unwrap().split(',').collect();
        for name in [
            ALLOWANCE_HEADER,
            NEAREST_HEADER,
            NODE_HEADER,
            OUTCOME_HEADER,
            POLICY_HEADER,
            POSITION_HEADER,
            REQUEST_ID_HEADER,
            STALENESS_HEADER,
        ] {
            assert!(exposed.contains(&name.as_str()), "{name}");
        }
    }
}
