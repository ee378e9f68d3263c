//! Finds the paths and module declarations in Rust source, outside comments, literals and test-only items.

/// A path such as `a::b`, or one leaf of a `use` tree.
pub(super) struct Mention<'a> {
    /// The inline modules around it, outermost first.
    pub(super) within: Vec<&'a str>,
    pub(super) path: Vec<&'a str>,
    /// The name that it brings into scope, if it is part of a `use`.
    pub(super) binds: Option<&'a str>,
}

/// What one file names.
#[derive(Default)]
pub(super) struct Imports<'a> {
    pub(super) mentions: Vec<Mention<'a>>,
    /// The modules that it declares with `mod name;`, relative to the file's own.
    pub(super) modules: Vec<Vec<&'a str>>,
}

pub(super) fn read(text: &str) -> Imports<'_> {
    let tokens = tokens(text);
    let mut imports = Imports::default();
    // For each open brace, the module that it begins, if any.
    let mut braces = Vec::new();
    let within = |braces: &[Option<_>]| braces.iter().flatten().copied().collect::<Vec<_>>();
    let mut rest = &tokens[..];
    loop {
        rest = match rest {
            [] => return imports,
            ["#", "[", "cfg", "(", "test", ")", "]", item @ ..] => after_item(item),
            ["mod", name, ";", rest @ ..] => {
                imports.modules.push([within(&braces), vec![*name]].concat());
                rest
            }
            ["mod", name, "{", rest @ ..] => {
                braces.push(Some(*name));
                rest
            }
            ["{", rest @ ..] => {
                braces.push(None);
                rest
            }
            ["}", rest @ ..] => {
                braces.pop();
                rest
            }
            [first, next, ..] if *first == "use" || is_name(first) && *next == "::" => {
                let is_use = *first == "use";
                tree(&rest[usize::from(is_use)..], Vec::new(), &mut |path, name| {
                    let binds = name.filter(|_| is_use);
                    imports.mentions.push(Mention { within: within(&braces), path, binds });
                })
            }
            [_, rest @ ..] => rest,
        };
    }
}

/// Reads a path or a `use` tree below `path`, reports each leaf with its name, and returns the tokens after it.
fn tree<'t, 'a>(
    mut rest: &'t [&'a str],
    mut path: Vec<&'a str>,
    leaf: &mut dyn FnMut(Vec<&'a str>, Option<&'a str>),
) -> &'t [&'a str] {
    while let [name, "::", more @ ..] = rest {
        path.push(name);
        rest = more;
    }
    if let ["{", ..] = rest {
        while let ["{" | ",", more @ ..] = rest {
            rest = if let ["}", ..] = more { more } else { tree(more, path.clone(), leaf) };
        }
        return rest.get(1..).unwrap_or_default();
    }
    let Some((last, rest)) = rest.split_first() else { return rest };
    if *last != "self" {
        path.push(last);
    }
    let (name, rest) = match rest {
        ["as", alias, rest @ ..] => (Some(*alias), rest),
        _ => (path.last().copied(), rest),
    };
    leaf(path, name);
    rest
}

/// Skips one item, statement or field. A comma in generics ends it early, so that nothing after it is missed.
fn after_item<'t, 'a>(tokens: &'t [&'a str]) -> &'t [&'a str] {
    let mut depth = 0;
    for (at, token) in tokens.iter().enumerate() {
        match (*token, depth) {
            (";" | ",", 0) | ("}", 1) => return &tokens[at + 1..],
            ("}" | ")" | "]", 0) => return &tokens[at..],
            ("}" | ")" | "]", _) => depth -= 1,
            ("{" | "(" | "[", _) => depth += 1,
            _ => {}
        }
    }
    &[]
}

fn is_name(token: &str) -> bool {
    token.starts_with(is_name_char)
}

fn is_name_char(char: char) -> bool {
    char.is_alphanumeric() || char == '_'
}

/// Splits source into names, `::`, whole literals and single characters. Comments are dropped.
fn tokens(text: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let (token, more) = rest.split_at(token_len(rest).unwrap_or(rest.len()));
        if !token.starts_with("//") && !token.starts_with("/*") {
            tokens.push(token);
        }
        rest = more.trim_start();
    }
    tokens
}

/// Bytes of the first token or comment; `None` if it runs to the end.
fn token_len(text: &str) -> Option<usize> {
    if let Some(raw) = ["r", "br", "cr"].iter().find_map(|prefix| text.strip_prefix(prefix))
        && let Some(body) = raw.trim_start_matches('#').strip_prefix('"')
    {
        let end = format!("\"{}", &raw[..raw.len() - body.len() - 1]);
        return Some(text.len() - body.len() + body.find(&end)? + end.len());
    }
    let mut chars = text.chars();
    match (chars.next()?, chars.next(), chars.next()) {
        ('/', Some('/'), _) => text.find('\n'),
        ('/', Some('*'), _) => block_comment_len(text.as_bytes()),
        (':', Some(':'), _) => Some(2),
        // Any other apostrophe begins a lifetime.
        ('"', ..) | ('\'', Some('\\'), _) | ('\'', _, Some('\'')) => quoted_len(text.as_bytes()),
        (first, ..) if is_name_char(first) => text.find(|char| !is_name_char(char)),
        (first, ..) => Some(first.len_utf8()),
    }
}

fn quoted_len(text: &[u8]) -> Option<usize> {
    let mut at = 1;
    while *text.get(at)? != text[0] {
        at += if text[at] == b'\\' { 2 } else { 1 };
    }
    Some(at + 1)
}

fn block_comment_len(text: &[u8]) -> Option<usize> {
    let (mut at, mut depth) = (2, 1);
    while depth > 0 {
        (at, depth) = match text.get(at..at + 2)? {
            b"/*" => (at + 2, depth + 1),
            b"*/" => (at + 2, depth - 1),
            _ => (at + 1, depth),
        };
    }
    Some(at)
}

#[cfg(test)]
mod tests {
    use super::read;

    fn paths(text: &str) -> Vec<String> {
        read(text).mentions.iter().map(|mention| mention.path.join("::")).collect()
    }

    #[test]
    fn use_trees_are_flattened() {
        let text = "use a::{b::{self, C as D,}, e::*, F}; fn f() { g::h(); }";
        assert_eq!(paths(text), ["a::b", "a::b::C", "a::e::*", "a::F", "g::h"]);
        let bound: Vec<_> = read(text).mentions.iter().filter_map(|mention| mention.binds).collect();
        assert_eq!(bound, ["b", "D", "*", "F"]);
    }

    #[test]
    fn comments_literals_and_tests_hide_only_themselves() {
        for hidden in [
            "/// [`a::b`] \"\n",
            "/* /* é */ a::b */",
            r#""\" a::b // \\""#,
            r##"br#"" a::b \"#"##,
            r#"('"', '\'', 'é')"#,
            r#"'\"'"#,
            "&'a str,",
            "#[cfg(test)] mod tests { fn f() { '}'; } use a::b; }",
            "#[cfg(test)] use a::{b, c};",
            "struct S { #[cfg(test)] field: a::B }",
        ] {
            assert_eq!(paths(&format!("w::x; {hidden} y::z")), ["w::x", "y::z"], "{hidden}");
        }
    }
}
