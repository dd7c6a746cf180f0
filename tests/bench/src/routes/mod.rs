//! Times every route and every operator's command on a small site and on a large one.
//!
//! `steps.txt` has the requests, [`step`] parses it, [`site`] performs them, and [`table`] prints the costs.
mod site;
mod step;
mod table;

use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};

use self::site::{Cost, Site};
use self::step::{Story, Table};
use self::table::Row;
use crate::binary::Binary;

#[derive(clap::Args)]
pub(crate) struct Routes {
    /// The built `yin` binary.
    #[arg(long)]
    yin: PathBuf,
    /// Another `yin` binary, which is measured in the same rounds.
    #[arg(long)]
    before: Option<PathBuf>,
    /// The built `fill` (package micro); the default is the one beside this program.
    #[arg(long)]
    fill: Option<PathBuf>,
    /// The `fill` for `--before`, if that build stores its data differently. Default: `--fill`.
    #[arg(long, requires = "before")]
    before_fill: Option<PathBuf>,
    /// Directory for data; the contents of its `routes` folder are deleted.
    #[arg(long, default_value = "data/bench")]
    dir: PathBuf,
    /// The users of the small site.
    #[arg(long, default_value_t = 200)]
    users: usize,
    /// How many times as many users the large site has.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(2..))]
    factor: u16,
    /// The seed of the data. Default: a new one.
    #[arg(long)]
    seed: Option<u64>,
    /// How often each step is repeated; medians are shown.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u8).range(1..=8))]
    rounds: u8,
    /// A file with other steps than those of `tests/bench/src/routes/steps.txt`.
    #[arg(long)]
    steps: Option<PathBuf>,
}

impl Routes {
    pub(crate) fn run(&self) -> Result<()> {
        let table = match &self.steps {
            Some(path) => {
                Table::parse(&std::fs::read_to_string(path).context("reading the steps")?)?
            }
            None => Table::parse(include_str!("steps.txt"))?,
        };
        let seed = self
            .seed
            .map_or_else(|| getrandom::u32().map(u64::from), Ok)?;
        let sizes = [self.users, self.users * usize::from(self.factor)];
        println!("Seed {seed}; sites of {} and {} users", sizes[0], sizes[1]);
        let dir = self.dir.join("routes");
        if dir.try_exists()? {
            std::fs::remove_dir_all(&dir).context("removing the previous run")?;
        }
        std::fs::create_dir_all(&dir)?;
        let dir = dir.canonicalize()?;
        let before = self
            .before
            .as_deref()
            .map(|it| (it, self.before_fill.as_deref()));
        let mut sites = Vec::new();
        for binary in Binary::with_defaults(&self.yin, self.fill.as_deref(), before)? {
            for users in sizes {
                eprintln!(
                    "filling a site of {users} users for {}",
                    binary.yin.display()
                );
                sites.push(Site::start(&binary, users, seed, &dir)?);
            }
        }
        let interfaces = sites[0].interfaces()?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let mut rows = Vec::new();
        for story in &table.stories {
            rows.extend(runtime.block_on(self.tell(story, &mut sites))?);
        }
        let failures = table::print(rows);
        for (route, reason) in &table.skipped {
            println!("Not timed: {route}: {reason}");
        }
        let mut uncovered = Vec::from_iter(interfaces.iter().filter(|it| !table.lists(it)));
        uncovered.retain(|_| self.steps.is_none());
        ensure!(
            uncovered.is_empty(),
            "steps.txt does not cover {uncovered:?}"
        );
        ensure!(failures == 0, "{failures} steps failed");
        Ok(())
    }

    /// Performs the steps of `story` in each round, on all sites in turn. A step that has failed is not repeated.
    async fn tell(&self, story: &Story, sites: &mut [Site]) -> Result<Vec<Row>> {
        let mut rows = Vec::from_iter(
            story
                .steps
                .iter()
                .map(|it| Row::new(&it.label, it.is_timed, sites.len())),
        );
        let rounds = if story.is_once { 1 } else { self.rounds.into() };
        for round in 0..rounds {
            for (step, row) in story.steps.iter().zip(&mut rows) {
                for (site, result) in sites.iter_mut().zip(&mut row.results) {
                    let Ok(costs) = result else { continue };
                    match site.perform(step, round).await {
                        Ok(cost) => costs.push(cost),
                        Err(error) => *result = Err(format!("round {round}: {error:#}")),
                    }
                }
            }
        }
        if let Some(last) = story
            .steps
            .last()
            .filter(|it| story.is_once && it.is_logged)
        {
            let work = sites.iter().map(|it| {
                Ok(Ok(vec![Cost {
                    cpu: it.finish_work()?,
                    bytes: 0,
                }]))
            });
            rows.push(Row {
                label: format!("background work after {}", last.label),
                is_timed: true,
                results: work.collect::<Result<_>>()?,
            });
        }
        Ok(rows)
    }
}
