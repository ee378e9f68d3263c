//! Translates a request from JSON to protobuf, by the rules of Go's protojson and with its error messages.
//!
//! Each object is walked with its descriptor, and its fields are encoded as they are met. No tree of values is
//! built, because that of a transaction with many operations takes 60 times the memory of its text.

use base64::{
    Engine as _, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use prost::encoding::{WireType, encode_key, encode_varint};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde::Deserialize as _;
use serde_json::value::RawValue;
use std::{borrow::Cow, collections::HashSet, fmt};

/// The deepest nesting of messages, of which a nested transaction takes two. It bounds the recursion.
const MAX_DEPTH: usize = 86;

const LENIENT: GeneralPurposeConfig = GeneralPurposeConfig::new()
    .with_decode_padding_mode(DecodePaddingMode::Indifferent)
    .with_decode_allow_trailing_bits(true);
const ALPHABETS: [GeneralPurpose; 2] =
    [GeneralPurpose::new(&alphabet::STANDARD, LENIENT), GeneralPurpose::new(&alphabet::URL_SAFE, LENIENT)];

/// Encodes the first JSON value of `text` as a message of this `kind`.
///
/// # Errors
/// When protojson would reject it.
pub(super) fn transcode(kind: &MessageDescriptor, text: &str) -> Result<Vec<u8>, JsonError> {
    let mut source = serde_json::Deserializer::from_str(text);
    let value = <&RawValue>::deserialize(&mut source).map_err(|error| JsonError::syntax(text, error))?.get();
    Transcoder { text: value, rest: value }.message(kind, 0)
}

/// Walks through JSON whose syntax is valid.
struct Transcoder<'a> {
    text: &'a str,
    rest: &'a str,
}

impl<'a> Transcoder<'a> {
    fn message(&mut self, kind: &MessageDescriptor, depth: usize) -> Result<Vec<u8>, JsonError> {
        if depth > MAX_DEPTH {
            return Err(JsonError::TooDeep);
        }
        self.open("{")?;
        let mut out = Vec::new();
        let mut seen = HashSet::new();
        let mut chosen = HashSet::new();
        while self.has_next("}") {
            let key = self.value()?;
            self.skip(":");
            let name = string(key).ok_or_else(|| self.unexpected(key))?;
            let by_name = || kind.get_field_by_name(&name);
            let Some(field) = kind.get_field_by_json_name(&name).or_else(by_name) else {
                self.value()?;
                continue;
            };
            if !seen.insert(field.number()) {
                return Err(JsonError::DuplicateField { position: self.position(key), name: name.into() });
            }
            if self.skip("null") {
                continue;
            }
            if let Some(oneof) = field.containing_oneof().filter(|oneof| !oneof.is_synthetic())
                && !chosen.insert(oneof.full_name().to_owned())
            {
                let oneof = oneof.full_name().to_owned();
                return Err(JsonError::OneofAlreadySet {
                    position: self.position(key),
                    name: name.into(),
                    oneof,
                });
            }
            if !field.is_list() {
                self.field(&field, depth, &mut out)?;
                continue;
            }
            self.open("[")?;
            while self.has_next("]") {
                self.field(&field, depth, &mut out)?;
            }
        }
        Ok(out)
    }

    /// Appends one value of `field` to `out`.
    fn field(&mut self, field: &FieldDescriptor, depth: usize, out: &mut Vec<u8>) -> Result<(), JsonError> {
        if let Kind::Message(kind) = field.kind() {
            prost::encoding::bytes::encode(field.number(), &self.message(&kind, depth + 1)?, out);
            return Ok(());
        }
        let value = self.value()?;
        let encoded = match field.kind() {
            Kind::String => string(value).map(|text| Encoded::Bytes(text.into_owned().into())),
            Kind::Bytes => string(value).and_then(|text| base64(&text)).map(Encoded::Bytes),
            Kind::Bool => value.parse::<bool>().ok().map(|value| Encoded::Varint(value.into())),
            Kind::Enum(kind) => match string(value).map(|name| kind.get_value_by_name(&name)) {
                Some(Some(known)) => Some(Encoded::Varint(known.number().into())),
                // An unknown name is ignored, as an unknown field is.
                Some(None) => return Ok(()),
                None => integer::<i32>(value),
            },
            Kind::Int32 => integer::<i32>(value),
            Kind::Uint32 => integer::<u32>(value),
            Kind::Int64 => integer::<i64>(value),
            Kind::Uint64 => integer::<u64>(value),
            // etcd's requests have no other types.
            _ => None,
        };
        match encoded {
            Some(Encoded::Varint(number)) => {
                encode_key(field.number(), WireType::Varint, out);
                // A negative number is encoded as its two's complement.
                encode_varint(number as u64, out);
            }
            Some(Encoded::Bytes(bytes)) => prost::encoding::bytes::encode(field.number(), &bytes, out),
            None => {
                let name = field.json_name().to_owned();
                let position = self.position(value);
                return Err(JsonError::InvalidValue {
                    position,
                    kind: field.kind(),
                    name,
                    value: token(value),
                });
            }
        }
        Ok(())
    }

    /// Consumes `token` if it comes next.
    fn skip(&mut self, token: &str) -> bool {
        self.rest = self.rest.trim_ascii_start();
        self.rest.strip_prefix(token).map(|rest| self.rest = rest).is_some()
    }

    /// Enters an object or a list.
    fn open(&mut self, bracket: &str) -> Result<(), JsonError> {
        if self.skip(bracket) { Ok(()) } else { self.value().and_then(|value| Err(self.unexpected(value))) }
    }

    /// Whether the object or list goes on. If not, its closing `bracket` is consumed.
    fn has_next(&mut self, bracket: &str) -> bool {
        self.skip(",") || !self.skip(bracket)
    }

    /// Consumes the next value, and returns its text.
    fn value(&mut self) -> Result<&'a str, JsonError> {
        let rest = self.rest.trim_ascii_start();
        let value = <&RawValue>::deserialize(&mut serde_json::Deserializer::from_str(rest));
        let value = value.map_err(JsonError::Syntax)?.get();
        self.rest = &rest[value.len()..];
        Ok(value)
    }

    fn position(&self, part: &str) -> Position {
        Position::of(self.text, part.as_ptr().addr() - self.text.as_ptr().addr())
    }

    fn unexpected(&self, value: &str) -> JsonError {
        JsonError::UnexpectedToken { position: self.position(value), token: token(value) }
    }
}

/// How an error shows a value: a list or an object by its opening bracket.
fn token(value: &str) -> String {
    if value.starts_with(['[', '{']) { &value[..1] } else { value }.to_owned()
}

/// A value as protobuf has it.
enum Encoded {
    Varint(i128),
    Bytes(Vec<u8>),
}

/// The content of a valid JSON value, if that is a string.
fn string(value: &str) -> Option<Cow<'_, str>> {
    let content = value.strip_prefix('"')?.strip_suffix('"')?;
    if content.contains('\\') {
        serde_json::from_str(value).ok().map(Cow::Owned)
    } else {
        Some(content.into())
    }
}

/// Decodes either alphabet. Like Go, it skips the line breaks that tools such as `base64` insert.
fn base64(text: &str) -> Option<Vec<u8>> {
    let decode = |text: &str| ALPHABETS.iter().find_map(|alphabet| alphabet.decode(text).ok());
    decode(text).or_else(|| decode(&text.replace(['\r', '\n'], "")))
}

/// A value, quoted or not, that is an integer within the bounds of `T`.
fn integer<T: TryFrom<i128>>(value: &str) -> Option<Encoded> {
    let number = parse_integer(&string(value).unwrap_or(value.into()))?;
    T::try_from(number).ok().map(|_| Encoded::Varint(number))
}

/// Parses a JSON number whose value is an integer, even if it has a fraction or an exponent.
fn parse_integer(text: &str) -> Option<i128> {
    let (negative, digits) = text.strip_prefix('-').map_or((false, text), |digits| (true, digits));
    let (mantissa, exponent) = digits.split_once(['e', 'E']).unwrap_or((digits, "0"));
    let (integer, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if !is_digits(integer) || !is_digits(fraction) || (integer.len() > 1 && integer.starts_with('0')) {
        return None;
    }
    let exponent_digits = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
    let exponent: i32 = exponent.parse().ok().filter(|_| is_digits(exponent_digits))?;
    let fraction = fraction.trim_end_matches('0');
    let digits = format!("{integer}{fraction}");
    let digits = digits.trim_start_matches('0');
    if digits.is_empty() {
        return Some(0);
    }
    // Applies the exponent. A negative shift may drop only zeros.
    let shift = exponent.checked_sub(i32::try_from(fraction.len()).ok()?)?;
    let digits = match usize::try_from(shift) {
        Ok(zeros @ 0..20) => format!("{digits}{}", "0".repeat(zeros)),
        Ok(_) => return None,
        Err(_) => {
            let cut = digits.len().checked_sub(shift.unsigned_abs() as usize)?;
            let (kept, lost) = digits.split_at(cut);
            if lost.bytes().any(|byte| byte != b'0') || kept.is_empty() {
                return None;
            }
            kept.to_owned()
        }
    };
    // More than 20 digits overflow every integer type.
    let number: i128 = digits.parse().ok().filter(|_| digits.len() <= 20)?;
    Some(if negative { -number } else { number })
}

/// A request body is not valid JSON for its message type.
#[derive(Debug, thiserror::Error)]
pub(crate) enum JsonError {
    #[error("unexpected EOF")]
    UnexpectedEof,
    #[error("invalid character '{}{character}' {context}", if *character == '\'' { "\\" } else { "" })]
    InvalidCharacter { character: char, context: &'static str },
    #[error("proto: exceeded max recursion depth")]
    TooDeep,
    /// A syntax error for which Go has no equivalent message.
    #[error("proto: {0}")]
    Syntax(#[source] serde_json::Error),
    #[error("proto: syntax error ({position}): unexpected token {token}")]
    UnexpectedToken { position: Position, token: String },
    #[error("proto: ({position}): duplicate field \"{name}\"")]
    DuplicateField { position: Position, name: String },
    #[error("proto: ({position}): error parsing \"{name}\", oneof {oneof} is already set")]
    OneofAlreadySet { position: Position, name: String, oneof: String },
    #[error("proto: ({position}): invalid value for {kind:?} field {name}: {value}")]
    InvalidValue { position: Position, kind: Kind, name: String, value: String },
}

impl JsonError {
    /// Translates serde's error about `text` to Go's, where there is an equivalent.
    pub(crate) fn syntax(text: &str, error: serde_json::Error) -> Self {
        if error.is_eof() {
            return JsonError::UnexpectedEof;
        }
        let line = text.split('\n').nth(error.line().saturating_sub(1)).unwrap_or_default();
        let character = line.get(error.column().saturating_sub(1)..).and_then(|rest| rest.chars().next());
        // serde_json exposes the kind of a syntax error only in its message.
        let context = match error.to_string().split(" at line ").next().unwrap_or_default() {
            "expected value" => "looking for beginning of value",
            "key must be a string" | "trailing comma" => "looking for beginning of object key string",
            "expected `:`" => "after object key",
            "expected `,` or `}`" => "after object key:value pair",
            "expected `,` or `]`" => "after array element",
            _ => return JsonError::Syntax(error),
        };
        character
            .map_or(JsonError::Syntax(error), |character| JsonError::InvalidCharacter { character, context })
    }
}

/// A line and a column in characters, both counted from 1.
#[derive(Debug)]
pub(crate) struct Position {
    line: usize,
    column: usize,
}

impl Position {
    /// The position of the byte at `offset`.
    pub(crate) fn of(text: &str, offset: usize) -> Self {
        let before = &text[..offset];
        let line = before.rsplit('\n').next().unwrap_or(before);
        Position { line: before.matches('\n').count() + 1, column: line.chars().count() + 1 }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}:{}", self.line, self.column)
    }
}

#[cfg(test)]
mod tests {
    use super::{parse_integer, transcode};
    use crate::routes;
    use prost_reflect::DynamicMessage;

    /// The request as a protobuf library reads and prints it.
    fn of(path: &str, text: &str) -> Result<String, String> {
        let kind = routes::strip_version(path).and_then(routes::find).expect("a route").method.input();
        let encoded = transcode(&kind, text).map_err(|error| error.to_string())?;
        let message = DynamicMessage::decode(kind, &encoded[..]).expect("a valid message");
        Ok(serde_json::to_string(&message).expect("printable"))
    }

    fn range(text: &str) -> Result<String, String> {
        of("/v3/kv/range", text)
    }

    #[test]
    fn only_base64_loses_its_line_breaks() {
        let wrapped =
            r#"{"success":[{"request_put":{"key":"YW\r\nJj\n","lease":1e1,"value":"YQ\u000a=="}}]}"#;
        let joined = r#"{"success":[{"requestPut":{"key":"YWJj","value":"YQ==","lease":"10"}}]}"#;
        assert_eq!(of("/v3/kv/txn", wrapped).as_deref(), Ok(joined));
        assert_eq!(of("/v3/auth/user/get", r#"{"name":"a\nb"}"#).as_deref(), Ok(r#"{"name":"a\nb"}"#));
    }

    #[test]
    fn integers_are_normalized() {
        let cases = [
            ("0", Some(0)),
            ("-0", Some(0)),
            ("1e1", Some(10)),
            ("1.0", Some(1)),
            ("1.50e1", Some(15)),
            ("120e-1", Some(12)),
            ("0e99999", Some(0)),
            ("9223372036854775807", Some(i64::MAX.into())),
            ("-9.223372036854775808E+18", Some(i64::MIN.into())),
            ("1e400", None),
            ("1e-1", None),
            ("1.5", None),
            ("+1", None),
            ("01", None),
            ("1e", None),
            ("1e+", None),
            (".5", None),
            ("5.", None),
            ("", None),
            ("0x1", None),
            (" 1", None),
            ("1e2147483648", None),
            ("1e-2147483648", None),
        ];
        for (text, number) in cases {
            assert_eq!(parse_integer(text), number, "{text}");
        }
        assert_eq!(range(r#"{"limit":"1e1"}"#).as_deref(), Ok(r#"{"limit":"10"}"#));
        assert_eq!(
            range(r#" {"limit": 1.0 ,"revision":"2", "sort_order":1e0} x"#).as_deref(),
            Ok(r#"{"limit":"1","revision":"2","sortOrder":"ASCEND"}"#)
        );
    }

    /// The expected messages are those of etcd 3.7.1.
    #[test]
    fn errors_match_those_of_etcd() {
        let cases = [
            (r#"{"key":"YQ==","key":"Yg=="}"#, r#"proto: (line 1:15): duplicate field "key""#),
            (
                r#"{"key":"YQ==","range_end":"Yg==","rangeEnd":"Yw=="}"#,
                r#"proto: (line 1:34): duplicate field "rangeEnd""#,
            ),
            (r#"{"key":null,"key":null}"#, r#"proto: (line 1:13): duplicate field "key""#),
            (
                r#"{"key":"YQ==","limit":"1.5"}"#,
                r#"proto: (line 1:23): invalid value for int64 field limit: "1.5""#,
            ),
            (
                r#"{"key":"YQ==","limit":1e30}"#,
                "proto: (line 1:23): invalid value for int64 field limit: 1e30",
            ),
            (
                r#"{"key":"YQ==","limit":"+1"}"#,
                r#"proto: (line 1:23): invalid value for int64 field limit: "+1""#,
            ),
            (
                r#"{"key":"YQ==","limit":true}"#,
                "proto: (line 1:23): invalid value for int64 field limit: true",
            ),
            (r#"{"key":5}"#, "proto: (line 1:8): invalid value for bytes field key: 5"),
            (
                r#"{"key":"YQ==","serializable":1}"#,
                "proto: (line 1:30): invalid value for bool field serializable: 1",
            ),
            ("[1]", "proto: syntax error (line 1:1): unexpected token ["),
            ("null", "proto: syntax error (line 1:1): unexpected token null"),
            ("5", "proto: syntax error (line 1:1): unexpected token 5"),
            (r#""x""#, r#"proto: syntax error (line 1:1): unexpected token "x""#),
            (r#"{"key":"#, "unexpected EOF"),
            ("{", "unexpected EOF"),
            (r#"{"key":"YQ==",}"#, "invalid character '}' looking for beginning of object key string"),
            ("{'key':'YQ=='}", "invalid character '\\'' looking for beginning of object key string"),
        ];
        for (text, message) in cases {
            assert_eq!(range(text), Err(message.to_owned()), "{text}");
        }
        let cases = [
            (
                r#"{"success":[{"requestRange":{"key":"YQ=="},"requestPut":{"key":"YQ=="}}]}"#,
                r#"proto: (line 1:44): error parsing "requestPut", oneof etcdserverpb.RequestOp.request is already set"#,
            ),
            (r#"{"success":[null]}"#, "proto: syntax error (line 1:13): unexpected token null"),
            (r#"{"success":{}}"#, "proto: syntax error (line 1:12): unexpected token {"),
        ];
        for (text, message) in cases {
            assert_eq!(of("/v3/kv/txn", text), Err(message.to_owned()), "{text}");
        }
    }

    #[test]
    fn positions_count_lines_and_characters() {
        let text = "{\n  \"nope\": \"\u{e4}\", \"limit\": x5}";
        assert_eq!(range(text), Err("invalid character 'x' looking for beginning of value".to_owned()));
        let text = "{\n  \"nope\": \"\u{e4}\", \"limit\": true}";
        assert_eq!(
            range(text),
            Err("proto: (line 2:25): invalid value for int64 field limit: true".to_owned())
        );
    }

    proptest::proptest! {
        /// No input panics, and accepted input becomes a valid message.
        #[test]
        fn no_input_panics(text in "[\\[\\]{}:,\" \n]{0,3}(\"(key|limit|\u{e4}|success|requestRange)\"?[:, ]{0,2}(-?[0-9.eE]{0,5}|null|\\{|\\[|\"YQ==\"|\\\\u00e4)[\\]},]{0,2}){0,4}") {
            for path in ["/v3/kv/range", "/v3/kv/txn"] {
                if let Ok(normalized) = of(path, &text) {
                    proptest::prop_assert!(serde_json::from_str::<serde_json::Value>(&normalized).is_ok());
                }
            }
        }
    }
}
