//! Records what a stop before each operation would leave of a folder, and lets openings find no descriptor.

mod disk;

use std::cell::Cell;
use std::os::fd::AsRawFd;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use proto_runtime::sync::MutexGuard;

use super::*;
use disk::Disk;
pub(crate) use disk::{Image, Stop};

static RECORDERS: Mutex<Vec<(PathBuf, Weak<Recorder>)>> = Mutex::new(Vec::new());

/// The images of one moment, in the order of [`Stop::ALL`].
pub(crate) type Moment = [Arc<Image>; 3];

/// The observer of all operations below a folder. No sync there reaches the real disk.
pub(crate) struct Recorder {
    pub(crate) root: PathBuf,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Set during a recording.
    disk: Option<Disk>,
    moments: Vec<Moment>,
    /// The time that written files get, so that no image depends on the clock.
    seconds: u64,
    /// Set while openings are refused.
    refusals: Option<usize>,
    /// No file can grow.
    is_full: bool,
}

fn path_of(file: &File) -> PathBuf {
    fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).unwrap()
}

fn target_of(op: &Op) -> PathBuf {
    match *op {
        Op::Write(file, _)
        | Op::WriteAt(file, ..)
        | Op::Truncate(file, _)
        | Op::SetModified(file, _)
        | Op::SyncData(file)
        | Op::SyncAll(file) => path_of(file),
        Op::CopyFile { to, .. } | Op::Link { to, .. } | Op::Rename { to, .. } => to.to_owned(),
        Op::SetAttribute(path, ..)
        | Op::RemoveAttribute(path, _)
        | Op::Exchange(_, path)
        | Op::RemoveFile(path)
        | Op::CreateDir(path)
        | Op::CreateDirAll(path)
        | Op::RemoveDirAll(path)
        | Op::ReplaceScrubReport(path, _)
        | Op::SyncDir(path) => path.to_owned(),
    }
}

fn needs_space(op: &Op) -> bool {
    match op {
        Op::Write(_, bytes) => !bytes.is_empty(),
        Op::WriteAt(file, slices, position) => {
            let len: usize = slices.iter().map(|slice| slice.len()).sum();
            position + len as u64 > file.metadata().unwrap().len()
        }
        _ => false,
    }
}

impl Recorder {
    pub(crate) fn new(root: &Path) -> Arc<Self> {
        let root = root.canonicalize().unwrap();
        let recorder = Arc::new(Self { root: root.clone(), state: Mutex::default() });
        let mut all = RECORDERS.lock();
        all.retain(|(_, recorder)| recorder.strong_count() > 0);
        all.push((root, Arc::downgrade(&recorder)));
        recorder
    }

    fn find(path: &Path) -> Option<Arc<Self>> {
        let all = RECORDERS.lock();
        let path = path.to_str()?;
        all.iter().find(|(root, _)| path.starts_with(root.to_str().unwrap()))?.1.upgrade()
    }

    pub(super) fn of(op: &Op) -> Option<Arc<Self>> {
        if RECORDERS.lock().is_empty() {
            return None;
        }
        Self::find(&target_of(op))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Begins a recording of the folder, which has this image on stable storage.
    pub(crate) fn begin(&self, image: &Image) {
        self.lock().disk = Some(Disk::new(&self.root, image));
    }

    pub(crate) fn end(&self) {
        self.lock().disk = None;
    }

    pub(crate) fn advance_clock(&self) {
        self.lock().seconds += 1;
    }

    /// Returns the moments before each operation since the last call, and the present one.
    pub(crate) fn take_moments(&self) -> Vec<Moment> {
        self.note_moment();
        std::mem::take(&mut self.lock().moments)
    }

    /// Lets each later opening fail once.
    pub(crate) fn refuse_openings(&self) {
        self.lock().refusals = Some(0);
    }

    /// Lets each write fail that would make a file longer, or ends that.
    pub(crate) fn set_full(&self, is_full: bool) {
        self.lock().is_full = is_full;
    }

    pub(crate) fn refusals(&self) -> usize {
        self.lock().refusals.unwrap_or(0)
    }

    fn note_moment(&self) {
        let mut state = self.lock();
        let moment = state.disk.as_mut().map(Disk::moment);
        state.moments.extend(moment);
    }

    fn update(&self, change: impl FnOnce(&mut Disk)) {
        if let Some(disk) = &mut self.lock().disk {
            change(disk);
        }
    }

    fn note_written(&self, path: &Path) {
        let time =
            SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000 + self.lock().seconds);
        if let Ok(file) = File::open(path) {
            file.set_modified(time).unwrap();
            self.update(|disk| disk.read(path));
        }
    }

    pub(super) fn run(&self, op: Op) -> io::Result<()> {
        let path = &target_of(&op);
        if matches!(op, Op::RemoveDirAll(_)) {
            self.remove_entries(path)?;
        }

        if self.lock().is_full && needs_space(&op) {
            return Err(io::ErrorKind::StorageFull.into());
        }

        self.note_moment();
        match op {
            Op::SyncData(_) => self.update(|disk| disk.sync(path, false)),
            Op::SyncAll(_) => {
                assert!(!path.is_dir(), "some file systems refuse this sync of {path:?}");
                self.update(|disk| disk.sync(path, true));
            }
            Op::SyncDir(_) => {
                open(path)?;
                self.update(|disk| disk.sync(path, true));
            }
            Op::Write(..) | Op::WriteAt(..) | Op::Truncate(..) | Op::CopyFile { .. } => {
                op.apply()?;
                self.note_written(path);
            }
            Op::Rename { from, .. } | Op::Exchange(from, _) => {
                op.apply()?;
                self.update(|disk| disk.rename(from, path));
            }
            Op::RemoveFile(_) | Op::RemoveDirAll(_) => {
                op.apply()?;
                self.update(|disk| _ = disk.set_entry(path, None));
            }
            _ => {
                op.apply()?;
                self.update(|disk| disk.read(path));
            }
        }
        Ok(())
    }

    /// Empties a folder with one operation for each entry, so that a stop can come halfway.
    fn remove_entries(&self, dir: &Path) -> io::Result<()> {
        let mut paths: Vec<_> = read_dir(dir)?.flatten().map(|entry| entry.path()).collect();
        paths.sort();
        for path in &paths {
            self.run(if path.is_dir() { Op::RemoveDirAll(path) } else { Op::RemoveFile(path) })?;
        }
        Ok(())
    }
}

/// A change of a file, which is recorded when this is dropped.
pub(super) struct Change(Arc<Recorder>, PathBuf);

impl Drop for Change {
    fn drop(&mut self) {
        self.0.note_written(&self.1);
    }
}

pub(super) fn begin_creation(path: &Path, existing: Existing) -> Option<Change> {
    let recorder = Recorder::find(path)?;
    if existing == Existing::Keep && path.exists() {
        return None;
    }
    recorder.note_moment();
    Some(Change(recorder, path.to_owned()))
}

pub(super) fn begin_write(file: &File) -> Option<Change> {
    begin_creation(&path_of(file), Existing::Truncate)
}

pub(super) fn refuse_first_attempt(path: &Path) -> io::Result<()> {
    thread_local!(static IS_RETRY: Cell<bool> = const { Cell::new(false) });

    let Some(recorder) = Recorder::find(path) else { return Ok(()) };
    let mut state = recorder.lock();
    let Some(refusals) = &mut state.refusals else { return Ok(()) };
    if IS_RETRY.replace(!IS_RETRY.get()) {
        return Ok(());
    }
    *refusals += 1;
    Err(io::Error::from_raw_os_error([EMFILE, ENFILE][*refusals % 2]))
}

#[test]
fn only_a_lack_of_descriptors_is_retried_and_not_for_ever() {
    let given_up_at = Mutex::new(None);
    let count_attempts = |code, max_wait| {
        let attempts = Cell::new(0);
        let failed = retry_opening(max_wait, &given_up_at, || {
            attempts.set(attempts.get() + 1);
            Err::<(), _>(io::Error::from_raw_os_error(code))
        });
        assert_eq!(failed.unwrap_err().raw_os_error(), Some(code));
        attempts.get()
    };

    assert_eq!(count_attempts(nix::libc::EIO, Duration::MAX), 1);
    count_attempts(EMFILE, Duration::from_millis(1));
    assert_eq!(count_attempts(EMFILE, Duration::MAX), 1, "the last wait has expired");
}
