//! Readers of stored data: what only the logs and states of earlier releases need.
//!
//! A log entry is always applied by the rules of its [level](crate::engine::level), because later entries depend on
//! its exact result, such as the ids that it assigns. A rule that differs by one condition has it in place. The longer
//! ones are here, with the commands that no node proposes any more, and the migrations between levels.
//!
//! No node serves below [`PREVIOUS`](crate::engine::level::PREVIOUS). So queries and `verify` have no such rules, unless
//! a command uses them.
pub(crate) mod bars;
pub mod commands;
pub(crate) mod indexes;
pub mod migrations;
pub(crate) mod names;
pub(crate) mod visibility;
