#![doc = include_str!("../README.md")]

pub mod duration;
#[doc(hidden)]
pub mod hint;
pub mod number;
pub mod os;
#[doc(hidden)]
pub mod password;
pub mod quote;
pub mod url;
#[doc(hidden)]
pub mod utf8;
#[doc(hidden)]
pub mod version;
