//! The crate through its public interface.

mod chains;
mod credentials;
mod openssl;
mod self_signed;
