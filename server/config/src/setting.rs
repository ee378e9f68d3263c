//! Declares a flag once, as a constant whose type is that of its value.
//!
//! Code reads the value by that constant, so the compiler finds a misspelt name or a wrong type.

use crate::{flag::Flag, gates::FeatureGates, url::Url, value::Value};
use oxetcd_gotext::duration::GoDuration;
use std::marker::PhantomData;

/// Declares flags, and a list of them in the same order.
///
/// ```
/// oxetcd_config::flags! {
///     pub FLAGS:
///     /// WAL files to keep; 0 keeps all.
///     MAX_WALS: Uint = "max-wals", "5";
///     /// Private key of --cert-file.
///     KEY_FILE: Text = "key-file", "", at("client-transport-security.key-file");
/// }
/// assert_eq!(FLAGS[0].help, "WAL files to keep; 0 keeps all.");
/// ```
///
/// The comment is the flag's help text. It is followed by the constant, the [`Kind`](crate::Kind), the flag's
/// name, its default, and any calls of [`Flag`]'s modifiers.
#[macro_export]
macro_rules! flags {
    ($visibility:vis $list:ident: $(
        $(#[doc = $help:literal])+
        $constant:ident: $kind:ident $(($choices:expr))? = $name:literal, $default:literal
        $(, $modifier:ident($($argument:expr)?))*;
    )+) => {
        $(
            #[doc = concat!("`--", $name, "`.")]
            $visibility const $constant: $crate::Setting<$crate::value_of::$kind> = $crate::Setting::new(
                $crate::flag($name, $crate::Kind::$kind $(($choices))?, $default, concat!($($help),+).trim_ascii())
                    $(.$modifier($($argument)?))*,
            );
        )+
        /// The flags of one group, in the order of `--help`.
        $visibility const $list: &[$crate::Flag] = &[$($constant.flag),+];
    };
}

/// A flag whose value is a `T`. [`flags!`] declares these.
#[derive(Debug)]
pub struct Setting<T> {
    /// The flag.
    pub flag: Flag,
    value: PhantomData<fn() -> T>,
}

impl<T> Setting<T> {
    /// For [`flags!`], which chooses `T` by the flag's kind.
    #[doc(hidden)]
    pub const fn new(flag: Flag) -> Self {
        Setting { flag, value: PhantomData }
    }
}

/// The type of the value of each [`Kind`](crate::Kind) of flag.
#[allow(missing_docs, reason = "each is named after its kind")]
pub mod value_of {
    pub type Bool = bool;
    pub type Int = i64;
    pub type Uint = u64;
    pub type Uint32 = u64;
    pub type Duration = super::GoDuration;
    pub type Text = String;
    pub type Choice = String;
    pub type Choices = String;
    pub type List = Vec<String>;
    pub type Set = Vec<String>;
    pub type Origins = Vec<String>;
    pub type Urls = Vec<super::Url>;
    pub type Gates = Box<super::FeatureGates>;
}

/// A type of [`value_of`].
pub trait FromValue: Sized {
    /// `None` for a value of another type.
    fn from_value(value: Value) -> Option<Self>;
}

macro_rules! from_value {
    ($($variant:ident($type:ty)),+) => {$(
        impl FromValue for $type {
            fn from_value(value: Value) -> Option<Self> {
                if let Value::$variant(value) = value { Some(value) } else { None }
            }
        }
    )+};
}

from_value!(
    Bool(bool),
    Int(i64),
    Uint(u64),
    Duration(GoDuration),
    Text(String),
    List(Vec<String>),
    Urls(Vec<Url>),
    Gates(Box<FeatureGates>)
);
