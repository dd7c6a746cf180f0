//! Rate limits, concurrency limits and overload protection.
pub(crate) mod connections;
pub(crate) mod fair_share;
pub(crate) mod keyed_semaphore;
pub(crate) mod overload;
pub(crate) mod queue;
pub(crate) mod rate_limit;
pub(crate) mod rejections;
pub(crate) mod scheduler;
pub(crate) mod slow_limit;
