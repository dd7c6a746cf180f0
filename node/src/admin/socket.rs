//! The path of the admin socket, for the node and for the commands.
//!
//! It is `admin.sock` in the data directory, unless the configuration names another path.
//! `admin.path` in the data directory then stores that path, so that the commands need no extra
//! flag.
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use tokio::net::{UnixListener, UnixStream};

const SOCKET: &str = "admin.sock";
const POINTER: &str = "admin.path";
/// Longest path, in bytes, that a socket address can hold.
const PATH_BYTES_MAX: usize = 107;

/// Creates the socket of the node in `data`, or at the path `elsewhere`.
///
/// # Errors
/// When the file system does not support sockets, or another process listens at that path.
pub(crate) fn bind(data: &Path, elsewhere: Option<&Path>) -> Result<UnixListener> {
    let path = match elsewhere {
        Some(path) => std::path::absolute(path).context("the path of the admin socket")?,
        None => data.join(SOCKET),
    };
    let made = || -> io::Result<UnixListener> {
        let short = ShortPath::of(&path)?;
        // The lock of the data directory protects its own socket, but not one at another path.
        if elsewhere.is_some() && std::os::unix::net::UnixStream::connect(&short.path).is_ok() {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        remove(&path)?;
        let listener = UnixListener::bind(&short.path)?;
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600))?;
        let pointer = data.join(POINTER);
        match elsewhere {
            Some(_) => std::fs::write(pointer, path.as_os_str().as_encoded_bytes())?,
            None => remove(&pointer)?,
        }
        Ok(listener)
    };
    made().with_context(|| format!("creating {}", path.display()))
}

/// Connects to the node that is running in `data`.
pub(crate) async fn connect(data: &Path) -> Result<UnixStream> {
    let path = socket_path(data)?;
    let connected = async { UnixStream::connect(&ShortPath::of(&path)?.path).await };
    connected.await.with_context(|| {
        format!(
            "no node is listening at {}: is yin running with `--data {}`, and are you its user or root?",
            path.display(),
            data.display()
        )
    })
}

/// Returns whether `data` has a socket that this user can find. One that a killed node has left counts too.
pub(crate) fn is_present(data: &Path) -> bool {
    socket_path(data).is_ok_and(|path| path.try_exists().is_ok_and(|is_there| is_there))
}

fn socket_path(data: &Path) -> Result<PathBuf> {
    let pointer = data.join(POINTER);
    match std::fs::read_to_string(&pointer) {
        Ok(path) => Ok(path.into()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(data.join(SOCKET)),
        Err(error) => Err(error).with_context(|| {
            format!(
                "reading {}: run this as the node's user or root",
                pointer.display()
            )
        }),
    }
}

fn remove(path: &Path) -> io::Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// A path that fits into a socket address. A long one is replaced by a path through its open
/// directory.
struct ShortPath {
    path: PathBuf,
    _directory: Option<File>,
}

impl ShortPath {
    fn of(path: &Path) -> io::Result<Self> {
        let (Some(directory), Some(name)) = (path.parent(), path.file_name()) else {
            return Err(io::ErrorKind::InvalidFilename.into());
        };
        if path.as_os_str().len() <= PATH_BYTES_MAX {
            return Ok(Self {
                path: path.to_owned(),
                _directory: None,
            });
        }
        let directory = File::open(directory)?;
        let short = format!("/proc/self/fd/{}", directory.as_raw_fd());
        Ok(Self {
            path: Path::new(&short).join(name),
            _directory: Some(directory),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_long_path_is_no_obstacle() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("d".repeat(200));
        std::fs::create_dir(&data).unwrap();
        let listener = bind(&data, None).unwrap();
        let (connected, accepted) = tokio::join!(connect(&data), listener.accept());
        connected.unwrap();
        accepted.unwrap();
        assert!(data.join(SOCKET).exists());
    }

    #[tokio::test]
    async fn a_custom_socket_path_is_found_by_the_data_directory() {
        let data = tempfile::tempdir().unwrap();
        let run = tempfile::tempdir().unwrap();
        let path = run.path().join("yin.sock");
        let listener = bind(data.path(), Some(&path)).unwrap();
        connect(data.path()).await.unwrap();
        let taken = bind(data.path(), Some(&path)).unwrap_err();
        assert!(format!("{taken:#}").contains("in use"), "{taken:#}");
        drop(listener);
        // The socket file of an earlier run is replaced, and the default path works again.
        bind(data.path(), Some(&path)).unwrap();
        let _listener = bind(data.path(), None).unwrap();
        connect(data.path()).await.unwrap();
    }
}
