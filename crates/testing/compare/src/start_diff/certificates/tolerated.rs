//! The flaws that Quorate accepts and etcd rejects, because a release accepted them (docs/reference/protocol.md).

use super::encode::{Template, sequence, value};

/// Returns a chain, from the leaf to the root, without these flaws.
pub(super) fn correct(mut chain: [Template; 3]) -> [Template; 3] {
    for it in &mut chain {
        if matches!(it.serial, [0x80] | [0, 1]) {
            it.serial = &[1];
        }
        if it.name == value(0x13, &[b"a_b"]) {
            it.name = value(0x0c, &[b"a_b"]);
        }
        // A repeated unknown extension.
        it.remove(98);
        // A critical key identifier.
        for (id, is_critical, _) in &mut it.extensions {
            *is_critical &= *id != 14;
        }
    }
    let is_directory = |content: &[u8]| content.ends_with(b"\xa4\x02\x30\0");
    let [leaf, intermediate, root] = &mut chain;
    leaf.extensions.retain(|(_, _, content)| !is_directory(content));
    // The key usage.
    let lacks_signing = |it: &Template| it.extensions.contains(&(15, true, value(3, &[b"\x07\x80"])));
    for ca in [intermediate, &mut *root]
        .into_iter()
        .filter(|ca| lacks_signing(ca))
    {
        ca.remove(15);
    }
    let content = |id| {
        root.extensions
            .iter()
            .find(|found| found.0 == id)
            .map(|found| &found.2)
    };
    let is_ca = match content(19) {
        Some(constraints) => constraints.contains(&0xff),
        None => content(17).is_none() && content(37).is_none(),
    };
    if is_ca && content(19) != Some(&sequence(&[b"\x01\x01\xff"])) {
        root.set(19, true, sequence(&[b"\x01\x01\xff"]));
    }
    if is_ca {
        // Purposes, an unknown extension, and constraints on directory names.
        (root.extensions).retain(|(id, _, content)| ![37, 99].contains(id) && !is_directory(content));
    }
    chain
}
