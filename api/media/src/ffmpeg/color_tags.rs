//! Replaces the colour tags that ffmpeg 7 and later reject. Older versions ignore them.
//!
//! | Tag | Rejected by | Message |
//! |---|---|---|
//! | the reserved matrix 3, as in Immich's issue 16154 | 7.1, before any filter | `Invalid color space` |
//! | the matrices `ycgco`, `bt2020c`, `smpte2085` and `ictcp` | 7.1 and 9.0 | `Impossible to convert` |
//! | the transfers `log100` and `log316` | 9.0 | `Unsupported input` |

/// Returns the arguments for a second run, if `errors` may be due to the tags of the stream that `video` describes.
///
/// The new matrix is BT.601, which is ffmpeg's default. Filters that name their input's matrix override it.
pub(super) fn replace(args: &[String], video: &str, errors: &str) -> Option<Vec<String>> {
    let filters = args.iter().position(|it| it == "-vf")? + 1;
    let mut args = args.to_vec();
    if errors.contains("Invalid color space") {
        let codec = ["h264", "hevc", "av1", "mpeg2"]
            .into_iter()
            .find(|it| video.starts_with(it))?;
        let rewrite = format!("{codec}_metadata=matrix_coefficients=6");
        args.splice(..0, ["-bsf:V:0".to_owned(), rewrite]);
    } else if errors.contains("Impossible to convert") {
        args[filters].insert_str(0, "setparams=colorspace=smpte170m:color_trc=bt709,");
    } else if errors.contains("Unsupported input") {
        args[filters].insert_str(0, "setparams=color_trc=bt709,");
    } else {
        return None;
    }
    Some(args)
}
