//! What `yin status` says about the stored views.
use std::time::Duration;

use api::views::ViewStatus;

use crate::admin::clocks::span;
use crate::admin::context::AdminState;
use crate::admin::status::if_readable;

/// The rest of the status must not wait for a state or an index that lags.
const TIMEOUT: Duration = Duration::from_millis(250);

/// Returns `None` while this node serves no clients, or cannot read its state in time.
pub(crate) async fn status(state: &AdminState) -> Option<ViewStatus> {
    let reading = tokio::time::timeout(TIMEOUT, api::views::status(state.app()?));
    if_readable(async { Ok(Some(reading.await??)) }).await
}

pub(crate) fn describe(views: &ViewStatus) -> String {
    let stored = format!("{} of {} stored", views.stored, views.stored_max);
    let retention = span(views.retention_ms);
    match views.indexed_ms.or(views.stored_ms) {
        _ if views.is_building => format!("{stored}; this node is indexing them"),
        Some(ms) => format!("{stored}; histories reach back {} of {retention}", span(ms)),
        None => format!("{stored}; histories reach back {retention}"),
    }
}

pub(crate) fn warning_of_cluster(views: &ViewStatus) -> Option<String> {
    Some(format!(
        "views are stored for only {} instead of {}, so histories are shorter and \"For you\" repeats videos \
         sooner: raise the limit of {} with `yin config set feed.views_max`",
        span(views.stored_ms.filter(|_| views.is_at_limit)?),
        span(views.retention_ms),
        views.stored_max
    ))
}

pub(crate) fn warning_of_node(views: &ViewStatus) -> Option<String> {
    Some(format!(
        "this node's memory holds the views of only {}, so its histories are shorter and \"For you\" repeats videos \
         sooner: raise `memory_bytes` and restart it",
        span(views.indexed_ms?)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    #[test]
    fn the_shorter_reach_is_shown_and_each_limit_has_its_warning() {
        let mut views = ViewStatus {
            stored: 9,
            stored_max: 10,
            retention_ms: 144 * HOUR_MS,
            stored_ms: None,
            is_at_limit: true,
            indexed_ms: None,
            is_building: false,
        };
        assert!(describe(&views).ends_with("reach back 6 d 0 h"));
        assert_eq!(warning_of_cluster(&views), None);

        views.stored_ms = Some(40 * HOUR_MS);
        assert!(describe(&views).ends_with("1 d 16 h of 6 d 0 h"));
        let warning = warning_of_cluster(&views).unwrap();
        assert!(warning.contains("feed.views_max"), "{warning}");
        assert_eq!(warning_of_node(&views), None);

        views.is_at_limit = false;
        assert!(describe(&views).ends_with("1 d 16 h of 6 d 0 h"));
        assert_eq!(warning_of_cluster(&views), None);

        views.indexed_ms = Some(4 * HOUR_MS);
        assert!(describe(&views).ends_with("4 h 0 min of 6 d 0 h"));
        let warning = warning_of_node(&views).unwrap();
        assert!(warning.contains("memory_bytes"), "{warning}");
    }
}
