//! JSON to a tree, within the budget. Numbers keep their digits.

use crate::tree::{Budget, Tree};
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use std::fmt;

/// `None` if the input is not JSON, or exceeds the budget.
pub(crate) fn parse(input: &[u8], depth: usize, budget: &mut Budget) -> Option<Tree> {
    let mut parser = serde_json::Deserializer::from_slice(input);
    let tree = ValueSeed { depth, budget, numbers: &mut Numbers(input) }.deserialize(&mut parser).ok()?;
    parser.end().ok().map(|()| tree)
}

/// The numbers of a document as they are written, in step with the parser, which passes on only rounded
/// values.
struct Numbers<'de>(&'de [u8]);

impl Numbers<'_> {
    /// The next number. The parser has found the input valid up to its end.
    fn next(&mut self) -> Tree {
        let mut is_in_string = false;
        while let [byte, rest @ ..] = self.0 {
            self.0 = match byte {
                b'-' | b'0'..=b'9' if !is_in_string => break,
                b'\\' => rest.get(1..).unwrap_or_default(),
                _ => rest,
            };
            is_in_string ^= *byte == b'"';
        }
        let length = self.0.iter().take_while(|byte| b"0123456789+-.eE".contains(byte)).count();
        Tree::decimal(&String::from_utf8_lossy(self.0.split_off(..length).unwrap_or_default()))
    }
}

struct ValueSeed<'a, 'de> {
    depth: usize,
    budget: &'a mut Budget,
    numbers: &'a mut Numbers<'de>,
}

impl<'de> ValueSeed<'_, 'de> {
    fn child(&mut self) -> ValueSeed<'_, 'de> {
        ValueSeed { depth: self.depth + 1, budget: self.budget, numbers: self.numbers }
    }
}

impl<'de> DeserializeSeed<'de> for ValueSeed<'_, 'de> {
    type Value = Tree;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Tree, D::Error> {
        self.budget.charge(self.depth).map_err(D::Error::custom)?;
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for ValueSeed<'_, 'de> {
    type Value = Tree;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Tree, E> {
        Ok(Tree::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Tree, E> {
        Ok(Tree::Bool(value))
    }

    fn visit_i64<E>(self, _: i64) -> Result<Tree, E> {
        Ok(self.numbers.next())
    }

    fn visit_u64<E>(self, _: u64) -> Result<Tree, E> {
        Ok(self.numbers.next())
    }

    fn visit_f64<E>(self, _: f64) -> Result<Tree, E> {
        Ok(self.numbers.next())
    }

    fn visit_str<E>(self, value: &str) -> Result<Tree, E> {
        Ok(Tree::Text(value.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Tree, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = list.next_element_seed(self.child())? {
            items.push(item);
        }
        items.shrink_to_fit();
        Ok(Tree::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Tree, A::Error> {
        let mut entries = Vec::new();
        while let Some(name) = map.next_key()? {
            entries.push((name, map.next_value_seed(self.child())?));
        }
        Ok(Tree::map(entries))
    }
}
