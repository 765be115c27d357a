//! Reads Rust files as the compiler does in a build without tests.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::Path;
use syn::punctuated::Punctuated;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{Attribute, Item, Meta, Token, Visibility};

/// The features of a build. `None` counts the code of all of them.
pub type Features<'a> = Option<&'a BTreeSet<String>>;

#[derive(Default)]
pub struct Source<'a> {
    features: Features<'a>,
    /// Lines that the build leaves out.
    left_out: BTreeSet<usize>,
    /// Modules in other files.
    modules: Vec<String>,
    /// Lines that are neither empty, nor comments, nor left out.
    pub code_lines: usize,
    /// Names and lengths.
    pub functions: Vec<(String, usize)>,
    /// Types, traits, constants, functions, methods and fields with `pub`.
    pub public_items: usize,
    /// Public enums that can never gain a variant.
    pub exhaustive_enums: usize,
}

pub fn parse<'a>(text: &str, features: Features<'a>) -> Source<'a> {
    let mut source = Source {
        features,
        ..Source::default()
    };
    source.visit_file(&syn::parse_file(text).expect("valid Rust"));
    let lines = (1..).zip(text.lines().map(str::trim));
    let code = lines.filter(|(number, line)| {
        !line.is_empty() && !line.starts_with("//") && !source.left_out.contains(number)
    });
    source.code_lines = code.count();
    source
}

/// Reads a file, and those of its modules.
pub fn parse_tree<'a>(file: &Path, features: Features<'a>) -> Vec<Source<'a>> {
    let text = crate::read(file).unwrap_or_else(|| panic!("cannot read {}", file.display()));
    let source = parse(&text, features);
    let folder = match ["lib.rs", "main.rs", "mod.rs"]
        .iter()
        .any(|name| file.ends_with(name))
    {
        true => file.with_file_name(""),
        false => file.with_extension(""),
    };
    let children = source.modules.iter().flat_map(|name| {
        let flat = folder.join(format!("{name}.rs"));
        parse_tree(
            &if flat.exists() {
                flat
            } else {
                folder.join(name).join("mod.rs")
            },
            features,
        )
    });
    let mut sources: Vec<Source<'a>> = children.collect();
    sources.push(source);
    sources
}

fn lines(code: &impl Spanned) -> RangeInclusive<usize> {
    code.span().start().line..=code.span().end().line
}

impl Source<'_> {
    /// Evaluates a `cfg`. Returns `None` if that depends on the platform, or on unknown features.
    fn holds(&self, condition: &Meta) -> Option<bool> {
        let name = condition.path().get_ident()?.to_string();
        match condition {
            Meta::Path(_) => (name == "test").then_some(false),
            Meta::NameValue(pair) if name == "feature" => Some(
                self.features?
                    .contains(pair.value.span().source_text()?.trim_matches('"')),
            ),
            Meta::NameValue(_) => None,
            Meta::List(list) => {
                let parts = list
                    .parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated)
                    .ok()?;
                let values: Vec<Option<bool>> = parts.iter().map(|part| self.holds(part)).collect();
                let decisive = name == "any";
                match &name[..] {
                    "not" => values[0].map(|value| !value),
                    _ if values.contains(&Some(decisive)) => Some(decisive),
                    _ => (!values.contains(&None)).then_some(!decisive),
                }
            }
        }
    }

    fn keeps(&mut self, attributes: &[Attribute], code: &impl Spanned) -> bool {
        let is_off = |attribute: &Attribute| {
            attribute.path().is_ident("cfg") && self.holds(&attribute.meta) == Some(false)
        };
        let is_left_out = attributes.iter().any(is_off);
        if is_left_out {
            self.left_out.extend(lines(code));
        }
        !is_left_out
    }

    fn add_function(&mut self, signature: &syn::Signature, body: &syn::Block) {
        let length = body.brace_token.span.close().end().line + 1 - signature.fn_token.span.start().line;
        self.functions.push((signature.ident.to_string(), length));
    }
}

impl Visit<'_> for Source<'_> {
    fn visit_item(&mut self, item: &Item) {
        let attributes: &[Attribute] = match item {
            Item::Const(item) => &item.attrs,
            Item::Enum(item) => &item.attrs,
            Item::Fn(item) => &item.attrs,
            Item::Impl(item) => &item.attrs,
            Item::Macro(item) => &item.attrs,
            Item::Mod(item) => &item.attrs,
            Item::Struct(item) => &item.attrs,
            Item::Use(item) => &item.attrs,
            _ => &[],
        };
        if !self.keeps(attributes, item) {
            return;
        }
        match item {
            Item::Use(_) => return,
            Item::Mod(module) if module.content.is_none() => {
                return self.modules.push(module.ident.to_string());
            }
            Item::Fn(function) => self.add_function(&function.sig, &function.block),
            Item::Enum(item) if matches!(item.vis, Visibility::Public(_)) => {
                self.exhaustive_enums += usize::from(
                    !attributes
                        .iter()
                        .any(|attribute| attribute.path().is_ident("non_exhaustive")),
                );
            }
            _ => {}
        }
        visit::visit_item(self, item);
    }

    fn visit_impl_item_fn(&mut self, method: &syn::ImplItemFn) {
        if self.keeps(&method.attrs, method) {
            self.add_function(&method.sig, &method.block);
            visit::visit_impl_item_fn(self, method);
        }
    }

    fn visit_trait_item_fn(&mut self, method: &syn::TraitItemFn) {
        method
            .default
            .iter()
            .for_each(|body| self.add_function(&method.sig, body));
    }

    fn visit_visibility(&mut self, visibility: &Visibility) {
        self.public_items += usize::from(matches!(visibility, Visibility::Public(_)));
    }

    fn visit_attribute(&mut self, attribute: &Attribute) {
        if attribute.path().is_ident("seeded_bug") {
            self.left_out.extend(lines(attribute));
        }
    }
}

#[test]
fn only_the_code_of_a_build_is_counted() {
    let text = "pub enum A {}\n// fn no()\n\n#[cfg(feature = \"b\")]\npub fn b(\n) {\n}\n#[cfg(not(feature = \"b\"))]\nfn c() {}\n\
                #[cfg(all(test, unix))]\nmod tests { pub fn d() {} }\n";
    let (all, none) = (parse(text, None), BTreeSet::new());
    assert_eq!(all.functions, [("b".to_owned(), 3), ("c".to_owned(), 1)]);
    assert_eq!(
        (all.code_lines, all.public_items, all.exhaustive_enums),
        (7, 2, 1)
    );
    assert_eq!(parse(text, Some(&none)).code_lines, 3);
}
