//! Indexes that each node derives from the replicated state and keeps in memory: search and recommendations.
//!
//! They are not replicated, so their rules can change without a feature level. They only propose candidates: the
//! caller applies the visibility rule to each.
mod coverage;
pub mod feed;
mod newest;
pub mod search;
pub mod telemetry;

use model::engine::event::Event;
use model::engine::view::View;
use model::error::Fault;

pub use crate::coverage::Coverage;

/// Data that is built from a view of the state, and then follows its events.
pub trait Index: Sized + Send + Sync + 'static {
    /// Builds the index. May block for many seconds.
    fn build(view: &impl View, coverage: Coverage) -> Result<Self, Fault>;

    /// Applies the events that followed the previous call. `view` includes their changes, and possibly later ones.
    ///
    /// # Errors
    /// [`Fault`] when the state cannot be read. The index must then be rebuilt.
    fn update(&mut self, view: &impl View, events: &[Event]) -> Result<(), Fault>;

    /// Returns whether one of these events can make [`Index::update`] take longer than about a millisecond.
    #[must_use]
    fn is_slow(_events: &[Event]) -> bool {
        false
    }
}
