//! `yin models`: installs the models for automatic captions in a data directory.
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use tempfile::NamedTempFile;

use crate::data::directory::MODELS;

/// The first bytes of a model in whisper.cpp's format.
const MAGIC: [u8; 4] = *b"lmgg";

#[derive(Debug, Args)]
pub(crate) struct ModelsArgs {
    /// Data directory of the node.
    #[arg(long, env = "YIN_DATA")]
    data: PathBuf,
    /// The Whisper model. `small` takes 264 MB. Smaller ones are faster, and make more errors.
    #[arg(long, default_value = "small", value_parser = ["tiny", "base", "small", "medium", "large-v3-turbo"])]
    model: String,
    /// Copies `ggml-MODEL-q8_0.bin` and `ggml-silero-v6.2.0.bin` from this directory, instead of downloading them.
    #[arg(long, value_name = "DIRECTORY")]
    from: Option<PathBuf>,
    /// The URL of the Hugging Face hub, or of a mirror.
    #[arg(
        long,
        value_name = "URL",
        env = "HF_ENDPOINT",
        default_value = "https://huggingface.co"
    )]
    hub: String,
}

/// # Errors
/// When a model is unavailable or incomplete. The installed ones then stay.
pub(crate) async fn run(flags: &ModelsArgs) -> Result<()> {
    let directory = flags.data.join(MODELS);
    std::fs::read_dir(&flags.data).with_context(|| {
        let data = flags.data.display();
        format!("{data} cannot be read: pass the data directory of a node")
    })?;
    std::fs::create_dir_all(&directory)
        .with_context(|| format!("creating {}", directory.display()))?;
    let mut files = Vec::new();
    for (repository, name) in [
        (
            "ggerganov/whisper.cpp",
            format!("ggml-{}-q8_0.bin", flags.model),
        ),
        ("ggml-org/whisper-vad", "ggml-silero-v6.2.0.bin".to_owned()),
    ] {
        let mut file = NamedTempFile::new_in(&directory)?;
        if let Some(source) = flags.from.as_ref().map(|it| it.join(&name)) {
            let copied =
                std::fs::File::open(&source).and_then(|mut it| std::io::copy(&mut it, &mut file));
            copied.with_context(|| format!("copying {}", source.display()))?;
        } else {
            let url = format!(
                "{}/{repository}/resolve/main/{name}",
                flags.hub.trim_end_matches('/')
            );
            eprintln!("downloading {url}");
            let advice = || {
                format!(
                    "{url} could not be downloaded: retry, name a mirror with --hub, or use --from"
                )
            };
            download(&url, &mut file).await.with_context(advice)?;
        }
        ensure!(
            is_model(file.path()),
            "{name} is not a model of whisper.cpp: use another source"
        );
        files.push(file);
    }
    for (file, name) in files.into_iter().zip(media::MODEL_FILES) {
        // The node may run as another user.
        file.as_file()
            .set_permissions(std::os::unix::fs::PermissionsExt::from_mode(0o644))?;
        file.as_file().sync_all()?;
        file.persist(directory.join(name))?;
    }
    println!(
        "the model {} is in {}: restart the node, and check `yin status`",
        flags.model,
        directory.display()
    );
    Ok(())
}

async fn download(url: &str, file: &mut NamedTempFile) -> Result<()> {
    let client = reqwest::Client::builder().read_timeout(Duration::from_secs(60));
    let mut response = client.build()?.get(url).send().await?.error_for_status()?;
    let progress = indicatif::ProgressBar::new(response.content_length().unwrap_or(0));
    while let Some(chunk) = response.chunk().await? {
        progress.wrap_write(&mut *file).write_all(&chunk)?;
    }
    progress.finish_and_clear();
    Ok(())
}

fn is_model(path: &Path) -> bool {
    let mut magic = [0; 4];
    let read = std::fs::File::open(path).and_then(|mut it| it.read_exact(&mut magic));
    read.is_ok() && magic == MAGIC
}
