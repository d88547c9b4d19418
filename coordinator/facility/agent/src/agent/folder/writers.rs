//! Detects files that a program still has open for writing, and on Linux those that it has renamed into place.
//!
//! Windows answers that. Linux does so only through a lease, which needs the file's owner and `unsafe`, so two other
//! sources are combined: inotify sees writers of any account from the agent's start on, and `/proc` shows the open
//! files of the agent's own account whenever they were opened. Neither sees a writer on another machine.

#[cfg(target_os = "linux")]
pub(super) use linux::Writers;
#[cfg(not(target_os = "linux"))]
pub(super) use other::Writers;

#[cfg(target_os = "linux")]
mod linux {
    use std::collections::{BTreeMap, BTreeSet};
    use std::ffi::{OsStr, OsString};
    use std::fs;
    use std::mem::MaybeUninit;
    use std::os::fd::OwnedFd;
    use std::os::unix::ffi::OsStrExt as _;
    use std::os::unix::fs::MetadataExt as _;
    use std::path::Path;

    use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};

    /// The writers of one directory.
    #[derive(Default)]
    pub(in crate::agent::folder) struct Writers {
        inotify: Option<OwnedFd>,
        watch: Option<i32>,
        has_warned: bool,
        /// Files that no writer has closed since they were created or written.
        unclosed: BTreeMap<OsString, Unclosed>,
        /// Files that nobody has written since they got their names by a rename.
        renamed: BTreeSet<OsString>,
    }

    #[derive(Clone, Copy)]
    enum Unclosed {
        /// A hard link is created too, and nobody ever closes it.
        Created,
        Written,
    }

    impl Writers {
        /// Watches the directory, even after it was replaced, and processes its pending events.
        pub(in crate::agent::folder) fn follow(&mut self, directory: &Path) {
            let watch = self.add_watch(directory);
            if let Err(error) = watch
                && !std::mem::replace(&mut self.has_warned, true)
            {
                let folder = directory.display();
                tracing::warn!(%folder, %error, "inotify failed; cannot see renames, or writers of other accounts");
            }
            if std::mem::replace(&mut self.watch, watch.ok()) != self.watch {
                self.unclosed.clear();
                self.renamed.clear();
            }
            self.read_events();
        }

        /// Returns false if the directory is on a network share, which other machines write unseen.
        pub(in crate::agent::folder) fn sees_renames(directory: &Path) -> bool {
            /// NFS, SMB, CIFS, SMB 2, FUSE, 9P and Ceph.
            const SHARES: [i64; 7] = [0x6969, 0x517b, 0xff53_4d42, 0xfe53_4d42, 0x6573_5546, 0x0102_1997, 0x00c3_6400];
            let mut mounted = directory.ancestors().filter_map(|path| rustix::fs::statfs(path).ok());
            mounted.next().is_none_or(|found| !SHARES.contains(&found.f_type))
        }

        pub(in crate::agent::folder) fn was_renamed(&mut self, path: &Path) -> bool {
            self.read_events();
            path.file_name().is_some_and(|name| self.renamed.contains(name))
        }

        pub(in crate::agent::folder) fn is_writing(&mut self, path: &Path) -> bool {
            self.was_not_closed(path) || is_open_in_proc(path)
        }

        pub(super) fn was_not_closed(&mut self, path: &Path) -> bool {
            self.read_events();
            match path.file_name().and_then(|name| self.unclosed.get(name)) {
                Some(Unclosed::Written) => true,
                Some(Unclosed::Created) => fs::metadata(path).is_ok_and(|about| about.len() == 0),
                None => false,
            }
        }

        fn add_watch(&mut self, directory: &Path) -> rustix::io::Result<i32> {
            let inotify = match &mut self.inotify {
                Some(inotify) => inotify,
                none => none.insert(inotify::init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC)?),
            };
            let writes = WatchFlags::CREATE | WatchFlags::MODIFY | WatchFlags::CLOSE_WRITE;
            inotify::add_watch(
                &*inotify,
                directory,
                writes | WatchFlags::MOVE | WatchFlags::DELETE | WatchFlags::EXCL_UNLINK,
            )
        }

        fn read_events(&mut self) {
            let Some(inotify) = &self.inotify else { return };
            let mut buffer = [MaybeUninit::uninit(); EVENT_BYTES];
            let (mut events, mut moved) = (inotify::Reader::new(inotify, &mut buffer), None);
            while let Ok(event) = events.next() {
                let kind = event.events();
                if kind.contains(ReadFlags::QUEUE_OVERFLOW) {
                    // A close that was lost would hold its file back for ever.
                    self.unclosed.clear();
                    // A write that was lost may have left a file incomplete.
                    self.renamed.clear();
                }
                let Some(name) = event.file_name().filter(|_| Some(event.wd()) == self.watch) else { continue };
                let name = OsStr::from_bytes(name.to_bytes());
                if kind == ReadFlags::MOVED_TO {
                    self.renamed.insert(name.to_owned());
                } else if kind != ReadFlags::CLOSE_WRITE {
                    self.renamed.remove(name);
                }
                let before = self.unclosed.remove(name);
                let after = match kind {
                    ReadFlags::CREATE => Some(Unclosed::Created),
                    ReadFlags::MODIFY => Some(Unclosed::Written),
                    ReadFlags::MOVED_TO => moved.filter(|(cookie, _)| *cookie == event.cookie()).map(|(_, was)| was),
                    ReadFlags::MOVED_FROM => {
                        moved = before.map(|before| (event.cookie(), before));
                        None
                    }
                    _ => None,
                };
                self.unclosed.extend(after.map(|after| (name.to_owned(), after)));
            }
        }
    }

    pub(super) fn is_open_in_proc(path: &Path) -> bool {
        /// The mode of a link in `/proc/PID/fd` says how the file was opened.
        const FOR_WRITING: u32 = 0o200;
        let identity = |path: &Path| fs::metadata(path).ok().map(|about| (about.dev(), about.ino()));
        let Some(file) = identity(path) else { return false };
        let entries = |directory: &Path| fs::read_dir(directory).into_iter().flatten().flatten();
        let mut links = entries(Path::new("/proc")).flat_map(|process| entries(&process.path().join("fd")));
        links.any(|link| {
            // The name is compared first, because following every link could block on some other, dead mount.
            fs::read_link(link.path()).is_ok_and(|target| target.file_name() == path.file_name())
                && link.metadata().is_ok_and(|about| about.mode() & FOR_WRITING != 0)
                && identity(&link.path()) == Some(file)
        })
    }

    /// Room for several events with the longest name.
    const EVENT_BYTES: usize = 4096;
}

#[cfg(not(target_os = "linux"))]
mod other {
    use std::path::Path;

    /// The writers of one directory.
    #[derive(Default)]
    pub(in crate::agent::folder) struct Writers(());

    impl Writers {
        pub(in crate::agent::folder) const fn follow(&mut self, _: &Path) {}

        pub(in crate::agent::folder) const fn sees_renames(_: &Path) -> bool {
            false
        }

        pub(in crate::agent::folder) const fn was_renamed(&mut self, _: &Path) -> bool {
            false
        }

        #[cfg(windows)]
        pub(in crate::agent::folder) fn is_writing(&mut self, path: &Path) -> bool {
            /// Others may read meanwhile, and nobody may write.
            const FILE_SHARE_READ: u32 = 1;
            const ERROR_SHARING_VIOLATION: i32 = 32;
            let mut options = std::fs::File::options();
            std::os::windows::fs::OpenOptionsExt::share_mode(options.read(true), FILE_SHARE_READ);
            options.open(path).is_err_and(|error| error.raw_os_error() == Some(ERROR_SHARING_VIOLATION))
        }

        #[cfg(not(windows))]
        pub(in crate::agent::folder) const fn is_writing(&mut self, _: &Path) -> bool {
            false
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::fs::{self, File};
    use std::io::Write as _;
    use std::time::{Duration, Instant};

    use super::linux::is_open_in_proc;
    use super::*;

    #[test]
    fn only_a_rename_after_the_last_write_counts() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let (draft, request) = (directory.path().join("a.tmp"), directory.path().join("a.csv"));
        let mut writers = Writers::default();
        writers.follow(directory.path());
        fs::write(&request, "first").expect("writes");
        assert!(!writers.was_renamed(&request), "written in place");
        fs::write(&draft, "second").expect("writes");
        fs::rename(&draft, &request).expect("renames");
        assert!(writers.was_renamed(&request));
        File::options().append(true).open(&request).and_then(|mut file| file.write_all(b"more")).expect("appends");
        assert!(!writers.was_renamed(&request), "written after the rename");
    }

    #[test]
    fn each_source_sees_a_writer_until_it_closes_the_file() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = |name: &str| directory.path().join(name);
        let mut writers = Writers::default();
        let _early = File::create(path("early.csv")).expect("creates");
        writers.follow(directory.path());
        assert!(writers.is_writing(&path("early.csv")), "opened before the agent's start");
        let mut sources = |name: &str| (writers.was_not_closed(&path(name)), is_open_in_proc(&path(name)));
        let mut file = File::create(path("a.tmp")).expect("creates");
        assert_eq!(sources("a.tmp"), (true, true), "still empty");
        file.write_all(b"SJ1\n").expect("writes");
        fs::rename(path("a.tmp"), path("a.csv")).expect("renames");
        assert_eq!(sources("a.csv"), (true, true), "renamed while open");
        drop(file);
        let _reader = File::open(path("a.csv")).expect("opens");
        // A child that another test is starting shares the file for a moment.
        let end = Instant::now() + Duration::from_secs(30);
        while sources("a.csv") != (false, false) {
            assert!(Instant::now() < end, "a reader is no writer");
            std::thread::sleep(Duration::from_millis(10));
        }
        fs::hard_link(path("a.csv"), path("b.csv")).expect("links");
        assert_eq!(sources("b.csv"), (false, false));
    }
}
