//! An HTTP/1.1 server whose responses a test writes. It also acts as its own proxy, for the names of real services.
use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};

const CONNECTIONS_MAX: usize = 1_000_000;

#[derive(Clone)]
pub(super) struct Request {
    /// With its empty line.
    head: String,
    pub(super) body: Vec<u8>,
    pub(super) at: Instant,
}

#[derive(Default)]
pub(super) struct Mock {
    tls: Option<Arc<ServerConfig>>,
    /// All bodies share this many bytes per second. The time is when the line is free again.
    line: Option<(u32, Mutex<Instant>)>,
}

impl Request {
    pub(super) fn method(&self) -> &str {
        self.head.split(' ').next().unwrap()
    }

    pub(super) fn target(&self) -> &str {
        self.head.split(' ').nth(1).unwrap()
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        let mut fields = self.head.lines().filter_map(|it| it.split_once(": "));
        fields
            .find(|it| it.0.eq_ignore_ascii_case(name))
            .map(|it| it.1)
    }

    /// Returns the response of another server.
    pub(super) fn forward(&self, to: SocketAddr) -> Vec<u8> {
        let mut stream = TcpStream::connect(to).unwrap();
        let head = format!("{}\r\nconnection: close\r\n\r\n", self.head.trim_end());
        let mut response = Vec::new();
        let sent = stream.write_all(&[head.as_bytes(), &self.body].concat());
        // A server may close the connection early, with or without a response.
        if let Err(error) = sent.and(stream.read_to_end(&mut response)) {
            println!("forwarding {}: {error}", self.target());
        }
        response
    }
}

/// Each of `headers` ends with CRLF.
pub(super) fn response(status: u16, headers: &str, body: impl AsRef<[u8]>) -> Vec<u8> {
    let length = body.as_ref().len();
    let head = format!(
        "HTTP/1.1 {status} Mock\r\nconnection: close\r\ncontent-length: {length}\r\n{headers}\r\n"
    );
    [head.as_bytes(), body.as_ref()].concat()
}

impl Mock {
    /// Also returns its certificate, in PEM.
    pub(super) fn with_tls(name: &str) -> (Self, String) {
        harness::client::provide_tls();
        let own = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
        let provider = rustls::crypto::CryptoProvider::get_default()
            .unwrap()
            .clone();
        let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth();
        let config = config
            .with_single_cert(vec![own.cert.der().clone()], key)
            .unwrap();
        let tls = Some(Arc::new(config));
        (Self { tls, line: None }, own.cert.pem())
    }

    pub(super) fn with_line(bytes_per_s: u32) -> Self {
        let line = Some((bytes_per_s, Mutex::new(Instant::now())));
        Self { tls: None, line }
    }

    pub(super) fn serve(
        self,
        handler: impl Fn(Request) -> Vec<u8> + Send + Sync + 'static,
    ) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let shared = Arc::new((self, handler));
        std::thread::spawn(move || {
            for stream in listener.incoming().take(CONNECTIONS_MAX) {
                let shared = shared.clone();
                std::thread::spawn(move || shared.0.connect(stream?, &shared.1));
            }
        });
        address
    }

    fn connect(
        &self,
        mut stream: TcpStream,
        handler: &impl Fn(Request) -> Vec<u8>,
    ) -> io::Result<()> {
        let Some(config) = &self.tls else {
            return self.exchange(stream, handler);
        };
        let mut first = [0];
        stream.peek(&mut first)?;
        if first == *b"C" {
            self.exchange(&mut stream, &|_| b"HTTP/1.1 200 Connected\r\n\r\n".to_vec())?;
        }
        let connection = ServerConnection::new(config.clone()).unwrap();
        self.exchange(StreamOwned::new(connection, stream), handler)
    }

    fn exchange(
        &self,
        stream: impl Read + Write,
        handler: &impl Fn(Request) -> Vec<u8>,
    ) -> io::Result<()> {
        let mut stream = BufReader::new(stream);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if stream.read_line(&mut head)? == 0 {
                return Ok(());
            }
        }
        let mut request = Request {
            head,
            body: Vec::new(),
            at: Instant::now(),
        };
        request.body = vec![
            0;
            request
                .header("content-length")
                .map_or(0, |it| it.parse().unwrap())
        ];
        for chunk in request.body.chunks_mut(16 << 10) {
            stream.read_exact(chunk)?;
            if let Some((bytes_per_s, free)) = &self.line {
                let mut free = free.lock();
                *free = Instant::now().max(*free)
                    + Duration::from_secs(chunk.len() as u64) / *bytes_per_s;
                let wait = free.saturating_duration_since(Instant::now());
                drop(free);
                std::thread::sleep(wait);
            }
        }
        stream.get_mut().write_all(&handler(request))?;
        stream.get_mut().flush()
    }
}
