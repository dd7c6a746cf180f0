//! Repeats requests that failed for a temporary reason, such as an election or a stalled machine.
use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

use reqwest::header::HeaderValue;
use reqwest::{RequestBuilder, Response, StatusCode};

const IDEMPOTENCY_KEY: &str = "idempotency-key";
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Sends the request that `request` returns, and repeats it after a 503 or a timeout. Returns the first other result,
/// or the last one once `limit` has passed.
///
/// All attempts of a write have the same idempotency key, so an unknown outcome can be retried too. Routes that take a
/// password ignore the key: a repeated registration may find its own name taken.
///
/// # Errors
/// If the last attempt got no response.
pub async fn send(
    limit: Duration,
    request: impl Fn() -> RequestBuilder,
) -> reqwest::Result<Response> {
    let begun = Instant::now();
    let key = HeaderValue::from(RandomState::new().hash_one(begun));
    let mut pause = FIRST_PAUSE;
    loop {
        let (client, attempt) = request().build_split();
        let mut attempt = attempt?;
        if !attempt.method().is_safe() {
            let entry = attempt.headers_mut().entry(IDEMPOTENCY_KEY);
            entry.or_insert(key.clone());
        }
        let result = client.execute(attempt).await;
        let is_temporary = match &result {
            Ok(response) => response.status() == StatusCode::SERVICE_UNAVAILABLE,
            Err(error) => error.is_timeout(),
        };
        if !is_temporary || begun.elapsed() >= limit {
            return result;
        }
        tokio::time::sleep(pause).await;
        pause = PAUSE_MAX.min(2 * pause);
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::net::TcpListener;

    use super::*;
    use crate::client::{Client, provide_tls};
    use crate::wait::TIMEOUT;

    /// Posts to a server that responds with `statuses` in turn. Returns the result, and the key of each attempt.
    async fn post(limit: Duration, statuses: &'static [u16]) -> (u16, Vec<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        provide_tls();
        let client = Client::new(format!("http://{}", listener.local_addr().unwrap()));
        let server = std::thread::spawn(move || {
            let mut keys = Vec::new();
            for status in statuses {
                let (mut stream, _) = listener.accept().unwrap();
                let lines = BufReader::new(&stream).lines().map(Result::unwrap);
                let head = lines.take_while(|line| !line.is_empty());
                keys.extend(head.filter(|line| line.starts_with(IDEMPOTENCY_KEY)));
                let response = format!("HTTP/1.1 {status} X\r\nconnection: close\r\n\r\n");
                stream.write_all(response.as_bytes()).unwrap();
            }
            keys
        });
        let response = send(limit, || client.raw(reqwest::Method::POST, "/")).await;
        (response.unwrap().status().as_u16(), server.join().unwrap())
    }

    #[tokio::test]
    async fn a_write_is_repeated_with_one_key_until_the_result_is_final() {
        let (status, keys) = post(TIMEOUT, &[503, 503, 429]).await;
        assert_eq!(status, 429);
        assert_eq!(keys, [keys[0].as_str(); 3]);
        let (status, other) = post(Duration::ZERO, &[503]).await;
        assert_eq!(status, 503);
        assert_ne!(other[0], keys[0]);
    }
}
