//! State of the user interface. Gets keys and data as arguments, and returns what must be done.

mod freshness;

use super::screen::{Content, Data, Screen};
use crate::print::age;
use crate::print::console::{printable, wrapped};
use bytes::Bytes;
use freshness::Age;
use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use rpc_client::kv;
use rpc_client::pb::quorate::console::v1::OverviewResponse;

/// Something to do outside of the state.
#[derive(Clone, PartialEq, Debug)]
pub enum Effect {
    /// Load the data of a screen.
    Load(Screen),
    /// Open an editor for a value, and then call [`App::edited`].
    Edit(Version, Bytes),
    /// Execute a change, if the key still has this version.
    Change(Change),
    /// End the program.
    Quit,
}

/// The version of a key that was shown when the user decided to change it.
#[derive(Clone, PartialEq, Debug)]
pub struct Version {
    pub key: Bytes,
    pub mod_revision: i64,
    pub lease: i64,
}

/// A change of a key.
#[derive(Clone, PartialEq, Debug)]
pub enum Change {
    Put(Version, Bytes),
    Delete(Version),
}

/// A screen with its position and data.
struct Page {
    screen: Screen,
    /// Selected row of a table, or first visible line of a text.
    position: usize,
    data: Option<Data>,
    age: Age,
}

/// Line at the bottom that the user edits.
#[derive(Default)]
pub enum Input {
    #[default]
    None,
    /// A command after `:`, or a search after `/`.
    Line(char, String),
    /// A question that `y` confirms.
    Confirm(String, Change),
}

/// The state.
pub struct App {
    /// The last one is visible. Never empty.
    pages: Vec<Page>,
    /// Latest state of the cluster, for the first line.
    pub overview: Option<Box<OverviewResponse>>,
    pub input: Input,
    /// Error or result of the last action.
    pub message: Option<String>,
    can_write: bool,
    /// Number of lines between the titles and the last line.
    height: usize,
    /// Number of columns.
    width: usize,
    overview_age: Age,
    /// Time of day in milliseconds; 0 until it is set.
    now_ms: i64,
}

impl App {
    /// Creates the state with the overview as its first screen.
    pub fn new(can_write: bool) -> App {
        App {
            pages: vec![Page::new(Screen::Overview)],
            overview: None,
            input: Input::None,
            message: None,
            can_write,
            height: 1,
            width: usize::MAX,
            overview_age: Age::default(),
            now_ms: 0,
        }
    }

    fn page(&self) -> &Page {
        // The first page is never removed.
        &self.pages[self.pages.len() - 1]
    }

    fn page_mut(&mut self) -> &mut Page {
        let last = self.pages.len() - 1;
        &mut self.pages[last]
    }

    /// Returns the visible screen.
    pub(crate) fn screen(&self) -> &Screen {
        &self.page().screen
    }

    /// Returns the text of the visible screen, and its position.
    pub(crate) fn content(&self) -> (Content, usize) {
        let page = self.page();
        (self.content_of(page), page.position)
    }

    fn content_of(&self, page: &Page) -> Content {
        let lines = match (page.screen.content(page.data.as_ref()), &page.age.failure) {
            (_, Some(failure)) if page.data.is_none() => {
                vec![format!("Not loaded: {}", printable(failure.as_bytes()))]
            }
            (Content::Text(lines), _) if page.screen == Screen::Overview && self.outage().is_some() => {
                let reason = self.overview_age.failure.as_deref().unwrap_or("no response yet");
                let notice = age::old_overview(self.overview_age.loaded_ms, self.now_ms, reason);
                notice.lines().map(str::to_owned).chain(lines).collect()
            }
            (Content::Text(lines), _) if matches!(page.screen, Screen::Overview | Screen::Events) => lines,
            (content, _) => return content,
        };
        Content::Text(lines.iter().flat_map(|line| wrapped(line, self.width)).collect())
    }

    /// Returns the last row or line of a page.
    fn end_of(&self, page: &Page) -> usize {
        match self.content_of(page) {
            Content::Table(_, rows) => rows.len().saturating_sub(1),
            Content::Text(lines) => lines.len().saturating_sub(1),
        }
    }

    pub(super) fn set_width(&mut self, width: usize) {
        self.width = width;
    }

    /// Returns what the visible screen leaves out.
    pub(crate) fn notice(&self) -> Option<String> {
        self.page().data.as_ref()?.notice()
    }

    /// Sets the number of visible lines.
    pub(crate) fn resize(&mut self, height: usize) {
        self.height = height.max(1);
    }

    /// Returns what to load in intervals.
    pub(crate) fn refresh(&self) -> Vec<Effect> {
        let mut screens = vec![Screen::Overview];
        if self.screen().is_live() && *self.screen() != Screen::Overview {
            screens.push(self.screen().clone());
        }
        screens.into_iter().map(Effect::Load).collect()
    }

    /// Stores loaded data in the screens that show it.
    pub fn loaded(&mut self, screen: &Screen, data: Result<Data, String>) {
        let data = match data {
            Ok(Data::Overview(now, _)) => {
                let before = self.overview.replace(now.clone());
                Data::Overview(now, before)
            }
            Ok(data) => data,
            // Not in `message`, where it would replace the outcome of a change.
            Err(error) => {
                let pages = self.pages.iter_mut().filter(|page| page.screen == *screen);
                let overview = (*screen == Screen::Overview).then_some(&mut self.overview_age);
                for age in pages.map(|page| &mut page.age).chain(overview) {
                    age.failure = Some(error.clone());
                }
                return;
            }
        };
        let age = Age {
            loaded_ms: self.now_ms,
            failure: None,
            is_unconfirmed: self.has_no_leader(),
        };
        if *screen == Screen::Overview {
            self.overview_age = age.clone();
        }
        for index in 0..self.pages.len() {
            if self.pages[index].screen == *screen {
                (self.pages[index].data, self.pages[index].age) = (Some(data.clone()), age.clone());
                self.pages[index].position = self.pages[index].position.min(self.end_of(&self.pages[index]));
            }
        }
    }

    /// Handles a key.
    pub fn press(&mut self, key: KeyEvent) -> Vec<Effect> {
        self.message = None;
        if key.code == KeyCode::Char('c') && key.modifiers.contains(KeyModifiers::CONTROL) {
            return vec![Effect::Quit];
        }
        match std::mem::take(&mut self.input) {
            Input::None => self.navigate(key),
            Input::Line(kind, mut text) => {
                match key.code {
                    KeyCode::Enter => return self.submit(kind, &text),
                    KeyCode::Esc => return Vec::new(),
                    KeyCode::Backspace if text.is_empty() => return Vec::new(),
                    KeyCode::Backspace => _ = text.pop(),
                    KeyCode::Char(c) => text.push(c),
                    _ => {}
                }
                self.input = Input::Line(kind, text);
                Vec::new()
            }
            Input::Confirm(_, change) => match key.code {
                KeyCode::Char('y') => vec![Effect::Change(change)],
                _ => Vec::new(),
            },
        }
    }

    fn navigate(&mut self, key: KeyEvent) -> Vec<Effect> {
        let is_control = key.modifiers.contains(KeyModifiers::CONTROL);
        let (height, end) = (self.height, self.end_of(self.page()));
        let position = self.page().position;
        let position = match key.code {
            KeyCode::Char('d') if is_control => return self.delete(),
            KeyCode::Char('f') if is_control => position + height,
            KeyCode::Char('b') if is_control => position.saturating_sub(height),
            KeyCode::PageDown => position + height,
            KeyCode::PageUp => position.saturating_sub(height),
            KeyCode::Char('j') | KeyCode::Down => position + 1,
            KeyCode::Char('k') | KeyCode::Up => position.saturating_sub(1),
            KeyCode::Char('g') | KeyCode::Home => 0,
            KeyCode::Char('G') | KeyCode::End => end,
            KeyCode::Enter => {
                let page = self.page();
                let next = page.screen.open(page.data.as_ref(), page.position);
                return next.map_or_else(Vec::new, |next| self.show(next));
            }
            KeyCode::Esc if self.pages.len() > 1 => {
                self.pages.pop();
                return Vec::new();
            }
            KeyCode::Char('r') => return vec![Effect::Load(self.screen().clone())],
            KeyCode::Char('e') => return self.edit(),
            KeyCode::Char('?') => return self.show(Screen::Help),
            KeyCode::Char('q') => return vec![Effect::Quit],
            KeyCode::Char(kind @ (':' | '/')) => {
                self.input = Input::Line(kind, String::new());
                return Vec::new();
            }
            _ => return Vec::new(),
        };
        self.page_mut().position = position.min(end);
        Vec::new()
    }

    fn show(&mut self, screen: Screen) -> Vec<Effect> {
        if screen == *self.screen() {
            return Vec::new();
        }
        self.pages.push(Page::new(screen.clone()));
        match screen {
            Screen::Help => Vec::new(),
            screen => vec![Effect::Load(screen)],
        }
    }

    fn submit(&mut self, kind: char, text: &str) -> Vec<Effect> {
        if kind == '/' {
            let prefix = match self.screen() {
                Screen::Keys(prefix) | Screen::Search { prefix, .. } => prefix.clone(),
                _ => Bytes::new(),
            };
            let text = text.to_owned();
            return self.show(Screen::Search { text, prefix });
        }
        let (command, argument) = text.trim().split_once(' ').unwrap_or((text.trim(), ""));
        match &*command.to_ascii_lowercase() {
            "overview" | "top" => self.show(Screen::Overview),
            "keys" => self.show(Screen::Keys(Bytes::copy_from_slice(argument.trim().as_bytes()))),
            "leases" => self.show(Screen::Leases),
            "events" => self.show(Screen::Events),
            "locks" => self.show(Screen::Locks),
            "requests" => self.show(Screen::Requests),
            "help" => self.show(Screen::Help),
            "q" | "quit" => vec![Effect::Quit],
            _ => {
                self.message = Some(format!("There is no command :{command}. Press ? for help."));
                Vec::new()
            }
        }
    }

    /// Returns the version of the key that is shown, with its value, if it may be changed.
    fn shown_version(&mut self) -> Option<(Version, Bytes)> {
        if !self.can_write {
            self.message = Some("Nothing can be changed without --write.".into());
            return None;
        }
        let found = match &self.page().data {
            Some(Data::Key(value, _)) if !value.kv.is_empty() => kv::key_value(&value.kv).ok(),
            _ => None,
        };
        let Some(kv) = found else {
            self.message = Some("Open a key first.".into());
            return None;
        };
        let version = Version {
            key: kv.key,
            mod_revision: kv.mod_revision,
            lease: kv.lease,
        };
        Some((version, kv.value))
    }

    fn delete(&mut self) -> Vec<Effect> {
        if let Some((version, _)) = self.shown_version() {
            let question = format!("Delete {}? (y/n)", printable(&version.key));
            self.input = Input::Confirm(question, Change::Delete(version));
        }
        Vec::new()
    }

    fn edit(&mut self) -> Vec<Effect> {
        let version = self.shown_version();
        let edit = version.map(|(version, value)| Effect::Edit(version, value));
        edit.into_iter().collect()
    }

    /// Handles the result of an editor.
    pub fn edited(&mut self, version: Version, before: &Bytes, after: Result<Bytes, String>) -> Vec<Effect> {
        match after {
            Err(error) => self.message = Some(error),
            Ok(after) if after == *before => self.message = Some("The value was not changed.".into()),
            Ok(after) => {
                let json = |bytes: &Bytes| serde_json::from_slice::<serde_json::Value>(bytes);
                let question = match (json(before), json(&after)) {
                    (Ok(old), Err(error)) if old.is_object() || old.is_array() => {
                        format!("The JSON is broken: {error}. Write it anyway? (y/n)")
                    }
                    _ => format!("Write {} bytes? (y/n)", after.len()),
                };
                self.input = Input::Confirm(question, Change::Put(version, after));
            }
        }
        Vec::new()
    }

    /// Handles the result of a change. Loads the key again.
    pub fn changed(&mut self, result: Result<(), String>) -> Vec<Effect> {
        self.message = Some(match result {
            Ok(()) => "Done.".into(),
            Err(error) => error,
        });
        vec![Effect::Load(self.screen().clone())]
    }
}

impl Page {
    fn new(screen: Screen) -> Page {
        Page {
            screen,
            position: 0,
            data: None,
            age: Age::default(),
        }
    }
}
