//! Checks a new remix before its upload is stored. The command checks the source again.
use api_common::http::error::{ApiError, Code};
use api_video::upload::edit::CANNOT_REMIX;
use model::video::remix::{self, Kind, NewRemix, STITCH_MS_MAX};

use crate::service::call::Call;
use crate::service::call::session::Caller;

/// Returns `sent` as it is stored: a stitch gets its end, which is not after that of the source.
///
/// # Errors
/// If the site cannot render remixes, the caller may not remix the source, or that ends before `remix_start_ms`.
pub(super) async fn checked(
    call: &Call,
    caller: Caller,
    mut sent: NewRemix,
) -> Result<NewRemix, ApiError> {
    if !call.can_convert().await? {
        return Err(ApiError::invalid(
            Code::NumberInvalid,
            "remix_of",
            CANNOT_REMIX,
        ));
    }
    let sources = call
        .precheck(|view| remix::check_source(view, caller.user, sent.source))
        .await?;
    let media = sources.first().and_then(|(_, it)| it.media.as_ref());
    let duration_ms = media.map_or(0, |it| it.original.duration_ms);
    let recipe = &mut sent.recipe;
    if recipe.start_ms >= duration_ms {
        let name = "remix_start_ms";
        let message = format!("{name} must be less than the source's duration of {duration_ms} ms");
        return Err(ApiError::invalid(Code::NumberInvalid, name, message));
    }
    if recipe.kind == Kind::Stitch {
        let end_ms = recipe.end_ms.unwrap_or(recipe.start_ms + STITCH_MS_MAX);
        recipe.end_ms = Some(end_ms.min(duration_ms));
    }
    Ok(sent)
}
