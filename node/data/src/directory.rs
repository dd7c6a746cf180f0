//! The data directory: its owner and its files.
//!
//! A directory belongs to one (cluster, node, incarnation), recorded in `identity.json`. The log and the
//! state record it too, so a mixed-up or wiped directory is detected before it is used.
mod corruption;
mod feature_level;
mod replacement;
mod seal;

use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use model::error::Fault;
use parking_lot::{Mutex, MutexGuard};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use storage::directory_owner::DirectoryOwner;
use storage::metadata::MetadataStore;
use transport::identity::NodeIdentity;
use transport::network::PeerId;

pub use self::corruption::{REJOIN, repair_advice};
pub use self::replacement::is_intact;
use crate::backup_location::CLEARED;
use crate::permissions;

/// The directory with the models for automatic captions.
pub const MODELS: &str = "models";
/// The file that exists while `yin restore` creates a cluster in the directory. An interrupted restore can begin
/// again there.
pub const RESTORING: &str = "restoring";
/// The file with the starts of this node and the last known starts of others.
const STARTS: &str = "starts.json";
/// The file that records why the rest of the log was not archived at the last stop.
pub const UNARCHIVED: &str = "unarchived";

/// Bytes as base64 text in JSON.
#[derive(Clone, PartialEq, Eq)]
pub struct Base64(pub Vec<u8>);

impl Serialize for Base64 {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        BASE64
            .decode(text)
            .map(Self)
            .map_err(serde::de::Error::custom)
    }
}

/// The identity of a node. It is stored in `identity.json`, readable only for its owner.
#[derive(Clone, Serialize, Deserialize)]
pub struct StoredIdentity {
    pub cluster_id: String,
    pub node: u64,
    pub incarnation: Base64,
    pub zone: String,
    pub ca_certificate: Base64,
    pub certificate: Base64,
    pub key: Base64,
    /// Set once log and state exist. From then on a missing one is a loss.
    #[serde(deserialize_with = "bool_or_text")]
    pub is_established: bool,
    /// The last known addresses of the cluster's nodes, `host:port`.
    pub peers: Vec<(u64, String)>,
    /// The highest feature level that this node has applied. A build that does not know it must not start here.
    #[serde(default)]
    pub level: u32,
    /// The generation of the last start. It rises with each start, even if the clock was set back.
    #[serde(default)]
    pub generation: u64,
}

/// Release 0.9.0 writes a text instead of `true`.
fn bool_or_text<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Established {
        Bool(bool),
        Text(#[expect(dead_code, reason = "only the type matters")] String),
    }
    Ok(match Established::deserialize(deserializer)? {
        Established::Bool(is_established) => is_established,
        Established::Text(_) => true,
    })
}

impl StoredIdentity {
    pub fn owner(&self) -> Result<DirectoryOwner> {
        Ok(DirectoryOwner {
            cluster_id: self.cluster_id.clone(),
            node: self.node,
            incarnation: array(&self.incarnation)?,
        })
    }

    /// Returns the other nodes with their last known addresses.
    pub fn other_nodes(&self) -> Vec<(PeerId, SocketAddr)> {
        let others = self.peers.iter().filter(|(peer, _)| *peer != self.node);
        others
            .filter_map(|(peer, address)| Some((PeerId(*peer), address.parse().ok()?)))
            .collect()
    }

    /// Returns the parts that the transport needs.
    pub fn for_transport(&self) -> NodeIdentity {
        NodeIdentity {
            cluster_id: self.cluster_id.clone(),
            peer: PeerId(self.node),
            ca_certificate: self.ca_certificate.0.clone(),
            certificate: self.certificate.0.clone(),
            key: self.key.0.clone(),
        }
    }
}

/// What `yin init` prepares for the first start. Removed once the cluster is bootstrapped.
#[derive(Clone, Serialize, Deserialize)]
pub struct PendingBootstrap {
    pub request: Base64,
    pub epoch: u32,
    pub position_key: Base64,
    pub sealed_ca_key: Base64,
    pub token_hash: Base64,
    pub token_uses: u32,
    pub token_ttl_hours: u32,
}

/// An unfinished join. It is stored, so that after a lost response the node gets the same id again, not a
/// second one.
#[derive(Clone, Serialize, Deserialize)]
pub struct PendingJoin {
    pub request: Base64,
    pub incarnation: Base64,
    pub key: Base64,
    pub csr: Base64,
}

/// A renewal that has begun. It is stored, so that the key is not lost before the response arrives.
#[derive(Clone, Serialize, Deserialize)]
pub struct PendingRenewal {
    pub key: Base64,
    pub csr: Base64,
}

fn checksum(fields: &Map<String, Value>) -> String {
    let sorted: std::collections::BTreeMap<_, _> = fields.iter().collect();
    let text = serde_json::to_vec(&sorted).expect("JSON values can be encoded");
    BASE64.encode(ring::digest::digest(&ring::digest::SHA256, &text))
}

/// Returns exactly `N` bytes.
pub fn array<const N: usize>(bytes: &Base64) -> Result<[u8; N]> {
    let length = bytes.0.len();
    bytes.0.as_slice().try_into().with_context(|| {
        format!("expected {N} bytes, found {length}: the file is corrupt. On a single node, run `yin repair`")
    })
}

/// A data directory that this process has locked.
pub struct DataDirectory {
    path: PathBuf,
    /// See [`Self::lock_changes`].
    changing: Mutex<()>,
    lock: File,
}

impl Drop for DataDirectory {
    fn drop(&mut self) {
        // Closing the file is not enough: a process that is being forked also has it open for a moment.
        if let Err(error) = rustix::fs::flock(&self.lock, rustix::fs::FlockOperation::Unlock) {
            tracing::warn!(%error, "the data directory stays locked until the process ends");
        }
    }
}

impl DataDirectory {
    /// Creates the directory if it is missing, and locks it.
    ///
    /// # Errors
    /// When another process has locked it, it belongs to another user, it cannot be written, or this build does not
    /// support its feature level. Such a directory is not changed.
    pub fn lock(path: &Path) -> Result<Self> {
        std::fs::create_dir_all(path)
            .map_err(|error| permissions::with_remedy(error, path))
            .with_context(|| format!("creating the data directory {}", path.display()))?;
        permissions::reject_root(path)?;
        let lock = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .mode(0o600)
            .open(path.join("lock"))
            .map_err(|error| permissions::with_remedy(error, path))
            .with_context(|| format!("opening {}/lock", path.display()))?;
        if let Err(error) =
            rustix::fs::flock(&lock, rustix::fs::FlockOperation::NonBlockingLockExclusive)
        {
            bail!(
                "the data directory {} is in use by another yin ({error}): stop that one first, or \
                 give this one its own --data",
                path.display()
            );
        }
        let directory = Self {
            path: path.to_owned(),
            changing: Mutex::default(),
            lock,
        };
        directory.check_level()?;
        permissions::restrict_existing_files(path);
        directory
            .finish_replacement()
            .context("completing an interrupted repair")?;
        Ok(directory)
    }

    /// Checks that a new node would not delete somebody's files, such as those in `~/videos`.
    pub fn check_unused(&self) -> Result<()> {
        // A start that failed leaves its logs.
        for name in CLEARED.into_iter().filter(|name| *name != "logs") {
            let folder = self.path.join(name);
            let mut entries = std::fs::read_dir(&folder).into_iter().flatten().flatten();
            if entries.any(|it| it.file_name() != "lost+found") {
                bail!(
                    "{} is not empty, and a node needs it for its own files: choose an empty data directory. If this is \
                     what remains of a site, keep it, and run `yin repair --from BACKUP`",
                    folder.display()
                );
            }
        }
        Ok(())
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn log(&self) -> PathBuf {
        self.path.join("log")
    }

    pub fn state(&self) -> PathBuf {
        self.path.join("state")
    }

    /// Returns the identity of the node that owns this directory; `None` for a new directory.
    ///
    /// # Errors
    /// When there is data without an identity, or the identity cannot be read.
    pub fn identity(&self) -> Result<Option<StoredIdentity>> {
        let mut identity = None;
        if let Some(mut fields) = self.load::<Map<String, Value>>("identity.json")? {
            // Version 0.9.0 wrote no checksum.
            let is_intact = fields
                .remove("checksum")
                .is_none_or(|stored| stored == checksum(&fields));
            let parsed = serde_json::from_value(fields.into())
                .ok()
                .filter(|_| is_intact);
            identity = Some(parsed.with_context(|| self.corrupt_file("identity.json"))?);
        }
        if identity.is_none() && (is_there(&self.log())? || is_there(&self.state())?) {
            ensure!(
                !is_there(&self.path.join(RESTORING))?,
                "{} holds an interrupted restore: repeat `yin restore`, or choose another directory",
                self.path.display()
            );
            bail!(
                "{} holds data but no identity.json, so its owner is unknown. Restore the file, or {}",
                self.path.display(),
                self.general_advice()
            );
        }
        Ok(identity)
    }

    pub fn save_identity(&self, identity: &StoredIdentity) -> Result<()> {
        let mut shown = serde_json::to_value(identity)?;
        shown["checksum"] = shown.as_object().map(checksum).into();
        self.save("identity.json", &shown)
    }

    /// Returns the lock to hold while one of the small files is read, changed and saved.
    pub fn lock_changes(&self) -> MutexGuard<'_, ()> {
        self.changing.lock()
    }

    /// Changes `identity.json`. Concurrent changes wait for each other.
    pub fn change_identity(
        &self,
        change: impl FnOnce(&mut StoredIdentity),
    ) -> Result<StoredIdentity> {
        let _changing = self.changing.lock();
        let mut identity = self
            .identity()?
            .context("this directory has no identity.json")?;
        change(&mut identity);
        self.save_identity(&identity)?;
        Ok(identity)
    }

    /// Returns the identity that is about to replace the current one.
    pub fn next_identity(&self) -> Result<Option<StoredIdentity>> {
        self.load("identity.next.json")
    }

    pub(crate) fn save_next_identity(&self, identity: &StoredIdentity) -> Result<()> {
        self.save("identity.next.json", identity)
    }

    pub(crate) fn promote_next_identity(&self) -> Result<()> {
        std::fs::rename(
            self.path.join("identity.next.json"),
            self.path.join("identity.json"),
        )
        .context("taking over the data directory")?;
        self.sync()
    }

    pub fn pending_bootstrap(&self) -> Result<Option<PendingBootstrap>> {
        self.load("founding.json")
    }

    pub fn save_pending_bootstrap(&self, pending: &PendingBootstrap) -> Result<()> {
        self.save("founding.json", pending)
    }

    pub fn pending_join(&self) -> Result<Option<PendingJoin>> {
        self.load("joining.json")
    }

    pub fn save_pending_join(&self, pending: &PendingJoin) -> Result<()> {
        self.save("joining.json", pending)
    }

    pub fn pending_renewal(&self) -> Result<Option<PendingRenewal>> {
        self.load("renewing.json")
    }

    pub fn save_pending_renewal(&self, pending: &PendingRenewal) -> Result<()> {
        self.save("renewing.json", pending)
    }

    /// Returns the voters that `yin recover` gave up, until the log has retired them.
    pub fn former_voters(&self) -> Result<Option<Vec<u64>>> {
        self.load("former.json")
    }

    pub fn save_former_voters(&self, former_voters: &[u64]) -> Result<()> {
        self.save("former.json", &former_voters)
    }

    /// Stores why the rest of the log was not archived when this node stopped; `None` if it was.
    pub fn save_unarchived(&self, reason: Option<String>) -> Result<()> {
        match reason {
            Some(reason) => self.write(UNARCHIVED, reason.as_bytes()),
            None => self.remove(UNARCHIVED),
        }
    }

    /// Returns how many runs of this node failed, with the current one.
    pub fn failures(&self) -> Result<Option<u64>> {
        self.load("failures.json")
    }

    pub fn save_failures(&self, failures: u64) -> Result<()> {
        self.save("failures.json", &failures)
    }

    /// Removes one of the small files, if it exists.
    pub fn remove(&self, name: &str) -> Result<()> {
        match std::fs::remove_file(self.path.join(name)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(error).with_context(|| format!("removing {name}"))
            }
            Ok(()) | Err(_) => self.sync(),
        }
    }

    pub fn load<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        let path = self.path.join(name);
        let text = match std::fs::read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error).with_context(|| format!("reading {}", path.display())),
        };
        serde_json::from_slice(&text)
            .map(Some)
            .with_context(|| self.corrupt_file(name))
    }

    pub fn save<T: Serialize>(&self, name: &str, value: &T) -> Result<()> {
        self.write(name, &serde_json::to_vec_pretty(value)?)
    }

    /// Writes a file completely or not at all: to a new file, which is synced and then renamed.
    pub fn write(&self, name: &str, bytes: &[u8]) -> Result<()> {
        let beside = self.path.join(format!("{name}.new"));
        let write = || -> Result<()> {
            let mut file = OpenOptions::new()
                .create(true)
                .truncate(true)
                .write(true)
                .mode(0o600)
                .open(&beside)?;
            file.write_all(bytes)?;
            file.sync_all()?;
            std::fs::rename(&beside, self.path.join(name))?;
            self.sync()
        };
        write().with_context(|| format!("writing {name} in {}", self.path.display()))
    }

    fn sync(&self) -> Result<()> {
        File::open(&self.path)?.sync_all()?;
        Ok(())
    }
}

/// The replica's metadata is in `starts.json`.
impl MetadataStore for DataDirectory {
    fn load(&self) -> Result<Option<Vec<u8>>, Fault> {
        let saved: Result<Option<Base64>> = Self::load(self, STARTS);
        let saved = saved.map_err(|error| Fault(format!("{error:#}")))?;
        Ok(saved.map(|bytes| bytes.0))
    }

    fn save(&self, metadata: &[u8]) -> Result<(), Fault> {
        let saved = Self::save(self, STARTS, &Base64(metadata.to_vec()));
        saved.map_err(|error| Fault(format!("{error:#}")))
    }
}

/// Returns whether a file exists. If this is unknown, it returns an error and not `false`.
pub fn is_there(path: &Path) -> Result<bool> {
    path.try_exists()
        .with_context(|| format!("checking whether {} exists", path.display()))
}

#[cfg(test)]
mod tests {
    use transport::identity::SealKey;

    use super::*;

    #[test]
    fn a_directory_is_held_once() {
        let dir = tempfile::tempdir().unwrap();
        let held = DataDirectory::lock(dir.path()).unwrap();
        let error = DataDirectory::lock(dir.path())
            .err()
            .expect("held")
            .to_string();
        assert!(error.contains("in use"), "{error}");
        drop(held);
        DataDirectory::lock(dir.path()).expect("free again");
    }

    #[test]
    fn an_interrupted_restore_is_to_be_repeated() {
        let dir = tempfile::tempdir().unwrap();
        let held = DataDirectory::lock(dir.path()).unwrap();
        held.write(RESTORING, b"").unwrap();
        std::fs::create_dir(held.state()).unwrap();
        let error = held.identity().err().expect("rejected").to_string();
        assert!(error.contains("repeat `yin restore`"), "{error}");
    }

    #[test]
    fn data_without_identity_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let held = DataDirectory::lock(dir.path()).unwrap();
        assert!(held.identity().unwrap().is_none());
        std::fs::create_dir(held.log()).unwrap();
        let error = held.identity().err().expect("rejected").to_string();
        assert!(error.contains("no identity"), "{error}");
    }

    #[test]
    fn secrets_are_for_their_owner_only() {
        use std::os::unix::fs::PermissionsExt as _;
        let dir = tempfile::tempdir().unwrap();
        let held = DataDirectory::lock(dir.path()).unwrap();
        held.save_seal_key(&SealKey([7; 32])).unwrap();
        let mode = std::fs::metadata(dir.path().join("seal.json"))
            .unwrap()
            .permissions()
            .mode();
        assert_eq!(mode & 0o777, 0o600);
        assert_eq!(held.seal_keys().unwrap(), [SealKey([7; 32])]);
    }
}
