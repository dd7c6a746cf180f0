//! The feed of all videos, newest first.
use std::sync::Arc;

use model::error::Fault;
use model::feed::{self, Head};
use model::id::UserId;
use model::time::Timestamp;
use model::video::VideoItem;
use parking_lot::RwLock;
use storage::state::SharedView;

/// How many ids are cached. Older pages need a scan.
const NEWEST_MAX: usize = 1_024;

/// Caches the ids of the newest videos for all requests. One list serves views of any age (see [`Head`]), and
/// only new videos make it stale.
#[derive(Debug, Default)]
pub(crate) struct NewestVideos(RwLock<Arc<Head>>);

impl NewestVideos {
    /// Returns at most `limit` videos that were published before `bound`, newest first.
    pub(crate) fn page(
        &self,
        view: &SharedView,
        viewer: Option<UserId>,
        bound: Option<Timestamp>,
        limit: usize,
    ) -> Result<Vec<VideoItem>, Fault> {
        feed::before_by(&*self.covering(view)?, view, viewer, bound, limit)
    }

    fn covering(&self, view: &SharedView) -> Result<Arc<Head>, Fault> {
        let known = Arc::clone(&self.0.read());
        if known.covers(view)? {
            return Ok(known);
        }
        let mut cached = self.0.write();
        if !cached.covers(view)? {
            *cached = Arc::new(cached.advance(view, NEWEST_MAX)?);
        }
        Ok(Arc::clone(&cached))
    }
}
