//! The HTTP server: listener, TLS, router and middleware, and the routes outside of the two APIs: media files,
//! health checks and `/edge`.
pub(crate) mod certificate;
pub(crate) mod compression;
pub(crate) mod cors;
pub(crate) mod files;
pub(crate) mod health;
pub(crate) mod https;
pub(crate) mod middleware;
pub(crate) mod nearest;
pub(crate) mod probe;
pub(crate) mod redirect;
pub(crate) mod routes;
pub(crate) mod serve;
pub(crate) mod starting;
pub(crate) mod streamed;
pub(crate) mod tls_socket;
