//! Kubernetes' CBOR to a tree. Its strings are byte strings, and its bytes are tagged.

use crate::{
    Error,
    tree::{Budget, Tree},
};
use ciborium_ll::{Decoder, Header, simple};

/// The tag of self-described CBOR.
pub(crate) const MAGIC: &[u8] = b"\xd9\xd9\xf7";
/// The tag of bytes that are base64 in JSON.
const EXPECT_BASE64: u64 = 22;

pub(crate) fn parse(input: &[u8], depth: usize, budget: &mut Budget) -> Result<Tree, Error> {
    let mut parser = Parser { rest: input, budget };
    let tree = parser.item(depth)?;
    if parser.rest.is_empty() { Ok(tree) } else { Err(Error::Cbor) }
}

struct Parser<'a> {
    rest: &'a [u8],
    budget: &'a mut Budget,
}

impl<'a> Parser<'a> {
    fn header(&mut self) -> Result<Header, Error> {
        let mut decoder = Decoder::from(self.rest);
        let header = decoder.pull().map_err(|_| Error::Cbor)?;
        self.take(decoder.offset())?;
        Ok(header)
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], Error> {
        self.rest.split_off(..length).ok_or(Error::Cbor)
    }

    /// Whether a list or map of `length` has more than `count` elements.
    fn has_more(&mut self, length: Option<usize>, count: usize) -> bool {
        const BREAK: &[u8] = b"\xff";
        match (length, self.rest.strip_prefix(BREAK)) {
            (Some(length), _) => count < length,
            (None, None) => true,
            (None, Some(rest)) => {
                self.rest = rest;
                false
            }
        }
    }

    /// The contents of a string, which without a length comes in chunks.
    fn string(&mut self, length: Option<usize>) -> Result<Vec<u8>, Error> {
        if let Some(length) = length {
            return Ok(self.take(length)?.to_vec());
        }
        let mut bytes = Vec::new();
        loop {
            match self.header()? {
                Header::Bytes(Some(length)) | Header::Text(Some(length)) => bytes.extend(self.take(length)?),
                Header::Break => return Ok(bytes),
                _ => return Err(Error::Cbor),
            }
        }
    }

    fn item(&mut self, depth: usize) -> Result<Tree, Error> {
        self.budget.charge(depth)?;
        let mut is_binary = false;
        loop {
            return Ok(match self.header()? {
                Header::Tag(tag) => {
                    is_binary = tag == EXPECT_BASE64;
                    continue;
                }
                Header::Positive(number) => Tree::number(number),
                Header::Negative(number) => Tree::number(-1 - i128::from(number)),
                Header::Float(number) => Tree::float(number),
                Header::Simple(simple::FALSE) => Tree::Bool(false),
                Header::Simple(simple::TRUE) => Tree::Bool(true),
                Header::Simple(simple::NULL) => Tree::Null,
                Header::Bytes(length) if is_binary => Tree::base64(&self.string(length)?),
                Header::Bytes(length) | Header::Text(length) => Tree::text(&self.string(length)?),
                Header::Array(length) => {
                    let mut items = Vec::new();
                    while self.has_more(length, items.len()) {
                        items.push(self.item(depth + 1)?);
                    }
                    items.shrink_to_fit();
                    Tree::List(items)
                }
                Header::Map(length) => {
                    let mut entries = Vec::new();
                    while self.has_more(length, entries.len()) {
                        let (Header::Bytes(length) | Header::Text(length)) = self.header()? else {
                            return Err(Error::Cbor);
                        };
                        let name = String::from_utf8_lossy(&self.string(length)?).into_owned();
                        entries.push((name, self.item(depth + 1)?));
                    }
                    Tree::map(entries)
                }
                Header::Simple(_) | Header::Break => return Err(Error::Cbor),
            });
        }
    }
}
