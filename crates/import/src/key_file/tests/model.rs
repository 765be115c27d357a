//! Random YAML with anchors and merge keys. serde_yaml says what it means, and each key must be a JSON pointer to a leaf
//! of that. The same tree, written as JSON and as TOML, must give the same keys.

use super::{flattening, import_with};
use crate::key_file::FileBug;
use serde_json::Value;
use support::SplitMix64;

const SEEDS: u64 = 150;

/// Returns a mapping. The anchors `x` and `y` stand for mappings without merge keys, since serde_yaml merges only one level.
fn mapping(random: &mut SplitMix64, depth: u32, has_aliases: bool) -> String {
    let mut entries = Vec::new();
    for name in ["a", "b", "<<", "c"] {
        let value = match random.below(if depth == 0 { 2 } else { 6 }) {
            0 => continue,
            _ if name == "<<" && !has_aliases => continue,
            _ if name == "<<" => random.pick(&["*x", "[*x, *y]", "[*y, *x]"]).to_owned(),
            2 => mapping(random, depth - 1, has_aliases),
            3 => format!(
                "[{}, {}]",
                mapping(random, depth - 1, has_aliases),
                mapping(random, depth - 1, has_aliases)
            ),
            4 if has_aliases => "*y".to_owned(),
            _ => format!("v{}", random.below(1000)),
        };
        entries.push(format!("{name}: {value}"));
    }
    format!("{{{}}}", entries.join(", "))
}

fn toml(table: &Value, path: &str) -> String {
    let (mut values, mut tables) = (String::new(), String::new());
    for (name, value) in table.as_object().unwrap() {
        let inner = format!("{path}{name}.");
        match value {
            Value::Object(_) => tables += &format!("[{path}{name}]\n{}", toml(value, &inner)),
            Value::Array(list) => tables.extend(
                list.iter()
                    .map(|value| format!("[[{path}{name}]]\n{}", toml(value, &inner))),
            ),
            _ => values += &format!("{name} = {value}\n"),
        }
    }
    values + &tables
}

fn holds(seed: u64) -> bool {
    let random = &mut SplitMix64(seed);
    let [old, x, y] = [(); 3].map(|()| mapping(random, 1, false));
    let yaml = format!(
        "y: &y {y}\nold: &x {old}\nx: &x {x}\nz: {}",
        mapping(random, 3, true)
    );
    let mut tree: serde_yaml::Value = serde_yaml::from_str(&yaml).unwrap();
    tree.apply_merge().unwrap();
    let tree = serde_json::to_value(tree).unwrap();
    let json = tree.to_string();
    let leaves = json.matches("\"v").count() + json.matches("{}").count();
    let is_leaf = |(key, value): (&Vec<u8>, &Vec<u8>)| match tree.pointer(&format!("/{}", key.escape_ascii()))
    {
        Some(Value::String(text)) => text.as_bytes() == value,
        other => other == Some(&serde_json::json!({})) && value.is_empty(),
    };
    [("a.yaml", yaml), ("a.json", json), ("a.toml", toml(&tree, ""))]
        .iter()
        .all(|(name, text)| {
            import_with(text.as_bytes(), &flattening(name))
                .is_ok_and(|keys| keys.len() == leaves && keys.iter().all(is_leaf))
        })
}

#[test]
fn keys_are_the_leaves_of_the_document() {
    assert_eq!((0..SEEDS).find(|seed| !holds(*seed)), None);
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, FileBug, || !(0..SEEDS).all(holds));
