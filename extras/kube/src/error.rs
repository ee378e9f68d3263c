//! The crate's error type.

/// Why a value that looks like a Kubernetes object cannot be decoded. Displayed as a sentence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Invalid protobuf.
    #[error("This value begins like a Kubernetes object, but its protobuf is truncated or malformed.")]
    Protobuf,
    /// Invalid CBOR.
    #[error("This value begins like a Kubernetes object, but its CBOR is truncated or malformed.")]
    Cbor,
    /// Beyond the limits of depth or memory.
    #[error("This value is nested too deeply, or has too many fields, to be decoded.")]
    TooComplex,
}
