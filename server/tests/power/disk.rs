//! A disk whose power can be cut: a file system on a loop device.
//!
//! Unsynced writes are in the file system's page cache, not in the device's backing file. So a copy of that
//! file is the disk after a power cut.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};
use tempfile::TempDir;

/// Length of the device; it takes room only where something was written.
pub(crate) const BYTES: u64 = 3 << 30;
/// Kept in memory if there is some to spare: the files are not needed after the test.
const MEMORY: &str = "/dev/shm";
const MEMORY_NEEDED_KB: u64 = 6 << 20;

/// ext4, and XFS where the kernel and the tools for it are there.
pub(crate) fn file_systems() -> Vec<&'static str> {
    match Disk::with("xfs", BYTES) {
        Ok(_) => vec!["ext4", "xfs"],
        Err(why) => {
            oxetcd_testkit::skip(&format!("XFS: {why}"));
            vec!["ext4"]
        }
    }
}

pub(crate) struct Disk {
    file_system: &'static str,
    dir: TempDir,
    /// The device's name: `loop3`.
    device: String,
}

impl Disk {
    /// An empty disk.
    ///
    /// # Errors
    /// With the reason, where such disks cannot be had.
    pub(crate) fn new(bytes: u64) -> Result<Disk, String> {
        Disk::with("ext4", bytes)
    }

    /// As [`Disk::new`], with one of [`file_systems`].
    pub(crate) fn with(file_system: &'static str, bytes: u64) -> Result<Disk, String> {
        Disk::made_in(folder()?, file_system, bytes)
    }

    /// An empty disk whose writes fail after `taken_bytes`, until `heal` is called.
    ///
    /// # Errors
    /// As [`Disk::new`].
    pub(crate) fn failing(taken_bytes: u64) -> Result<Disk, String> {
        let dir = folder()?;
        // The device's backing file runs out of space, which the file system on the device cannot foresee.
        let size = format!("size={taken_bytes}");
        run(Command::new("mount").args(["-t", "tmpfs", "-o", &size, "tmpfs"]).arg(dir.path()))?;
        let disk = Disk::made_in(dir, "ext4", BYTES)?;
        // Limit requests to one page: the loop device reports a partial write as a success.
        let pieces = format!("/sys/block/{}/queue/max_sectors_kb", disk.device);
        fs::write(&pieces, "4").map_err(|error| format!("cannot write {pieces}: {error}"))?;
        Ok(disk)
    }

    /// The device writes again.
    pub(crate) fn heal(&self) {
        let size = format!("remount,size={BYTES}");
        run(Command::new("mount").args(["-o", &size]).arg(self.dir.path())).expect("it can be made larger");
    }

    fn made_in(dir: TempDir, file_system: &'static str, bytes: u64) -> Result<Disk, String> {
        let image = image(dir.path());
        let made = fs::File::create(&image).and_then(|file| file.set_len(bytes));
        made.map_err(|error| format!("cannot make {}: {error}", image.display()))?;
        Disk::mounted(dir, file_system, |device| {
            if file_system == "xfs" {
                return run(Command::new("mkfs.xfs").args(["-q", "-f", "-K", device])).map(drop);
            }
            // Initialise eagerly, or a kernel thread would keep writing to the device. Keep journal and inode
            // table small. Reserve nothing for root, so that tests can use just the space that is reported.
            let eager = "lazy_itable_init=0,lazy_journal_init=0,nodiscard";
            let mut make = Command::new("mkfs.ext4");
            make.args(["-q", "-F", "-E", eager, "-J", "size=8", "-N", "4096", "-m", "0"]);
            run(make.arg(device)).map(drop)
        })
    }

    fn mounted(
        dir: TempDir,
        file_system: &'static str,
        prepare: impl FnOnce(&str) -> Result<(), String>,
    ) -> Result<Disk, String> {
        let point = mount_point(dir.path());
        fs::create_dir_all(&point).map_err(|error| format!("cannot make {}: {error}", point.display()))?;
        let device = run(Command::new("losetup").args(["--find", "--show"]).arg(image(dir.path())))?;
        // A copy has the id of its original.
        let options = if file_system == "xfs" { "nouuid" } else { "defaults" };
        let mounted = prepare(&device)
            .and_then(|()| run(Command::new("mount").args(["-o", options, &device]).arg(&point)).map(drop));
        // A mounted device is detached only when its last user closes it.
        let let_go = run(Command::new("losetup").args(["--detach", &device])).map(drop);
        mounted.and(let_go)?;
        Ok(Disk { file_system, dir, device: device.trim_start_matches("/dev/").to_owned() })
    }

    /// Where its files are.
    pub(crate) fn path(&self) -> PathBuf {
        mount_point(self.dir.path())
    }

    /// Copies the disk as a power cut would leave it. Suspend its users first, so that the copy is
    /// consistent.
    pub(crate) fn cut(&self) -> Disk {
        let dir = folder().expect("there was room for the first disk");
        loop {
            let before = self.writes();
            run(Command::new("cp").arg("--sparse=auto").arg(image(self.dir.path())).arg(dir.path()))
                .expect("the image can be copied");
            // Retry if the kernel, or a sync in progress, wrote during the copy.
            if before.is_some() && before == self.writes() {
                return Disk::mounted(dir, self.file_system, |_| Ok(()))
                    .expect("a file system survives a power cut");
            }
        }
    }

    /// The device's write counters; `None` while I/O is in flight.
    fn writes(&self) -> Option<Vec<u64>> {
        let stat = fs::read_to_string(format!("/sys/block/{}/stat", self.device)).expect("a block device");
        let numbers: Vec<u64> = stat.split_whitespace().filter_map(|number| number.parse().ok()).collect();
        let [_, _, _, _, writes, _, sectors, _, in_flight, ..] = numbers[..] else {
            panic!("unknown statistics: {stat}");
        };
        (in_flight == 0).then(|| vec![writes, sectors, numbers.get(11).copied().unwrap_or_default()])
    }

    /// Freezes the disk: writes block until the result is dropped.
    pub(crate) fn hang(&self) -> Hanging {
        run(Command::new("fsfreeze").arg("--freeze").arg(self.path())).expect("it can be frozen");
        Hanging(self.path())
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // A loop device keeps this limit for its next user; 0 is the default.
        let _ = fs::write(format!("/sys/block/{}/queue/max_sectors_kb", self.device), "0");
        // Even if a process still has a file of it open.
        let _ = run(Command::new("umount").arg("--lazy").arg(self.path()));
        // Only disks from `Disk::failing` have a tmpfs to unmount.
        let _ = run(Command::new("umount").args(["--lazy", "--quiet"]).arg(self.dir.path()));
    }
}

/// A disk that hangs.
pub(crate) struct Hanging(PathBuf);

impl Drop for Hanging {
    fn drop(&mut self) {
        let _ = run(Command::new("fsfreeze").arg("--unfreeze").arg(&self.0));
    }
}

fn folder() -> Result<TempDir, String> {
    let made = if free_memory_kb() > MEMORY_NEEDED_KB && Path::new(MEMORY).is_dir() {
        tempfile::tempdir_in(MEMORY)
    } else {
        tempfile::tempdir()
    };
    made.map_err(|error| format!("cannot make a folder: {error}"))
}

fn free_memory_kb() -> u64 {
    oxetcd_testkit::usage::available_memory_kib().unwrap_or_default()
}

fn image(dir: &Path) -> PathBuf {
    dir.join("image")
}

fn mount_point(dir: &Path) -> PathBuf {
    dir.join("mount")
}

/// Runs a command, and returns its output if it succeeds.
fn run(command: &mut Command) -> Result<String, String> {
    let name = command.get_program().to_string_lossy().into_owned();
    match command.output() {
        Ok(output) if output.status.success() => {
            Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
        }
        Ok(output) => Err(format!("{name}: {}", String::from_utf8_lossy(&output.stderr).trim())),
        Err(error) => Err(format!("{name}: {error}")),
    }
}
