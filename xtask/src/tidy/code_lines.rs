//! Finds the lines of a file that hold code. The size limits count only those, so that they never discourage a comment.

use proc_macro2::{LexError, TokenStream, TokenTree};
use std::collections::BTreeSet;

/// The numbers, from 1, of the lines of `text` that hold more than comments and white space.
pub(super) fn find(text: &str) -> Result<BTreeSet<usize>, LexError> {
    let mut lines = BTreeSet::new();
    collect(text.parse()?, &mut lines);
    Ok(lines)
}

fn collect(tokens: TokenStream, lines: &mut BTreeSet<usize>) {
    let mut in_doc_comment = false;
    for token in tokens {
        in_doc_comment |= starts_doc_comment(&token);
        match token {
            TokenTree::Group(_) if in_doc_comment => in_doc_comment = false,
            _ if in_doc_comment => {}
            TokenTree::Group(group) => {
                lines.extend([group.span().start().line, group.span().end().line]);
                collect(group.stream(), lines);
            }
            token => lines.extend(token.span().start().line..=token.span().end().line),
        }
    }
}

/// Whether `token` is the `#` of a `#[doc = ".."]` that the lexer made from a doc comment. The lexer drops other comments.
fn starts_doc_comment(token: &TokenTree) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == '#')
        && token.span().source_text().is_some_and(|text| text.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(text: &str) -> Vec<usize> {
        find(text).unwrap().into_iter().collect()
    }

    #[test]
    fn comments_and_blank_lines_are_not_code() {
        assert_eq!(lines("//! ä\n\n/// b\n#[test]\nfn c() { // d\n// e\n/* f\ng */\n}\n"), [4, 5, 9]);
        assert_eq!(lines("/** a\nb */ struct C;\n"), [2]);
    }

    #[test]
    fn every_line_of_a_string_is_code() {
        assert_eq!(lines("const A: &str = \"\n// b\n\n\";\n"), [1, 2, 3, 4]);
    }
}
