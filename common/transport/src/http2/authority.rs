//! Replaces an `:authority` that h2 would refuse, inside an HPACK header block (RFC 7541).
//!
//! gRPC clients put their dial target there: a list of addresses, a socket path, nothing at all. grpc-go
//! accepts any text, h2 only a URI authority.
//!
//! Blocks are scanned, not decoded: only the value of an authority is looked at. An invalid one becomes a
//! literal [`PLACEHOLDER`] that is not indexed, so h2's dynamic table lacks an entry that the client's has,
//! and references to older entries are renumbered. That needs two bits for each entry and no sizes: h2's
//! table receives a subset of the client's insertions, so it still holds every other entry that the client
//! has not evicted.

use crate::limits::server::HEADER_TABLE_BYTES;
use httlib_huffman::DecoderSpeed;
use hyper::http::uri::Authority;

/// Matches no entry of `--host-whitelist`, because commas separate those.
const PLACEHOLDER: &[u8] = b"invalid,authority";

const NAME: &[u8] = b":authority";
const NAME_IN_HUFFMAN_CODE: &[u8] = &[0xb8, 0x3b, 0x53, 0x39, 0xec, 0x32, 0x7d, 0x7f];
/// The static table's entry for the name, whose value is empty.
const STATIC_INDEX: usize = 1;
const FIRST_DYNAMIC_INDEX: usize = 62;
const MAX_CACHED_BYTES: usize = 256;

/// One bit for each entry of the client's dynamic table, the newest lowest.
type Entries = u128;
// An entry takes at least 32 bytes.
const _: () = assert!(HEADER_TABLE_BYTES / 32 <= Entries::BITS);

/// The state of one connection, which must see all its header blocks in order.
#[derive(Default)]
pub(super) struct Rewriter {
    /// Entries whose name is `:authority`.
    authorities: Entries,
    /// The `:authority` entries that were withheld from h2.
    withheld: Entries,
    /// The last value as it was encoded, and whether it is valid. Some clients repeat it in every request.
    last: (Vec<u8>, bool),
}

enum Edit {
    Index(usize),
    Replace,
}

impl Rewriter {
    /// The rewritten header block for h2; `None` if it needs no change, or is malformed.
    pub(super) fn rewrite(&mut self, block: &[u8]) -> Option<Vec<u8>> {
        let mut rest = block;
        let mut out = Vec::new();
        let mut copied = 0;
        let mut replaced = 0;
        while let [first_byte, after @ ..] = rest {
            // Most fields are an index of one byte. While both tables are equal, only the empty authority
            // needs an edit.
            if self.withheld == 0 && (0x82..0xff).contains(first_byte) {
                rest = after;
                continue;
            }
            let start = block.len() - rest.len();
            let field = Field::parse(&mut rest)?;
            let Some(edit) = self.edit(&field) else { continue };
            out.extend_from_slice(&block[copied..start]);
            copied = block.len() - rest.len();
            match edit {
                Edit::Index(index) => field.write(index, &mut out),
                // Drop further invalid authorities: two already make h2 refuse the request.
                Edit::Replace if replaced == 2 => {}
                Edit::Replace => {
                    replaced += 1;
                    out.extend_from_slice(&[STATIC_INDEX as u8, PLACEHOLDER.len() as u8]);
                    out.extend_from_slice(PLACEHOLDER);
                }
            }
        }
        (copied > 0).then(|| {
            out.extend_from_slice(&block[copied..]);
            out
        })
    }

    /// Decides about one field, and records its effect on the table.
    fn edit(&mut self, field: &Field<'_>) -> Option<Edit> {
        if field.kind == Kind::SizeUpdate {
            return None;
        }
        let position = field.index.checked_sub(FIRST_DYNAMIC_INDEX);
        let entry = position.and_then(|position| Entries::checked_shl(1, position as u32)).unwrap_or(0);
        let is_authority = match field.name {
            Some(name) => name.content == if name.is_huffman() { NAME_IN_HUFFMAN_CODE } else { NAME },
            None => field.index == STATIC_INDEX || self.authorities & entry != 0,
        };
        let is_withheld = self.withheld & entry != 0;
        let is_invalid = match field.value {
            Some(value) => is_authority && !self.is_valid(value),
            None => is_withheld || field.index == STATIC_INDEX,
        };
        let newer_withheld = (self.withheld & entry.saturating_sub(1)).count_ones() as usize;
        if field.kind == Kind::Inserted {
            self.authorities = self.authorities << 1 | Entries::from(is_authority);
            self.withheld = self.withheld << 1 | Entries::from(is_invalid);
        }
        if is_invalid {
            Some(Edit::Replace)
        } else if is_withheld {
            Some(Edit::Index(STATIC_INDEX))
        } else {
            (newer_withheld > 0).then(|| Edit::Index(field.index - newer_withheld))
        }
    }

    fn is_valid(&mut self, value: Text<'_>) -> bool {
        if self.last.0 == value.encoded {
            return self.last.1;
        }
        let mut decoded = Vec::new();
        let is_valid = match value.is_huffman() {
            false => Authority::try_from(value.content).is_ok(),
            // Invalid Huffman coding is left for h2 to report.
            true => {
                httlib_huffman::decode(value.content, &mut decoded, DecoderSpeed::OneBit).is_err()
                    || Authority::try_from(decoded).is_ok()
            }
        };
        if value.encoded.len() <= MAX_CACHED_BYTES {
            self.last = (value.encoded.to_vec(), is_valid);
        }
        is_valid
    }
}

/// Whether a header block holds exactly one field.
pub(super) fn has_one_field(mut block: &[u8]) -> bool {
    std::iter::from_fn(|| Field::parse(&mut block)).filter(|field| field.kind != Kind::SizeUpdate).count()
        == 1
}

/// The representations of section 6.
#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Indexed,
    /// A literal with incremental indexing.
    Inserted,
    SizeUpdate,
    /// A literal without indexing, or never indexed.
    Literal,
}

struct Field<'a> {
    kind: Kind,
    first_byte: u8,
    /// The bits of the first byte that belong to the index.
    mask: u8,
    index: usize,
    name: Option<Text<'a>>,
    value: Option<Text<'a>>,
}

impl<'a> Field<'a> {
    fn parse(rest: &mut &'a [u8]) -> Option<Self> {
        let first_byte = *rest.first()?;
        let (kind, mask) = match first_byte {
            0x80.. => (Kind::Indexed, 0x7f),
            0x40.. => (Kind::Inserted, 0x3f),
            0x20.. => (Kind::SizeUpdate, 0x1f),
            _ => (Kind::Literal, 0x0f),
        };
        let index = integer(rest, mask)?;
        let is_literal = matches!(kind, Kind::Inserted | Kind::Literal);
        let name = if is_literal && index == 0 { Some(Text::parse(rest)?) } else { None };
        let value = if is_literal { Some(Text::parse(rest)?) } else { None };
        Some(Field { kind, first_byte, mask, index, name, value })
    }

    /// Writes a field that refers to the table, with another index. That is below 190, so three bytes hold
    /// it.
    fn write(&self, index: usize, out: &mut Vec<u8>) {
        match index.checked_sub(usize::from(self.mask)) {
            None => out.push(self.first_byte & !self.mask | index as u8),
            Some(excess @ ..0x80) => out.extend([self.first_byte | self.mask, excess as u8]),
            Some(excess) => {
                out.extend([self.first_byte | self.mask, excess as u8 | 0x80, (excess >> 7) as u8])
            }
        }
        out.extend_from_slice(self.value.map_or(&[], |value| value.encoded));
    }
}

/// A string literal (section 5.2).
#[derive(Clone, Copy)]
struct Text<'a> {
    /// With its length prefix.
    encoded: &'a [u8],
    content: &'a [u8],
}

impl<'a> Text<'a> {
    fn parse(rest: &mut &'a [u8]) -> Option<Self> {
        let start = *rest;
        let length = integer(rest, 0x7f)?;
        let content = rest.split_off(..length)?;
        Some(Text { encoded: &start[..start.len() - rest.len()], content })
    }

    fn is_huffman(self) -> bool {
        self.encoded[0] & 0x80 != 0
    }
}

/// A prefixed integer (section 5.1) of at most five bytes, which is h2's limit too.
fn integer(rest: &mut &[u8], mask: u8) -> Option<usize> {
    let mut value = usize::from(rest.split_off_first()? & mask);
    if value < usize::from(mask) {
        return Some(value);
    }
    for shift in [0, 7, 14, 21] {
        let byte = rest.split_off_first()?;
        value += usize::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}
