//! `yin models`: installs the models for automatic captions in a data directory.
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use ring::digest;
use tempfile::NamedTempFile;
use yin_data::directory::MODELS;

/// The first bytes of a model in whisper.cpp's format.
const MAGIC: [u8; 4] = *b"lmgg";

/// The Whisper models, each with the SHA-256 of its file in the hub's repository `ggerganov/whisper.cpp`.
#[rustfmt::skip]
const WHISPER_MODELS: [(&str, &str); 5] = [
    ("tiny", "c2085835d3f50733e2ff6e4b41ae8a2b8d8110461e18821b09a15c40c42d1cca"),
    ("base", "c577b9a86e7e048a0b7eada054f4dd79a56bbfa911fbdacf900ac5b567cbb7d9"),
    ("small", "49c8fb02b65e6049d5fa6c04f81f53b867b5ec9540406812c643f177317f779f"),
    ("medium", "42a1ffcbe4167d224232443396968db4d02d4e8e87e213d3ee2e03095dea6502"),
    ("large-v3-turbo", "317eb69c11673c9de1e1f0d459b253999804ec71ac4c23c17ecf5fbe24e259a1"),
];
/// The SHA-256 of the model for voice activity detection.
const VAD_SHA256: &str = "2aa269b785eeb53a82983a20501ddf7c1d9c48e33ab63a41391ac6c9f7fb6987";

#[derive(Debug, Args)]
pub(crate) struct ModelsArgs {
    /// Data directory of the node.
    #[arg(long, env = "YIN_DATA")]
    data: PathBuf,
    /// The Whisper model. `small` takes 264 MB. Smaller ones are faster, and make more errors.
    #[arg(long, default_value = "small", value_parser = WHISPER_MODELS.map(|(name, _)| name))]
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
/// When a model is unavailable, or its download has the wrong checksum. The installed ones then stay.
pub(crate) async fn run(flags: &ModelsArgs) -> Result<()> {
    let directory = flags.data.join(MODELS);
    std::fs::read_dir(&flags.data).with_context(|| {
        let data = flags.data.display();
        format!("{data} cannot be read: pass the data directory of a node")
    })?;
    std::fs::create_dir_all(&directory)
        .with_context(|| format!("creating {}", directory.display()))?;
    let model = WHISPER_MODELS.iter().find(|(name, _)| *name == flags.model);
    let &(_, model_sha256) = model.expect("clap accepts only these models");
    let mut files = Vec::new();
    for (repository, name, sha256) in [
        (
            "ggerganov/whisper.cpp",
            format!("ggml-{}-q8_0.bin", flags.model),
            model_sha256,
        ),
        (
            "ggml-org/whisper-vad",
            "ggml-silero-v6.2.0.bin".to_owned(),
            VAD_SHA256,
        ),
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
            download(&url, sha256, &mut file)
                .await
                .with_context(advice)?;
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

async fn download(url: &str, sha256: &str, file: &mut NamedTempFile) -> Result<()> {
    let client = reqwest::Client::builder().read_timeout(Duration::from_secs(60));
    let mut response = client.build()?.get(url).send().await?.error_for_status()?;
    let progress = indicatif::ProgressBar::new(response.content_length().unwrap_or(0));
    let mut digest = digest::Context::new(&digest::SHA256);
    while let Some(chunk) = response.chunk().await? {
        digest.update(&chunk);
        progress.wrap_write(&mut *file).write_all(&chunk)?;
    }
    progress.finish_and_clear();
    let actual = hex::encode(digest.finish());
    ensure!(
        actual == sha256,
        "its SHA-256 is {actual} instead of {sha256}"
    );
    Ok(())
}

fn is_model(path: &Path) -> bool {
    let mut magic = [0; 4];
    let read = std::fs::File::open(path).and_then(|mut it| it.read_exact(&mut magic));
    read.is_ok() && magic == MAGIC
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_download_with_the_right_checksum_is_accepted() {
        harness::client::provide_tls();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let hub = format!("http://{}", listener.local_addr().unwrap());
        let mirror = axum::Router::new().fallback(async || MAGIC);
        tokio::spawn(axum::serve(listener, mirror).into_future());

        let sha256 = "9e1855488b4cf02bbb6426d151b3ec61fdeb153fa41fcbe893c2311524a31b98";
        let mut file = NamedTempFile::new().unwrap();
        download(&hub, sha256, &mut file).await.unwrap();

        let data = tempfile::tempdir().unwrap();
        let flags = ModelsArgs {
            data: data.path().into(),
            model: "tiny".into(),
            from: None,
            hub,
        };
        let error = format!("{:#}", run(&flags).await.unwrap_err());
        assert!(error.contains(sha256) && error.contains("--hub"), "{error}");
        assert_eq!(flags.data.join(MODELS).read_dir().unwrap().count(), 0);
    }
}
