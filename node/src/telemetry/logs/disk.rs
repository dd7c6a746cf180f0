//! Keeps recent log lines in the data directory, for `yin logs` and for collectors that catch up after an
//! outage.
//!
//! The files are numbered, such as `00000012.jsonl`. They are append-only and never renamed; the oldest are
//! deleted.
//!
//! A dedicated thread writes them from a bounded queue. If the disk is full or stalls, lines are dropped
//! and counted, and the node continues.
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use storage::free_space;
use yin_data::config::StorageConfig;

use crate::telemetry::log_writer::count_lost;
use crate::telemetry::logs::line;

/// The folder in the data directory.
pub(crate) const FOLDER: &str = "logs";
const ENDING: &str = ".jsonl";

/// Lines that can wait for the disk. With usual lines this is about 1 MiB.
const LINES_MAX: usize = 4_096;
/// Into how many files the log is divided. With the oldest file, so much of the log is deleted at once.
const FILES: u64 = 8;
/// Smaller files would make the log a heap of files.
const FILE_BYTES_MIN: u64 = 64 << 10;
/// The pause after the disk rejected a line.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// How often the log on standard error repeats that the disk rejects.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// Where the lines go, and how many are kept.
#[derive(Clone, Debug)]
pub(crate) struct DiskOptions {
    pub(crate) folder: PathBuf,
    /// The size of all files together.
    pub(crate) bytes_max: u64,
    /// With less free space than this, only the two newest files are kept. A full disk would stop the replica's
    /// own log for good.
    pub(crate) reserve_bytes: u64,
}

impl DiskOptions {
    /// Returns where the node in `data` stores its log files; `None` if they are disabled.
    pub(crate) fn of(storage: &StorageConfig, data: &Path) -> Option<Self> {
        (storage.logs_bytes_max > 0).then(|| Self {
            folder: data.join(FOLDER),
            bytes_max: storage.logs_bytes_max,
            reserve_bytes: storage.disk_reserve(),
        })
    }
}

enum DiskCommand {
    Line(String),
    /// Responded once all earlier lines are written.
    Flush(SyncSender<()>),
}

/// Takes lines for the disk. Clones share one queue.
#[derive(Clone)]
pub(crate) struct DiskLog {
    queue: SyncSender<DiskCommand>,
    /// Lines that found the queue full, since the last notice about them.
    dropped: Arc<AtomicU64>,
    /// The other end of the queue, until the folder is known. The first lines wait in it.
    unread: Arc<Mutex<Option<Receiver<DiskCommand>>>>,
}

impl DiskLog {
    /// Creates a log that collects lines, and writes them from [`DiskLog::start`] on.
    pub(crate) fn new() -> Self {
        let (queue, unread) = sync_channel(LINES_MAX);
        Self {
            queue,
            dropped: Arc::default(),
            unread: Arc::new(Mutex::new(Some(unread))),
        }
    }

    /// Starts to write. With `None`, all lines are dropped from now on: this program keeps no log.
    pub(crate) fn start(&self, options: Option<DiskOptions>) -> io::Result<()> {
        let unread = self.unread.lock().take();
        let (Some(commands), Some(options)) = (unread, options) else {
            return Ok(());
        };
        let dropped = Arc::clone(&self.dropped);
        std::thread::Builder::new()
            .name("log-disk".to_owned())
            .spawn(move || DiskWriter::new(options).run(&commands, &dropped))?;
        Ok(())
    }

    /// Hands over a line, which ends with a line feed. Never waits.
    pub(crate) fn write(&self, line: String) {
        match self.queue.try_send(DiskCommand::Line(line)) {
            // Without a reader, this program keeps no log.
            Ok(()) | Err(TrySendError::Disconnected(_)) => {}
            Err(TrySendError::Full(_)) => {
                self.dropped.fetch_add(1, Ordering::Relaxed);
                count_lost("disk", 1);
            }
        }
    }

    /// Waits until all lines so far are written, or the time ends.
    pub(crate) fn flush(&self, timeout: Duration) {
        if self.unread.lock().is_some() {
            return;
        }
        let (done, is_done) = sync_channel(1);
        // A full queue means that the disk hangs, so waiting is useless.
        if self.queue.try_send(DiskCommand::Flush(done)).is_ok() {
            // The caller continues, even if the response is late.
            let _ = is_done.recv_timeout(timeout);
        }
    }
}

/// Returns the files of the log with their numbers, oldest first. None if the folder is missing.
pub(crate) fn files(folder: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let entries = match fs::read_dir(folder) {
        Ok(entries) => entries,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let mut files = Vec::new();
    for entry in entries {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str());
        let number = name.and_then(|name| name.strip_suffix(ENDING)?.parse::<u64>().ok());
        files.extend(number.map(|number| (number, path)));
    }
    files.sort_unstable();
    Ok(files)
}

/// The newest file.
struct OpenFile {
    file: File,
    bytes: u64,
}

/// The part that waits for the disk.
struct DiskWriter {
    options: DiskOptions,
    newest: Option<OpenFile>,
    /// Lines that the disk rejected, since the last notice about them.
    rejected: u64,
    retry_at: Option<Instant>,
    warned_at: Option<Instant>,
}

impl DiskWriter {
    fn new(options: DiskOptions) -> Self {
        Self {
            options,
            newest: None,
            rejected: 0,
            retry_at: None,
            warned_at: None,
        }
    }

    fn run(mut self, commands: &Receiver<DiskCommand>, dropped: &AtomicU64) {
        for command in commands {
            match command {
                DiskCommand::Line(line) => self.write(&line),
                // The caller may have given up.
                DiskCommand::Flush(done) => {
                    let _ = done.send(());
                }
            }
            if self.retry_at.is_none() {
                self.report_losses(dropped);
            }
        }
    }

    /// Writes how many lines are missing here.
    fn report_losses(&mut self, dropped: &AtomicU64) {
        let lost = self.rejected + dropped.swap(0, Ordering::Relaxed);
        if lost == 0 {
            return;
        }
        self.rejected = 0;
        let reason = "log lines were dropped: the disk was full or too slow";
        if self
            .try_write(&line::notice(lost, reason, module_path!()))
            .is_err()
        {
            self.rejected = lost;
        }
    }

    fn write(&mut self, line: &str) {
        let is_pause = |retry_at: Instant| Instant::now() < retry_at;
        if self.retry_at.is_some_and(is_pause) {
            return self.reject();
        }
        match self.try_write(line) {
            Ok(()) => self.retry_at = None,
            Err(error) => {
                self.reject();
                self.retry_at = Some(Instant::now() + RETRY_AFTER);
                self.warn(&error);
            }
        }
    }

    fn reject(&mut self) {
        self.rejected += 1;
        count_lost("disk", 1);
    }

    fn warn(&mut self, error: &io::Error) {
        let is_reported = |warned_at: Instant| warned_at.elapsed() < WARN_EVERY;
        if !self.warned_at.is_some_and(is_reported) {
            self.warned_at = Some(Instant::now());
            tracing::warn!(
                %error,
                folder = %self.options.folder.display(),
                "cannot write the log files, so `yin logs` misses lines: free up disk space, or give the \
                 node's user write permission"
            );
        }
    }

    /// After an error, the next call opens a file again.
    fn try_write(&mut self, line: &str) -> io::Result<()> {
        let mut newest = match self.newest.take() {
            Some(newest) if newest.bytes < self.file_bytes_max() => newest,
            _ => self.open()?,
        };
        newest.file.write_all(line.as_bytes())?;
        newest.bytes += u64::try_from(line.len()).unwrap_or(u64::MAX);
        self.newest = Some(newest);
        Ok(())
    }

    fn file_bytes_max(&self) -> u64 {
        (self.options.bytes_max / FILES).max(FILE_BYTES_MIN)
    }

    /// Opens the newest file if it has space, or the next one. Deletes the oldest files first.
    fn open(&self) -> io::Result<OpenFile> {
        let folder = &self.options.folder;
        fs::create_dir_all(folder)?;
        let files = files(folder)?;
        self.delete_oldest(&files)?;
        let mut number = 1;
        if let Some((last, path)) = files.last() {
            let bytes = path.metadata()?.len();
            if bytes < self.file_bytes_max() {
                return reopen(path, bytes);
            }
            number = last + 1;
        }
        let path = folder.join(format!("{number:08}{ENDING}"));
        let file = OpenOptions::new()
            .append(true)
            .create_new(true)
            .open(path)?;
        Ok(OpenFile { file, bytes: 0 })
    }

    /// Makes space for one more full file. The newest file always stays.
    fn delete_oldest(&self, files: &[(u64, PathBuf)]) -> io::Result<()> {
        let free = free_space::free_bytes(&self.options.folder)?;
        let files_max = if free < self.options.reserve_bytes {
            2
        } else {
            FILES
        };
        let mut left = files_max.saturating_mul(self.file_bytes_max());
        for (age, (_, path)) in files.iter().rev().enumerate() {
            // The next file takes one part.
            left = left.saturating_sub(path.metadata()?.len());
            if age > 0 && left < self.file_bytes_max() {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }
}

/// Opens a file to append to it. If a crash tore its last line, that line ends here.
fn reopen(path: &Path, bytes: u64) -> io::Result<OpenFile> {
    let mut file = OpenOptions::new().read(true).append(true).open(path)?;
    let mut last = *b"\n";
    if bytes > 0 {
        file.seek(SeekFrom::End(-1))?;
        file.read_exact(&mut last)?;
    }
    if last != *b"\n" {
        file.write_all(b"\n")?;
    }
    Ok(OpenFile { file, bytes })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(folder: &Path) -> DiskOptions {
        DiskOptions {
            folder: folder.join(FOLDER),
            bytes_max: FILES * FILE_BYTES_MIN,
            reserve_bytes: 0,
        }
    }

    fn text(folder: &Path) -> String {
        let files = files(&folder.join(FOLDER)).unwrap().into_iter();
        files
            .map(|(_, path)| fs::read_to_string(path).unwrap())
            .collect()
    }

    #[test]
    fn the_oldest_files_are_deleted_and_no_line_between() {
        let folder = tempfile::tempdir().unwrap();
        let mut writer = DiskWriter::new(options(folder.path()));
        let padding = "x".repeat(1_000);
        let total = 2_000;
        for number in 0..total {
            writer.write(&format!("{number} {padding}\n"));
        }
        let kept = text(folder.path());
        let bytes = u64::try_from(kept.len()).unwrap();
        let least = (FILES - 2) * FILE_BYTES_MIN;
        let most = FILES * FILE_BYTES_MIN + 2_000 * FILES;
        assert!((least..most).contains(&bytes), "{bytes}");
        let numbers = kept.lines().map(|line| line.split_once(' ').unwrap().0);
        let numbers: Vec<u32> = numbers.map(|number| number.parse().unwrap()).collect();
        assert!(numbers.windows(2).all(|pair| pair[1] == pair[0] + 1));
        assert_eq!(numbers.last(), Some(&(total - 1)));
    }

    #[test]
    fn a_disk_with_little_space_keeps_two_files() {
        let folder = tempfile::tempdir().unwrap();
        let line = format!("{}\n", "x".repeat(1_000));
        let write = |reserve_bytes: u64| {
            let options = DiskOptions {
                reserve_bytes,
                ..options(folder.path())
            };
            let mut writer = DiskWriter::new(options);
            for _ in 0..1_000 {
                writer.write(&line);
            }
            files(&folder.path().join(FOLDER)).unwrap().len()
        };
        assert!(write(0) > 6);
        assert_eq!(write(u64::MAX), 2);
    }

    #[test]
    fn a_torn_line_spoils_only_itself() {
        let folder = tempfile::tempdir().unwrap();
        DiskWriter::new(options(folder.path())).write("whole\n");
        DiskWriter::new(options(folder.path())).write("torn");
        DiskWriter::new(options(folder.path())).write("next\n");
        assert_eq!(text(folder.path()), "whole\ntorn\nnext\n");
    }

    #[test]
    fn lines_before_the_start_are_kept_and_a_flush_waits() {
        let folder = tempfile::tempdir().unwrap();
        let log = DiskLog::new();
        log.write("early\n".to_owned());
        let begun = Instant::now();
        log.flush(Duration::from_secs(60));
        assert!(
            begun.elapsed() < Duration::from_secs(30),
            "no thread answers"
        );
        log.start(Some(options(folder.path()))).unwrap();
        log.write("late\n".to_owned());
        log.flush(Duration::from_secs(60));
        assert_eq!(text(folder.path()), "early\nlate\n");
    }

    #[test]
    fn losses_are_counted_and_reported_once_the_disk_takes_lines_again() {
        let folder = tempfile::tempdir().unwrap();
        let place = folder.path().join(FOLDER);
        // No folder can be made there, even by root.
        fs::write(&place, "").unwrap();
        let mut writer = DiskWriter::new(options(folder.path()));
        let dropped = AtomicU64::new(5);
        writer.write("one\n");
        writer.write("two\n");
        assert_eq!(writer.rejected, 2);
        fs::remove_file(&place).unwrap();
        writer.write("still in the pause\n");
        writer.retry_at = Some(Instant::now());
        writer.write("back\n");
        writer.report_losses(&dropped);
        let text = text(folder.path());
        let (first, notice) = text.split_once('\n').unwrap();
        assert_eq!(first, "back");
        let notice: serde_json::Value = serde_json::from_str(notice).unwrap();
        assert_eq!(notice["lines"], 8, "{notice}");
    }

    #[test]
    fn a_disk_that_hangs_makes_no_writer_wait() {
        let log = DiskLog::new();
        // Not started, so no line is taken.
        for _ in 0..2 * LINES_MAX {
            log.write("line\n".to_owned());
        }
        let dropped = log.dropped.load(Ordering::Relaxed);
        assert_eq!(dropped, u64::try_from(LINES_MAX).unwrap());
    }
}
