//! The codes that tell a peer why a connection or stream was closed. They must never change.
use quinn::VarInt;

/// The node stops or no longer needs the connection.
pub(crate) const BYE: VarInt = VarInt::from_u32(0);
/// The certificate is missing, replaced, or of an unexpected node or cluster.
pub(crate) const BAD_CERTIFICATE: VarInt = VarInt::from_u32(1);
/// The other end sent an invalid frame.
pub(crate) const MALFORMED: VarInt = VarInt::from_u32(2);
/// Requests timed out, and nothing else arrived.
pub(crate) const SILENT: VarInt = VarInt::from_u32(3);
/// The peer has another address now.
pub(crate) const MOVED: VarInt = VarInt::from_u32(4);
/// Too many nodes join at once.
pub(crate) const BUSY: VarInt = VarInt::from_u32(5);
/// A long-lived stream ended, so its connection is of no use.
pub(crate) const STREAM_ENDED: VarInt = VarInt::from_u32(6);
/// On a stream: the sender cancelled the request or transfer.
pub(crate) const CANCELLED: VarInt = VarInt::from_u32(16);
/// On a stream: the receiver reads no further.
pub(crate) const STOPPED: VarInt = VarInt::from_u32(17);
