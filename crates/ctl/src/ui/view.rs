//! Draws the state.

use super::app::{App, Input};
use super::screen::{Content, Screen};
use crate::print::age::period;
use crate::print::console::{columns, padded, printable};
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout};
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::{Line, Span};
use rpc_client::pb::quorate::console::v1::problem::Severity;

const HINTS: &str = "Enter open   Esc back   / search   : command   ? help   q quit";

/// Draws the whole terminal: state of the cluster, title, contents, and the line for input and messages.
pub fn draw(app: &mut App, frame: &mut Frame) {
    let rows = [
        Constraint::Length(1),
        Constraint::Length(1),
        Constraint::Min(1),
        Constraint::Length(1),
    ];
    let [top, title, body, bottom] = Layout::vertical(rows).areas(frame.area());
    let bold = Style::new().add_modifier(Modifier::BOLD);
    let reversed = Style::new().add_modifier(Modifier::REVERSED);
    let width = usize::from(frame.area().width);
    frame.render_widget(
        Line::styled(padded(&state(app), width), reversed.fg(health(app))),
        top,
    );
    let notice = app.notice().map(|notice| format!("  ({notice})"));
    let (age, is_old) = app.age().unwrap_or_default();
    let age = if age.is_empty() { age } else { format!("  {age}") };
    app.set_width(width);
    let spans = [
        Span::styled(app.screen().title(), bold),
        Span::styled(age, if is_old { Color::Red } else { Color::Reset }),
        Span::styled(notice.unwrap_or_default(), Color::Yellow),
    ];
    frame.render_widget(Line::from_iter(spans), title);

    let height = usize::from(body.height);
    let mut lines = Vec::new();
    match app.content() {
        (Content::Text(text), position) => {
            app.resize(height);
            let mut is_history = false;
            for (number, line) in text.into_iter().enumerate().take(position + height) {
                is_history |= matches!(app.screen(), Screen::Key(_)) && line == "HISTORY";
                let colour = colour(app.screen(), is_history, &line);
                if number >= position {
                    lines.push(Line::styled(line, colour));
                }
            }
        }
        (Content::Table(titles, rows), selected) => {
            let visible = height.saturating_sub(1).max(1);
            app.resize(visible);
            let widths = widths(titles, &rows);
            let titles = titles.iter().map(|title| title.trim_start().to_owned());
            let titles: Vec<String> = titles.collect();
            lines.push(Line::styled(format_row(&titles, &widths), bold.fg(Color::Cyan)));
            if rows.is_empty() {
                lines.push(Line::raw("Nothing found."));
            }
            // The selected row is the last one, unless it is on the first page.
            let first = (selected + 1).saturating_sub(visible);
            for (number, row) in rows.iter().enumerate().skip(first).take(visible) {
                let text = format_row(row, &widths);
                lines.push(match number == selected {
                    true => Line::styled(padded(&text, width), reversed),
                    false => Line::raw(text),
                });
            }
        }
    }
    for (line, area) in lines.into_iter().zip(body.rows()) {
        frame.render_widget(line, area);
    }
    let input = match (&app.input, &app.message) {
        (Input::Line(kind, text), _) => format!("{kind}{text}█"),
        (Input::Confirm(question, _), _) => question.clone(),
        (Input::None, Some(message)) => printable(message.as_bytes()),
        (Input::None, None) => HINTS.to_owned(),
    };
    frame.render_widget(Line::raw(input), bottom);
}

/// Returns the colour of the first line. The terminal library leaves out all colours if `NO_COLOR` is set.
fn health(app: &App) -> Color {
    let Some(overview) = &app.overview else {
        return Color::Reset;
    };
    if app.outage().is_some() {
        return Color::Magenta;
    }
    match overview.problems.first().map(|problem| problem.severity()) {
        None => Color::Green,
        Some(Severity::Warning) => Color::Yellow,
        Some(Severity::Critical) => Color::Red,
    }
}

/// Returns the colour of a line of text.
fn colour(screen: &Screen, is_history: bool, line: &str) -> Color {
    let begins = |start| line.starts_with(start);
    match screen {
        _ if is_history && begins("  +") => Color::Green,
        _ if is_history && begins("  -") => Color::Red,
        _ if is_history && !begins(" ") => Color::Cyan,
        Screen::Overview if begins("CRITICAL") || begins("UNKNOWN") || begins("OLD") => Color::Red,
        Screen::Overview if begins("WARNING") => Color::Yellow,
        Screen::Overview if begins("MEMBER ") => Color::Cyan,
        Screen::Events if line.split_whitespace().nth(1) == Some("WARN") => Color::Yellow,
        _ => Color::Reset,
    }
}

/// Returns the first line.
fn state(app: &App) -> String {
    let Some(overview) = &app.overview else {
        return " Connecting…".into();
    };
    if let Some(age) = app.outage() {
        return format!(
            " STATE UNKNOWN   no response for {}   all data is old",
            period(age)
        );
    }
    let leader = overview
        .members
        .iter()
        .find(|member| member.id == overview.leader);
    let leader = leader.map_or_else(|| "none".into(), |leader| printable(leader.name.as_bytes()));
    let problems = match console::shown_problems(&overview.problems).len() {
        0 => "no problems".to_owned(),
        1 => "1 PROBLEM".to_owned(),
        number => format!("{number} PROBLEMS"),
    };
    format!(
        " Quorate {}   leader {leader}   revision {}   {} keys   {problems}",
        overview.cluster_version,
        overview.header.unwrap_or_default().revision,
        overview.keys,
    )
}

/// Returns the width of each column; negative for those that are aligned to the left.
fn widths(titles: &[&str], rows: &[Vec<String>]) -> Vec<isize> {
    let width = |(column, title): (usize, &&str)| {
        let cells = rows.iter().filter_map(|row| row.get(column));
        let widest = cells.map(|cell| columns(cell)).max().unwrap_or(0);
        let width = widest.max(title.trim_start().len()) as isize;
        if title.starts_with(' ') { width } else { -width }
    };
    titles.iter().enumerate().map(width).collect()
}

fn format_row(cells: &[String], widths: &[isize]) -> String {
    let cells = cells.iter().zip(widths).map(|(cell, width)| {
        let columns = width.unsigned_abs();
        match *width > 0 {
            // Only numbers are aligned to the right.
            true => format!("{cell:>columns$}"),
            false => padded(cell, columns),
        }
    });
    cells.collect::<Vec<_>>().join("  ")
}
