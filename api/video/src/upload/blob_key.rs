//! The keys of blobs in the bucket.
//!
//! ```text
//! 3f0c…9a/v/20231231/kZx…Q.mp4      a video: the cluster's id, the day of the upload, a secret
//! 3f0c…9a/c/20231231/8Yd…A.jpg      a cover
//! 3f0c…9a/m/5be1…07                 a mark: see sweeper::marks
//! 3f0c…9a/u/1025/7731…4/9c…e2        a piece of a resumable upload: see pieces
//! v/20231231/kZx…Q.mp4              a video from before feature level 1, of any cluster
//! ```
//!
//! Clusters that share a bucket therefore never collide. A video's record contains its full key.
use api_common::runtime;
use api_common::runtime::Random;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model::time::Timestamp;

/// The folders of videos and covers from before feature level 1. All clusters in a bucket share them.
pub(crate) const SHARED_FOLDERS: [&str; 2] = ["v/", "c/"];

/// The kinds of blobs in a cluster's folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BlobKind {
    Video,
    Cover,
    Mark,
    Piece,
}

/// The folder of one kind, with the slash at its end.
pub(crate) fn folder(cluster: &str, kind: BlobKind) -> String {
    let kind = match kind {
        BlobKind::Video => 'v',
        BlobKind::Cover => 'c',
        BlobKind::Mark => 'm',
        BlobKind::Piece => 'u',
    };
    format!("{cluster}/{kind}/")
}

/// Makes a new key from the day of the upload and random bytes, so that no client can guess it.
pub(crate) fn new(
    cluster: &str,
    kind: BlobKind,
    now: Timestamp,
    random: &dyn Random,
    extension: &str,
) -> String {
    let millis = i64::try_from(now.0).unwrap_or(i64::MAX);
    let day = jiff::Timestamp::from_millisecond(millis)
        .unwrap_or(jiff::Timestamp::MAX)
        .strftime("%Y%m%d");
    let secret = URL_SAFE_NO_PAD.encode(runtime::random::<16>(random));
    format!("{}{day}/{secret}.{extension}", folder(cluster, kind))
}

#[cfg(test)]
mod tests {
    use api_common::runtime::SystemRandom;

    use super::*;

    #[test]
    fn keys_are_by_cluster_and_day_and_not_guessable() {
        let key = || {
            let now = Timestamp(1_704_038_399_999);
            new("c1", BlobKind::Video, now, &SystemRandom, "mp4")
        };
        let one = key();
        let other = key();
        assert!(
            one.starts_with("c1/v/20231231/") && one.ends_with(".mp4"),
            "{one}"
        );
        assert_eq!(one.len(), "c1/v/20231231/".len() + 22 + ".mp4".len());
        assert_ne!(one, other);
    }
}
