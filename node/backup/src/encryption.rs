//! Encrypts the files of backups in the age format (<https://age-encryption.org/v1>).
//!
//! The key file is an age identity file, so `age --decrypt --identity FILE` reads any file of a backup. New keys
//! are post-quantum (ML-KEM-768 with X25519), for which that program needs version 1.3. X25519 keys work, too.
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use age::secrecy::ExposeSecret as _;
use age::{DecryptError, Decryptor, Encryptor, IdentityFile, NoCallbacks};
use anyhow::{Context as _, Result, anyhow, bail, ensure};
use api_common::{redact, text};
use bytes::{Buf as _, Bytes};
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::stored_file::{Checksum, FileStream};

/// Every encrypted file begins with these bytes.
pub(crate) const MAGIC: &[u8] = b"age-encryption.org/";
/// Bytes that are decrypted at a time.
const CHUNK_BYTES: u64 = 1 << 20;
/// A key file with a post-quantum public key in a comment has about 2 KiB.
const KEY_FILE_BYTES_MAX: u64 = 64 << 10;
/// Every secret key begins with this.
const SECRET_PREFIX: &str = "AGE-SECRET-KEY-";

/// The key of a backup location.
pub struct BackupKey {
    identities: IdentityFile<NoCallbacks>,
    /// The secret keys in the file, one on each line.
    text: String,
    /// A checksum of the public keys.
    pub(crate) fingerprint: String,
    path: PathBuf,
}

impl BackupKey {
    /// Writes a new key to `path`, readable only by its owner.
    ///
    /// # Errors
    /// When the file exists: replacing a key would make its backups unreadable. Also when the disk fails.
    pub fn generate(path: &Path) -> Result<()> {
        let identity = age::pq::Identity::generate();
        let write = || {
            let mut options = std::fs::OpenOptions::new();
            let mut file = options
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(path)?;
            writeln!(
                file,
                "# Key for backups of yin. Keep a copy outside the cluster."
            )?;
            writeln!(file, "{}", identity.to_string().expose_secret())?;
            file.sync_all()
        };
        write().with_context(|| format!("creating the key file {}", path.display()))
    }

    /// Reads an identity file. Files are encrypted for each key in it.
    pub(crate) fn read(path: &Path) -> Result<Self> {
        let context = || format!("reading the backup key {}", redact::path(path));
        let file = text::read(path, KEY_FILE_BYTES_MAX).with_context(context)?;
        let text = secret_keys(&file).with_context(context)?;
        let identities = IdentityFile::from_buffer(text.as_bytes())?;
        let mut public = Vec::new();
        identities.write_recipients_file(&mut public)?;
        let fingerprint = Checksum::of(&public);
        let path = path.to_owned();
        Ok(Self {
            identities,
            text,
            fingerprint,
            path,
        })
    }

    /// Returns the encrypted form of `chunks`.
    pub(crate) fn encrypt<'a>(
        &self,
        chunks: BoxStream<'a, Result<Bytes>>,
    ) -> Result<BoxStream<'a, Result<Bytes>>> {
        let recipients = self.identities.to_recipients()?;
        let output = Output::default();
        let encryptor = Encryptor::with_recipients(recipients.iter().map(|it| &**it as _))?;
        let writer = encryptor.wrap_output(output.clone())?;
        let encrypted = stream::try_unfold(Some((chunks, writer, output)), |state| async {
            let Some((mut chunks, mut writer, output)) = state else {
                return Ok(None);
            };
            let Some(chunk) = chunks.try_next().await? else {
                return Ok(Some((writer.finish()?.take(), None)));
            };
            writer.write_all(&chunk)?;
            Ok(Some((output.take(), Some((chunks, writer, output)))))
        });
        Ok(encrypted.boxed())
    }

    /// Returns the plaintext of the file `name`. The stream fails if the file was changed or truncated.
    ///
    /// # Errors
    /// When the file was encrypted with another key, or its header is corrupt.
    pub(crate) async fn decrypt(
        self: Arc<Self>,
        name: &str,
        chunks: FileStream,
    ) -> Result<FileStream> {
        let name = name.to_owned();
        let runtime = Handle::current();
        let input = Input {
            chunks,
            rest: Bytes::new(),
            runtime,
        };
        let opening = tokio::task::spawn_blocking(move || {
            let identities = IdentityFile::from_buffer(self.text.as_bytes())?.into_identities()?;
            let identities = identities.iter().map(|it| &**it as _);
            match Decryptor::new(input).and_then(|header| header.decrypt(identities)) {
                Ok(reader) => Ok((name, reader)),
                Err(DecryptError::NoMatchingKeys) => Err(anyhow!(
                    "wrong key: {name} was encrypted with another key than the one in {}",
                    self.path.display()
                )),
                Err(error) => Err(anyhow!("{name} is corrupt or unreadable: {error}")),
            }
        });
        let plain = stream::try_unfold(opening.await??, |(name, mut reader)| async {
            let reading = tokio::task::spawn_blocking(move || {
                let mut chunk = Vec::new();
                let read = reader.by_ref().take(CHUNK_BYTES).read_to_end(&mut chunk);
                let bytes = read.with_context(|| format!("{name} is corrupt or unreadable"))?;
                Ok((bytes > 0).then(|| (chunk.into(), (name, reader))))
            });
            reading.await?
        });
        Ok(plain.boxed())
    }
}

/// Returns the lines of a key file that have keys, without the white space around them. No error quotes the file.
fn secret_keys(file: &str) -> Result<String> {
    let mut keys = String::new();
    for (number, line) in (1..).zip(file.lines()) {
        let line = text::trim(line);
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let parsed = IdentityFile::from_buffer(line.as_bytes());
        if line.starts_with(SECRET_PREFIX) && parsed.is_ok() {
            keys.extend([line, "\n"]);
            continue;
        }
        let cause = if line.starts_with("age1") {
            "this is a public key, which cannot decrypt backups: use the line that begins with AGE-SECRET-KEY-"
        } else if line.starts_with(SECRET_PREFIX) {
            "the key is incomplete or mistyped, or other text follows it: copy it again, as one line"
        } else {
            "this is neither a comment (#) nor a key, which begins with AGE-SECRET-KEY-: save only the key, as plain text"
        };
        bail!("line {number}: {cause}");
    }
    ensure!(
        !keys.is_empty(),
        "it has no line that begins with {SECRET_PREFIX}: use the file that `yin backup keygen` wrote"
    );
    Ok(keys)
}

/// Collects what the encryptor writes.
#[derive(Clone, Default)]
struct Output(Arc<Mutex<Vec<u8>>>);

impl Output {
    fn take(&self) -> Bytes {
        std::mem::take(&mut *self.0.lock()).into()
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads a stream on a thread that may block.
struct Input {
    chunks: FileStream,
    rest: Bytes,
    runtime: Handle,
}

impl Read for Input {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            let next = self.runtime.block_on(self.chunks.try_next());
            match next.map_err(io::Error::other)? {
                Some(chunk) => self.rest = chunk,
                None => return Ok(0),
            }
        }
        (&mut self.rest).reader().read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the text of a new key file, and a function that reads other contents and returns their fingerprint.
    fn key_file() -> (String, impl Fn(&[u8]) -> Result<String, String>) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        BackupKey::generate(&path).unwrap();
        let text = std::fs::read_to_string(&path).unwrap();
        (text, move |bytes: &[u8]| {
            let path = dir.path().join("saved");
            std::fs::write(&path, bytes).unwrap();
            let key = BackupKey::read(&path).map_err(|error| format!("{error:#}"))?;
            Ok(key.fingerprint)
        })
    }

    #[test]
    fn a_key_file_is_read_as_people_save_it() {
        let (text, read) = key_file();
        let clean = read(text.as_bytes()).unwrap();
        let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        for saved in [
            text.replace('\n', " \n \t").into_bytes(),
            text.replace('\n', "\u{a0}\n\n").into_bytes(),
            text.replace('\n', "\u{200b}\n").into_bytes(),
            text.trim_end().into(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            marked.into_bytes(),
        ] {
            assert_eq!(read(&saved).as_ref(), Ok(&clean));
        }
    }

    #[test]
    fn a_secret_in_place_of_the_path_is_not_repeated() {
        let error = BackupKey::read(Path::new("hunter2Secret")).err().unwrap();
        assert!(!format!("{error:#}").contains("hunter2"), "{error:#}");
    }

    #[test]
    fn an_unusable_key_file_is_rejected_with_its_line_and_without_the_secret() {
        let (text, read) = key_file();
        let key = text.lines().last().unwrap();
        let (start, rest) = key.split_at(40);
        for (saved, expected) in [
            (
                format!("#\n{start}\n{rest}").into_bytes(),
                "line 2: the key is incomplete",
            ),
            (
                format!("{key} # mine").into(),
                "line 1: the key is incomplete",
            ),
            (format!("\n\n\"{key}\"").into(), "line 3: this is neither"),
            (
                format!("{{\\rtf1\n{key}}}").into(),
                "line 1: this is neither",
            ),
            ("age1qqqq".into(), "line 1: this is a public key"),
            (
                [key.as_bytes(), b"\n# cl\xe9"].concat(),
                "line 2: the text is not UTF-8",
            ),
            ("# nothing\n".into(), "it has no line that begins"),
            (text.repeat(1_000).into(), "more than 65536 bytes"),
        ] {
            let error = read(&saved).unwrap_err();
            assert!(error.contains(expected), "{error}");
            assert!(
                !error.contains(&start[25..]) && !error.contains(rest),
                "{expected}"
            );
        }
    }
}
