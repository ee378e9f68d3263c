//! Rules for a crate's `src/deprecated.rs` and its submodules: their items are deprecated and hidden, and our
//! own code does not use them.
//!
//! The compiler warns of any use, so the second rule only has to find where that warning is silenced.

use super::{
    outline::{arguments, is_test_only},
    sources::{DEPRECATED, Sources, is_deprecated_layer},
};
use std::{mem, slice};
use syn::{
    Attribute, ImplItem, Item, UseTree, Visibility,
    visit::{self, Visit},
};

pub(super) fn check(sources: &Sources) -> Vec<String> {
    let mut violations = Vec::new();
    for (file, source) in sources {
        if is_deprecated_layer(file) {
            let marks = marks_of(file, sources);
            violations.extend(unmarked(&source.syntax.items, marks).into_iter().map(|line| {
                format!("{file}:{line}: a public item here needs #[deprecated] and #[doc(hidden)]")
            }));
        } else {
            let in_test = file.contains("/tests/") || file.ends_with("tests.rs");
            let mut silenced = Silenced { file, in_test, lines: Vec::new() };
            if !(in_test && file.contains(DEPRECATED)) {
                silenced.visit_file(&source.syntax);
            }
            violations.extend(silenced.lines.into_iter().map(|line| {
                format!(
                    "{file}:{line}: allow(deprecated) is only for src/deprecated.rs, its re-exports, and tests with \
                     `deprecated` in their name; for another crate's API, write expect(deprecated, reason = ..)"
                )
            }));
        }
    }
    violations
}

/// The attributes that an item has or inherits.
#[derive(Clone, Copy, Default)]
struct Marks {
    deprecated: bool,
    hidden: bool,
}

impl Marks {
    fn with(self, attributes: &[Attribute]) -> Marks {
        Marks {
            deprecated: self.deprecated || attributes.iter().any(|one| one.path().is_ident("deprecated")),
            hidden: self.hidden || has_argument(attributes, "doc", "hidden"),
        }
    }

    /// The line of a public item that lacks a mark.
    fn missing_on(self, visibility: &Visibility, attributes: &[Attribute]) -> Option<usize> {
        let Marks { deprecated, hidden } = self.with(attributes);
        let Visibility::Public(keyword) = visibility else { return None };
        (!(deprecated && hidden)).then(|| keyword.span.start().line)
    }
}

/// The marks that the items of `file` inherit from its module and the enclosing ones.
fn marks_of(file: &str, sources: &Sources) -> Marks {
    let (directory, name) = file.trim_end_matches(".rs").rsplit_once('/').unwrap_or_default();
    let parent =
        if directory.ends_with("/src") { format!("{directory}/lib.rs") } else { format!("{directory}.rs") };
    let declaration =
        sources.get(&parent).iter().flat_map(|parent| &parent.syntax.items).find_map(|item| match item {
            Item::Mod(module) if module.ident == name => Some(&module.attrs[..]),
            _ => None,
        });
    let outer = if is_deprecated_layer(&parent) { marks_of(&parent, sources) } else { Marks::default() };
    outer
        .with(declaration.unwrap_or_default())
        .with(sources.get(file).map_or(&[], |source| &source.syntax.attrs))
}

fn has_argument(attributes: &[Attribute], name: &str, argument: &str) -> bool {
    arguments(attributes, name).iter().any(|meta| meta.path().is_ident(argument))
}

/// Lines of the public items that lack a mark.
fn unmarked(items: &[Item], marks: Marks) -> Vec<usize> {
    // Modules and re-exports only have to be hidden: the warnings come from the items in them.
    let container = Marks { deprecated: true, ..marks };
    let mut lines = Vec::new();
    for item in items {
        match item {
            Item::Const(item) => lines.extend(marks.missing_on(&item.vis, &item.attrs)),
            Item::Enum(item) => lines.extend(marks.missing_on(&item.vis, &item.attrs)),
            Item::Fn(item) => lines.extend(marks.missing_on(&item.vis, &item.attrs)),
            Item::Static(item) => lines.extend(marks.missing_on(&item.vis, &item.attrs)),
            Item::Struct(item) => lines.extend(marks.missing_on(&item.vis, &item.attrs)),
            Item::Trait(item) => lines.extend(marks.missing_on(&item.vis, &item.attrs)),
            Item::Type(item) => lines.extend(marks.missing_on(&item.vis, &item.attrs)),
            Item::Use(item) => lines.extend(container.missing_on(&item.vis, &item.attrs)),
            Item::Mod(module) if !is_test_only(&module.attrs) => {
                lines.extend(container.missing_on(&module.vis, &module.attrs));
                lines.extend(
                    module.content.iter().flat_map(|(_, items)| unmarked(items, marks.with(&module.attrs))),
                );
            }
            Item::Impl(block) => lines.extend(block.items.iter().filter_map(|item| match item {
                ImplItem::Fn(item) => marks.with(&block.attrs).missing_on(&item.vis, &item.attrs),
                ImplItem::Const(item) => marks.with(&block.attrs).missing_on(&item.vis, &item.attrs),
                _ => None,
            })),
            _ => {}
        }
    }
    lines
}

/// Finds the attributes that silence deprecation warnings where they must not.
struct Silenced<'a> {
    file: &'a str,
    in_test: bool,
    lines: Vec<usize>,
}

impl Visit<'_> for Silenced<'_> {
    fn visit_attribute(&mut self, attribute: &Attribute) {
        let has = |name, argument| has_argument(slice::from_ref(attribute), name, argument);
        if has("allow", "deprecated") || has("expect", "deprecated") && !has("expect", "reason") {
            self.lines.push(attribute.pound_token.span.start().line);
        }
    }

    fn visit_item_mod(&mut self, module: &syn::ItemMod) {
        let in_test = self.in_test || is_test_only(&module.attrs);
        let is_layer = module.ident == DEPRECATED && module.content.is_none();
        if !(is_layer || in_test && module.ident.to_string().contains(DEPRECATED)) {
            let outer = mem::replace(&mut self.in_test, in_test);
            visit::visit_item_mod(self, module);
            self.in_test = outer;
        }
    }

    fn visit_item_fn(&mut self, function: &syn::ItemFn) {
        if !(self.in_test && function.sig.ident.to_string().contains(DEPRECATED)) {
            visit::visit_item_fn(self, function);
        }
    }

    fn visit_item_use(&mut self, item: &syn::ItemUse) {
        let is_public = matches!(item.vis, Visibility::Public(_));
        if !(is_public && (self.file.ends_with("/src/lib.rs") || leads_into_layer(&item.tree))) {
            visit::visit_item_use(self, item);
        }
    }
}

fn leads_into_layer(tree: &UseTree) -> bool {
    matches!(tree, UseTree::Path(path) if path.ident == DEPRECATED || leads_into_layer(&path.tree))
}

#[cfg(test)]
mod tests {
    use super::{super::sources, *};

    fn count(files: &[(&str, &str)]) -> usize {
        let files = files.iter().map(|(file, text)| (format!("x/{file}"), text.to_string()));
        check(&sources::parse(files).unwrap()).len()
    }

    #[test]
    fn public_items_need_deprecated_and_doc_hidden() {
        let both = "#[deprecated(note = \"n\")] #[doc(hidden)]";
        for item in [
            "@ pub fn f() {}",
            "@ pub type A = B;",
            "impl A { @ pub fn f() {} }",
            "@ mod m { pub struct S; }",
        ] {
            for (marks, expected) in [("", 1), ("#[deprecated]", 1), ("#[doc(hidden)]", 1), (both, 0)] {
                let text = item.replace('@', marks);
                assert_eq!(count(&[("src/deprecated.rs", &text)]), expected, "{text}");
            }
        }
        assert_eq!(count(&[("src/deprecated.rs", "pub(crate) fn f() {} impl A for B { fn f() {} }")]), 0);
        assert_eq!(count(&[("src/deprecated.rs", "pub use a::B; #[doc(hidden)] pub use a::C;")]), 1);
    }

    #[test]
    fn marks_are_inherited_from_the_file_and_its_declaration() {
        let child = ("src/deprecated/a.rs", "pub fn f() {}");
        assert_eq!(count(&[child, ("src/deprecated.rs", "#[doc(hidden)] pub mod a;")]), 1);
        assert_eq!(count(&[child, ("src/deprecated.rs", "#![deprecated] #[doc(hidden)] pub mod a;")]), 0);
        let layer = ("src/deprecated.rs", "#![deprecated] pub fn f() {}");
        assert_eq!(count(&[layer, ("src/lib.rs", "#[doc(hidden)] mod deprecated;")]), 0);
        assert_eq!(count(&[layer, ("src/lib.rs", "#[doc(hidden)] mod other; mod deprecated;")]), 1);
    }

    #[test]
    fn warnings_are_silenced_only_for_the_layer_and_its_tests() {
        for (file, text, expected) in [
            ("src/deprecated.rs", "#![allow(deprecated)]", 0),
            ("src/lib.rs", "@ mod deprecated; @ pub use deprecated::A; @ pub use other::B;", 0),
            ("src/a.rs", "@ pub use crate::deprecated::{A, B};", 0),
            ("src/a.rs", "#[cfg(test)] mod tests { @ fn deprecated_names_work() {} }", 0),
            ("src/a.rs", "#[expect(deprecated, reason = \"prost has no other constructor\")] fn f() {}", 0),
            ("tests/main/deprecated.rs", "#![allow(deprecated)]", 0),
            ("tests/a.rs", "@ fn the_deprecated_api_works() {}", 0),
            ("src/lib.rs", "#![allow(unused, deprecated)] @ mod other; @ use deprecated::A;", 3),
            ("src/a.rs", "@ pub use b::A; @ fn deprecated() {} fn f() { @ let a = b(); }", 3),
            ("src/a.rs", "#[expect(deprecated)] fn f() {}", 1),
            ("src/a/deprecated.rs", "#![allow(deprecated)]", 1),
            ("tests/a.rs", "@ fn puts_work() {}", 1),
        ] {
            assert_eq!(
                count(&[(file, &text.replace('@', "#[allow(deprecated)]"))]),
                expected,
                "{file}: {text}"
            );
        }
    }
}
