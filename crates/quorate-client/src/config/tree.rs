//! Keys and documents as one kind of tree.

use document::{Format, Layout, Leaf, Path, Sink, State, Step, Warning};
use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::io::{self, Cursor};

/// Keeps a key with thousands of slashes from overflowing the stack.
pub(super) const DEPTH_MAX: usize = 64;

/// What the children of a node are.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    /// Keys below a key, which can stand for a mapping or a list.
    Keys,
    Mapping,
    List,
}

/// A key or a part of a document.
#[derive(Default)]
pub(super) struct Node {
    pub(super) value: Option<Vec<u8>>,
    pub(super) leaf: Leaf,
    /// `None` if there is nothing below.
    pub(super) shape: Option<Shape>,
    /// Names with their values. A name can occur twice, and serde decides whether that is an error.
    children: Vec<(Node, Node)>,
    /// The last position of each name.
    positions: BTreeMap<Vec<u8>, usize>,
    /// The name in a custom tag of YAML, which selects the variant of an enum.
    pub(super) tag: Option<Box<Node>>,
    pub(super) line: Option<u64>,
    /// The value as a document, once a type has asked for more than text.
    pub(super) parsed: OnceCell<Box<Node>>,
}

impl Node {
    pub(super) fn scalar(value: &[u8], leaf: Leaf) -> Node {
        Node {
            value: Some(value.to_vec()),
            leaf,
            ..Node::default()
        }
    }

    /// Returns the names and their values, in the order of the document or of the keys.
    pub(super) fn children(&self) -> Vec<&(Node, Node)> {
        match self.shape {
            Some(Shape::Keys) => self.positions.values().map(|at| &self.children[*at]).collect(),
            _ => self.children.iter().collect(),
        }
    }

    /// Adds a key such as `database/host`, or replaces its value.
    pub(super) fn add_key(&mut self, name: &[u8], value: &[u8], line: Option<u64>) {
        let mut node = self;
        let mut parts = name.splitn(DEPTH_MAX + 1, |byte| *byte == b'/').peekable();
        while let Some(part) = parts.next() {
            node.shape = Some(Shape::Keys);
            // Some tools mark a folder with a key that ends in a slash.
            if part.is_empty() && parts.peek().is_none() {
                return;
            }
            node = node.child(part, Leaf::Text, false);
        }
        (node.value, node.line) = (Some(value.to_vec()), line);
    }

    fn child(&mut self, name: &[u8], written: Leaf, is_new: bool) -> &mut Node {
        let known = self.positions.get(name).copied().filter(|_| !is_new);
        let position = known.unwrap_or_else(|| {
            self.positions.insert(name.to_vec(), self.children.len());
            self.children.push((Node::scalar(name, written), Node::default()));
            self.children.len() - 1
        });
        &mut self.children[position].1
    }

    /// Returns the node at a path. With `is_new`, it is added even if its name is taken.
    fn find(&mut self, path: &Path, is_new: bool) -> &mut Node {
        let (mut node, mut steps) = (self, path.steps().peekable());
        while let Some((name, step)) = steps.next() {
            let (shape, written) = match step {
                Step::Name(written) => (Shape::Mapping, written),
                Step::Position => (Shape::List, Leaf::Text),
            };
            node.shape = Some(shape);
            node = node.child(name, written, is_new && steps.peek().is_none());
        }
        node
    }
}

/// Parses a value with the readers of `quoratectl import`. As there, `name` gives the format. Without one in its name, a
/// value is JSON or YAML.
pub(super) fn parse(name: &str, text: &[u8], may_be_scalar: bool) -> io::Result<(Node, Vec<Warning>)> {
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
    let first_line = document::first_line(&mut &*text).unwrap_or_default();
    let named = Format::named(name.as_ref());
    let is_table = document::is_section(&first_line) && matches!(named, None | Some(Format::Toml));
    let has_assignments = is_table || document::is_assignment(&first_line);
    // A single word, such as the variant of an enum, can stand under a name like `app.env`.
    let named = named.filter(|format| !format.has_assignments() || has_assignments || !may_be_scalar);
    if let Some(format) = named {
        return read(text, format);
    }
    // YAML has no comments like those of JSON, and JSON has no lists like `[a, b]`.
    let document = match first_line.starts_with(['{', '[', '"', '/']) {
        true => read(text, Format::Json).or_else(|error| read(text, Format::Yaml).map_err(|_| error)),
        false => read(text, Format::Yaml),
    };
    match document {
        // To YAML, lines of name=value are one long text.
        Ok((root, _)) if has_assignments && root.value.is_some() && !may_be_scalar => Err(unnamed()),
        Err(_) if has_assignments => Err(unnamed()),
        document => document,
    }
}

fn unnamed() -> io::Error {
    io::Error::other(
        "this is neither JSON nor YAML. For lines of name=value, the key must end in .toml, .properties or .env",
    )
}

fn read(text: &[u8], format: Format) -> io::Result<(Node, Vec<Warning>)> {
    let mut builder = Builder {
        root: Node::default(),
        format,
        state: State::new(document::Options {
            layout: Layout::Tree,
            document: None,
            value_bytes_max: 2 * text.len() + (1 << 20),
            held_bytes_max: 100 * text.len() + (16 << 20),
            total_bytes_max: 10 * text.len() as u64 + (16 << 20),
        }),
    };
    document::read(&mut Cursor::new(text), format, &mut builder)?;
    Ok((builder.root, builder.state.warnings))
}

struct Builder {
    root: Node,
    format: Format,
    state: State,
}

impl Sink for Builder {
    fn state(&mut self) -> &mut State {
        &mut self.state
    }

    fn begin(&mut self, path: &Path, tag: Option<&str>) {
        let node = self.root.find(path, true);
        let variant = tag
            .and_then(|tag| tag.strip_prefix('!'))
            .filter(|name| !name.is_empty());
        node.tag = variant.map(|name| Box::new(Node::scalar(name.as_bytes(), Leaf::Text)));
        node.line = Some(self.state.line);
    }

    fn leaf(&mut self, path: &Path, value: &[u8], leaf: Leaf) -> io::Result<()> {
        let line = Some(self.state.line);
        if leaf == Leaf::Untyped {
            self.root.add_key(path.name(), value, line);
            return Ok(());
        }
        let node = self.root.find(path, false);
        if self.format == Format::Toml && (node.value.is_some() || node.shape.is_some()) {
            return Err(io::Error::other("a name occurs twice"));
        }
        match leaf {
            Leaf::EmptyMapping => node.shape = Some(Shape::Mapping),
            Leaf::EmptyList => node.shape = Some(Shape::List),
            _ => (node.value, node.leaf, node.line) = (Some(value.to_vec()), leaf, line),
        }
        Ok(())
    }
}
