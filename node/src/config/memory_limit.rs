//! Finds how much memory this process may use: that of the machine, or the lowest limit of its cgroups.
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// The limits of cgroup v2 and v1. Above `memory.high`, the kernel throttles the process.
const LIMIT_FILES: [&str; 3] = ["memory.max", "memory.high", "memory.limit_in_bytes"];
/// Partly used huge pages count in full. With them, a node with a budget of 256 MB peaked at 264 MB.
const HUGE_PAGES_BUDGET_BYTES_MIN: usize = 1 << 30;

/// Returns the limit in bytes.
///
/// # Errors
/// When a file of the kernel is accessible, but reading it fails.
pub(crate) fn find() -> Result<usize> {
    let limits = limits_below(Path::new("/"))?;
    Ok(limits.into_iter().fold(physical_bytes()?, usize::min))
}

/// Returns the resident anonymous memory of this process in bytes, without its child processes.
pub(crate) fn used() -> std::io::Result<usize> {
    let process = std::fs::read_to_string("/proc/self/status")?;
    // Emulated kernels may report only the total, which includes mapped files.
    let used_kib = number_after(&process, "RssAnon:").or_else(|| number_after(&process, "VmRSS:"));
    let missing = || std::io::Error::other("the kernel reports no resident memory");
    Ok(used_kib.ok_or_else(missing)? << 10)
}

/// Like [`used`], but first lets the allocator return its free pages. Otherwise a node that has been full would stay so.
pub(crate) fn needed() -> std::io::Result<usize> {
    #[cfg(all(target_env = "gnu", not(feature = "jemalloc")))]
    release_free_pages();
    used()
}

/// Unlike jemalloc, glibc keeps free pages in the middle of its heap. This takes milliseconds, so it skips most calls.
#[cfg(all(target_env = "gnu", not(feature = "jemalloc")))]
#[allow(unsafe_code, reason = "the standard library has no `malloc_trim`")]
fn release_free_pages() {
    use std::time::{Duration, Instant};

    const INTERVAL: Duration = Duration::from_secs(2);
    static LAST: parking_lot::Mutex<Option<Instant>> = parking_lot::Mutex::new(None);

    let mut last = LAST.lock();
    if last.is_none_or(|it| it.elapsed() >= INTERVAL) {
        *last = Some(Instant::now());
        // SAFETY: the function takes no pointers, and has no preconditions.
        unsafe { libc::malloc_trim(0) };
    }
}

/// Disables transparent huge pages for this process and its children, if `budget_bytes` is small.
#[allow(unsafe_code, reason = "the standard library has no `prctl`")]
pub(crate) fn restrict_huge_pages(budget_bytes: usize) {
    if budget_bytes >= HUGE_PAGES_BUDGET_BYTES_MIN {
        return;
    }
    let disabled: libc::c_ulong = 1;
    let unused: libc::c_ulong = 0;
    // SAFETY: this operation takes four integers, and no pointers.
    if unsafe { libc::prctl(libc::PR_SET_THP_DISABLE, disabled, unused, unused, unused) } != 0 {
        let error = std::io::Error::last_os_error();
        tracing::warn!(%error, "cannot disable transparent huge pages, so this node may exceed `memory_bytes`");
    }
}

/// Returns the number after `name` in a file such as `/proc/meminfo`.
fn number_after(text: &str, name: &str) -> Option<usize> {
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    rest.split_whitespace().next()?.parse().ok()
}

/// Uses a system call, because `ProcSubset=pid` in the systemd unit hides `/proc/meminfo`.
#[allow(unsafe_code, reason = "the standard library has no `sysconf`")]
fn physical_bytes() -> Result<usize> {
    // SAFETY: the function takes no pointers, and has no preconditions.
    let pages = unsafe { libc::sysconf(libc::_SC_PHYS_PAGES) };
    let pages = usize::try_from(pages).context("the kernel reports no memory size")?;
    Ok(pages.saturating_mul(rustix::param::page_size()))
}

/// Returns all limits in the `proc` and cgroup file systems below `root`.
fn limits_below(root: &Path) -> Result<Vec<usize>> {
    // An LXC container sees its limit only here.
    let total_kib = number_after(&read(&root.join("proc/meminfo"))?, "MemTotal:");
    let mut limits = Vec::from_iter(total_kib.map(|it| it << 10));
    let groups = read(&root.join("proc/self/cgroup"))?;
    let mounts = read(&root.join("proc/self/mountinfo"))?;
    let directories = mounts
        .lines()
        .filter_map(|it| cgroup_directories(it, &groups));
    for directory in directories.flatten() {
        let directory = root.join(directory);
        for name in LIMIT_FILES {
            // Without a limit, the file contains `max`.
            limits.extend(read(&directory.join(name))?.trim().parse::<usize>().ok());
        }
        // In v1, this includes the ancestors that a container cannot see.
        let statistics = read(&directory.join("memory.stat"))?;
        limits.extend(number_after(&statistics, "hierarchical_memory_limit"));
    }
    Ok(limits)
}

/// Returns the relative paths of this process's cgroup and its ancestors in `mount`, a line of `mountinfo`. Returns
/// `None` if that mount does not have them, or cannot limit memory.
fn cgroup_directories(mount: &str, groups: &str) -> Option<Vec<PathBuf>> {
    let has = |list: &str, name: &str| list.split(',').any(|it| it == name);
    let (location, file_system) = mount.split_once(" - ")?;
    let controller = match Vec::from_iter(file_system.split(' '))[..] {
        ["cgroup2", ..] => "",
        ["cgroup", _, options] if has(options, "memory") => "memory",
        _ => return None,
    };
    let own = groups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        has(controllers, controller).then_some(Path::new(path))
    })?;
    let unescape = |field: &str| field.replace(r"\040", " ").replace(r"\134", r"\");
    let mut fields = location.split(' ').skip(3).map(unescape);
    let below_mount = own.strip_prefix(fields.next()?).ok()?;
    let mount_point = PathBuf::from(fields.next()?.trim_start_matches('/'));
    Some(
        below_mount
            .ancestors()
            .map(|it| mount_point.join(it))
            .collect(),
    )
}

/// Returns no text for a file that is missing or hidden from this process.
fn read(path: &Path) -> Result<String> {
    match std::fs::read(path) {
        Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
        Err(error) => match error.kind() {
            ErrorKind::NotFound | ErrorKind::PermissionDenied => Ok(String::new()),
            _ => Err(error).with_context(|| format!("reading {}", path.display())),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(files: &[(&str, &str)]) -> Vec<usize> {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, format!("{text}\n")).unwrap();
        }
        limits_below(root.path()).unwrap()
    }

    #[test]
    fn v2_limits_of_ancestors_apply_and_those_of_siblings_do_not() {
        let mount = "9 1 0:9 / /cg rw shared:4 - cgroup2 cgroup2 rw";
        let files = [
            ("proc/self/cgroup", "1:cpu:/slice/other\n0::/slice/yin"),
            ("proc/self/mountinfo", mount),
            ("cg/slice/yin/memory.max", "max"),
            ("cg/slice/yin/memory.high", "700"),
            ("cg/slice/other/memory.max", "1"),
            ("cg/slice/memory.max", "500"),
            ("cg/memory.max", "600"),
        ];
        assert_eq!(limits(&files), [700, 500, 600]);
    }

    #[test]
    fn a_v1_container_has_its_own_cgroup_at_the_mount_point() {
        let mount = r"9 1 0:9 /pod/a\134x2db /cg rw - cgroup cgroup rw,memory";
        let files = [
            ("proc/self/cgroup", "5:cpu:/\n4:memory:/pod/a\\x2db\n0::/"),
            ("proc/self/mountinfo", mount),
            ("cg/memory.limit_in_bytes", "900"),
            ("cg/memory.stat", "rss 1\nhierarchical_memory_limit 300"),
        ];
        assert_eq!(limits(&files), [900, 300]);
    }

    #[test]
    fn every_file_is_optional() {
        assert!(limits(&[]).is_empty());
        assert_eq!(limits(&[("proc/meminfo", "MemTotal:   2 kB")]), [2_048]);
    }
}
