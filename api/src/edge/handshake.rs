//! Reads the round-trip time that the kernel measured during the TCP handshake.
use std::mem::MaybeUninit;
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use tokio::net::TcpStream;

/// Returns the time that the peer of a new connection took to respond. `None` if the kernel does not know it,
/// because a packet of the handshake was lost.
#[allow(
    unsafe_code,
    reason = "neither std nor rustix nor socket2 can read TCP_INFO"
)]
pub(crate) fn round_trip(stream: &TcpStream) -> Option<Duration> {
    let mut info = MaybeUninit::<libc::tcp_info>::zeroed();
    let mut bytes = libc::socklen_t::try_from(size_of::<libc::tcp_info>()).ok()?;
    // SAFETY: the descriptor is open while `stream` is borrowed. The kernel writes at most `bytes` bytes to
    // `info`, and keeps neither pointer.
    let result = unsafe {
        libc::getsockopt(
            stream.as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            info.as_mut_ptr().cast(),
            &raw mut bytes,
        )
    };
    // SAFETY: it has only whole numbers, for which zeros and whatever the kernel wrote are valid.
    let info = unsafe { info.assume_init() };
    let is_known = result == 0 && info.tcpi_rtt > 0;
    is_known.then(|| Duration::from_micros(info.tcpi_rtt.into()))
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_client_on_this_machine_is_near() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap());
        let (client, accepted) = tokio::join!(client, listener.accept());
        let round_trip = round_trip(&accepted.unwrap().0).unwrap();
        assert!(round_trip < Duration::from_secs(1), "{round_trip:?}");
        drop(client);
    }
}
