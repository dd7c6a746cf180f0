//! Sends a resumable upload, each request to any node.
use std::time::Duration;

use http::Method;
use http_body_util::Full;

use super::{Client, header, request};
use crate::doors::Heard;
use crate::host::Answer;

/// Too few bytes in all for the check of the file type.
const CHUNK: &[u8] = b"a";

impl Client {
    pub(super) async fn upload(&mut self, node: u64) {
        let created = self
            .tus(
                node,
                Method::POST,
                "/v1/uploads",
                ("upload-defer-length", 1),
            )
            .await;
        let location = created
            .as_ref()
            .and_then(|it| header(&it.headers, "location"));
        let Some((_, id)) = location.and_then(|it| it.rsplit_once('/')) else {
            return;
        };
        let (path, mut acknowledged) = (format!("/v1/uploads/{id}"), 0);
        for method in [Method::PATCH, Method::HEAD].into_iter().cycle().take(6) {
            let node = self
                .rng
                .pick(&self.lobby.doors.nodes())
                .copied()
                .unwrap_or(node);
            let answer = self
                .tus(node, method, &path, ("upload-offset", acknowledged))
                .await;
            if let Some(offset) =
                answer.and_then(|it| header(&it.headers, "upload-offset")?.parse().ok())
            {
                let lost = || {
                    format!(
                        "node {node} has {offset} of {acknowledged} acknowledged bytes of upload {id}"
                    )
                };
                self.judge(
                    "an upload keeps its bytes",
                    (offset >= acknowledged).then_some(()).ok_or_else(lost),
                );
                acknowledged = offset;
            }
        }
    }

    async fn tus(
        &self,
        node: u64,
        method: Method,
        path: &str,
        (name, number): (&'static str, u64),
    ) -> Option<Answer> {
        let body = if method == Method::PATCH { CHUNK } else { b"" };
        let mut request = request(method, path, None).map(|_| Full::from(body));
        for (name, value) in [
            ("authorization", format!("Bearer {}", self.me.token)),
            ("tus-resumable", "1.0.0".to_owned()),
            ("content-type", "application/offset+octet-stream".to_owned()),
            (name, number.to_string()),
        ] {
            request.headers_mut().insert(name, value.try_into().ok()?);
        }
        let patience = Duration::from_millis(self.lobby.shape.write_timeout_ms + 1_000);
        match self.lobby.doors.ask(node, request, patience).await {
            Heard::Answer(answer) => Some(answer),
            Heard::Refused | Heard::Nothing => None,
        }
    }
}
