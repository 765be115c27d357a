//! Full-screen user interface. `app` has the state and `screen` the contents, both without I/O; this file connects them
//! with the terminal and the server.

pub mod app;
mod request;
pub mod screen;
pub mod view;

use crate::command::args::none;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::manual::Page;
use crate::print::age::now_ms;
use app::{App, Effect};
use bytes::Bytes;
use clap::Args;
use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, Event};
use rpc_client::Client;
use screen::{Data, Screen};
use std::io::{IsTerminal, Write};
use std::process::Command;
use std::sync::mpsc as blocking;
use std::time::Duration;
use tokio::sync::mpsc;

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "ui",
    args: &[],
    examples: &[
        ("Explore a cluster", "quoratectl ui"),
        ("Also edit and delete keys", "quoratectl ui --write"),
    ],
}];

/// Time between updates of the cluster's state.
const REFRESH: Duration = Duration::from_secs(2);

#[derive(Args, Debug)]
pub(crate) struct Flags {
    #[arg(hide = true)]
    args: Vec<String>,
    /// Allow changes
    #[arg(long)]
    write: bool,
    /// Separator between the levels of a key
    #[arg(long, default_value = "/", value_name = "TEXT")]
    separator: String,
}

/// An event for the loop.
enum Message {
    Terminal(Event),
    Loaded(Screen, Result<Data, String>),
    Changed(Result<(), String>),
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    none(&flags.args, "ui command accepts no arguments")?;
    if !crate::output::is_terminal() || !std::io::stdin().is_terminal() {
        return Err(Failure::error(
            "ui command needs a terminal. Use top, tree and search in scripts",
        ));
    }
    let client = context.status_client().await?;
    let separator = Bytes::from(flags.separator);
    // Fails with an explanation if the server does not have the service.
    let overview = request::load(&client, &Screen::Overview, &separator, false).await?;
    let mut app = App::new(flags.write);
    app.set_time(now_ms());
    app.loaded(&Screen::Overview, Ok(overview));
    let terminal = ratatui::try_init().map_err(Failure::io)?;
    let result = serve(terminal, &client, app, &separator).await;
    ratatui::restore();
    result
}

async fn serve(mut terminal: DefaultTerminal, client: &Client, mut app: App, separator: &Bytes) -> Result {
    let (sender, mut messages) = mpsc::unbounded_channel();
    let (resume, resumed) = blocking::channel();
    let keys = sender.clone();
    std::thread::spawn(move || read_terminal(&keys, &resumed));
    let mut interval = tokio::time::interval(REFRESH);
    // Requests that hang must not pile up, and their late errors must not follow newer data.
    let mut loading: Vec<Screen> = Vec::new();
    loop {
        app.set_time(now_ms());
        terminal
            .draw(|frame| view::draw(&mut app, frame))
            .map_err(Failure::io)?;
        let effects = tokio::select! {
            _ = interval.tick() => {
                let mut effects = app.refresh();
                effects.retain(|effect| !matches!(effect, Effect::Load(screen) if loading.contains(screen)));
                effects
            }
            message = messages.recv() => match message {
                Some(Message::Terminal(Event::Key(key))) if key.is_press() => {
                    let effects = app.press(key);
                    // An editor must get the keys that follow.
                    if let [Effect::Edit(version, value)] = &effects[..] {
                        let edited = edit(value);
                        terminal = ratatui::try_init().map_err(Failure::io)?;
                        let _ = resume.send(());
                        app.edited(version.clone(), value, edited)
                    } else {
                        let _ = resume.send(());
                        effects
                    }
                }
                Some(Message::Terminal(_)) => {
                    let _ = resume.send(());
                    Vec::new()
                }
                Some(Message::Loaded(screen, data)) => {
                    loading.retain(|other| *other != screen);
                    app.set_time(now_ms());
                    app.loaded(&screen, data);
                    Vec::new()
                }
                Some(Message::Changed(result)) => app.changed(result),
                None => return Ok(()),
            },
        };
        for effect in effects {
            let (client, sender) = (client.clone(), sender.clone());
            // Sending fails only when the program ends.
            match effect {
                Effect::Load(screen) => {
                    let (separator, is_local) = (separator.clone(), app.has_no_leader());
                    loading.push(screen.clone());
                    _ = tokio::spawn(async move {
                        let data = request::load(&client, &screen, &separator, is_local).await;
                        let _ = sender.send(Message::Loaded(
                            screen,
                            data.map_err(|failure| failure.message().to_owned()),
                        ));
                    })
                }
                Effect::Change(change) => {
                    _ = tokio::spawn(async move {
                        let result = request::change(&client, change).await;
                        let _ = sender.send(Message::Changed(result));
                    })
                }
                // Handled above.
                Effect::Edit(..) => {}
                Effect::Quit => return Ok(()),
            }
        }
    }
}

/// Sends the events of the terminal. Waits after each until it has been handled, because it can start an editor.
fn read_terminal(events: &mpsc::UnboundedSender<Message>, resumed: &blocking::Receiver<()>) {
    while let Ok(event) = event::read() {
        if events.send(Message::Terminal(event)).is_err() || resumed.recv().is_err() {
            return;
        }
    }
}

/// Opens a value in the user's editor, and returns the new value.
fn edit(value: &Bytes) -> Result<Bytes, String> {
    ratatui::restore();
    let editor = ["VISUAL", "EDITOR"].into_iter().find_map(std::env::var_os);
    let editor = editor.unwrap_or_else(|| "vi".into());
    let edited = || -> std::io::Result<Bytes> {
        // Only the user can read the file, because the value can be a secret.
        let mut file = tempfile::NamedTempFile::new()?;
        file.write_all(value)?;
        // A shell, because the variable can contain arguments.
        let status = Command::new("sh")
            .arg("-c")
            .arg("exec $QUORATECTL_EDITOR \"$1\"")
            .arg("sh")
            .arg(file.path())
            .env("QUORATECTL_EDITOR", &editor)
            .status()?;
        if !status.success() {
            return Err(std::io::Error::other(format!(
                "{} failed",
                editor.to_string_lossy()
            )));
        }
        let mut edited = std::fs::read(file.path())?;
        // Editors end the last line, which most values do not.
        if !value.ends_with(b"\n") && edited.ends_with(b"\n") {
            edited.pop();
            if !value.ends_with(b"\r") && edited.ends_with(b"\r") {
                edited.pop();
            }
        }
        Ok(edited.into())
    };
    edited().map_err(|error| format!("Nothing was written: {error}"))
}
