//! Sends a resumable upload byte by byte, each request to any node.
use std::time::Duration;

use http::{HeaderMap, Method};
use http_body_util::Full;

use super::{Client, header, request};
use crate::endpoints::CallResult;

impl Client {
    pub(super) async fn upload(&mut self) -> Option<()> {
        let created = self.tus(Method::POST, "uploads", 0).await?;
        let path = header(&created, "location")?;
        let mut acknowledged = 0;
        for method in [Method::PATCH, Method::HEAD].into_iter().cycle().take(6) {
            let headers = self.tus(method, path, acknowledged).await;
            let offset = headers.and_then(|it| header(&it, "upload-offset")?.parse().ok());
            let offset = offset.unwrap_or(acknowledged);
            let lost = format!("{path} has {offset} of {acknowledged} acknowledged bytes");
            let evaluated = (offset >= acknowledged).then_some(()).ok_or(lost);
            self.evaluate("an upload keeps its bytes", evaluated);
            acknowledged = offset;
        }
        let is_complete = u64::from(acknowledged == 3);
        self.context.watch.count(|it| it.uploads += is_complete);
        Some(())
    }

    async fn tus(&mut self, method: Method, path: &str, offset: u64) -> Option<HeaderMap> {
        let body = if method == Method::PATCH { "a" } else { "" };
        let mut request = request(method, &format!("/v1/{path}"), None).map(|_| Full::from(body));
        for (name, value) in [
            ("authorization", format!("Bearer {}", self.me.token)),
            ("tus-resumable", "1.0.0".to_owned()),
            ("content-type", "application/offset+octet-stream".to_owned()),
            ("upload-length", "3".to_owned()),
            ("upload-offset", offset.to_string()),
        ] {
            request.headers_mut().insert(name, value.try_into().ok()?);
        }
        let timeout = Duration::from_millis(self.context.run_config.write_timeout_ms + 1_000);
        let node = self.node()?;
        match self
            .context
            .endpoints
            .send_request(node, request, timeout)
            .await
        {
            CallResult::HttpResponse(response) => Some(response.headers),
            CallResult::Rejected | CallResult::Nothing => None,
        }
    }
}
