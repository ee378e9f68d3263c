//! The crate through its public interface.

mod chains;
mod openssl;
