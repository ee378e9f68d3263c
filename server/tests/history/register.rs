//! One key as a client sees it: a register that holds a number or nothing.
//!
//! Every write writes a number of its own, so an answer that shows a number also shows which write it saw.

/// A written value, unique within a history.
pub(crate) type Value = u64;

/// A client's operation on a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Op {
    /// Read it.
    Get,
    /// Write it, whatever it holds.
    Put(Value),
    /// Write it if it holds `expected`.
    Swap {
        /// The expected value; `None` if the key must not exist.
        expected: Option<Value>,
        /// The value to write.
        new: Value,
    },
    /// Remove it.
    Delete,
}

/// The response to an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// The register's value before a get, a put or a delete.
    Before(Option<Value>),
    /// A put succeeded; the client did not request the previous value.
    Done,
    /// A swap found what it expected.
    Swapped,
    /// A swap found this instead.
    Refused(Option<Value>),
}

impl Op {
    /// The register's value after this operation. Responses are not checked here.
    pub(crate) fn apply(self, state: Option<Value>) -> Option<Value> {
        match self {
            Op::Get => state,
            Op::Put(value) => Some(value),
            Op::Swap { expected, new } if expected == state => Some(new),
            Op::Swap { .. } => state,
            Op::Delete => None,
        }
    }

    /// Whether a register that holds `state` would answer so.
    pub(crate) fn could_answer(self, state: Option<Value>, answer: Answer) -> bool {
        match (self, answer) {
            (Op::Get | Op::Put(_) | Op::Delete, Answer::Before(seen)) => seen == state,
            (Op::Put(_), Answer::Done) => true,
            (Op::Swap { expected, .. }, Answer::Swapped) => expected == state,
            (Op::Swap { expected, .. }, Answer::Refused(seen)) => expected != state && seen == state,
            _ => false,
        }
    }

    /// The number that it writes, if it writes one.
    pub(crate) fn writes(self) -> Option<Value> {
        match self {
            Op::Put(value) | Op::Swap { new: value, .. } => Some(value),
            Op::Get | Op::Delete => None,
        }
    }
}
