//! The attribute [`needs`], for tests that cannot run on every machine.
//!
//! Rust's test runner cannot skip a test that has started, and counts an early return as a pass. The attribute therefore
//! examines the machine when the test is compiled.

mod prerequisite;

use prerequisite::Prerequisite;
use proc_macro::{Ident, TokenStream, TokenTree};

/// End of the names of tests that need the machine for themselves. `scripts/test` selects them by it.
const EXCLUSIVE_SUFFIX: &str = "_with_exclusive_machine";

/// Variables that decide about every test. `scripts/test` lists the programs that it has found in `QUORATE_TOOLS`, so
/// that tests are compiled again after an installation.
const COMMON_VARIABLES: [&str; 2] = ["CI", "QUORATE_TOOLS"];

/// Lists a test as ignored if the machine lacks one of its prerequisites. Stands above `#[test]`.
///
/// With `CI` set, the test runs nevertheless, and fails. Only `exclusive_machine` still has to be asked for.
///
/// | prerequisite | present if |
/// | --- | --- |
/// | `etcd` | `ETCD_BIN` names etcd 3.5 or newer, with `etcdctl` and `etcdutl` beside it |
/// | `etcd_3_4` | `ETCD_3_4_BIN` names etcd 3.4, with `etcdctl` beside it |
/// | `failpoints` | `QUORATE_FAILPOINTS_BIN` names a server with the feature `failpoints` |
/// | `minimal_server` | `QUORATE_MINIMAL_BIN` names a server with only the feature `rocksdb-engine` |
/// | `python_client` | `QUORATE_PYTHON` names an interpreter that has the package `etcd3` |
/// | `axe` | `QUORATE_AXE` names the file `axe.min.js` |
/// | `chromium` | Chromium or Chrome is in the `PATH` |
/// | `namespaces` | the user can create network namespaces with packet filters |
/// | `mounts` | the user can mount a file as a file system |
/// | `exclusive_machine` | `QUORATE_ALONE` is set. The name of the test gets the suffix `_with_exclusive_machine` |
/// | `"go"` | a program with this name is in the `PATH` |
/// | `"$NAME"` | this environment variable is set |
///
/// ```text
/// #[prerequisites::needs(etcd, "go")]
/// #[test]
/// fn go_client_reads_from_etcd() {}
/// ```
#[proc_macro_attribute]
pub fn needs(arguments: TokenStream, test: TokenStream) -> TokenStream {
    expand(arguments, test).unwrap_or_else(|error| parse(&format!("compile_error!({error:?});")))
}

fn expand(arguments: TokenStream, test: TokenStream) -> Result<TokenStream, String> {
    let words = arguments.into_iter().map(|token| token.to_string());
    let needed: Vec<Prerequisite> = words
        .filter(|word| word != ",")
        .map(|word| Prerequisite::parse(&word))
        .collect::<Result<_, _>>()?;
    if needed.is_empty() {
        return Err("name at least one prerequisite".to_owned());
    }

    // Cargo compiles a crate again if a variable changes that `option_env!` has read.
    let variables = needed.iter().filter_map(Prerequisite::variable);
    let mut output: TokenStream = variables
        .chain(COMMON_VARIABLES)
        .map(|name| parse(&format!("const _: Option<&str> = option_env!({name:?});")))
        .collect();

    let is_ci = prerequisite::is_set("CI");
    let missing: Vec<String> = needed
        .iter()
        .filter(|needed| !is_ci || **needed == Prerequisite::ExclusiveMachine)
        .filter(|needed| !needed.is_present())
        .map(Prerequisite::to_string)
        .collect();
    if !missing.is_empty() {
        let reason = format!("needs {}", missing.join(", and "));
        output.extend(parse(&format!("#[ignore = {reason:?}]")));
    }
    output.extend(match needed.contains(&Prerequisite::ExclusiveMachine) {
        true => append_to_name(test, EXCLUSIVE_SUFFIX),
        false => test,
    });
    Ok(output)
}

fn append_to_name(function: TokenStream, suffix: &str) -> TokenStream {
    let mut tokens: Vec<TokenTree> = function.into_iter().collect();
    let keyword = tokens
        .iter()
        .position(|token| matches!(token, TokenTree::Ident(word) if word.to_string() == "fn"));
    if let Some(name) = keyword.and_then(|keyword| tokens.get_mut(keyword + 1)) {
        *name = Ident::new(&format!("{name}{suffix}"), name.span()).into();
    }
    tokens.into_iter().collect()
}

fn parse(code: &str) -> TokenStream {
    code.parse().expect("the generated code is valid")
}
