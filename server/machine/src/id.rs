//! The ids of members and clusters.
//!
//! Both are 64-bit numbers in JSON, on the wire and on disk. `Display` and `LowerHex` print them in hex, as
//! etcd does. `Debug` prints the plain number.

use serde::{Deserialize, Serialize};
use std::fmt;

macro_rules! id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(u64);

        impl $name {
            /// The id with this number.
            pub const fn new(number: u64) -> Self {
                $name(number)
            }

            /// The number of this id.
            pub const fn get(self) -> u64 {
                self.0
            }

            /// Parses the hex form that etcd uses in keys, paths and headers.
            pub fn from_hex(text: &str) -> Option<Self> {
                u64::from_str_radix(text, 16).ok().map($name)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&self.0, f)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::LowerHex::fmt(self, f)
            }
        }

        impl fmt::LowerHex for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::LowerHex::fmt(&self.0, f)
            }
        }
    };
}

id! {
    /// The id of a member.
    MemberId
}

id! {
    /// The id of a cluster.
    ClusterId
}

impl MemberId {
    /// Reads a number from raft or the wire, where 0 means "no member".
    pub const fn unless_zero(number: u64) -> Option<Self> {
        if number == 0 { None } else { Some(MemberId(number)) }
    }

    /// The inverse of [`MemberId::unless_zero`].
    pub fn or_zero(id: Option<Self>) -> u64 {
        id.map_or(0, MemberId::get)
    }
}
