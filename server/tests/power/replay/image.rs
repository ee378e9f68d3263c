//! The directory tree that a power cut leaves, by the model of `oxetcd_consensus::disk`.
//!
//! * A sector holds its synced contents, or those after any later write to it. Sectors and lengths are
//!   independent.
//! * A directory has its synced names, and the later changes up to any one of them. Directories are
//!   independent.

use super::history::{Action, History, Inode, Name, ROOT};
use fastrand::Rng;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{DirBuilder, File},
    os::unix::fs::{DirBuilderExt, FileExt},
    path::{Path, PathBuf},
};
use tempfile::TempDir;

const SECTOR_BYTES: u64 = 512;

/// Which unsynced changes survive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Keep {
    /// Exposes an acknowledgement before its sync.
    Nothing,
    /// As after a kill.
    All,
    /// Names without data, which exposes a rename before the file's sync.
    Names,
    /// Data without names, which exposes a write that relies on an unsynced name.
    Data,
    /// All names, and only the last change of each file, which exposes a commit record that overtakes its
    /// data.
    LastWrites,
    /// Only the last change of all, which exposes a missing sync of another file or directory.
    LastChange,
    /// All but the first sector of each write.
    Torn,
    /// A subset that is drawn from this seed.
    Random(u64),
}

/// The lost changes. A write that is lost only in part has its surviving sectors.
type Losses = BTreeMap<usize, Vec<u64>>;

impl Keep {
    fn losses(self, history: &History, unsynced: &[usize]) -> Losses {
        let mut rng = Rng::with_seed(if let Keep::Random(seed) = self { seed } else { 0 });
        let mut losses = Losses::new();
        let mut changed_later = BTreeSet::new();
        // Newest first, because a sector or directory that has a change also has the earlier ones.
        let mut kept_sectors = BTreeSet::new();
        let mut kept_dirs = BTreeSet::new();
        for at in unsynced.iter().rev() {
            let event = &history.events[*at];
            let is_name = matches!(event.action, Action::Name(_));
            let is_last_of_inode = changed_later.insert(event.inode);
            let mut keeps = |is_first_sector: bool| match self {
                Keep::Nothing => false,
                Keep::All => true,
                Keep::Names => is_name,
                Keep::Data => !is_name,
                Keep::LastWrites => is_name || is_last_of_inode,
                Keep::LastChange => unsynced.last() == Some(at),
                Keep::Torn => !is_first_sector,
                Keep::Random(_) => rng.bool(),
            };
            if let Action::Write { offset, bytes } = &event.action {
                let sectors = offset / SECTOR_BYTES..(offset + bytes.len() as u64).div_ceil(SECTOR_BYTES);
                let is_kept = |sector: &u64| {
                    keeps(*sector == sectors.start) || kept_sectors.contains(&(event.inode, *sector))
                };
                let kept: Vec<u64> = sectors.clone().filter(is_kept).collect();
                kept_sectors.extend(kept.iter().map(|sector| (event.inode, *sector)));
                if kept.len() < sectors.count() {
                    losses.insert(*at, kept);
                }
            } else if !keeps(false) && !kept_dirs.contains(&event.inode) {
                losses.insert(*at, Vec::new());
            } else if is_name {
                kept_dirs.insert(event.inode);
            }
        }
        losses
    }
}

/// A surviving change of a file.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Piece {
    event: usize,
    /// The sectors of a torn write; `None` if the change is whole.
    sectors: Option<Vec<u64>>,
}

/// A tree, described by the events that have made its files. Many cuts leave equal images, which are judged
/// once.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Image {
    /// Parents come first.
    dirs: Vec<PathBuf>,
    files: Vec<(PathBuf, Vec<Piece>)>,
}

impl Image {
    /// The image after a cut at `point`, where the changes `unsynced` were at risk.
    pub(super) fn new(history: &History, point: usize, unsynced: &[usize], keep: Keep) -> Image {
        let mut losses = keep.losses(history, unsynced);
        let mut names = BTreeMap::new();
        let mut contents: BTreeMap<Inode, Vec<Piece>> = BTreeMap::new();
        for (at, event) in history.events[..point].iter().enumerate() {
            match (&event.action, losses.remove(&at)) {
                (Action::Sync(_) | Action::Acknowledge, _) => {}
                (_, Some(sectors)) if sectors.is_empty() => {}
                (Action::Name(change), _) => change.apply(&mut names),
                (_, sectors) => contents.entry(event.inode).or_default().push(Piece { event: at, sectors }),
            }
        }
        let mut image = Image::default();
        image.add_dir(ROOT, Path::new(""), &names, &contents);
        image
    }

    fn add_dir(
        &mut self,
        dir: Inode,
        path: &Path,
        names: &BTreeMap<Name, Inode>,
        contents: &BTreeMap<Inode, Vec<Piece>>,
    ) {
        for ((_, name), inode) in names.iter().filter(|((parent, _), _)| *parent == dir) {
            let path = path.join(name);
            if let Inode::Dir(_) = inode {
                self.dirs.push(path.clone());
                self.add_dir(*inode, &path, names, contents);
            } else {
                self.files.push((path, contents.get(inode).cloned().unwrap_or_default()));
            }
        }
    }

    /// Writes the image into a new directory.
    pub(super) fn write(&self, history: &History) -> TempDir {
        let root = tempfile::tempdir().unwrap();
        for dir in &self.dirs {
            DirBuilder::new().mode(0o700).create(root.path().join(dir)).unwrap();
        }
        for (path, pieces) in &self.files {
            let file = File::create(root.path().join(path)).unwrap();
            for piece in pieces {
                piece.write(history, &file);
            }
        }
        root
    }
}

impl Piece {
    fn write(&self, history: &History, file: &File) {
        match (&history.events[self.event].action, &self.sectors) {
            (Action::Resize(length), _) => file.set_len(*length).unwrap(),
            (Action::Write { offset, bytes }, None) => file.write_all_at(bytes, *offset).unwrap(),
            (Action::Write { offset, bytes }, Some(sectors)) => {
                for sector in sectors {
                    let start = (sector * SECTOR_BYTES).saturating_sub(*offset);
                    let end = bytes.len().min(((sector + 1) * SECTOR_BYTES - offset) as usize);
                    file.write_all_at(&bytes[start as usize..end], offset + start).unwrap();
                }
            }
            _ => unreachable!("a piece changes a file"),
        }
    }
}
