//! The views in an export. The state has only batches of all users' views, so the feed's index says which to skip.
use api_common::http::response::variant_name;
use index::feed::UserBatches;
use model::engine::key::{self, Key as _};
use model::engine::read::Read as _;
use model::error::Fault;
use model::id::UserId;
use model::video::viewing;
use serde_json::{Value, json};
use storage::state::SharedView;

use super::contents::{PAGE_KEYS, Page};
use crate::v1::scalar::{Id, Time};

pub(super) const PATH: &str = "history.json";

/// Returns the user's signals in the next batches from the key `from` on, oldest first.
pub(super) fn page(
    view: &SharedView,
    user: UserId,
    known: &UserBatches,
    from: Vec<u8>,
) -> Result<Page<Value>, Fault> {
    let own = (user, viewing::preferences(view, user)?.generation);
    let scan = |from| view.list_from::<key::ViewBatch>((), from);
    let mut batches = scan(from);
    let mut items = Vec::new();
    let mut next = None;
    for _ in 0..PAGE_KEYS {
        let Some((key, batch)) = batches.next().transpose()? else {
            return Ok(Page { items, next: None });
        };
        let groups = batch.groups.iter();
        let groups = groups.filter(|it| (it.user, it.generation) == own);
        items.extend(groups.flat_map(|it| &it.signals).map(|(video, signal)| {
            json!({"video_id": Id(video.0), "kind": variant_name(signal), "created_at": Time(batch.created)})
        }));
        let id = known.next_after(key.id);
        let from = key::ViewBatch { id }.encode();
        if id.0 > key.id.0 + 1 {
            batches = scan(from.clone());
        }
        next = Some(from);
    }
    Ok(Page { items, next })
}
