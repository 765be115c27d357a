//! No value in the JSON output of a release since 0.6 disappears, or changes its type.

use compare::compatibility::json::{self, Items};
use compare::compatibility::{Build, recorded};

#[tokio::test(flavor = "multi_thread")]
async fn scripts_find_every_value_of_a_release() {
    let files = recorded(json::FILE);
    assert!(!files.is_empty());
    let mut items = Items::new();
    for file in files {
        items.extend(std::fs::read_to_string(file).unwrap().lines().map(str::to_owned));
    }
    // Catches a check that accepts everything.
    let invented = ["top -> .invented: string", "top -> .members[].name: number"];
    let invented = Items::from(invented.map(str::to_owned));
    let missing = json::missing(&Build::current(), &(&items | &invented)).await;
    assert_eq!(missing.unwrap(), invented);
}
