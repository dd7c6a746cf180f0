//! `yin import goyin`: brings the data of GoYin, the predecessor, into a running cluster.
//!
//! The command reads dumps or running servers ([`dump`]), puts GoYin's tables right ([`goyin`]), and sends the
//! records to the node in the order of their times (`cli::import`). It keeps no notes of its own: the cluster
//! knows what it has, so the command can be stopped and run again.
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
