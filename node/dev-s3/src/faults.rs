//! Fault injection for tests of S3 clients. It is disabled unless a test sets it in [`crate::Options`].

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use http::{HeaderValue, Method, StatusCode, Uri};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use parking_lot::{Mutex, MutexGuard};
use s3s::{Body, HttpError, HttpResponse, s3_error};
use tokio::sync::Notify;

/// What goes wrong with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedFault {
    /// The server responds with 503 SlowDown.
    Busy,
    /// The server fails with 500 InternalError.
    Broken,
    /// The response waits until [`FaultInjector::clear`].
    Hang,
    /// The connection closes without a response, and the request is not run.
    Reset,
    /// The request is run, but the connection closes without a response.
    LoseResponse,
    /// The response body and the connection end after this many bytes.
    Truncate(usize),
    /// The response body stops after this many bytes. The connection stays open until
    /// [`FaultInjector::clear`].
    Stall(usize),
    /// The request waits this long, then runs normally.
    Delay(Duration),
    /// The response to a range request has status 200 instead of 206.
    CallWhole,
    /// The response has no headers, so no client can parse it.
    Bare,
    /// The request is not run. The response has this status and body.
    Respond(StatusCode, &'static str),
    /// The response has an additional header with this name and value.
    Header(&'static str, &'static str),
}

/// The planned faults. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct FaultInjector {
    shared: Arc<SharedFaults>,
}

#[derive(Debug, Default)]
struct SharedFaults {
    plans: Mutex<Vec<PlannedFault>>,
    cleared: Notify,
}

#[derive(Debug)]
struct PlannedFault {
    method: Option<Method>,
    query: &'static str,
    left: usize,
    fault: InjectedFault,
}

impl FaultInjector {
    /// Applies the fault to every request from now on.
    pub fn always(&self, fault: InjectedFault) {
        self.some(None, "", usize::MAX, fault);
    }

    /// Applies the fault to the next `requests` requests.
    pub fn next(&self, requests: usize, fault: InjectedFault) {
        self.some(None, "", requests, fault);
    }

    /// Applies the fault to the next `requests` requests with this method and with `query` in their
    /// query. `None` means any method. Examples for `query`: `partNumber=` for a part, `uploads` for
    /// the start of an upload.
    pub fn some(
        &self,
        method: Option<Method>,
        query: &'static str,
        requests: usize,
        fault: InjectedFault,
    ) {
        self.plans().push(PlannedFault {
            method,
            query,
            left: requests,
            fault,
        });
    }

    /// Ends all faults. Requests that hang continue.
    pub fn clear(&self) {
        self.plans().clear();
        self.shared.cleared.notify_waiters();
    }

    /// Returns how many planned faults are left; `usize::MAX` for an endless one.
    #[must_use]
    pub fn left(&self) -> usize {
        self.plans()
            .iter()
            .map(|plan| plan.left)
            .fold(0, usize::saturating_add)
    }

    /// Returns the fault for a request, if one is planned.
    pub(crate) fn take(&self, method: &Method, uri: &Uri) -> Option<InjectedFault> {
        let query = uri.query().unwrap_or_default();
        let mut plans = self.plans();
        let plan = plans.iter_mut().find(|plan| {
            plan.left > 0
                && plan.method.as_ref().is_none_or(|wanted| wanted == method)
                && query.contains(plan.query)
        })?;
        if plan.left != usize::MAX {
            plan.left -= 1;
        }
        Some(plan.fault)
    }

    fn plans(&self) -> MutexGuard<'_, Vec<PlannedFault>> {
        self.shared.plans.lock()
    }

    /// Runs a request with a fault.
    pub(crate) async fn apply(
        &self,
        fault: InjectedFault,
        request: impl Future<Output = Result<HttpResponse, HttpError>>,
    ) -> Result<HttpResponse, HttpError> {
        let cleared = self.shared.cleared.notified();
        match fault {
            InjectedFault::Busy => rejection(s3_error!(SlowDown, "injected fault")),
            InjectedFault::Broken => rejection(s3_error!(InternalError, "injected fault")),
            InjectedFault::Hang => {
                cleared.await;
                request.await
            }
            InjectedFault::Reset => Err(planned()),
            InjectedFault::LoseResponse => {
                // The server may do some work while the body is read. That work belongs to the request.
                let response = request.await?;
                BodyExt::collect(response.into_body())
                    .await
                    .map_err(HttpError::from_std_error)?;
                Err(planned())
            }
            InjectedFault::Truncate(bytes) => {
                Ok(request.await?.map(|body| self.cut(body, bytes, false)))
            }
            InjectedFault::Stall(bytes) => {
                Ok(request.await?.map(|body| self.cut(body, bytes, true)))
            }
            InjectedFault::Delay(time) => {
                tokio::time::sleep(time).await;
                request.await
            }
            InjectedFault::CallWhole => {
                let mut response = request.await?;
                if response.status() == StatusCode::PARTIAL_CONTENT {
                    *response.status_mut() = StatusCode::OK;
                }
                Ok(response)
            }
            InjectedFault::Respond(status, body) => {
                let mut response = HttpResponse::new(Body::from(body.to_owned()));
                *response.status_mut() = status;
                Ok(response)
            }
            InjectedFault::Header(name, value) => {
                let mut response = request.await?;
                response
                    .headers_mut()
                    .insert(name, HeaderValue::from_static(value));
                Ok(response)
            }
            InjectedFault::Bare => {
                let mut response = request.await?;
                response.headers_mut().clear();
                Ok(response)
            }
        }
    }

    fn cut(&self, body: Body, bytes: usize, is_stalled: bool) -> Body {
        let shared = self.shared.clone();
        let frames = futures_util::stream::unfold(
            (BodyStream::new(body), bytes),
            move |(mut body, left)| {
                let shared = shared.clone();
                async move {
                    if left == 0 {
                        if is_stalled {
                            shared.cleared.notified().await;
                        }
                        return Some((Err("injected fault".into()), (body, left)));
                    }
                    let mut kept = 0;
                    let frame = body.next().await?.map(|frame| {
                        frame.map_data(|data: Bytes| {
                            kept = data.len().min(left);
                            data.slice(..kept)
                        })
                    });
                    Some((frame, (body, left - kept)))
                }
            },
        );
        Body::http_body_unsync(StreamBody::new(frames))
    }
}

fn rejection(error: s3s::S3Error) -> Result<HttpResponse, HttpError> {
    error
        .to_http_response()
        .map_err(|error| HttpError::from_std_error(Box::new(error)))
}

fn planned() -> HttpError {
    HttpError::from_std_error("injected fault".into())
}

#[cfg(test)]
mod tests {
    use http::{Method, Uri};

    use super::{FaultInjector, InjectedFault};

    #[test]
    fn plans_apply_in_order_to_what_they_name() {
        let faults = FaultInjector::default();
        let plain = Uri::from_static("/b/k");
        let part = Uri::from_static("/b/k?partNumber=1&uploadId=x");
        faults.some(Some(Method::PUT), "partNumber=", 1, InjectedFault::Reset);
        faults.next(2, InjectedFault::Busy);
        assert_eq!(faults.left(), 3);
        assert_eq!(faults.take(&Method::GET, &plain), Some(InjectedFault::Busy));
        assert_eq!(faults.take(&Method::PUT, &part), Some(InjectedFault::Reset));
        assert_eq!(faults.take(&Method::PUT, &part), Some(InjectedFault::Busy));
        assert_eq!(faults.take(&Method::PUT, &part), None);
        faults.always(InjectedFault::Hang);
        assert_eq!(faults.take(&Method::PUT, &part), Some(InjectedFault::Hang));
        assert_eq!(faults.left(), usize::MAX);
        faults.clear();
        assert_eq!((faults.take(&Method::PUT, &part), faults.left()), (None, 0));
    }
}
