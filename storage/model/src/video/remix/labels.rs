//! The labels that a remix has from its sources.
//!
//! A label is *inherited* if only a source has supplied it, and *chosen* if the remix's author or a moderator has set
//! it. An inherited one ends when no source has it any more. Before level 15 nothing recorded the difference, so a
//! label from that time counts as chosen.
use crate::engine::key;
use crate::engine::record::Video;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::VideoId;
use crate::privacy::visibility::{Access, Labels, VideoState};
use crate::video;

impl Video {
    /// Returns the labels that do not depend on a source.
    pub(crate) fn chosen_labels(&self) -> Labels {
        self.access.labels.without(self.inherited_labels())
    }

    fn inherited_labels(&self) -> Labels {
        self.remix
            .as_ref()
            .map_or_else(Labels::default, |it| it.inherited_labels)
    }
}

/// Records that the sources of a remix have the labels `current` now, and stores `record` if that is a change. Returns the
/// labels that the caller must give the remix.
pub(in crate::video) fn follow_sources(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &mut Video,
    current: Labels,
) -> Labels {
    let chosen = record.chosen_labels();
    let Some(remix) = &mut record.remix else {
        return chosen;
    };
    let added = current.without(remix.source_labels);
    let inherited = remix
        .inherited_labels
        .shared_with(current)
        .union(added)
        .without(chosen);
    let stored = if tx.has_v0_14() {
        inherited
    } else {
        Labels::default()
    };
    if remix.source_labels != current || remix.inherited_labels != stored {
        remix.source_labels = current;
        remix.inherited_labels = stored;
        tx.db.put(&key::VideoById { video }, record);
    }
    chosen.union(inherited)
}

/// Sets which of the present labels of a remix are `chosen`, and stores `record` if that is a change.
pub(crate) fn set_chosen(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &mut Video,
    chosen: Labels,
) {
    let inherited = record.access.labels.without(chosen);
    if tx.has_v0_14()
        && let Some(remix) = record
            .remix
            .as_mut()
            .filter(|it| it.inherited_labels != inherited)
    {
        remix.inherited_labels = inherited;
        tx.db.put(&key::VideoById { video }, record);
    }
}

/// Makes the labels that a moderator has just set chosen ones. Those among `kept` that a source has are inherited again.
pub(crate) fn follow_decision(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    kept: Labels,
) -> Result<(), Fault> {
    let mut record = video::named(&tx.db, video)?;
    let is_followed = tx.has_v0_14() && record.access.state != VideoState::Deleted;
    let Some(remix) = record
        .remix
        .as_ref()
        .filter(|it| is_followed && !it.sources.is_empty())
    else {
        return Ok(());
    };
    let chosen = record.access.labels;
    let access = Access {
        labels: chosen.union(kept.shared_with(remix.source_labels)),
        ..record.access
    };
    video::set_access(tx, video, &mut record, access)?;
    set_chosen(tx, video, &mut record, chosen);
    Ok(())
}

impl Labels {
    /// Returns the labels that `other` lacks.
    pub(crate) fn without(self, other: Self) -> Self {
        Self {
            is_sensitive: self.is_sensitive && !other.is_sensitive,
            is_ai_generated: self.is_ai_generated && !other.is_ai_generated,
        }
    }

    /// Returns the labels that both have.
    fn shared_with(self, other: Self) -> Self {
        self.without(self.without(other))
    }
}
