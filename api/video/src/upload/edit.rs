//! The part of an upload that is published, and the limit on its duration.
use api_common::http::error::{ApiError, Code};
use model::video::consent::TOO_LONG;
use model::video::media::{Need, Properties, Trim};
use model::video::remix::Recipe;

/// The error message for a remix on a site without a transcoder.
pub const CANNOT_REMIX: &str = "this site cannot make remixes now: try again later";
const CANNOT_TRIM: &str =
    "this site cannot trim videos now: trim it with an editor, or publish all of it";

/// How a video is made from its upload. The default publishes the whole file.
#[derive(Clone, Copy, Debug, Default)]
pub struct Edit {
    pub trim: Trim,
    pub remix: Option<Recipe>,
}

impl Edit {
    /// Returns the properties of the video that is made from the upload `whole`. A duration of 0 is unknown.
    pub(super) fn apply(
        self,
        whole: Properties,
        duration_s_max: u64,
        can_convert: bool,
    ) -> Result<Properties, ApiError> {
        let duration_ms = self.published_ms(whole.duration_ms, duration_s_max)?;
        let is_whole =
            self.trim == Trim::default() || (1..=duration_ms).contains(&whole.duration_ms);
        if is_whole && self.remix.is_none() {
            return Ok(whole);
        }
        if !can_convert {
            let (name, message) = match self.remix {
                Some(_) => ("remix_of", CANNOT_REMIX),
                None => ("trim_start_ms", CANNOT_TRIM),
            };
            return Err(ApiError::invalid(Code::NumberInvalid, name, message));
        }
        Ok(Properties {
            duration_ms,
            need: Need::Withheld,
            ..whole
        })
    }

    /// Returns the duration of the video that is made from an upload of `duration_ms`, if that is acceptable. It is 0 if
    /// `duration_ms` is. A `duration_s_max` of 0 means no limit.
    pub(crate) fn published_ms(
        self,
        duration_ms: u64,
        duration_s_max: u64,
    ) -> Result<u64, ApiError> {
        let Trim { start_ms, end_ms } = self.trim;
        if duration_ms == 0 {
            return Ok(0);
        }
        if duration_ms <= start_ms {
            let name = "trim_start_ms";
            let message =
                format!("{name} must be less than the video's duration of {duration_ms} ms");
            return Err(ApiError::invalid(Code::NumberInvalid, name, message));
        }
        let own_ms = duration_ms
            .min(end_ms.unwrap_or(u64::MAX))
            .saturating_sub(start_ms);
        let total_ms = own_ms.saturating_add(self.remix.map_or(0, |it| it.added_ms()));
        // Whole seconds, because a recording that was cut at the limit is often some milliseconds longer.
        let seconds = total_ms / 1_000;
        if duration_s_max > 0 && seconds > duration_s_max {
            let message =
                format!("{TOO_LONG} {seconds} s: shorten it to {duration_s_max} s or less");
            return Err(ApiError::new(Code::VideoTooLong, message));
        }
        Ok(total_ms)
    }
}

#[cfg(test)]
mod tests {
    use model::video::remix::Kind;

    use super::*;

    #[test]
    fn the_duration_limit_applies_to_a_whole_stitch() {
        let stitch = |end_ms| Edit {
            trim: Trim {
                start_ms: 1_000,
                end_ms: None,
            },
            remix: Some(Recipe {
                kind: Kind::Stitch,
                start_ms: 500,
                end_ms: Some(end_ms),
                own_volume: 100,
                source_volume: 100,
            }),
        };
        assert_eq!(stitch(2_499).published_ms(10_000, 10), Ok(10_999));
        let error = stitch(2_500).published_ms(10_000, 10).unwrap_err();
        assert_eq!(error.code, Code::VideoTooLong);
    }
}
