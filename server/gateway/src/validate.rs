//! Checks JSON before the library parses it, for input that Go's protojson (and so etcd) rejects or reads
//! differently.
//!
//! prost-reflect builds the message, but it accepts duplicate fields and the numbers `"+1"` and `"01"`, and
//! rejects `"1e1"`. So each object is first walked with its descriptor: errors get protojson's messages with
//! line and column, integers are normalized to plain digits, and base64 loses its line breaks. Other values
//! stay slices of the text and are not decoded.

use crate::json_error::{JsonError, Position};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, SeqAccess, Visitor},
};
use serde_json::value::RawValue;
use std::{borrow::Cow, collections::HashSet, fmt};

/// The deepest nesting that is validated. Each level is parsed once for every enclosing level, so it must be
/// bounded. Deeper messages are left to prost-reflect, which has its own limit.
const MAX_DEPTH: usize = 40;

/// Validates the first JSON value of `text`, and returns it with normalized integers and base64.
///
/// # Errors
/// When protojson would reject it.
pub(super) fn validate<'a>(kind: &MessageDescriptor, text: &'a str) -> Result<Cow<'a, str>, JsonError> {
    let mut source = serde_json::Deserializer::from_str(text);
    let value = <&RawValue>::deserialize(&mut source).map_err(|error| JsonError::syntax(text, error))?.get();
    let mut validator = Validator { text: value, depth: 0, replacements: Vec::new() };
    validator.message(kind, value)?;
    if validator.replacements.is_empty() {
        return Ok(Cow::Borrowed(value));
    }
    let mut normalized = String::with_capacity(value.len());
    let mut done = 0;
    for (start, end, replacement) in validator.replacements {
        normalized.push_str(&value[done..start]);
        normalized.push_str(&replacement);
        done = end;
    }
    normalized.push_str(&value[done..]);
    Ok(Cow::Owned(normalized))
}

struct Validator<'a> {
    text: &'a str,
    depth: usize,
    /// The start, end and new text of each value that needs normalizing, in text order.
    replacements: Vec<(usize, usize, String)>,
}

impl<'a> Validator<'a> {
    fn message(&mut self, kind: &MessageDescriptor, value: &'a str) -> Result<(), JsonError> {
        let Some(members) = members(value) else { return Err(self.unexpected(value)) };
        let mut seen = HashSet::new();
        let mut chosen = HashSet::new();
        let mut previous_end = self.offset(value) + 1;
        for (name, value) in members {
            let offset = previous_end + self.text[previous_end..].find('"').unwrap_or(0);
            previous_end = self.offset(value) + value.len();
            let by_name = || kind.get_field_by_name(&name);
            let Some(field) = kind.get_field_by_json_name(&name).or_else(by_name) else { continue };
            if !seen.insert(field.number()) {
                return Err(JsonError::DuplicateField { position: Position::of(self.text, offset), name });
            }
            if value == "null" {
                continue;
            }
            if let Some(oneof) = field.containing_oneof().filter(|oneof| !oneof.is_synthetic())
                && !chosen.insert(oneof.full_name().to_owned())
            {
                let position = Position::of(self.text, offset);
                let oneof = oneof.full_name().to_owned();
                return Err(JsonError::OneofAlreadySet { position, name, oneof });
            }
            self.field(&field, value)?;
        }
        Ok(())
    }

    fn field(&mut self, field: &FieldDescriptor, value: &'a str) -> Result<(), JsonError> {
        if field.is_map() {
            return Ok(());
        }
        if !field.is_list() {
            return self.single(field, value);
        }
        let Some(elements) = elements(value) else { return Err(self.unexpected(value)) };
        elements.into_iter().try_for_each(|value| self.single(field, value))
    }

    fn single(&mut self, field: &FieldDescriptor, value: &'a str) -> Result<(), JsonError> {
        let is_text = value.starts_with('"');
        let fits = match field.kind() {
            Kind::Message(_) if self.depth == MAX_DEPTH => return Ok(()),
            Kind::Message(kind) => {
                self.depth += 1;
                let read = self.message(&kind, value);
                self.depth -= 1;
                return read;
            }
            Kind::Bool => matches!(value, "true" | "false"),
            Kind::Bytes if is_text => {
                self.join_lines(value);
                true
            }
            Kind::String | Kind::Bytes => is_text,
            Kind::Enum(_) => is_text || self.number(value, i32::MIN.into(), i32::MAX.into()),
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => {
                self.number(value, i32::MIN.into(), i32::MAX.into())
            }
            Kind::Uint32 | Kind::Fixed32 => self.number(value, 0, u32::MAX.into()),
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => {
                self.number(value, i64::MIN.into(), i64::MAX.into())
            }
            Kind::Uint64 | Kind::Fixed64 => self.number(value, 0, u64::MAX.into()),
            Kind::Double | Kind::Float => true,
        };
        if fits {
            return Ok(());
        }
        let name = field.json_name().to_owned();
        let position = self.position(value);
        Err(JsonError::InvalidValue { position, kind: field.kind(), name, value: value.to_owned() })
    }

    /// Whether a value, quoted or not, is an integer within the bounds. Records it if it needs normalizing.
    fn number(&mut self, value: &'a str, min: i128, max: i128) -> bool {
        let bare = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(value);
        let Some(number) = parse_integer(bare).filter(|number| (min..=max).contains(number)) else {
            return false;
        };
        if bare.contains(['.', 'e', 'E']) || bare == "-0" {
            self.replace(value, number.to_string());
        }
        true
    }

    /// Removes the line breaks that tools such as `base64` insert, and that Go's decoder skips.
    fn join_lines(&mut self, value: &'a str) {
        if value.contains('\\')
            && let Ok(text) = serde_json::from_str::<String>(value)
        {
            self.replace(value, serde_json::Value::from(text.replace(['\r', '\n'], "")).to_string());
        }
    }

    fn replace(&mut self, value: &'a str, replacement: String) {
        self.replacements.push((self.offset(value), self.offset(value) + value.len(), replacement));
    }

    /// The offset of a slice of the text.
    fn offset(&self, part: &str) -> usize {
        part.as_ptr() as usize - self.text.as_ptr() as usize
    }

    fn position(&self, part: &str) -> Position {
        Position::of(self.text, self.offset(part))
    }

    fn unexpected(&self, value: &str) -> JsonError {
        // The token of an array or object is its opening bracket.
        let token = if value.starts_with(['[', '{']) { &value[..1] } else { value };
        JsonError::UnexpectedToken { position: self.position(value), token: token.to_owned() }
    }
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

fn members(text: &str) -> Option<Vec<(String, &str)>> {
    struct Members;
    impl<'de> Visitor<'de> for Members {
        type Value = Vec<(String, &'de str)>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
            let mut found = Vec::new();
            while let Some((name, value)) = map.next_entry::<String, &RawValue>()? {
                found.push((name, value.get()));
            }
            Ok(found)
        }
    }
    serde_json::Deserializer::from_str(text).deserialize_map(Members).ok()
}

fn elements(text: &str) -> Option<Vec<&str>> {
    struct Elements;
    impl<'de> Visitor<'de> for Elements {
        type Value = Vec<&'de str>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a list")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
            let mut found = Vec::new();
            while let Some(value) = list.next_element::<&RawValue>()? {
                found.push(value.get());
            }
            Ok(found)
        }
    }
    serde_json::Deserializer::from_str(text).deserialize_seq(Elements).ok()
}

#[cfg(test)]
mod tests {
    use super::{parse_integer, validate};
    use crate::routes;
    use std::borrow::Cow;

    fn of(path: &str, text: &str) -> Result<String, String> {
        let route = routes::strip_version(path).and_then(routes::find).expect("a path of the gateway");
        validate(&route.method.input(), text).map(Cow::into_owned).map_err(|error| error.to_string())
    }

    fn range(text: &str) -> Result<String, String> {
        of("/v3/kv/range", text)
    }

    #[test]
    fn only_base64_loses_its_line_breaks() {
        let wrapped =
            r#"{"success":[{"request_put":{"key":"YW\r\nJj\n","lease":1e1,"value":"YQ\u000a=="}}]}"#;
        let joined = r#"{"success":[{"request_put":{"key":"YWJj","lease":10,"value":"YQ=="}}]}"#;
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
        assert_eq!(range(r#"{"limit":"1e1"}"#).as_deref(), Ok(r#"{"limit":10}"#));
        assert_eq!(
            range(r#" {"limit": 1.0 ,"revision":"2", "sort_order":1e0} x"#).as_deref(),
            Ok(r#"{"limit": 1 ,"revision":"2", "sort_order":1}"#)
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
        /// No input panics, and accepted input stays valid JSON.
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
