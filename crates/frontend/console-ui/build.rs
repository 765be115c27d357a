//! Turns the manual into web pages, so that the advice of the console works without the internet.

use pulldown_cmark::{Alignment, Event, Options, Parser, Tag, TagEnd, html};
use std::fmt::Write;
use std::path::Path;

const DOCS: &str = "../../../docs";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed={DOCS}");
    let mut names = Vec::new();
    for entry in std::fs::read_dir(DOCS)? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.retain(|name| {
        name.ends_with(".md") && !["ARCHITECTURE.md", "README.md", "benchmarks.md"].contains(&&**name)
    });
    names.sort();
    let mut pages = String::new();
    for name in &names {
        let text = std::fs::read_to_string(Path::new(DOCS).join(name))?;
        writeln!(pages, "({name:?}, {:?}),", render(&text, &names))?;
    }
    std::fs::write(
        Path::new(&std::env::var("OUT_DIR")?).join("manual.rs"),
        format!("&[{pages}]"),
    )?;
    Ok(())
}

/// Leaves out markup and images, and keeps only the text of links to files that are not among `names`.
fn render(text: &str, names: &[String]) -> String {
    let (mut events, mut keeps_link) = (Vec::new(), true);
    for (mut event, range) in Parser::new_ext(text, Options::ENABLE_TABLES).into_offset_iter() {
        match &mut event {
            // A renamed heading keeps its old anchor in an empty element.
            Event::InlineHtml(tag) if tag.starts_with("<a id=\"") || &**tag == "</a>" => {}
            Event::Html(_)
            | Event::InlineHtml(_)
            | Event::Start(Tag::Image { .. })
            | Event::End(TagEnd::Image) => continue,
            Event::Start(Tag::Heading { id, .. }) => *id = Some(anchor(&text[range]).into()),
            // The security policy forbids inline styles.
            Event::Start(Tag::Table(alignments)) => alignments.fill(Alignment::None),
            Event::Start(Tag::Link { dest_url, .. }) => {
                let file = dest_url.split('#').next().unwrap_or_default();
                keeps_link =
                    file.is_empty() || file.starts_with("https:") || names.iter().any(|name| name == file);
            }
            _ => {}
        }
        if keeps_link || !matches!(event, Event::Start(Tag::Link { .. }) | Event::End(TagEnd::Link)) {
            events.push(event);
        }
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
