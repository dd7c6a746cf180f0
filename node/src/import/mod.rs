//! Reads the data of GoYin, yin's predecessor, for `yin import goyin`.
//!
//! `dump` opens dumps or running servers, and [`goyin`] cleans up their tables. `cli::import` then sends the
//! records to a node in chronological order. The import has no state of its own: the cluster knows which records
//! it has, so the command can be interrupted and repeated.
mod dump;
pub(crate) mod goyin;
mod mysql_dump;
mod redis_dump;
pub(crate) mod report;
pub(crate) mod video_files;

use anyhow::{Context, Result};

use crate::import::dump::Dump;
use crate::import::goyin::GoyinData;

pub(crate) fn read(mysql: &[String], redis: &[String]) -> Result<GoyinData> {
    let mut data = GoyinData::default();
    for place in mysql {
        let mut dump = Dump::of_mysql(place)?;
        let read = data.read_mysql(&mut dump);
        read.with_context(|| format!("reading the MySQL dump {place}"))?;
        dump.finish()?;
    }
    for place in redis {
        let mut dump = Dump::of_redis(place)?;
        let read = data.read_redis(&mut dump);
        read.with_context(|| format!("reading the Redis dump {place}"))?;
        dump.finish()?;
    }
    Ok(data)
}
