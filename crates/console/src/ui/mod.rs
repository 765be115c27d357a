//! The web pages of the console, compiled into the program. Does not know HTTP: `gateway` and `ctl`
//! serve them.
//!
//! `web/` contains plain ES modules, which browsers load without a build step. `main.js` is the entry point, and `dom.js`
//! the rendering. All requests go through `api.js`. The pages use no other libraries.

#![forbid(unsafe_code)]

mod manual;

use sha2::{Digest, Sha256};
use std::borrow::Cow;
use std::sync::LazyLock;

/// A file for a browser.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Page {
    /// Value of `Content-Type`.
    pub content_type: &'static str,
    /// The whole file.
    pub content: Cow<'static, [u8]>,
    /// Whether the path contains a hash of the contents, so that browsers can keep the file.
    pub is_immutable: bool,
}

/// Headers of all pages. Even if a page had a fault that let a key or value insert markup, the browser would run no script
/// that is not a file of this server, and send no data to another one.
pub const SECURITY_HEADERS: &[(&str, &str)] = &[
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    // For browsers without `frame-ancestors`.
    ("x-frame-options", "DENY"),
    // Addresses of pages contain keys.
    ("referrer-policy", "no-referrer"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
];

macro_rules! files {
    ($($path:literal,)*) => {
        /// Files of `web/` with their paths.
        const FILES: &[(&str, &[u8])] = &[$(($path, include_bytes!(concat!(env!("OUT_DIR"), "/web/", $path))),)*];
    };
}

files! {
    "accounts.js",
    "address.js",
    "age.js",
    "api.js",
    "attribution.js",
    "bytes.js",
    "changes.js",
    "chart.js",
    "clock.js",
    "cluster.js",
    "confirm.js",
    "connection.js",
    "deleted.js",
    "dom.js",
    "edit.js",
    "editor.js",
    "failure.js",
    "format.js",
    "icon.svg",
    "import.js",
    "importparts.js",
    "instances.js",
    "joining.js",
    "jsoncheck.js",
    "linediff.js",
    "lineends.js",
    "links.js",
    "login.js",
    "main.js",
    "membercharts.js",
    "members.js",
    "outage.js",
    "outcome.js",
    "pager.js",
    "pages/access.js",
    "pages/events.js",
    "pages/key.js",
    "pages/keys.js",
    "pages/leases.js",
    "pages/load.js",
    "pages/locks.js",
    "pages/overview.js",
    "pages/prefix.js",
    "pages/requests.js",
    "pages/services.js",
    "permissions.js",
    "poll.js",
    "quorum.js",
    "resource.js",
    "rollback.js",
    "search.js",
    "session.js",
    "settings.js",
    "shortcuts.js",
    "space.js",
    "state.js",
    "style.css",
    "transfer.js",
    "tree.js",
    "ttl.js",
    "ui.js",
    "value.js",
    "versions.js",
    "watch.js",
    "watchers.js",
}

/// The first page, in which the paths of all files are inserted.
const INDEX: &str = include_str!("../../web/index.html");

/// Hash of all files. It is a part of their paths. The modules import each other by relative paths, so a page never mixes
/// files of different versions.
static HASH: LazyLock<String> = LazyLock::new(|| {
    let mut hash = Sha256::new_with_prefix(INDEX);
    for (path, content) in FILES {
        hash.update(path);
        hash.update(content);
    }
    for (_, _, body) in manual::PAGES {
        hash.update(body);
    }
    hex::encode(&hash.finalize()[..8])
});

/// Returns the version of the pages, which changes with their contents.
pub fn version() -> &'static str {
    &HASH
}

/// Returns a file by its path, relative to the address of the console; the empty path is the first page.
pub fn find(path: &str) -> Option<Page> {
    if path.is_empty() {
        return Some(Page {
            content_type: "text/html; charset=utf-8",
            content: Cow::Owned(index().into_bytes()),
            is_immutable: false,
        });
    }
    if let Some(name) = path.strip_prefix("docs/") {
        return manual::find(name);
    }
    let path = path.strip_prefix(version())?.strip_prefix('/')?;
    let (path, content) = FILES.iter().find(|(name, _)| *name == path)?;
    let content_type = match path.rsplit_once('.') {
        Some((_, "css")) => "text/css; charset=utf-8",
        Some((_, "svg")) => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Some(Page {
        content_type,
        content: Cow::Borrowed(content),
        is_immutable: true,
    })
}

/// Returns the first page for a server that has logged in for the user. `user` is the name in base64, and empty if the
/// server does not know it.
pub fn index_with_login(user: &str) -> String {
    let user = user.replace(|c: char| !c.is_ascii_alphanumeric() && !"+/=".contains(c), "");
    index().replace("<body>", &format!("<body data-login=\"{user}\">"))
}

/// Returns the first page. It names all modules, so that the browser does not discover them one after the other.
fn index() -> String {
    let modules = FILES
        .iter()
        .filter(|(path, _)| path.ends_with(".js") && *path != "main.js");
    let preload: Vec<String> = modules
        .map(|(path, _)| format!("<link rel=\"modulepreload\" href=\"BASE/{path}\">"))
        .collect();
    INDEX
        .replace("PRELOAD", &preload.join("\n"))
        .replace("BASE", version())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    /// Fault: a new file works during development, but is missing in the program.
    #[test]
    fn all_files_are_embedded() {
        let web = Path::new(env!("CARGO_MANIFEST_DIR")).join("web");
        let mut found = Vec::new();
        for directory in ["", "pages/"] {
            for entry in std::fs::read_dir(web.join(directory)).unwrap() {
                let entry = entry.unwrap();
                if entry.file_type().unwrap().is_file() {
                    found.push(format!("{directory}{}", entry.file_name().to_str().unwrap()));
                }
            }
        }
        found.retain(|path| path != "index.html");
        found.sort();
        let embedded: Vec<&str> = FILES.iter().map(|(path, _)| *path).collect();
        assert_eq!(embedded, found);
    }

    #[test]
    fn the_first_page_names_existing_files() {
        let index = String::from_utf8(find("").unwrap().content.into_owned()).unwrap();
        let links = index.split(['"']).filter(|text| text.starts_with(version()));
        assert_eq!(links.clone().count(), FILES.len());
        for link in links {
            assert!(find(link).is_some_and(|page| page.is_immutable), "{link}");
        }
    }

    /// Fault: the pages grow beyond what a program should embed, for example with a library.
    #[test]
    fn the_pages_stay_small() {
        let bytes: usize = FILES.iter().map(|(_, content)| content.len()).sum();
        assert!(bytes < 300_000, "{bytes} bytes");
    }

    /// Fault: a key or value with markup is interpreted as a part of the page, or the page loads files of other hosts.
    #[test]
    fn the_modules_insert_no_markup_and_use_no_other_hosts() {
        for (path, content) in FILES {
            let text = std::str::from_utf8(content).unwrap();
            for forbidden in [
                "innerHTML",
                "outerHTML",
                "insertAdjacent",
                "document.write",
                "eval(",
                "new Function",
            ] {
                assert!(!text.contains(forbidden), "{path} contains {forbidden}");
            }
            let addresses = text
                .match_indices("://")
                .filter(|(at, _)| !text[at + 3..].starts_with("www.w3.org/2000/svg"));
            assert_eq!(addresses.count(), 0, "{path} contains an address");
        }
    }

    #[test]
    fn unknown_paths_and_old_versions_are_not_found() {
        for path in [
            "main.js",
            "0123456789abcdef/main.js",
            "index.html",
            "/",
            "../Cargo.toml",
        ] {
            assert_eq!(find(path), None, "{path}");
        }
        assert_eq!(find(&format!("{}/nothing.js", version())), None);
    }
}
