//! Scans fields from a line, as `fmt.Sscanf` and etcdctl's own word splitter do.

use super::quote::{quote, unquote};

/// Why a line cannot be split into words.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SplitError {
    /// This double-quoted word has an invalid escape or a line break. The message is Go's.
    #[error("invalid syntax")]
    InvalidQuoted(Vec<u8>),
}

/// Parses `"key") op "value"`. Returns what was read before the first mismatch, and if the whole pattern
/// matched, the text that follows it.
pub(crate) fn scan_comparison(text: &[u8]) -> (Scanned, Option<&[u8]>) {
    let mut scanned = Scanned::default();
    let rest = (|| {
        let mut rest = text;
        scanned.key = quoted(&mut rest)?;
        rest = rest.strip_prefix(b")")?;
        // A space in the pattern must match one in the input.
        rest = rest.strip_prefix(b" ").or_else(|| rest.strip_prefix(b"\t"))?;
        scanned.operator = word(&mut rest)?;
        scanned.value = quoted(&mut rest)?;
        Some(rest)
    })();
    (scanned, rest)
}

/// The fields of a comparison.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scanned {
    /// The key, unquoted.
    pub key: Vec<u8>,
    /// The comparison operator.
    pub operator: Vec<u8>,
    /// The value, unquoted.
    pub value: Vec<u8>,
}

fn skip_space(rest: &mut &[u8]) {
    *rest = rest.trim_ascii_start();
}

fn word(rest: &mut &[u8]) -> Option<Vec<u8>> {
    skip_space(rest);
    let length = rest.iter().position(u8::is_ascii_whitespace).unwrap_or(rest.len());
    let (head, tail) = rest.split_at(length);
    *rest = tail;
    (!head.is_empty()).then(|| head.to_vec())
}

fn quoted(rest: &mut &[u8]) -> Option<Vec<u8>> {
    skip_space(rest);
    let end = match rest.first()? {
        b'`' => rest[1..].iter().position(|byte| *byte == b'`')? + 2,
        b'"' => double_quoted_end(rest, 0)?,
        _ => return None,
    };
    let (head, tail) = rest.split_at_checked(end)?;
    *rest = tail;
    unquote(head)
}

/// Splits a line into words; single or double quotes group them. Escapes are decoded inside double quotes,
/// and an invalid one is an error. Calls `on_unclosed` with the column, from 1, of each quote that is never
/// closed.
pub(crate) fn split_line(line: &[u8], on_unclosed: impl Fn(usize)) -> Result<Vec<Vec<u8>>, SplitError> {
    let mut words = Vec::new();
    let mut at = 0;
    while let Some(&byte) = line.get(at) {
        let end = match byte {
            b'"' => double_quoted_end(line, at),
            b'\'' => line[at + 1..].iter().position(|b| *b == b'\'').map(|length| at + length + 2),
            byte if is_space(byte) => None,
            // An unquoted word extends to the next space, even across quotes.
            _ => Some(line[at..].iter().position(|b| is_space(*b)).map_or(line.len(), |length| at + length)),
        };
        let Some(end) = end else {
            // Spaces, and quotes that are never closed, are skipped.
            at += 1;
            if !is_space(byte) {
                on_unclosed(at);
            }
            continue;
        };
        let word = &line[at..end];
        words.push(match byte {
            b'"' => unquote(word).ok_or_else(|| SplitError::InvalidQuoted(word.to_vec()))?,
            b'\'' => word[1..word.len() - 1].to_vec(),
            _ => word.to_vec(),
        });
        at = end;
    }
    Ok(words)
}

fn double_quoted_end(line: &[u8], start: usize) -> Option<usize> {
    let mut at = start + 1;
    loop {
        match line.get(at)? {
            b'\\' => at += 2,
            b'"' => return Some(at + 1),
            _ => at += 1,
        }
    }
}

fn is_space(byte: u8) -> bool {
    matches!(byte, b'\t' | b'\n' | b'\x0c' | b'\r' | b' ')
}

impl Scanned {
    /// The fields as an error message shows them: `(“key”) op “value”`.
    pub fn describe(&self) -> String {
        let operator = String::from_utf8_lossy(&self.operator);
        format!("({}) {operator} {}", quote(&self.key), quote(&self.value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, complete: bool, described: &str) {
        let (scanned, rest) = scan_comparison(text.as_bytes());
        assert_eq!((scanned.describe(), rest.is_some()), (described.to_owned(), complete), "{text}");
    }

    #[test]
    fn reads_comparisons_as_go_does() {
        check(r#""key1") > "0""#, true, r#"("key1") > "0""#);
        check(r#""key1")>"0""#, false, r#"("key1")  """#);
        check(r#"key1) > "0""#, false, r#"("")  """#);
        check(r#""key1" ) > "0""#, false, r#"("key1")  """#);
        check("`k`) = `v`", true, r#"("k") = "v""#);
        check(r#""k\x41") = "v" junk"#, true, r#"("kA") = "v""#);
        check(r#""k") = v"#, false, r#"("k") = """#);
        check(r#"  "k")   =   "v""#, true, r#"("k") = "v""#);
        check(r#""a\qb") = "v""#, false, r#"("")  """#);
        check(r#""k") ="v"#, false, r#"("k") ="v """#);
        check("", false, r#"("")  """#);
        check(r#""k"#, false, r#"("")  """#);
    }

    #[test]
    fn splits_words_at_spaces_outside_quotes() {
        let words = |line: &str| {
            let words = split_line(line.as_bytes(), |_| {})?;
            Ok::<_, SplitError>(
                words.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect::<Vec<_>>(),
            )
        };
        assert_eq!(
            words(r#"put key1 "overwrote-key1""#),
            Ok(vec!["put".into(), "key1".into(), "overwrote-key1".into()])
        );
        assert_eq!(words(r#"put key1 "a\nb" 'c "d' "#).map(|w| w[2..].join("|")), Ok("a\nb|c \"d".into()));
        assert_eq!(words(r#"a foo"bar baz""#).map(|w| w.join("|")), Ok("a|foo\"bar|baz\"".into()));
        assert_eq!(words(r#"a "open"#).map(|w| w.join("|")), Ok("a|open".into()));
        assert_eq!(words("  "), Ok(vec![]));
        assert_eq!(words(r#"a "\q""#).expect_err("invalid escape").to_string(), "invalid syntax");
        assert_eq!(words(r#"a '' """#).map(|w| w.join("|")), Ok("a||".into()));
    }
}
