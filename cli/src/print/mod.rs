//! Printing of every kind of response, in every output format.
//!
//! Each response implements [`Answer`] in the file of its API; an unsupported format fails with etcd's
//! message. This module has what they share: the formats and the [`Page`] that they write to.

mod alarm;
mod auth;
#[cfg_attr(not(feature = "kube"), path = "no_decoder.rs")]
mod decoded;
mod endpoint;
mod json;
mod kv;
mod lease;
mod member;
mod messages;
mod output;
mod table;
#[cfg(test)]
mod tests;

pub use auth::{PasswordChanged, RoleNamed, RoleRevoked, RoleShown, UserNamed, UserRole, UserShown};
pub(crate) use decoded::{Decoder, as_yaml};
pub use endpoint::{HashList, Health, HealthList, StatusList};
pub use json::{Json, ToJson};
pub use kv::WatchShown;
pub(crate) use kv::padded_hex;
pub use lease::{LeaseRevoked, TimeToLive};
pub use member::{DowngradeDone, LeaderMoved, MemberAction, MemberChanged};
pub use output::{Output, Page};
pub(crate) use oxetcd_gotext::words::{counted, one_line};
pub use table::Table;

use crate::{exit, failure::Failure};

/// An output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Human-readable, with raw keys and values.
    Simple,
    /// `"Name" : value` lines.
    Fields,
    /// One line of JSON.
    Json,
    /// The encoded protobuf message.
    Protobuf,
    /// A table with borders.
    Table,
}

impl Format {
    /// The format of this name.
    pub fn named(name: &str) -> Option<Self> {
        Some(match name {
            "simple" => Format::Simple,
            "fields" => Format::Fields,
            "json" => Format::Json,
            "protobuf" => Format::Protobuf,
            "table" => Format::Table,
            _ => return None,
        })
    }

    /// Its name.
    pub fn name(self) -> &'static str {
        match self {
            Format::Simple => "simple",
            Format::Fields => "fields",
            Format::Json => "json",
            Format::Protobuf => "protobuf",
            Format::Table => "table",
        }
    }
}

/// Output settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Style {
    /// The format.
    pub format: Format,
    /// Bytes and ids in hexadecimal.
    pub hex: bool,
    /// Values without their keys, in the simple format.
    pub value_only: bool,
}

/// The response does not support the requested format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unsupported;

/// A printable response.
pub trait Answer {
    /// Writes the human-readable format.
    fn simple(&self, page: &mut Page<'_>);

    /// As `"Name" : value` lines.
    ///
    /// # Errors
    /// If the response does not support this format.
    fn fields(&self, _page: &mut Page<'_>) -> Result<(), Unsupported> {
        Err(Unsupported)
    }

    /// As JSON, without the line end.
    ///
    /// # Errors
    /// If the response does not support this format.
    fn json(&self, _json: &mut Json<'_, '_>) -> Result<(), Unsupported> {
        Err(Unsupported)
    }

    /// As an encoded message.
    ///
    /// # Errors
    /// If the response does not support this format.
    fn protobuf(&self) -> Result<Vec<u8>, Unsupported> {
        Err(Unsupported)
    }

    /// As a table.
    ///
    /// # Errors
    /// If the response does not support this format.
    fn table(&self) -> Result<Table, Unsupported> {
        Err(Unsupported)
    }
}

/// Prints a response.
///
/// # Errors
/// If the response does not support the format.
pub fn show(out: &Output, style: Style, answer: &impl Answer) -> Result<(), Failure> {
    let mut page = out.page(style);
    let shown = match style.format {
        Format::Simple => {
            answer.simple(&mut page);
            Ok(())
        }
        Format::Fields => answer.fields(&mut page),
        Format::Json => answer.json(&mut Json::new(&mut page)).map(|()| page.bytes(b"\n")),
        Format::Protobuf => answer.protobuf().map(|bytes| page.bytes(&bytes)),
        Format::Table => answer.table().map(|table| table.draw(&mut page)),
    };
    shown.map_err(|Unsupported| {
        Failure::new(exit::BAD_FEATURE, format!("{} not supported as output format", style.format.name()))
            .with_hint("try --write-out=json")
    })
}

/// Writes a line on a page.
macro_rules! line {
    ($page:expr, $($arg:tt)*) => {{
        $page.print(format_args!($($arg)*));
        $page.bytes(b"\n");
    }};
}
pub(crate) use line;

/// Defines [`Answer::json`] and [`Answer::protobuf`] for a response that these formats show as the server
/// sent it. The response is `self`, or the field of `self` that is given.
macro_rules! json_and_protobuf {
    ($($field:ident)?) => {
        fn json(&self, json: &mut Json<'_, '_>) -> Result<(), Unsupported> {
            self$(.$field)?.object(json);
            Ok(())
        }

        fn protobuf(&self) -> Result<Vec<u8>, Unsupported> {
            Ok(self$(.$field)?.encode_to_vec())
        }
    };
}
use json_and_protobuf;
