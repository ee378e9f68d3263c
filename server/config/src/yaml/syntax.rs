//! The events of libyaml's parser, with guards against the inputs on which its Rust port panics.

use super::{Located, YamlError};
use libyaml_safer::{Encoding, EventData, Parser, ScalarStyle, Scanner, TokenData};
use std::io::{Chain, Read};

/// The events of one text.
pub(super) struct Events<'a> {
    parser: Parser<Chain<&'a [u8], &'static [u8]>>,
    text: &'a str,
}

impl<'a> Events<'a> {
    pub(super) fn new(text: &'a str) -> Result<Self, Located<YamlError>> {
        refuse_tag_before_comma(text)?;
        // The scanner panics if the input ends inside an escape or a line of a block scalar.
        let end: &[u8] = if text.ends_with('\n') { b"" } else { b"\n" };
        let mut parser = Parser::new();
        parser.set_encoding(Encoding::Utf8);
        parser.set_input(text.as_bytes().chain(end));
        Ok(Events { parser, text })
    }

    /// The next event and its line, counted from 1.
    pub(super) fn next(&mut self) -> Result<(EventData, u64), Located<YamlError>> {
        let mut event = self.parser.parse().map_err(located)?;
        if let EventData::Scalar { value, style: ScalarStyle::Literal | ScalarStyle::Folded, .. } =
            &mut event.data
            && event.end_mark.index > self.text.len() as u64
            && !self.text.trim_end_matches(' ').ends_with(['\n', '\r'])
            && value.ends_with('\n')
        {
            // This is the line break that `new` added.
            value.pop();
        }
        Ok((event.data, event.start_mark.line + 1))
    }

    /// Advances into the next document; false at the end of the text.
    pub(super) fn next_document(&mut self) -> Result<bool, Located<YamlError>> {
        loop {
            match self.next()?.0 {
                EventData::DocumentStart { .. } => return Ok(true),
                EventData::StreamEnd => return Ok(false),
                _ => {}
            }
        }
    }
}

/// The scanner panics at `[!tag, ...]`. Only it can tell a tag from a `!` in a string or a comment, so it is
/// first run on a copy that has a space before each comma that could end a tag.
fn refuse_tag_before_comma(text: &str) -> Result<(), Located<YamlError>> {
    let mut copy = String::with_capacity(text.len() + 1);
    let mut spaces = Vec::new();
    let mut in_tag = false;
    let mut is_verbatim = false;
    for (at, character) in text.char_indices() {
        match character {
            '!' => (in_tag, is_verbatim) = (true, text[at..].starts_with("!<")),
            '>' => is_verbatim = false,
            ' ' | '\t' | '\n' => in_tag = false,
            ',' if in_tag && !is_verbatim => {
                spaces.push(copy.len() as u64);
                copy.push(' ');
                in_tag = false;
            }
            _ => {}
        }
        copy.push(character);
    }
    if spaces.is_empty() {
        return Ok(());
    }
    copy.push('\n');
    let mut scanner = Scanner::new();
    scanner.set_encoding(Encoding::Utf8);
    scanner.set_input(copy.as_bytes());
    for token in scanner {
        let token = token.map_err(located)?;
        if matches!(token.data, TokenData::Tag { .. }) && spaces.binary_search(&token.end_mark.index).is_ok()
        {
            return Err(YamlError::TagBeforeComma.at(token.end_mark.line + 1));
        }
    }
    Ok(())
}

fn located(error: libyaml_safer::Error) -> Located<YamlError> {
    Located { line: error.problem_mark().map(|mark| mark.line + 1), error: YamlError::Syntax(error) }
}

/// What the parser was doing, as a suffix for its message.
pub(super) fn context(error: &libyaml_safer::Error) -> String {
    error
        .context()
        .filter(|context| !context.is_empty())
        .map(|context| format!(", {context}"))
        .unwrap_or_default()
}
