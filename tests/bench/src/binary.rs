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
        let before = run
            .before
            .as_deref()
            .map(|it| (it, run.before_fill.as_deref()));
        let mut all = Self::with_defaults(&run.yin, run.fill.as_deref(), before)?;
        all[0].memory_bytes = run.memory_bytes;
        for binary in &mut all {
            binary.sheds_load = run.scale > 0.0;
        }
        Ok(all)
    }

    /// Like [`Self::all`], with default settings. `before` is another `yin`, with its own `fill` if it needs one.
    pub(crate) fn with_defaults(
        yin: &Path,
        fill: Option<&Path>,
        before: Option<(&Path, Option<&Path>)>,
    ) -> Result<Vec<Self>> {
        let beside = std::env::current_exe()?.with_file_name("fill");
        let fill = fill.unwrap_or(&beside);
        let builds = [(yin, None)].into_iter().chain(before).zip([false, true]);
        let builds = builds.map(|((yin, own_fill), is_before)| {
            Ok(Self {
                yin: find(yin)?,
                fill: own_fill.unwrap_or(fill).to_owned(),
                is_before,
                memory_bytes: None,
                sheds_load: true,
            })
        });
        builds.collect()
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
