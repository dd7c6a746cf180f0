//! The metrics that this crate records.
use metrics::{Unit, counter, describe_counter, describe_gauge};

/// Describes the metrics, and lets the counters begin at zero.
pub fn describe() {
    describe_counter!(
        "yin_media_sent_bytes_total",
        Unit::Bytes,
        "Bytes of videos and images that were sent, by result: miss if the response had to request them from the \
         bucket or a peer, otherwise hit"
    );
    describe_counter!(
        "yin_media_fetched_bytes_total",
        Unit::Bytes,
        "Bytes that were read from the bucket for viewers, including read-ahead and warming: the difference to the \
         sent bytes is the traffic saved"
    );
    describe_gauge!(
        "yin_media_cache_bytes",
        Unit::Bytes,
        "Size of the disk cache of videos and covers"
    );
    describe_gauge!(
        "yin_media_cache_limit_bytes",
        Unit::Bytes,
        "Size that the media cache may reach: storage.media_cache_bytes, or less while disk space is short"
    );
    describe_counter!(
        "yin_media_cache_errors_total",
        Unit::Count,
        "Reads and writes of the media cache that failed, timed out or found corruption: the bucket is used \
         instead, and the log has the cause"
    );
    for result in ["hit", "miss"] {
        counter!("yin_media_sent_bytes_total", "result" => result).absolute(0);
    }
    counter!("yin_media_fetched_bytes_total").absolute(0);
    counter!("yin_media_cache_errors_total").absolute(0);
    describe_zone();
    describe_media();
}

fn describe_zone() {
    describe_counter!(
        "yin_media_peer_bytes_total",
        Unit::Bytes,
        "Bytes of videos and covers that were read from other nodes of the zone instead of the bucket"
    );
    describe_counter!(
        "yin_media_peer_reads_total",
        Unit::Count,
        "Slices that were requested from another node of the zone, by result: ok, declined if it could not get or keep \
         the slice, or failed if it was too slow or did not respond"
    );
    counter!("yin_media_peer_bytes_total").absolute(0);
    for result in ["ok", "declined", "failed"] {
        counter!("yin_media_peer_reads_total", "result" => result).absolute(0);
    }
}

fn describe_media() {
    describe_gauge!(
        "yin_media_transcoders",
        Unit::Count,
        "Nodes of the cluster that transcode. With 0, videos are published as uploaded, unless they are withheld"
    );
    describe_gauge!(
        "yin_media_jobs",
        Unit::Count,
        "Unfinished media jobs of the cluster, by task, counted up to 10,000 each"
    );
    describe_gauge!(
        "yin_media_job_age_seconds",
        Unit::Seconds,
        "Age of the cluster's oldest unfinished media job, by task. For transcode, this is how long an uploader \
         has been waiting; imports do not count"
    );
}
