//! Tries, harmlessly, what an attacker could do after taking over the decoder's process.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::fs::{self, File};
use std::io;
use std::net::{TcpListener, TcpStream};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use landlock::{AccessFs, CompatLevel, Compatible, Ruleset, RulesetAttr, Scope};
use media::worker::enter_sandbox;
use media::{ResourceLimits, limit_process};
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter, TargetArch, apply_filter};

use crate::fixture;
use crate::transcode::transcoder;

pub(crate) const LANDLOCK: i64 = libc::SYS_landlock_create_ruleset;
pub(crate) const SECCOMP: i64 = libc::SYS_seccomp;

/// A sandbox can't be left. So such a test starts itself again in another process, which finds
/// its folder in this variable.
const FOLDER: &str = "MEDIA_TEST_FOLDER";

fn own_folder() -> Option<PathBuf> {
    std::env::var_os(FOLDER).map(PathBuf::from)
}

fn run_again(test: &str, folder: &Path) -> Output {
    let done = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", test, "--nocapture"])
        .env(FOLDER, folder)
        .output()
        .unwrap();
    assert!(done.status.success(), "{done:?}");
    assert!(text(&done.stdout).contains("1 passed"), "{done:?}");
    done
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Runs `run` on a thread for which the system rejects these calls, like the profile of a
/// container.
pub(crate) fn without_syscalls<T: Send>(calls: &[i64], run: impl FnOnce() -> T + Send) -> T {
    let rules = calls.iter().map(|&call| (call, Vec::new())).collect();
    let reject = SeccompAction::Errno(libc::EPERM.cast_unsigned());
    let processor = TargetArch::try_from(std::env::consts::ARCH).unwrap();
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, reject, processor).unwrap();
    let filter = BpfProgram::try_from(filter).unwrap();
    // A filter applies to one thread and everything that it starts.
    let run = move || {
        apply_filter(&filter).unwrap();
        run()
    };
    std::thread::scope(|scope| scope.spawn(run).join().unwrap())
}

fn decode(output: &Path) -> Output {
    Command::new(env!("CARGO_BIN_EXE_cover-child"))
        .args([&fixture("clip2.mp4"), output])
        .output()
        .unwrap()
}

fn required_rules() -> Ruleset {
    Ruleset::default().set_compatibility(CompatLevel::HardRequirement)
}

/// Whether this kernel has any version of Landlock.
pub(crate) fn has_landlock() -> bool {
    required_rules().handle_access(AccessFs::ReadFile).is_ok()
}

/// Returns the [`actions`] that this kernel's Landlock cannot forbid: signals before Linux 6.12, and truncation
/// before 6.2.
fn beyond_landlock() -> Vec<&'static str> {
    let rules = [
        ("signal", required_rules().scope(Scope::Signal)),
        (
            "truncate",
            required_rules().handle_access(AccessFs::Truncate),
        ),
    ];
    let unsupported = rules.into_iter().filter(|(_, rule)| rule.is_err());
    unsupported.map(|(action, _)| action).collect()
}

#[test]
fn a_limited_process_uses_few_resources() {
    if own_folder().is_none() {
        let test = "sandbox::a_limited_process_uses_few_resources";
        run_again(test, Path::new("/"));
        return;
    }
    let limits = ResourceLimits {
        memory_bytes: 2 << 30,
        cpu_s: 5,
        file_bytes: 4096,
        niceness: 5,
    };
    let niceness = || rustix::process::nice(0).unwrap();
    let own = niceness();
    limit_process(&limits).unwrap();
    assert!(niceness() > own || own == 19, "others go first");
    assert!(
        Vec::<u8>::new().try_reserve_exact(4 << 30).is_err(),
        "memory has a limit"
    );
    let more = ResourceLimits {
        memory_bytes: 4 << 30,
        ..limits
    };
    assert!(limit_process(&more).is_ok());
    assert!(
        Vec::<u8>::new().try_reserve_exact(4 << 30).is_err(),
        "a limit is never raised"
    );
}

/// Sandboxes this process like a decoder, and returns which actions still succeed.
fn actions(folder: &Path) -> Vec<&'static str> {
    let file = |name| folder.join(name);
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = server.local_addr().unwrap();
    let parent = rustix::process::getppid().unwrap();
    let signal = || rustix::process::test_kill_process(parent);
    signal().unwrap();
    let _files = enter_sandbox(&file("upload"), &file("cover")).unwrap();
    let tried: [(&str, io::Result<()>); 7] = [
        ("signal", signal().map_err(io::Error::from)),
        ("open", File::open(file("kept")).map(drop)),
        ("connect", TcpStream::connect(address).map(drop)),
        ("start", Command::new("/bin/true").status().map(drop)),
        ("truncate", truncate(&file("kept"))),
        ("rename", fs::rename(file("kept"), file("renamed"))),
        ("delete", fs::remove_file(file("upload"))),
    ];
    let done = tried.into_iter().filter(|(_, result)| result.is_ok());
    done.map(|(action, _)| action).collect()
}

/// By path, which needs no open file.
#[allow(
    unsafe_code,
    reason = "the standard library only truncates what is open"
)]
fn truncate(path: &Path) -> io::Result<()> {
    let path = CString::new(path.as_os_str().as_bytes()).unwrap();
    // SAFETY: the path ends with a zero and outlives the call.
    match unsafe { libc::truncate(path.as_ptr(), 0) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

fn contents(folder: &Path) -> BTreeMap<String, String> {
    let entries = fs::read_dir(folder).unwrap().map(Result::unwrap);
    let read = |entry: fs::DirEntry| {
        let name = entry.file_name().into_string().unwrap();
        (name, fs::read_to_string(entry.path()).unwrap())
    };
    entries.map(read).collect()
}

/// The filter of system calls alone is enough, and so is a current Landlock. So each is also tried without
/// the other.
#[test]
fn a_decoder_that_is_compromised_can_do_nothing() {
    if let Some(folder) = own_folder() {
        println!("\ncould {:?}", actions(&folder));
        return;
    }
    let rounds: &[(&[i64], &str)] = match has_landlock() {
        true => &[
            (&[], ""),
            (&[LANDLOCK], "cover: without Landlock"),
            (&[SECCOMP], "cover: without seccomp"),
        ],
        false => &[(&[LANDLOCK], "cover: without Landlock")],
    };
    for (rejected, warning) in rounds {
        let folder = tempfile::tempdir().unwrap();
        for name in ["upload", "kept"] {
            fs::write(folder.path().join(name), name).unwrap();
        }
        let test = "sandbox::a_decoder_that_is_compromised_can_do_nothing";
        let done = without_syscalls(rejected, || run_again(test, folder.path()));
        let output = text(&done.stdout);
        let stderr = text(&done.stderr);
        let possible = if rejected.contains(&SECCOMP) {
            beyond_landlock()
        } else {
            Vec::new()
        };
        assert!(
            output.contains(&format!("could {possible:?}")),
            "{warning}: {output}"
        );
        assert!(stderr.starts_with(warning), "{stderr}");
        assert_eq!(stderr.is_empty(), warning.is_empty(), "{stderr}");
        let kept = if possible.contains(&"truncate") {
            ""
        } else {
            "kept"
        };
        let files = [("cover", ""), ("kept", kept), ("upload", "upload")];
        let files = files.map(|(name, text)| (name.to_owned(), text.to_owned()));
        assert_eq!(contents(folder.path()), BTreeMap::from(files));
    }
}

#[test]
fn a_system_that_rejects_every_protection_gets_its_covers() {
    let folder = tempfile::tempdir().unwrap();
    let output = folder.path().join("cover");
    let done = without_syscalls(&[LANDLOCK, SECCOMP], || decode(&output));
    assert!(done.status.success(), "{done:?}");
    assert!(text(&done.stdout).contains("\"made\""), "{done:?}");
    let stderr = text(&done.stderr);
    for missing in ["without Landlock", "without seccomp"] {
        assert!(stderr.contains(missing), "{stderr}");
    }
}

#[tokio::test]
async fn an_ffmpeg_that_is_compromised_reads_its_upload_and_changes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name| folder.path().join(name);
    fs::copy(fixture("hevc.mp4"), file("upload")).unwrap();
    fs::write(file("other"), "other").unwrap();
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/media/taken-over.sh");
    let transcoder = transcoder(&script);
    let upload = file("upload");
    transcoder
        .cover(&upload, None, &file("cover"))
        .await
        .unwrap_err();
    let could = fs::read_to_string(file("cover")).unwrap();
    let other = if has_landlock() {
        ""
    } else {
        "read another file\n"
    };
    assert_eq!(could, format!("read the upload\n{other}ended\n"));
    if has_landlock() {
        // Now it may open files for writing, and only Landlock decides which. A second name outlasts the temporary file.
        fs::write(file("rendition"), "").unwrap();
        fs::hard_link(file("rendition"), file("rendition.mka")).unwrap();
        let made = transcoder
            .transcode(
                &upload,
                &media::Target::default(),
                &file("rendition"),
                &|_| {},
            )
            .await;
        assert!(made.is_err());
        assert_eq!(fs::read_to_string(file("rendition")).unwrap(), "written\n");
    }
    assert_eq!(
        fs::read(upload).unwrap(),
        fs::read(fixture("hevc.mp4")).unwrap()
    );
    assert_eq!(fs::read_to_string(file("other")).unwrap(), "other");
    assert!(!file("new").exists());
}
