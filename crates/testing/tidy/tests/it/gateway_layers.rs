//! The imports between the modules of the gateway run one way.

use std::collections::{BTreeMap, BTreeSet};

/// Modules of the gateway. A file imports only from its own layer, and from later ones. Modules that are not listed
/// contain shared state, and stand between `messages` and `transport`.
const LAYERS: [&[&str]; 8] = [
    &["", "serve", "serve_service", "route"],
    &["http", "json"],
    &["call"],
    &["services"],
    &["messages"],
    &[],
    &["transport"],
    &["audit", "backpressure", "error", "options", "socket", "status"],
];
const SHARED_STATE: usize = 5;

/// Path of a module below its crate.
type Module = Vec<String>;
/// The modules whose items each module names.
type Graph = BTreeMap<Module, BTreeSet<Module>>;

/// Fault: the transport depends on a node, or a service on the way in which its call has arrived.
#[test]
fn imports_of_the_gateway_run_one_way() {
    let graph = graph(&sources("crates/gateway/src/"));
    let layer = |module: &Module| {
        let first = module.first().map_or("", String::as_str);
        let layer = LAYERS.iter().position(|layer| layer.contains(&first));
        layer.unwrap_or(SHARED_STATE)
    };
    let mut wrong = Vec::new();
    for (from, imports) in &graph {
        // A file without imports can stand beside its users, wherever its state is kept.
        let upwards = |to: &&Module| layer(to) < layer(from) && !graph[*to].is_empty();
        let imports = imports.iter().filter(upwards);
        wrong.extend(imports.map(|to| format!("{} imports {}", from.join("::"), to.join("::"))));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn imports_are_found_through_groups_and_reexports() {
    let sources = [
        ("", "mod a; mod b; mod c; pub use b::B;"),
        ("a", "use crate::{B, c::{self, C}};"),
        ("b", "fn f() { inner::g() }"),
        ("b::inner", "use super::super::a::A; // crate::c::C"),
        ("c", "#[cfg(test)]\nmod tests { use crate::a::A; }"),
    ];
    let sources = sources.map(|(path, text)| (module(path, "::"), text.to_owned()));
    let graph = graph(&sources.into());
    let imports = |from: &str| Vec::from_iter(graph[&module(from, "::")].iter().map(|to| to.join("::")));
    assert_eq!(imports("a"), ["b", "c"]);
    assert_eq!(imports("b"), ["b::inner"]);
    assert_eq!(imports("b::inner"), ["a"]);
    assert_eq!(imports("c"), [""; 0]);
}

fn module(path: &str, separator: &str) -> Module {
    let names = path
        .split(separator)
        .filter(|name| !["", "lib", "mod"].contains(name));
    names.map(str::to_owned).collect()
}

fn sources(directory: &str) -> BTreeMap<Module, String> {
    let source = |file: &std::path::PathBuf| {
        let path = file.to_str()?.strip_prefix(directory)?.strip_suffix(".rs")?;
        Some((module(path, "/"), crate::read(file)?))
    };
    let sources: BTreeMap<_, _> = crate::files().iter().filter_map(source).collect();
    assert!(!sources.is_empty(), "{directory} has no files");
    sources
}

/// Returns all paths in a file, without those in comments and tests. `a::{b, c}` has two.
fn paths(text: &str) -> Vec<Module> {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let lines: Vec<&str> = code.lines().filter_map(|line| line.split("//").next()).collect();
    let code = lines.join("\n") + "\n";
    let (mut found, mut groups) = (Vec::new(), Vec::<String>::new());
    let mut word = String::new();
    for c in code.chars() {
        if c.is_alphanumeric() || c == '_' || c == ':' {
            word.push(c);
            continue;
        }
        let path = groups.last().cloned().unwrap_or_default() + &std::mem::take(&mut word);
        if c == '{' && path.ends_with("::") {
            groups.push(path);
            continue;
        }
        if path.contains("::") && !path.ends_with("::") {
            found.push(module(&path, "::"));
        }
        if c == '}' {
            groups.pop();
        }
    }
    found
}

/// Returns the module that defines what a path in the module `from` names; `None` for another crate.
fn resolve(paths: &BTreeMap<Module, Vec<Module>>, from: &Module, path: &[String]) -> Option<Module> {
    let mut module = from.clone();
    for (position, name) in path.iter().enumerate() {
        let child = [&module[..], std::slice::from_ref(name)].concat();
        match name.as_str() {
            "crate" => module.clear(),
            "super" => drop(module.pop()),
            "self" => {}
            _ if paths.contains_key(&child) => module = child,
            _ if position == 0 => return None,
            _ if module == *from => break,
            // The module may only pass on an item of one of its children.
            _ => {
                let is_of_child = |path: &&Module| {
                    let first = path.iter().find(|first| *first != "self");
                    let child: Module = module.iter().chain(first).cloned().collect();
                    path.last() == Some(name) && paths.contains_key(&child)
                };
                let original = paths[&module].iter().find(is_of_child);
                return Some(
                    original
                        .and_then(|path| resolve(paths, &module, path))
                        .unwrap_or(module),
                );
            }
        }
    }
    Some(module)
}

fn graph(sources: &BTreeMap<Module, String>) -> Graph {
    let paths: BTreeMap<_, _> = sources
        .iter()
        .map(|(module, text)| (module.clone(), paths(text)))
        .collect();
    let imports = |from: &Module| {
        let imports = paths[from].iter().filter_map(|path| resolve(&paths, from, path));
        (from.clone(), imports.filter(|to| to != from).collect())
    };
    paths.keys().map(imports).collect()
}
