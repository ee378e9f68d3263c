//! Reading as of one commit. A reader's transaction and buffers go back to the pool when it is done.

use crate::{
    env::{Env, Idle},
    long_keys,
    lookup::{self, Scratch},
    pages::Tree,
    part::Part,
    raw::ReadTxn,
    rest,
};
use oxetcd_storage::{Result, Table};

/// A read transaction out of the pool.
pub(crate) struct Reader<'e> {
    env: &'e Env,
    /// Taken on drop only.
    idle: Option<Idle>,
}

impl Env {
    /// Starts a read of the newest commit.
    pub(crate) fn read(&self) -> Result<Reader<'_>> {
        Reader::begin(self)
    }

    /// Free bytes, excluding the pages that a reader of commit `oldest_view` may still need.
    pub(crate) fn free_bytes(&self, oldest_view: Option<usize>) -> Result<u64> {
        let reader = self.read()?;
        let pages = self.view(reader.txn()).free_pages(oldest_view);
        let pages = pages.map_err(|code| self.error(code))?;
        Ok(pages * self.page_bytes())
    }

    /// Bytes of pages outside the newest tree, even if a reader pins them, and of the pages that list them.
    pub(crate) fn idle_bytes(&self) -> Result<u64> {
        let reader = self.read()?;
        let view = self.view(reader.txn());
        let pages = view.free_pages(None).and_then(|free| Ok(free + view.free_list_pages()?));
        pages.map(|pages| pages * self.page_bytes()).map_err(|code| self.error(code))
    }
}

impl<'e> Reader<'e> {
    /// Begins a read transaction on the newest commit of `env`.
    pub(crate) fn begin(env: &'e Env) -> Result<Self> {
        Ok(Reader { idle: Some(env.begin()?), env })
    }

    /// The transaction.
    pub(crate) fn txn(&self) -> &ReadTxn {
        &self.idle.as_ref().expect("taken on drop only").txn
    }

    /// Prepares a series of key lookups in a table.
    pub(crate) fn lookup(&mut self, table: Table) -> Result<Lookup<'_>> {
        let tree = self.env.tree(self.txn(), table.into())?;
        let Idle { txn, scratch, rest } = self.idle.as_mut().expect("taken on drop only");
        Ok(Lookup { env: self.env, table, tree, scratch, rest, txn })
    }
}

impl Drop for Reader<'_> {
    fn drop(&mut self) {
        let Some(mut idle) = self.idle.take() else { return };
        idle.txn.reset();
        idle.scratch.clear();
        idle.rest.clear();
        self.env.end(idle);
    }
}

/// Looks keys of one table up, in one snapshot.
pub(crate) struct Lookup<'r> {
    env: &'r Env,
    table: Table,
    tree: Tree,
    scratch: &'r mut Scratch,
    rest: &'r mut Scratch,
    /// Prevents reuse of the pages.
    txn: &'r ReadTxn,
}

impl Lookup<'_> {
    /// The value of `key`.
    pub(crate) fn find(&mut self, key: &[u8]) -> Result<Option<&[u8]>> {
        if key.is_empty() {
            return Ok(None);
        }
        let env = self.env;
        let pages = self.env.pages();
        let found = lookup::find(pages, self.tree, long_keys::head(key), self.scratch);
        let Some(location) = found.map_err(|code| env.error(code))? else { return Ok(None) };
        if let Some(tail) = long_keys::tail(key) {
            return long_keys::find(self.scratch.value(&location), tail).map_err(|code| env.error(code));
        }
        if rest::may_follow(key, self.scratch.value(&location).len(), pages.page_bytes()) {
            let tree = env.tree(self.txn, Part::Rest)?;
            let read = rest::read(pages, tree, (self.table, key), self.scratch.big(), self.rest);
            read.map_err(|code| env.error(code))?;
        }
        Ok(Some(self.scratch.value(&location)))
    }
}
