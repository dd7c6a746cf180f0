//! The builds of yin that a run measures.
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

use crate::Run;
use crate::cluster::Cluster;

/// A build of yin and the settings of its nodes.
pub(crate) struct Binary {
    pub(crate) yin: PathBuf,
    /// The program that writes this build's large states. It need not exist unless it is used.
    pub(crate) fill: PathBuf,
    /// Whether this is the build of `--before`.
    pub(crate) is_before: bool,
    memory_bytes: Option<u64>,
    sheds_load: bool,
}

impl Binary {
    /// Returns the build of `--yin`, followed by that of `--before`, if any.
    pub(crate) fn all(run: &Run) -> Result<Vec<Self>> {
        let fill = match &run.fill {
            Some(path) => path.clone(),
            None => std::env::current_exe()?.with_file_name("fill"),
        };
        let sheds_load = run.scale > 0.0;
        let mut all = vec![Self {
            yin: find(&run.yin)?,
            fill: fill.clone(),
            is_before: false,
            memory_bytes: run.memory_bytes,
            sheds_load,
        }];
        if let Some(before) = &run.before {
            all.push(Self {
                yin: find(before)?,
                fill: run.before_fill.clone().unwrap_or(fill),
                is_before: true,
                memory_bytes: None,
                sheds_load,
            });
        }
        Ok(all)
    }

    /// Calls [`Cluster::bootstrap`] with new folders for `name` below `dir` and `logs`. This build's
    /// settings take effect at the first restart.
    pub(crate) fn bootstrap(
        &self,
        name: &str,
        dir: &Path,
        logs: &Path,
        count: usize,
    ) -> Result<Cluster> {
        let suffix = if self.is_before { "-before" } else { "" };
        let name = format!("{name}{suffix}");
        let dir = dir.join(&name);
        let logs = logs.join(&name);
        for folder in [&dir, &logs] {
            std::fs::create_dir_all(folder)
                .with_context(|| format!("making {}", folder.display()))?;
        }
        let mut cluster = Cluster::bootstrap(&self.yin, &dir, &logs, count)?;
        cluster.memory_bytes = self.memory_bytes;
        if !self.sheds_load {
            cluster.disable_load_shedding();
        }
        Ok(cluster)
    }
}

/// Returns the name under which a case of either build is printed.
pub(crate) fn label(name: &str, is_before: bool) -> String {
    let suffix = if is_before { " (before)" } else { "" };
    format!("{name}{suffix}")
}

/// Returns the absolute path of a program, or an error if it does not exist.
pub(crate) fn find(program: &Path) -> Result<PathBuf> {
    let path = program.canonicalize();
    path.with_context(|| format!("no binary at {}", program.display()))
}
