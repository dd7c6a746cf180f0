//! Speeds up loading with an S3 server that does not sync, and by decoding the cover only once.
//!
//! Loading is not measured. It produces the same files and covers as the unmodified binary.
use std::fmt::Write as _;
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use dev_s3::{Disk, Options, Server};

use harness::process::run;

pub(crate) struct Unsynced;

impl Disk for Unsynced {
    /// No sync is needed, since the run uses the data only after all of it was synced.
    fn sync(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }
}

/// Serves S3 until the process is killed, with the keys from the environment.
pub(crate) fn serve(listen: SocketAddr, dir: PathBuf) -> Result<()> {
    let key = |name| std::env::var(name).with_context(|| format!("{name} is not set"));
    let options = Options {
        listen,
        dir,
        access_key: key("YIN_S3_ACCESS_KEY")?,
        secret_key: key("YIN_S3_SECRET_KEY")?,
        buckets: vec!["yin".to_owned()],
        disk: Arc::new(Unsynced),
        ..Options::default()
    };
    let runtime = tokio::runtime::Runtime::new().context("starting threads")?;
    runtime.block_on(async {
        let _server = Server::start(options).await.context("starting S3")?;
        std::future::pending().await
    })
}

/// Gives the built binary a second name, for the node that loads data. A node starts its own
/// program by name to decode a video. So another program can be put under that name while the node
/// runs.
pub(crate) fn link(yin: &Path, name: &Path) -> Result<()> {
    let folder = name.parent().context("a file is in a folder")?;
    std::fs::create_dir_all(folder).with_context(|| format!("making {}", folder.display()))?;
    // Hard links fail across file systems and for files of another owner.
    if std::fs::hard_link(yin, name).is_err() {
        std::fs::copy(yin, name).with_context(|| format!("copying to {}", name.display()))?;
    }
    Ok(())
}

/// Replaces the program `name` by a script that repeats `yin`'s response for [`load::CLIP`].
///
/// All loaded videos are that clip. Each would otherwise start a process of the built binary, which
/// takes longer than all other steps of publishing. If a node calls the script in another way, it
/// gets no cover and draws a poster. That is slow but correct.
pub(crate) fn decode_once(yin: &Path, name: &Path) -> Result<()> {
    let folder = name.parent().context("a file is in a folder")?;
    let [clip, cover, script] = ["clip.mp4", "cover.jpg", "script"].map(|file| folder.join(file));
    std::fs::write(&clip, load::CLIP).context("writing the clip")?;
    let mut decoder = Command::new(yin);
    decoder.args(["internal", "cover"]).args([&clip, &cover]);
    let report = run(decoder).context("decoding a cover")?;
    let picture = std::fs::read(&cover).context("reading a cover")?;
    std::fs::write(&script, respond(&report, &picture)?).context("writing a script")?;
    let executable = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(&script, executable).context("making a script executable")?;
    // The running node keeps the file from which it was started.
    std::fs::rename(&script, name).with_context(|| format!("replacing {}", name.display()))
}

/// Returns a script that writes `picture` to its last argument and prints `report`. It starts no
/// other program, since that would take longer than the rest.
fn respond(report: &str, picture: &[u8]) -> Result<String> {
    ensure!(
        !report.contains('\'') && !picture.is_empty(),
        "unexpected decoder output: {report}"
    );
    let mut octal = String::with_capacity(4 * picture.len());
    for byte in picture {
        write!(octal, "\\0{byte:03o}")?;
    }
    Ok(format!(
        "#!/bin/sh\nfor last; do :; done\nprintf '%b' '{octal}' > \"$last\"\nprintf '%s' '{report}'\n"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_response_is_given_again_byte_for_byte() {
        let folder = tempfile::tempdir().unwrap();
        let script = folder.path().join("it");
        let output = folder.path().join("out");
        let picture: Vec<u8> = (0..=255).chain([0, 37, 92, 10]).collect();
        let report = r#"{"clip":"a %s, a \n and a $0"}"#;
        std::fs::write(&script, respond(report, &picture).unwrap()).unwrap();
        let mut shell = Command::new("/bin/sh");
        shell
            .arg(&script)
            .args(["internal", "cover", "in"])
            .arg(&output);
        assert_eq!(run(shell).unwrap(), report);
        assert_eq!(std::fs::read(&output).unwrap(), picture);
        assert!(respond("it's", &picture).is_err());
        assert!(respond("{}", &[]).is_err());
    }
}
