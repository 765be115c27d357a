//! Finds the functions of a Rust file, apart from its tests.

use syn::visit::{self, Visit};
use syn::{Attribute, Item, Meta};

#[derive(Default)]
struct Functions(Vec<(String, usize)>);

/// Returns the name of each function, and its length in lines.
pub(crate) fn functions(text: &str) -> Vec<(String, usize)> {
    let mut found = Functions::default();
    found.visit_file(&syn::parse_file(text).expect("valid Rust"));
    found.0
}

fn is_only_for_tests(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|attribute| match &attribute.meta {
        Meta::List(list) if list.path.is_ident("cfg") => {
            let condition = list.tokens.to_string().replace(' ', "");
            condition == "test" || condition.starts_with("all(test,")
        }
        _ => false,
    })
}

impl Functions {
    fn add(&mut self, signature: &syn::Signature, body: &syn::Block) {
        let length = body.brace_token.span.close().end().line + 1 - signature.fn_token.span.start().line;
        self.0.push((signature.ident.to_string(), length));
    }
}

impl Visit<'_> for Functions {
    fn visit_item(&mut self, item: &Item) {
        let attributes: &[Attribute] = match item {
            Item::Fn(item) => &item.attrs,
            Item::Impl(item) => &item.attrs,
            Item::Mod(item) => &item.attrs,
            _ => &[],
        };
        if is_only_for_tests(attributes) {
            return;
        }
        if let Item::Fn(function) = item {
            self.add(&function.sig, &function.block);
        }
        visit::visit_item(self, item);
    }

    fn visit_impl_item_fn(&mut self, method: &syn::ImplItemFn) {
        if !is_only_for_tests(&method.attrs) {
            self.add(&method.sig, &method.block);
            visit::visit_impl_item_fn(self, method);
        }
    }

    fn visit_trait_item_fn(&mut self, method: &syn::TraitItemFn) {
        if let Some(body) = &method.default {
            self.add(&method.sig, body);
        }
    }
}

#[test]
fn functions_of_tests_are_left_out() {
    let text = "// fn no()\n#[cfg(feature = \"b\")]\npub fn b(\n) {\n}\n#[cfg(not(test))]\nfn c() {}\n\
                #[cfg(all(test, unix))]\nmod tests { pub fn d() {} }\n";
    assert_eq!(functions(text), [("b".to_owned(), 3), ("c".to_owned(), 1)]);
}
