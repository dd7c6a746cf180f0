//! Rejects an operator's changes that would publish a closed site, or lock its users out.
use std::collections::BTreeMap;

use axum::http::StatusCode;
use axum::response::Response;
use model::cluster::access;
use model::cluster::setting::SettingEdit;
use model::engine::record::Setting;
use storage::state::SharedView;

use crate::admin::context::{AdminContext, failure, unavailable};

const OPENS_SITE: &str = "this change opens a members-only site: anybody could see all that was posted for all \
    members. Nothing was changed. To confirm it, add --open-site";

/// Checks `edits` of the settings that are `stored` in `view`. They name those revisions, so none can undo a later
/// closing.
pub(super) fn check(
    admin: &AdminContext,
    view: &SharedView,
    stored: &BTreeMap<String, Setting>,
    edits: &[SettingEdit],
    may_open: bool,
) -> Result<(), Response> {
    let support = api::LoginSupport {
        has_provider: admin.oidc.is_some(),
        has_public_url: admin.public_url.is_some(),
    };
    let is_new = |edit: &&SettingEdit| {
        stored
            .get(&edit.name)
            .is_none_or(|it| it.value != edit.value)
    };
    for SettingEdit { name, value, .. } in edits.iter().filter(is_new) {
        if !may_open && access::opens(view, name, value).map_err(unavailable)? {
            return Err(failure(StatusCode::CONFLICT, OPENS_SITE));
        }
        let checked = support.check(name, value);
        checked.map_err(|advice| failure(StatusCode::BAD_REQUEST, advice))?;
    }
    Ok(())
}
