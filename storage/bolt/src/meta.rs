//! Meta pages, which say where a commit's tree is.
//!
//! Pages 0 and 1 of the file are meta pages. A commit first writes its data pages, and then overwrites the
//! older of the two. A crash can tear only that one, so at least one is always intact. The one with a valid
//! checksum and the higher transaction id is current.
//!
//! After bbolt's fields, our engine adds a *signature*, and optionally a [`Stamp`]. bbolt ignores both and
//! erases them with its next commit. So their presence proves that etcd has not written the file since we
//! did.

use crate::{
    Error, ReadAt, Result,
    format::{HEADER_BYTES, Header, META, PAGE_SIZES, fnv1a, u32_at, u64_at},
};

const MAGIC: u32 = 0xED0C_DAED;
const VERSION: u32 = 2;
/// Stands for the free list's page id in files that store none.
const NO_FREE_LIST: u64 = u64::MAX;
/// Length of a meta with its checksum.
const META_BYTES: usize = 64;
const SUMMED_BYTES: usize = META_BYTES - 8;
/// Follows the meta in pages that the engine commits. bbolt ignores these bytes, and zeroes them with its own
/// commit.
const SIGNATURE: &[u8; 6] = b"oxetcd";
const SIGNATURE_AT: usize = HEADER_BYTES + META_BYTES;
/// A [`Stamp`] follows the signature: token, unused pages, and a checksum of the page up to there.
const STAMP_AT: usize = SIGNATURE_AT + 8;
const STAMP_SUM_AT: usize = STAMP_AT + 24;

/// Extra meta page fields, written by a member that caches its key index. Any other program's commit erases
/// them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    /// Identifies the state of the index cache that describes this commit.
    pub(crate) token: u128,
    /// The number of pages outside the commit's tree, which makes the quota exact before the free pages are
    /// found.
    pub(crate) unused_pages: u64,
}

impl Stamp {
    /// Writes the stamp into a page from [`Meta::signed_page`].
    pub(crate) fn encode(self, page: &mut [u8]) {
        page[STAMP_AT..][..16].copy_from_slice(&self.token.to_le_bytes());
        page[STAMP_AT + 16..][..8].copy_from_slice(&self.unused_pages.to_le_bytes());
        let sum = fnv1a(&page[..STAMP_SUM_AT]);
        page[STAMP_SUM_AT..][..8].copy_from_slice(&sum.to_le_bytes());
    }

    /// The stamp of the commit `meta`, if it has a valid one.
    pub(crate) fn read(source: &impl ReadAt, meta: &Meta) -> Result<Option<Stamp>> {
        let (id, signed) = meta.signed_page();
        let mut page = [0; STAMP_SUM_AT + 8];
        source.read_exact_at(&mut page, id * meta.page_bytes)?;
        let is_valid = page.starts_with(&signed[..STAMP_AT])
            && u64_at(&page, STAMP_SUM_AT) == fnv1a(&page[..STAMP_SUM_AT]);
        Ok(is_valid.then(|| Stamp {
            token: u128::from(u64_at(&page, STAMP_AT)) | u128::from(u64_at(&page, STAMP_AT + 8)) << 64,
            unused_pages: u64_at(&page, STAMP_AT + 16),
        }))
    }
}

/// A meta page's content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Meta {
    pub(crate) page_bytes: u64,
    /// Root page of the tree of buckets.
    pub(crate) root: u64,
    pub(crate) free_list: Option<u64>,
    /// Id of the first page that was never used.
    pub(crate) high_water: u64,
    pub(crate) transaction: u64,
}

impl Meta {
    /// Picks the newest valid meta of a file.
    pub(crate) fn newest(source: &impl ReadAt) -> Result<Meta> {
        let file_bytes = source.total_bytes()?;
        let first = read(source, file_bytes, 0)?;
        let second = match &first {
            Ok(first) => read(source, file_bytes, first.page_bytes)?.ok(),
            // Without the first meta page the page size is unknown, so try every size.
            Err(_) => find_second(source, file_bytes)?,
        };
        let meta = match (first, second) {
            (Ok(first), Some(second)) if second.transaction > first.transaction => second,
            (Ok(first), _) => first,
            (Err(_), Some(second)) => second,
            (Err(problem), None) => return Err(problem),
        };
        meta.validate(file_bytes)
    }

    fn validate(self, file_bytes: u64) -> Result<Meta> {
        let in_use = 2..self.high_water;
        if !in_use.contains(&self.root) {
            return Err(Error::Meta("its root out of bounds"));
        }
        if self.free_list.is_some_and(|page| !in_use.contains(&page)) {
            return Err(Error::Meta("its free list out of bounds"));
        }
        let need_bytes = self.high_water.checked_mul(self.page_bytes);
        let need_bytes = need_bytes.ok_or(Error::Meta("an impossible number of pages"))?;
        if need_bytes > file_bytes {
            return Err(Error::Truncated { have_bytes: file_bytes, need_bytes });
        }
        Ok(self)
    }

    fn decode(page: &[u8; HEADER_BYTES + META_BYTES]) -> Result<Meta> {
        let meta = &page[HEADER_BYTES..];
        if u32_at(meta, 0) != MAGIC {
            return Err(Error::NotBolt);
        }
        if u32_at(meta, 4) != VERSION {
            return Err(Error::Version(u32_at(meta, 4)));
        }
        if u64_at(meta, SUMMED_BYTES) != fnv1a(&meta[..SUMMED_BYTES]) {
            return Err(Error::Checksum);
        }
        let page_bytes = u64::from(u32_at(meta, 8));
        if !PAGE_SIZES.contains(&page_bytes) || !page_bytes.is_power_of_two() {
            return Err(Error::Meta("an impossible page size"));
        }
        let free_list = u64_at(meta, 32);
        Ok(Meta {
            page_bytes,
            root: u64_at(meta, 16),
            free_list: (free_list != NO_FREE_LIST).then_some(free_list),
            high_water: u64_at(meta, 40),
            transaction: u64_at(meta, 48),
        })
    }

    /// Id and bytes of the page that commits this meta: transactions use pages 0 and 1 in turn.
    pub(crate) fn signed_page(&self) -> (u64, Vec<u8>) {
        let id = self.transaction % 2;
        let mut page = Vec::new();
        self.encode(id, &mut page);
        page[SIGNATURE_AT..][..SIGNATURE.len()].copy_from_slice(SIGNATURE);
        (id, page)
    }

    /// Whether `source` holds this meta as [`Meta::signed_page`] makes it.
    pub(crate) fn is_signed(&self, source: &impl ReadAt) -> Result<bool> {
        let (id, signed) = self.signed_page();
        let mut found = [0; SIGNATURE_AT + SIGNATURE.len()];
        source.read_exact_at(&mut found, id * self.page_bytes)?;
        Ok(signed.starts_with(&found))
    }

    /// Appends both meta pages of a new file with this tree. The first is the newer one, as in any file that
    /// bbolt copies.
    pub(crate) fn encode_for_copy(&self, out: &mut Vec<u8>) {
        Meta { transaction: 2, free_list: None, ..*self }.encode(0, out);
        Meta { transaction: 1, free_list: None, ..*self }.encode(1, out);
    }

    /// Appends the meta page `id` to `out`.
    pub(crate) fn encode(&self, id: u64, out: &mut Vec<u8>) {
        let begin = out.len();
        Header { id, kind: META, count: 0, overflow: 0 }.encode(out);
        out.extend_from_slice(&MAGIC.to_le_bytes());
        out.extend_from_slice(&VERSION.to_le_bytes());
        // Page size and unused flags: the size is at most 2^24.
        out.extend_from_slice(&self.page_bytes.to_le_bytes());
        out.extend_from_slice(&self.root.to_le_bytes());
        out.extend_from_slice(&0u64.to_le_bytes());
        out.extend_from_slice(&self.free_list.unwrap_or(NO_FREE_LIST).to_le_bytes());
        out.extend_from_slice(&self.high_water.to_le_bytes());
        out.extend_from_slice(&self.transaction.to_le_bytes());
        let sum = fnv1a(&out[begin + HEADER_BYTES..]);
        out.extend_from_slice(&sum.to_le_bytes());
        out.resize(begin + self.page_bytes as usize, 0);
    }
}

/// Signs the newest commit of a file that a bulk writer has made, as [`Bolt`](crate::Bolt) signs its own: see
/// [`Reader::is_last_commit_ours`](crate::Reader::is_last_commit_ours). It is for a copy of data that etcd
/// has not written since. The file is not synced.
///
/// # Errors
/// When it cannot be read or written, or is no bbolt file.
pub fn sign(file: &std::fs::File) -> Result<()> {
    let meta = Meta::newest(file)?;
    let (id, page) = meta.signed_page();
    Ok(std::os::unix::fs::FileExt::write_all_at(file, &page, id * meta.page_bytes)?)
}

/// Reads the meta page at `offset`. The outer error is an I/O error, the inner one a format error.
fn read(source: &impl ReadAt, file_bytes: u64, offset: u64) -> Result<Result<Meta>> {
    let mut page = [0; HEADER_BYTES + META_BYTES];
    if file_bytes < offset + page.len() as u64 {
        return Ok(Err(Error::NotBolt));
    }
    source.read_exact_at(&mut page, offset)?;
    Ok(Meta::decode(&page))
}

fn find_second(source: &impl ReadAt, file_bytes: u64) -> Result<Option<Meta>> {
    let mut offset = *PAGE_SIZES.start();
    while offset <= *PAGE_SIZES.end() {
        if let Ok(meta) = read(source, file_bytes, offset)? {
            // A value may contain a copy of a meta page. The real one is at the offset of its page size.
            if meta.page_bytes == offset {
                return Ok(Some(meta));
            }
        }
        offset *= 2;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    const META_OF_4_PAGES: Meta =
        Meta { page_bytes: 1024, root: 3, free_list: None, high_water: 4, transaction: 7 };

    fn file(metas: [Meta; 2]) -> Vec<u8> {
        let mut file = Vec::new();
        for (id, meta) in metas.iter().enumerate() {
            meta.encode(id as u64, &mut file);
        }
        file.resize(4096, 0);
        file
    }

    #[test]
    fn the_newest_valid_meta_counts() {
        let old = Meta { transaction: 6, root: 2, ..META_OF_4_PAGES };
        for metas in [[old, META_OF_4_PAGES], [META_OF_4_PAGES, old]] {
            assert_eq!(Meta::newest(&file(metas)).unwrap(), META_OF_4_PAGES);
            let newest = metas.iter().position(|meta| *meta == META_OF_4_PAGES).unwrap();
            let mut torn = file(metas);
            torn[newest * 1024 + 16 + 50] ^= 1;
            assert_eq!(Meta::newest(&torn).unwrap(), old);
            torn[(1 - newest) * 1024 + 16 + 50] ^= 1;
            assert!(matches!(Meta::newest(&torn), Err(Error::Checksum)));
        }
    }

    #[test]
    fn meta_page_copy_inside_a_value_is_ignored() {
        let mut file = file([META_OF_4_PAGES, META_OF_4_PAGES]);
        file.copy_within(..1024, 2048);
        file[20] ^= 1;
        assert_eq!(Meta::newest(&file).unwrap(), META_OF_4_PAGES);
        file[1024 + 20] ^= 1;
        assert!(Meta::newest(&file).is_err());
    }

    #[test]
    fn impossible_metas_are_refused() {
        let check = |meta: Meta| Meta::newest(&file([meta, meta])).unwrap_err().to_string();
        assert!(check(Meta { root: 4, ..META_OF_4_PAGES }).contains("root out of bounds"));
        assert!(check(Meta { root: 1, ..META_OF_4_PAGES }).contains("root out of bounds"));
        assert!(check(Meta { free_list: Some(9), ..META_OF_4_PAGES }).contains("free list out of bounds"));
        assert!(check(Meta { high_water: 5, ..META_OF_4_PAGES }).contains("truncated: 4096 bytes of 5120"));
        assert!(check(Meta { high_water: 1 << 60, ..META_OF_4_PAGES }).contains("impossible number"));
        assert!(matches!(Meta::newest(&vec![0u8; 4096]), Err(Error::NotBolt)));
        assert!(matches!(Meta::newest(&Vec::new()), Err(Error::NotBolt)));
    }
}
