//! Micro-benchmarks: `make bench-micro`. The machine is shared, so compare times of the same run
//! only.
//!
//! `cargo test` runs each benchmark once, without measuring.
mod apply;
mod feed;
mod keys;
mod log;
mod rpc;
mod stage;
mod words;

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() {
    divan::main();
}
