//! Measures the for-you ranking on the log of impressions in the standard input, or with simulated viewers if the
//! first argument is `--simulate`. `docs/guides/benchmarks.md` defines the format and the measures.
mod log;
mod simulation;

use anyhow::{Context as _, Result};
use index::feed::{SETTINGS, Viewer};
use model::engine::key::{self, Key as _};
use model::engine::memory::Memory;
use model::engine::record::{Record as _, Setting, Totals};
use model::id::{UserId, VideoId};

fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1).peekable();
    match arguments.next_if_eq("--simulate") {
        Some(_) => simulation::print(&settings(arguments)?),
        None => log::print(&settings(arguments)?, std::io::stdin().lock()),
    }
}

fn viewer(user: UserId, liked: Vec<VideoId>) -> Viewer {
    let (preferences, recent, followed) = Default::default();
    Viewer {
        user,
        preferences,
        recent,
        liked,
        followed,
    }
}

/// Returns a state with the cluster settings that the arguments give as `NAME=VALUE`.
fn settings(arguments: impl Iterator<Item = String>) -> Result<Memory> {
    let mut state = Memory::default();
    let totals = Totals {
        level: model::engine::level::LATEST,
        ..Totals::default()
    };
    state.commit([(key::Watermarks {}.encode(), Some(totals.encode()))].into());
    for argument in arguments {
        let (name, value) = argument.split_once('=').context("write NAME=VALUE")?;
        let mut specs = SETTINGS.iter().chain(&model::cluster::setting::APPLIED);
        let value = specs
            .find(|it| it.name == name)
            .and_then(|it| it.kind.check(value));
        let value = value.with_context(|| format!("{argument} is not a valid setting"))?;
        let name = name.to_owned();
        let setting = Setting { value, revision: 1 };
        state.commit([(key::Configured { name }.encode(), Some(setting.encode()))].into());
    }
    Ok(state)
}
