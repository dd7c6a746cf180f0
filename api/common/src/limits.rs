//! Rate limits, concurrency limits and overload protection.
pub mod connections;
pub mod fair_share;
pub mod keyed_limit;
pub mod keyed_semaphore;
pub mod memory;
pub mod overload;
pub mod queue;
pub mod rate_limit;
pub mod rejections;
pub mod scheduler;
