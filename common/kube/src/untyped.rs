//! Protobuf fields without a schema. They are named by number, and their types are guessed.

use crate::{
    Error,
    tree::{Budget, Tree},
    wire::{Entry, Fields, Wire},
    yaml::is_printable,
};

/// The value of a field, or a list if it occurs more than once.
pub(crate) fn field(occurrences: &[Entry<'_>], depth: usize, budget: &mut Budget) -> Result<Tree, Error> {
    if let [(_, only)] = occurrences {
        return value(*only, depth, budget);
    }
    let items = occurrences.iter().map(|(_, wire)| value(*wire, depth + 1, budget));
    items.collect::<Result<_, _>>().map(Tree::List)
}

fn value(wire: Wire<'_>, depth: usize, budget: &mut Budget) -> Result<Tree, Error> {
    budget.charge(depth)?;
    let bytes = match wire {
        Wire::Varint(number) => return Ok(Tree::number(number.cast_signed())),
        Wire::Fixed(number) => return Ok(Tree::number(number)),
        Wire::Bytes(bytes) => bytes,
    };
    let is_text = str::from_utf8(bytes).is_ok_and(is_printable);
    // A line feed is also the tag of a first field that holds a string.
    let fields = if is_text && !bytes.starts_with(b"\n") { None } else { Fields::parse(bytes).ok() };
    let Some(fields) = fields else {
        return Ok(if is_text { Tree::text(bytes) } else { Tree::base64(bytes) });
    };
    let entries =
        fields.groups().map(|(number, all)| Ok((number.to_string(), field(all, depth + 1, budget)?)));
    entries.collect::<Result<_, _>>().map(Tree::map)
}
