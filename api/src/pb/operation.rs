//! Transaction operations, which may contain nested transactions.
//!
//! The generated decoder recurses for each nested message and fails at a depth of 100, but etcd accepts
//! deeper transactions and writes them to the shared log. So these two messages are implemented by hand, and
//! decode nested transactions iteratively, up to [`limits::TXN_LEVELS`].

use crate::{
    etcdserverpb::{
        DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse, RangeRequest, RangeResponse,
        TxnRequest, TxnResponse,
    },
    limits,
};
use bytes::{Buf, BufMut, Bytes};
use prost::{
    DecodeError, Message, Name, Oneof,
    encoding::{DecodeContext, WireType, decode_key},
};

/// Tag of the transaction in both kinds of operations.
const TXN: u32 = 4;

/// An operation of a transaction.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RequestOp {
    /// The operation.
    pub request: Option<request_op::Request>,
}

/// Kinds of operations.
#[allow(missing_docs)] // The names are those of etcd's API.
pub mod request_op {
    use super::*;

    #[derive(Clone, PartialEq, Oneof)]
    pub enum Request {
        #[prost(message, tag = "1")]
        RequestRange(RangeRequest),
        #[prost(message, tag = "2")]
        RequestPut(PutRequest),
        #[prost(message, tag = "3")]
        RequestDeleteRange(DeleteRangeRequest),
        #[prost(message, tag = "4")]
        RequestTxn(TxnRequest),
    }
}

/// The response to an operation of a transaction.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ResponseOp {
    /// The response.
    pub response: Option<response_op::Response>,
}

/// Kinds of responses.
#[allow(missing_docs)] // The names are those of etcd's API.
pub mod response_op {
    use super::*;

    #[derive(Clone, PartialEq, Oneof)]
    pub enum Response {
        #[prost(message, tag = "1")]
        ResponseRange(RangeResponse),
        #[prost(message, tag = "2")]
        ResponsePut(PutResponse),
        #[prost(message, tag = "3")]
        ResponseDeleteRange(DeleteRangeResponse),
        #[prost(message, tag = "4")]
        ResponseTxn(TxnResponse),
    }
}

/// A transaction request or response.
trait Txn: Message + Default {
    type Operation: Operation<Txn = Self>;

    /// The list of operations with field number `tag`, if it is one.
    fn operations(&mut self, tag: u32) -> Option<&mut Vec<Self::Operation>>;
}

/// An operation's request or response.
trait Operation: Default {
    type Txn: Txn<Operation = Self>;

    /// Wraps a nested transaction.
    fn of(txn: Self::Txn) -> Self;

    /// Takes the transaction out, if it is one.
    fn take_txn(&mut self) -> Option<Self::Txn>;

    /// Merges any field other than the nested transaction.
    fn merge_simple(
        &mut self,
        tag: u32,
        wire: WireType,
        buf: &mut impl Buf,
        ctx: DecodeContext,
    ) -> Result<(), DecodeError>;
}

impl Txn for TxnRequest {
    type Operation = RequestOp;

    fn operations(&mut self, tag: u32) -> Option<&mut Vec<RequestOp>> {
        match tag {
            2 => Some(&mut self.success),
            3 => Some(&mut self.failure),
            _ => None,
        }
    }
}

impl Txn for TxnResponse {
    type Operation = ResponseOp;

    fn operations(&mut self, tag: u32) -> Option<&mut Vec<ResponseOp>> {
        (tag == 3).then_some(&mut self.responses)
    }
}

/// Implements `Message` for `RequestOp` and `ResponseOp`.
macro_rules! operation {
    ($operation:ident, $field:ident: $union:path, $txn:ident, $variant:path) => {
        impl Operation for $operation {
            type Txn = $txn;

            fn of(txn: $txn) -> Self {
                $operation { $field: Some($variant(txn)) }
            }

            fn take_txn(&mut self) -> Option<$txn> {
                match self.$field.take() {
                    Some($variant(txn)) => Some(txn),
                    _ => None,
                }
            }

            fn merge_simple(
                &mut self,
                tag: u32,
                wire: WireType,
                buf: &mut impl Buf,
                ctx: DecodeContext,
            ) -> Result<(), DecodeError> {
                match tag {
                    1..TXN => <$union>::merge(&mut self.$field, tag, wire, buf, ctx),
                    _ => prost::encoding::skip_field(wire, tag, buf, ctx),
                }
            }
        }

        impl Message for $operation {
            fn encode_raw(&self, buf: &mut impl BufMut) {
                if let Some(operation) = &self.$field {
                    operation.encode(buf);
                }
            }

            fn merge_field(
                &mut self,
                tag: u32,
                wire: WireType,
                buf: &mut impl Buf,
                ctx: DecodeContext,
            ) -> Result<(), DecodeError> {
                if tag != TXN {
                    return self.merge_simple(tag, wire, buf, ctx);
                }
                let mut encoded = Bytes::new();
                prost::encoding::bytes::merge(wire, &mut encoded, buf, ctx)?;
                let begun = self.take_txn().unwrap_or_default();
                *self = $operation::of(decode(begun, encoded)?);
                Ok(())
            }

            fn encoded_len(&self) -> usize {
                self.$field.as_ref().map_or(0, <$union>::encoded_len)
            }

            fn clear(&mut self) {
                self.$field = None;
            }
        }

        impl Name for $operation {
            const NAME: &'static str = stringify!($operation);
            const PACKAGE: &'static str = "etcdserverpb";
        }
    };
}

operation!(RequestOp, request: request_op::Request, TxnRequest, request_op::Request::RequestTxn);
operation!(ResponseOp, response: response_op::Response, TxnResponse, response_op::Response::ResponseTxn);

/// A partly decoded transaction.
struct Level<T: Txn> {
    txn: T,
    rest: Bytes,
    /// The operation being decoded: its field number, its partial value, and its remaining bytes.
    open: Option<(u32, T::Operation, Bytes)>,
}

/// Merges an encoded transaction and all nested ones into `txn`, which is itself nested.
fn decode<T: Txn>(txn: T, encoded: Bytes) -> Result<T, DecodeError> {
    let mut outer: Vec<Level<T>> = Vec::new();
    let mut level = Level { txn, rest: encoded, open: None };
    loop {
        if let Some((tag, mut operation, mut rest)) = level.open.take() {
            if rest.is_empty() {
                if let Some(list) = level.txn.operations(tag) {
                    list.push(std::mem::take(&mut operation));
                }
                continue;
            }
            let (field, wire) = decode_key(&mut rest)?;
            if field != TXN {
                operation.merge_simple(field, wire, &mut rest, DecodeContext::default())?;
                level.open = Some((tag, operation, rest));
                continue;
            }
            // `outer` lacks three levels: the outermost transaction, the current one, and the one about to be
            // decoded.
            if outer.len() + 3 > limits::TXN_LEVELS {
                return Err(error("transactions are nested too deeply"));
            }
            let nested = bytes(wire, &mut rest)?;
            let txn = operation.take_txn().unwrap_or_default();
            level.open = Some((tag, operation, rest));
            outer.push(std::mem::replace(&mut level, Level { txn, rest: nested, open: None }));
        } else if level.rest.is_empty() {
            let Some(above) = outer.pop() else { return Ok(level.txn) };
            let done = std::mem::replace(&mut level, above).txn;
            level.open = level.open.take().map(|(tag, _, rest)| (tag, Operation::of(done), rest));
        } else {
            let (tag, wire) = decode_key(&mut level.rest)?;
            if level.txn.operations(tag).is_some() {
                let operation = bytes(wire, &mut level.rest)?;
                level.open = Some((tag, T::Operation::default(), operation));
            } else {
                level.txn.merge_field(tag, wire, &mut level.rest, DecodeContext::default())?;
            }
        }
    }
}

fn bytes(wire: WireType, rest: &mut Bytes) -> Result<Bytes, DecodeError> {
    let mut inner = Bytes::new();
    prost::encoding::bytes::merge(wire, &mut inner, rest, DecodeContext::default())?;
    Ok(inner)
}

#[expect(deprecated, reason = "prost offers hand-written messages no other way to make a DecodeError")]
fn error(message: &'static str) -> DecodeError {
    DecodeError::new(message)
}
