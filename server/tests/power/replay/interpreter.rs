//! Turns system calls into a history, by tracking names, descriptors and lengths as the kernel does.

use super::{
    history::{Action, Event, History, Inode, Name, NameChange, ROOT},
    strace::{Call, descriptor_path, number},
};
use std::{
    cell::Cell,
    collections::{BTreeMap, HashMap, VecDeque},
    fs,
    path::{Path, PathBuf},
    rc::Rc,
};

/// A response or message that the test has received from the program.
pub(super) struct Response {
    pub(super) name: String,
    pub(super) bytes: Vec<u8>,
}

/// An open file, which duplicated descriptors share.
struct OpenFile {
    inode: Inode,
    position: Cell<u64>,
    appends: bool,
    syncs_writes: bool,
}

pub(super) struct Interpreter {
    root: PathBuf,
    pub(super) history: History,
    names: BTreeMap<Name, Inode>,
    lengths: BTreeMap<Inode, u64>,
    /// The current process's descriptors within the root.
    descriptors: HashMap<u64, Rc<OpenFile>>,
}

/// Whether `path` is LMDB's table of readers. It is written through a memory map, and reset by the first
/// process that opens it.
pub(super) fn is_reader_table(path: &Path) -> bool {
    path.to_str().is_some_and(|path| path.contains(".mdb") && path.ends_with("-lock"))
}

fn is_send(call: &Call) -> bool {
    ["write", "writev", "sendto"].contains(&&*call.name)
        && descriptor_path(&call.args[0]).is_some_and(|path| path.to_string_lossy().starts_with("socket:"))
}

impl Interpreter {
    /// Begins a history with the present contents of `root`.
    pub(super) fn new(root: &Path) -> Self {
        let (history, names, lengths, descriptors) = Default::default();
        let mut interpreter = Interpreter { root: root.to_owned(), history, names, lengths, descriptors };
        interpreter.load(root);
        interpreter.history.start = interpreter.history.events.len();
        interpreter
    }

    fn load(&mut self, dir: &Path) {
        for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                self.create(&path, Inode::Dir);
                self.load(&path);
            } else {
                let inode = self.create(&path, Inode::File);
                self.write_at(inode, &path, 0, fs::read(&path).unwrap());
            }
        }
    }

    /// Adds the calls of one process. Each of `responses` is acknowledged where the process began to send it.
    pub(super) fn run(&mut self, mut calls: Vec<Call>, mut responses: VecDeque<Response>) {
        // A send can be received, and a closed descriptor reused, before the call returns.
        let line = |call: &Call| if call.name == "close" || is_send(call) { call.began } else { call.ended };
        calls.sort_by_cached_key(line);
        let mut points = BTreeMap::new();
        let mut previous: Vec<u8> = Vec::new();
        for call in &calls {
            points.insert(line(call), self.history.events.len());
            if is_send(call) {
                let sent = call.written();
                let is_sent = |bytes: &[u8]| sent.windows(bytes.len()).any(|part| part == bytes);
                // A refused vote may be sent again, and begins with the bytes of a granted one.
                let is_repetition = |next: &Response| previous.len() > next.bytes.len() && is_sent(&previous);
                if let Some(response) =
                    responses.pop_front_if(|next| is_sent(&next.bytes) && !is_repetition(next))
                {
                    self.acknowledge(&response.name);
                    previous = response.bytes;
                }
            } else {
                let (_, began) = points.range(call.began..).next().expect("the call itself is there");
                self.interpret(call, *began);
            }
        }
        assert!(responses.is_empty(), "the trace lacks the response to {}", responses[0].name);
        self.descriptors.clear();
    }

    pub(super) fn acknowledge(&mut self, name: &str) {
        self.push(ROOT, Action::Acknowledge, format!("acknowledge {name}"));
    }

    /// Interprets a call that began at the point `began`.
    fn interpret(&mut self, call: &Call, began: usize) {
        match &*call.name {
            "open" | "openat" => self.open(call),
            "close" => drop(self.descriptors.remove(&number(&call.args[0]))),
            "read" | "readv" => {
                if let Some(file) = self.descriptors.get(&number(&call.args[0])) {
                    file.position.set(file.position.get() + number(&call.result));
                }
            }
            "fcntl" if !call.args[1].starts_with("F_DUPFD") => {}
            "fcntl" | "dup" | "dup2" | "dup3" => {
                let file = self.descriptors.get(&number(&call.args[0])).cloned();
                self.descriptors.extend(file.map(|file| (number(&call.result), file)));
            }
            "write" | "writev" | "pwrite64" | "pwritev" | "lseek" | "ftruncate" | "fallocate" | "fsync"
            | "fdatasync" => {
                if let Some(path) = descriptor_path(&call.args[0]).filter(|path| path.starts_with(&self.root))
                {
                    self.use_descriptor(call, &path, began);
                }
            }
            "mmap" if !call.has("PROT_WRITE") || call.has("MAP_PRIVATE") => {}
            "mmap" if descriptor_path(&call.args[4]).is_some_and(|path| is_reader_table(&path)) => {}
            "io_setup" | "io_uring_setup" | "sync" => panic!("the model lacks the call {}", call.name),
            _ => {
                let mut paths = call.args.iter().filter_map(|arg| descriptor_path(arg)).chain(call.paths());
                if paths.any(|path| path.starts_with(&self.root)) {
                    self.use_paths(call);
                }
            }
        }
    }

    fn open(&mut self, call: &Call) {
        if !descriptor_path(&call.result).is_some_and(|path| path.starts_with(&self.root)) {
            return;
        }
        let path = call.paths().remove(0);
        let inode = if call.has("O_TMPFILE") {
            Some(self.new_inode(Inode::File))
        } else if let Ok(descriptor) = path.strip_prefix("/proc/self/fd") {
            self.descriptors.get(&number(&descriptor.to_string_lossy())).map(|file| file.inode)
        } else {
            self.find(&path).or_else(|| call.has("O_CREAT").then(|| self.create(&path, Inode::File)))
        };
        // Another thread has removed the name during the call. A write to this descriptor would fail the
        // test.
        let Some(inode) = inode else { return };
        if call.has("O_TRUNC") {
            self.resize(inode, &path, 0);
        }
        let syncs_writes = call.has("O_DSYNC") || call.has("O_SYNC");
        let file = OpenFile { inode, position: Cell::new(0), appends: call.has("O_APPEND"), syncs_writes };
        self.descriptors.insert(number(&call.result), Rc::new(file));
    }

    fn use_descriptor(&mut self, call: &Call, path: &Path, began: usize) {
        let file = self.descriptors.get(&number(&call.args[0])).cloned();
        let file =
            file.unwrap_or_else(|| panic!("{} of {path:?}, which was not seen to be opened", call.name));
        let inode = file.inode;
        let sync_label = format!("sync {}", self.relative(path));
        match &*call.name {
            "fsync" | "fdatasync" => self.push(inode, Action::Sync(0..began), sync_label),
            "lseek" => file.position.set(number(&call.result)),
            "ftruncate" => self.resize(inode, path, number(&call.args[1])),
            "fallocate" if call.args[1] == "FALLOC_FL_KEEP_SIZE" => {}
            "fallocate" => {
                assert_eq!(call.args[1], "0", "the model lacks this mode of the call fallocate");
                let end = number(&call.args[2]) + number(&call.args[3]);
                self.resize(inode, path, end.max(self.lengths[&inode]));
            }
            write => {
                let offset = if write.starts_with("pwrite") {
                    number(call.args.last().unwrap())
                } else {
                    let offset = if file.appends { self.lengths[&inode] } else { file.position.get() };
                    file.position.set(offset + number(&call.result));
                    offset
                };
                let at = self.history.events.len();
                self.write_at(inode, path, offset, call.written());
                if file.syncs_writes {
                    self.push(inode, Action::Sync(at..at + 1), sync_label);
                }
            }
        }
    }

    fn use_paths(&mut self, call: &Call) {
        match (&*call.name, &call.paths()[..]) {
            ("mkdir" | "mkdirat", [path]) => {
                self.create(path, Inode::Dir);
            }
            ("unlink" | "unlinkat" | "rmdir", [path]) => {
                let name = self.name(path);
                let label = format!("remove {}", self.relative(path));
                self.change_names(name.0, NameChange { removed: Some(name), added: None }, label);
            }
            ("rename" | "renameat" | "renameat2" | "link" | "linkat", [from, to])
                if !call.has("RENAME_EXCHANGE") =>
            {
                let inode = self.find(from).unwrap_or_else(|| panic!("{from:?} is unknown"));
                let removed = call.name.starts_with("rename").then(|| self.name(from));
                let name = self.name(to);
                let label = format!("rename {} to {}", self.relative(from), self.relative(to));
                self.change_names(name.0, NameChange { removed, added: Some((name, inode)) }, label);
            }
            (name, paths) => panic!("the model lacks the call {name} {paths:?}"),
        }
    }

    fn new_inode(&mut self, kind: fn(usize) -> Inode) -> Inode {
        let inode = kind(self.lengths.len() + 1);
        self.lengths.insert(inode, 0);
        inode
    }

    fn create(&mut self, path: &Path, kind: fn(usize) -> Inode) -> Inode {
        let inode = self.new_inode(kind);
        let name = self.name(path);
        let label = format!("create {}", self.relative(path));
        self.change_names(name.0, NameChange { removed: None, added: Some((name, inode)) }, label);
        inode
    }

    fn change_names(&mut self, dir: Inode, change: NameChange, label: String) {
        change.apply(&mut self.names);
        self.push(dir, Action::Name(change), label);
    }

    fn write_at(&mut self, inode: Inode, path: &Path, offset: u64, bytes: Vec<u8>) {
        self.lengths.insert(inode, self.lengths[&inode].max(offset + bytes.len() as u64));
        self.push(
            inode,
            Action::Write { offset, bytes },
            format!("write {} at {offset}", self.relative(path)),
        );
    }

    fn resize(&mut self, inode: Inode, path: &Path, length: u64) {
        if self.lengths.insert(inode, length) != Some(length) {
            self.push(inode, Action::Resize(length), format!("resize {} to {length}", self.relative(path)));
        }
    }

    fn push(&mut self, inode: Inode, action: Action, label: String) {
        self.history.events.push(Event { inode, action, label });
    }

    fn find(&self, path: &Path) -> Option<Inode> {
        let mut parts = path.strip_prefix(&self.root).ok()?.iter();
        parts.try_fold(ROOT, |dir, part| self.names.get(&(dir, part.to_owned())).copied())
    }

    fn name(&self, path: &Path) -> Name {
        let dir = path.parent().and_then(|dir| self.find(dir));
        (
            dir.unwrap_or_else(|| panic!("the directory of {path:?} is unknown")),
            path.file_name().unwrap().to_owned(),
        )
    }

    fn relative(&self, path: &Path) -> String {
        path.strip_prefix(&self.root).unwrap_or(path).display().to_string()
    }
}
