//! Restricts which files a sandboxed process can reach, with Landlock if the kernel has it.

use std::path::{Path, PathBuf};

use landlock::{
    ABI, Access, AccessFs, AccessNet, Ruleset, RulesetAttr, RulesetCreatedAttr, RulesetError,
    RulesetStatus, Scope, path_beneath_rules,
};

/// The newest set of rights that we know. An older kernel applies the part that it knows.
const RIGHTS: ABI = ABI::V10;

/// Where systems keep programs and libraries, and the cache that lists the libraries.
const SYSTEM: [&str; 7] = [
    "/bin",
    "/etc/ld.so.cache",
    "/gnu/store",
    "/lib",
    "/lib64",
    "/nix/store",
    "/usr",
];

/// Forbids this thread to open files, to use TCP, and to signal other processes. Returns false if there is
/// no Landlock.
pub(super) fn forbid_all() -> Result<bool, RulesetError> {
    restrict(&[], &[], None)
}

/// Like [`forbid_all`], but allows the given files, and `program` can be started. It finds the system's
/// libraries, and those in `lib` in or beside its own folder (`/opt/ffmpeg/bin/ffmpeg`, `/opt/ffmpeg/lib`).
pub(super) fn allow_program(
    program: &Path,
    read: &[&Path],
    write: Option<&Path>,
) -> Result<bool, RulesetError> {
    // If the program is missing, the later attempt to start it reports that.
    let found = program.canonicalize().unwrap_or_default();
    let folders = found.ancestors().skip(1).take(2);
    let libraries: Vec<PathBuf> = folders.map(|folder| folder.join("lib")).collect();
    let mut run: Vec<&Path> = SYSTEM.iter().map(Path::new).collect();
    run.push(program);
    run.extend(libraries.iter().map(PathBuf::as_path));
    restrict(&run, read, write)
}

/// Paths that do not exist are ignored.
fn restrict(run: &[&Path], read: &[&Path], write: Option<&Path>) -> Result<bool, RulesetError> {
    let writing = AccessFs::ReadFile | AccessFs::WriteFile | AccessFs::Truncate;
    let status = Ruleset::default()
        .handle_access(AccessFs::from_all(RIGHTS))?
        .handle_access(AccessNet::from_all(RIGHTS))?
        .scope(Scope::from_all(RIGHTS))?
        .create()?
        .add_rules(path_beneath_rules(run, AccessFs::from_read(RIGHTS)))?
        .add_rules(path_beneath_rules(read, AccessFs::ReadFile))?
        .add_rules(path_beneath_rules(write, writing))?
        .restrict_self()?;
    Ok(status.ruleset != RulesetStatus::NotEnforced)
}
