//! The crate through its public interface.

mod chains;
mod ciphers;
mod credentials;
mod openssl;
mod self_signed;
