//! The attribute `seeded_bug`. The module `support::seeded_bugs` exports and describes it.

use proc_macro2::{TokenStream, TokenTree};
use quote::ToTokens;
use syn::parse::{Parse, ParseStream};
use syn::visit_mut::{self, VisitMut};
use syn::{Error, Expr, ItemFn, Path, Stmt, Token, parse_quote};

/// States how a bug changes the function below it.
#[proc_macro_attribute]
pub fn seeded_bug(
    arguments: proc_macro::TokenStream,
    item: proc_macro::TokenStream,
) -> proc_macro::TokenStream {
    let item = TokenStream::from(item);
    // The unchanged function follows an error, so that its callers report no errors of their own.
    let fail = |error: Error| TokenStream::from_iter([error.into_compile_error(), item.clone()]);
    expand(arguments.into(), item.clone()).unwrap_or_else(fail).into()
}

fn expand(arguments: TokenStream, item: TokenStream) -> syn::Result<TokenStream> {
    let Arguments { bug, correct, wrong } = syn::parse2(arguments)?;
    let mut function: ItemFn = syn::parse2(item)?;
    let Some(pattern) = correct else {
        let first = parse_quote!(if #bug.is_on() { #wrong; });
        function.block.stmts.insert(0, first);
        return Ok(function.into_token_stream());
    };
    let mut mutation = Mutation {
        bug,
        pattern,
        wrong,
        matches: 0,
    };
    mutation.visit_block_mut(&mut function.block);
    if mutation.matches != 1 {
        let text = format!("found {} such expressions instead of one", mutation.matches);
        return Err(Error::new_spanned(mutation.pattern, text));
    }
    Ok(function.into_token_stream())
}

/// `BUG, CORRECT => WRONG` or `BUG, WRONG`.
struct Arguments {
    bug: Path,
    correct: Option<TokenStream>,
    wrong: Expr,
}

impl Parse for Arguments {
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        let bug = input.parse()?;
        input.parse::<Token![,]>()?;
        let mut first = TokenStream::new();
        while !input.is_empty() && !input.peek(Token![=>]) {
            first.extend([input.parse::<TokenTree>()?]);
        }
        let (correct, wrong) = match input.parse::<Option<Token![=>]>>()? {
            Some(_) => (Some(first), input.parse()?),
            None => (None, syn::parse2(first)?),
        };
        Ok(Arguments { bug, correct, wrong })
    }
}

/// Replaces whole expressions only, so the function keeps its meaning while the bug is off.
struct Mutation {
    bug: Path,
    pattern: TokenStream,
    wrong: Expr,
    matches: usize,
}

impl Mutation {
    /// Returns the expression that takes the place of `correct`, if it matches the pattern.
    fn replacement(&mut self, correct: &Expr) -> Option<Expr> {
        if !is_match(self.pattern.clone(), correct.to_token_stream()) {
            return None;
        }
        self.matches += 1;
        let mut wrong = self.wrong.clone();
        Placeholder(correct).visit_expr_mut(&mut wrong);
        Some(wrong)
    }
}

impl VisitMut for Mutation {
    fn visit_stmt_mut(&mut self, statement: &mut Stmt) {
        let correct = match statement {
            Stmt::Expr(expression, Some(_)) => expression.clone(),
            Stmt::Macro(call) if call.semi_token.is_some() => Expr::Verbatim(call.mac.to_token_stream()),
            _ => return visit_mut::visit_stmt_mut(self, statement),
        };
        let bug = self.bug.clone();
        // The value of a statement is dropped, so its two forms may have different types.
        match self.replacement(&correct) {
            Some(wrong) => *statement = parse_quote!(if #bug.is_on() { let _ = #wrong; } else { #correct; }),
            None => visit_mut::visit_stmt_mut(self, statement),
        }
    }

    fn visit_expr_mut(&mut self, expression: &mut Expr) {
        if let Some(wrong) = self.replacement(expression) {
            let bug = &self.bug;
            *expression = parse_quote!((if #bug.is_on() { #wrong } else { #expression }));
        } else if let Some(correct) = correct_form(expression) {
            correct.into_iter().for_each(|it| self.visit_expr_mut(it));
        } else {
            visit_mut::visit_expr_mut(self, expression);
        }
    }
}

/// Returns the branch without the bug, if an earlier attribute has made this expression.
fn correct_form(expression: &mut Expr) -> Option<Option<&mut Expr>> {
    let Expr::If(choice) = expression else {
        return None;
    };
    let is_bug = matches!(&*choice.cond, Expr::MethodCall(call) if call.method == "is_on");
    is_bug.then(|| choice.else_branch.as_mut().map(|(_, branch)| &mut **branch))
}

/// Puts the correct expression in the place of `_`.
struct Placeholder<'a>(&'a Expr);

impl VisitMut for Placeholder<'_> {
    fn visit_expr_mut(&mut self, expression: &mut Expr) {
        let correct = self.0;
        match expression {
            Expr::Infer(_) => *expression = parse_quote!((#correct)),
            _ => visit_mut::visit_expr_mut(self, expression),
        }
    }
}

/// Compares tokens. `(..)` and `{..}` match any content, and a trailing comma does not count.
fn is_match(pattern: TokenStream, code: TokenStream) -> bool {
    let tokens = |stream: TokenStream| {
        let mut tokens: Vec<TokenTree> = stream.into_iter().collect();
        tokens.pop_if(|last| matches!(last, TokenTree::Punct(it) if it.as_char() == ','));
        tokens
    };
    let (pattern, code) = (tokens(pattern), tokens(code));
    pattern.len() == code.len()
        && pattern.iter().zip(&code).all(|pair| match pair {
            (TokenTree::Group(pattern), TokenTree::Group(code)) => {
                pattern.delimiter() == code.delimiter()
                    && (pattern.stream().to_string() == ".." || is_match(pattern.stream(), code.stream()))
            }
            (pattern, code) => pattern.to_string() == code.to_string(),
        })
}

#[cfg(test)]
mod tests {
    use quote::quote;

    use super::*;

    /// Fault: a change of the function silently removes its bug, or moves it to another place.
    #[test]
    fn pattern_must_match_one_whole_expression() {
        let function = quote!(
            fn f(a: bool, b: bool, c: bool) -> bool {
                a || b && c || b
            }
        );
        let error = |arguments| expand(arguments, function.clone()).err().map(|it| it.to_string());
        assert_eq!(error(quote!(Bug::X, b && c => true)), None);
        assert!(error(quote!(Bug::X, b => true)).unwrap().contains("found 2"));
        assert!(error(quote!(Bug::X, a || b => true)).unwrap().contains("found 0"));
    }
}
