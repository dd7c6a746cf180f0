//! The RocksDB options, with the reason for each.
use model::error::Fault;
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, DBCompressionType, LogLevel, LruCacheOptions,
};

/// The bloom filters know key prefixes of up to this length: a tag and one id.
pub(super) const PREFIX_BYTES: usize = 9;

/// Limits for the memory and the files of the state.
#[derive(Clone, Debug)]
pub struct Options {
    /// Size of RocksDB's cache for blocks, indexes and filters.
    pub block_cache_bytes: usize,
    /// The size of the value cache, which is consulted before RocksDB. Zero disables it.
    pub value_cache_bytes: usize,
    /// Approximate size of each of the two memtables, which RocksDB calls write buffers.
    pub write_buffer_bytes: usize,
    /// Approximate minimum size of the files of a snapshot.
    pub snapshot_file_bytes: u64,
    /// How many files RocksDB keeps open.
    pub open_files_max: u32,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            block_cache_bytes: 64 << 20,
            value_cache_bytes: 64 << 20,
            write_buffer_bytes: 64 << 20,
            snapshot_file_bytes: 64 << 20,
            open_files_max: 512,
        }
    }
}

/// A snapshot has about this many files at most. When they replace data, they begin in level 0, where
/// each read looks into every file.
pub(super) const SNAPSHOT_FILES: u64 = 12;
/// With this many files in level 0, the next flush waits until RocksDB has merged them.
pub(super) const LEVEL_0_FILES_MAX: u64 = 32;
/// Eight shards. RocksDB's default ones have half a MiB, too little for blocks of a filter.
const CACHE_SHARD_BITS: i32 = 3;

/// RocksDB replaces a larger `MANIFEST` by one that describes only the current files.
pub(super) const MANIFEST_BYTES_MAX: usize = 1 << 20;

pub(super) fn of_database(options: &Options) -> Result<rocksdb::Options, Fault> {
    let mut rocks = rocksdb::Options::default();
    rocks.set_paranoid_checks(true);
    rocks.set_max_open_files(i32::try_from(options.open_files_max).unwrap_or(i32::MAX));
    rocks.set_max_background_jobs(2);
    // Data is written back in small steps, so that a sync has little left to write.
    rocks.set_bytes_per_sync(1 << 20);
    rocks.set_keep_log_file_num(2);
    rocks.set_max_log_file_size(1 << 20);
    rocks.set_log_level(LogLevel::Warn);
    rocks.set_stats_dump_period_sec(0);
    rocks.set_stats_persist_period_sec(0);
    rocks.set_max_manifest_file_size(MANIFEST_BYTES_MAX);
    // Otherwise the limit is six times the size of the last new `MANIFEST`, and `scrub` may not reach it.
    rocks
        .get_options_from_string("max_manifest_space_amp_pct=0")
        .map_err(|error| Fault(format!("RocksDB rejected its options: {error}")))
}

pub(super) fn of_state(options: &Options) -> Result<rocksdb::Options, Fault> {
    let mut cache = LruCacheOptions::default();
    cache.set_capacity(options.block_cache_bytes);
    cache.set_num_shard_bits(CACHE_SHARD_BITS);
    let cache = Cache::new_lru_cache_opts(&cache);
    let mut rocks = with_prefix(rocksdb::Options::default())?;
    rocks.set_block_based_table_factory(&tables(Some(&cache), Metadata::Parted));
    // RocksDB's own memtable stays empty. But files in level 0 of up to one and a half times this size
    // keep their index and filter in memory.
    rocks.set_write_buffer_size(options.write_buffer_bytes);
    rocks.set_level_compaction_dynamic_level_bytes(true);
    // Also in the last level, from which a large state loads most blocks. RocksDB must still be built with zstd,
    // because releases up to 0.11 used it there.
    rocks.set_compression_type(DBCompressionType::Lz4);
    Ok(rocks)
}

/// Options for the files of a snapshot.
pub(super) fn of_snapshot_files() -> Result<rocksdb::Options, Fault> {
    let mut rocks = with_prefix(rocksdb::Options::default())?;
    rocks.set_block_based_table_factory(&tables(None, Metadata::Parted));
    rocks.set_compression_type(DBCompressionType::Lz4);
    Ok(rocks)
}

/// Options for the file that a memtable becomes.
pub(super) fn of_memtable_file() -> Result<rocksdb::Options, Fault> {
    let mut rocks = with_prefix(rocksdb::Options::default())?;
    rocks.set_block_based_table_factory(&tables(None, Metadata::Whole));
    rocks.set_compression_type(DBCompressionType::Lz4);
    Ok(rocks)
}

/// Unlike `fixed`, the extractor `capped` also works for shorter keys. The Rust binding has no function
/// for it.
fn with_prefix(mut rocks: rocksdb::Options) -> Result<rocksdb::Options, Fault> {
    rocks
        .get_options_from_string(format!("prefix_extractor=capped:{PREFIX_BYTES}"))
        .map_err(|error| Fault(format!("RocksDB rejected its options: {error}")))
}

/// How index and filter of a file are stored.
#[derive(PartialEq, Eq)]
enum Metadata {
    /// In blocks, like the data. Whole ones of large files would push each other out of a small cache,
    /// and each read would load them again.
    Parted,
    /// For small, new files that every read needs.
    Whole,
}

fn tables(cache: Option<&Cache>, metadata: Metadata) -> BlockBasedOptions {
    let mut tables = BlockBasedOptions::default();
    if let Some(cache) = cache {
        tables.set_block_cache(cache);
        tables.set_cache_index_and_filter_blocks(true);
        tables.set_cache_index_and_filter_blocks_with_high_priority(true);
        tables.set_pin_l0_filter_and_index_blocks_in_cache(true);
    }
    tables.set_format_version(6);
    if metadata == Metadata::Parted {
        tables.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
        tables.set_partition_filters(true);
        tables.set_pin_top_level_index_and_filter(true);
    }
    tables.set_bloom_filter(10.0, false);
    tables.set_whole_key_filtering(true);
    tables
}
