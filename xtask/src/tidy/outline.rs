//! Parses a Rust file, and lists the paths, modules and attributes that the rules look at.

use proc_macro2::{TokenStream, TokenTree};
use std::mem;
use syn::{
    Attribute, Meta, Token, UseTree,
    punctuated::Punctuated,
    visit::{self, Visit},
};

/// A path such as `a::b`, or one leaf of a `use` tree.
pub(super) struct Mention {
    pub(super) line: usize,
    /// How many inline modules enclose it.
    pub(super) depth: usize,
    pub(super) path: Vec<String>,
    /// The name that it brings into scope, if it is part of a `use`.
    pub(super) binds: Option<String>,
    /// Whether it is under `#[cfg(test)]`.
    pub(super) in_test: bool,
}

#[derive(Default)]
pub(super) struct Outline {
    pub(super) mentions: Vec<Mention>,
    /// The modules declared with `mod name;` outside `#[cfg(test)]`, relative to the file's own.
    pub(super) modules: Vec<Vec<String>>,
}

impl Outline {
    pub(super) fn of(file: &syn::File) -> Outline {
        let mut collector = Collector { in_test: is_test_only(&file.attrs), ..Collector::default() };
        collector.visit_file(file);
        collector.outline
    }
}

/// The arguments of each attribute called `name`: `a` and `b = 1` for `#[name(a, b = 1)]`.
pub(super) fn arguments(attributes: &[Attribute], name: &str) -> Vec<Meta> {
    attributes.iter().flat_map(|attribute| nested(&attribute.meta, name)).collect()
}

fn nested(meta: &Meta, name: &str) -> Punctuated<Meta, Token![,]> {
    let list = meta.require_list().ok().filter(|list| list.path.is_ident(name));
    list.and_then(|list| list.parse_args_with(Punctuated::parse_terminated).ok()).unwrap_or_default()
}

/// Whether one of the attributes is `cfg(test)` or `cfg(all(test, ..))`.
pub(super) fn is_test_only(attributes: &[Attribute]) -> bool {
    let is_test = |meta: &Meta| meta.path().is_ident("test");
    arguments(attributes, "cfg").iter().any(|meta| is_test(meta) || nested(meta, "all").iter().any(is_test))
}

#[derive(Default)]
struct Collector {
    outline: Outline,
    /// The enclosing inline modules, outermost first.
    within: Vec<String>,
    in_test: bool,
}

impl Collector {
    fn under(&mut self, attributes: &[Attribute], visit: impl FnOnce(&mut Self)) {
        let in_test = self.in_test || is_test_only(attributes);
        let outer = mem::replace(&mut self.in_test, in_test);
        visit(self);
        self.in_test = outer;
    }

    fn mention(&mut self, line: usize, path: Vec<String>, binds: Option<String>) {
        let depth = self.within.len();
        let in_test = self.in_test;
        self.outline.mentions.push(Mention { line, depth, path, binds, in_test });
    }

    fn use_tree(&mut self, tree: &UseTree, mut path: Vec<String>) {
        let (span, name, alias) = match tree {
            UseTree::Path(inner) => {
                path.push(inner.ident.to_string());
                return self.use_tree(&inner.tree, path);
            }
            UseTree::Group(group) => {
                for tree in &group.items {
                    self.use_tree(tree, path.clone());
                }
                return;
            }
            UseTree::Name(leaf) => (leaf.ident.span(), leaf.ident.to_string(), None),
            UseTree::Rename(leaf) => {
                (leaf.ident.span(), leaf.ident.to_string(), Some(leaf.rename.to_string()))
            }
            UseTree::Glob(leaf) => (leaf.star_token.span, "*".to_owned(), None),
        };
        path.extend((name != "self").then_some(name));
        let binds = alias.or_else(|| path.last().cloned());
        self.mention(span.start().line, path, binds);
    }

    /// Finds paths in a macro's body, which has no fixed grammar.
    fn tokens(&mut self, tokens: TokenStream) {
        let tokens = Vec::from_iter(tokens);
        let is =
            |token: &TokenTree, char| matches!(token, TokenTree::Punct(punct) if punct.as_char() == char);
        let mut rest = &tokens[..];
        while let Some((token, after)) = rest.split_first() {
            rest = after;
            let line = token.span().start().line;
            match token {
                TokenTree::Group(group) => self.tokens(group.stream()),
                TokenTree::Ident(first) => {
                    let mut path = vec![first.to_string()];
                    while let [one, two, TokenTree::Ident(next), after @ ..] = rest
                        && is(one, ':')
                        && is(two, ':')
                    {
                        path.push(next.to_string());
                        rest = after;
                    }
                    self.mention(line, path, None);
                }
                _ => {}
            }
        }
    }
}

/// Implements the visitor's methods for nodes that matter only for their `#[cfg(test)]`.
macro_rules! track_cfg_test {
    ($($visit:ident: $node:ident),* $(,)?) => {$(
        fn $visit(&mut self, node: &syn::$node) {
            self.under(&node.attrs, |this| visit::$visit(this, node));
        }
    )*};
}

impl Visit<'_> for Collector {
    track_cfg_test! {
        visit_item_const: ItemConst, visit_item_enum: ItemEnum, visit_item_impl: ItemImpl,
        visit_item_macro: ItemMacro, visit_item_static: ItemStatic, visit_item_struct: ItemStruct,
        visit_item_trait: ItemTrait, visit_item_type: ItemType, visit_field: Field,
        visit_field_value: FieldValue, visit_variant: Variant, visit_local: Local,
        visit_item_fn: ItemFn, visit_impl_item_fn: ImplItemFn, visit_trait_item_fn: TraitItemFn,
    }

    fn visit_item_mod(&mut self, module: &syn::ItemMod) {
        self.within.push(module.ident.to_string());
        self.under(&module.attrs, |this| {
            if module.content.is_none() && !this.in_test {
                this.outline.modules.push(this.within.clone());
            }
            visit::visit_item_mod(this, module);
        });
        self.within.pop();
    }

    fn visit_item_use(&mut self, item: &syn::ItemUse) {
        self.under(&item.attrs, |this| this.use_tree(&item.tree, Vec::new()));
    }

    fn visit_path(&mut self, path: &syn::Path) {
        if let Some(last) = path.segments.last() {
            let line = last.ident.span().start().line;
            self.mention(line, path.segments.iter().map(|segment| segment.ident.to_string()).collect(), None);
        }
        visit::visit_path(self, path);
    }

    fn visit_macro(&mut self, call: &syn::Macro) {
        self.visit_path(&call.path);
        match call.parse_body_with(Punctuated::<syn::Expr, Token![,]>::parse_terminated) {
            Ok(arguments) => {
                for argument in &arguments {
                    self.visit_expr(argument);
                }
            }
            Err(_) => self.tokens(call.tokens.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outline(text: &str) -> Outline {
        Outline::of(&syn::parse_file(text).unwrap())
    }

    /// The paths of several segments outside test code.
    fn paths(text: &str) -> Vec<String> {
        let mentions = outline(text).mentions.into_iter();
        mentions.filter(|one| !one.in_test && one.path.len() > 1).map(|one| one.path.join("::")).collect()
    }

    #[test]
    fn use_trees_are_flattened() {
        let text = "use a::{b::{self, C as D,}, e::*, F}; fn f() { g::h(); m!(x => i::j); }";
        assert_eq!(paths(text), ["a::b", "a::b::C", "a::e::*", "a::F", "g::h", "i::j"]);
        let bound: Vec<_> = outline(text).mentions.into_iter().filter_map(|mention| mention.binds).collect();
        assert_eq!(bound, ["b", "D", "*", "F"]);
    }

    #[test]
    fn paths_in_comments_literals_and_tests_are_ignored() {
        for hidden in [
            "/// [`a::b`]\n",
            r#"const A: &str = "a::b";"#,
            "#[cfg(test)] mod tests { use a::b; }",
            "#[cfg(all(test, unix))] use a::{b, c};",
            "struct S { #[cfg(test)] field: a::B }",
        ] {
            assert_eq!(paths(&format!("use w::x; {hidden} use y::z;")), ["w::x", "y::z"], "{hidden}");
        }
        assert_eq!(paths("#[cfg(not(test))] use a::b; #[cfg(any(test, unix))] use c::d;"), ["a::b", "c::d"]);
    }
}
