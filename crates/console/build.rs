//! Turns the manual into web pages, so that the advice of the console works without the internet, and prepares the
//! console's own files.

use pulldown_cmark::{Alignment, Event, Options, Parser, Tag, TagEnd, html};
use std::fmt::Write;
use std::path::Path;

const DOCS: &str = "../../docs";

/// The folders of the manual. The pages for developers are elsewhere, and members don't serve them.
const FOLDERS: [&str; 7] = [
    "start",
    "apps",
    "operate",
    "recover",
    "etcd",
    "about",
    "reference",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    if cfg!(not(feature = "ui")) {
        return Ok(());
    }
    println!("cargo:rerun-if-changed={DOCS}");
    let mut names = vec!["SUMMARY.md".to_owned()];
    for directory in FOLDERS {
        for entry in std::fs::read_dir(Path::new(DOCS).join(directory))? {
            names.push(format!("{directory}/{}", entry?.file_name().to_string_lossy()));
        }
    }
    names.retain(|name| name.ends_with(".md"));
    names.extend(programs(&names)?);
    names.sort();
    names.dedup();
    let mut pages = String::new();
    for name in &names {
        let mut text = read(name)?;
        if name == "SUMMARY.md" {
            text = contents(&text, &names);
        } else if !name.ends_with(".md") {
            text = format!("# `{name}`\n\n````\n{text}````");
        }
        let title = text.lines().find_map(|line| line.strip_prefix("# "));
        let title = title.ok_or(format!("docs/{name} has no title"))?.replace('`', "");
        writeln!(pages, "({name:?}, {title:?}, {:?}),", render(name, &text, &names))?;
    }
    let out = std::env::var("OUT_DIR")?;
    let out = Path::new(&out);
    std::fs::write(out.join("manual.rs"), format!("&[{pages}]"))?;
    println!("cargo:rerun-if-changed=web");
    Ok(copy_without_docs(Path::new("web"), out)?)
}

fn read(name: &str) -> std::io::Result<String> {
    std::fs::read_to_string(Path::new(DOCS).join(name))
}

/// Returns the example programs that the tutorials link to. Their directory can also contain a reader's build output.
fn programs(names: &[String]) -> std::io::Result<Vec<String>> {
    let mut programs = Vec::new();
    for name in names.iter().filter(|name| name.starts_with("apps/")) {
        let text = read(name)?;
        let paths = text
            .split("](code/")
            .skip(1)
            .filter_map(|rest| rest.split(')').next());
        programs.extend(paths.map(|path| format!("apps/code/{path}")));
    }
    Ok(programs)
}

/// Copies files without their JSDoc comments and their indentation, which browsers don't need. Line numbers stay the same.
fn copy_without_docs(path: &Path, out: &Path) -> std::io::Result<()> {
    if path.is_dir() {
        std::fs::create_dir_all(out.join(path))?;
        return std::fs::read_dir(path)?.try_for_each(|entry| copy_without_docs(&entry?.path(), out));
    }
    let mut in_block = false;
    let mut is_doc = |line: &str| {
        let was_in_block = in_block;
        in_block = line == "/**" || in_block && line != "*/";
        was_in_block || in_block || line.starts_with("/** ") && line.find("*/") == Some(line.len() - 2)
    };
    let text = String::from_utf8_lossy(&std::fs::read(path)?).into_owned();
    let lines = text.split_inclusive('\n').map(|line| {
        if is_doc(line.trim()) {
            "\n"
        } else {
            line.trim_start_matches(' ')
        }
    });
    std::fs::write(out.join(path), lines.collect::<String>())
}

/// Returns the table of contents with only the pages in `names`, and the sections that have any.
fn contents(summary: &str, names: &[String]) -> String {
    let mut text = String::from("# Manual\n");
    let mut heading = None;
    for line in summary.lines() {
        if line.starts_with("# ") {
            heading = Some(format!("\n#{line}\n\n"));
        } else if names.iter().any(|name| line.ends_with(&format!("]({name})"))) {
            text.extend(heading.take());
            text.extend([line, "\n"]);
        }
    }
    text
}

/// Leaves out markup and images. A link to a file that is not among `names` becomes its text, followed by the file's path.
fn render(page: &str, text: &str, names: &[String]) -> String {
    let (mut events, mut missing_file, mut in_image) = (Vec::new(), None, false);
    for (mut event, range) in Parser::new_ext(text, Options::ENABLE_TABLES).into_offset_iter() {
        match &mut event {
            Event::Html(_) | Event::InlineHtml(_) => continue,
            Event::Start(Tag::Image { .. }) | Event::End(TagEnd::Image) => {
                in_image = !in_image;
                continue;
            }
            _ if in_image => continue,
            Event::Start(Tag::Heading { id, .. }) => *id = Some(anchor(&text[range]).into()),
            // The security policy forbids inline styles.
            Event::Start(Tag::Table(alignments)) => alignments.fill(Alignment::None),
            Event::Start(Tag::Link { dest_url, .. }) => {
                let file = dest_url.split('#').next().unwrap_or_default();
                let target = match (page.split_once('/'), file.strip_prefix("../")) {
                    (None, _) => file.to_owned(),
                    (Some(_), Some(outside)) => outside.to_owned(),
                    (Some((directory, _)), None) => format!("{directory}/{file}"),
                };
                if !file.is_empty() && !file.contains("://") && !names.contains(&target) {
                    missing_file = Some(target);
                    continue;
                }
            }
            Event::End(TagEnd::Link) => {
                if let Some(file) = missing_file.take() {
                    event = Event::Text(format!(" (docs/{file} in the source tree)").into());
                }
            }
            _ => {}
        }
        events.push(event);
    }
    let mut page = String::new();
    html::push_html(&mut page, events.into_iter());
    page
}

/// Returns the anchor that GitHub gives to a heading.
fn anchor(heading: &str) -> String {
    let words = heading
        .trim_start_matches('#')
        .trim()
        .to_lowercase()
        .replace(' ', "-");
    words.replace(
        |letter: char| !letter.is_alphanumeric() && !"-_".contains(letter),
        "",
    )
}
