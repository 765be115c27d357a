//! Screens of `ui`, as golden files, and its reaction to keys.

use ctl::ui::app::{App, Change as Write, Effect, Version};
use ctl::ui::screen::{Data, Screen};
use ctl::ui::view;
use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use rpc_client::pb::mvccpb::Event;
use rpc_client::pb::quorate::console::v1::*;

fn press(app: &mut App, keys: &str) -> Vec<Effect> {
    let mut effects = Vec::new();
    for c in keys.chars() {
        let code = match c {
            '\n' => KeyCode::Enter,
            '\x1b' => KeyCode::Esc,
            c => KeyCode::Char(c),
        };
        effects.extend(app.press(KeyEvent::new(code, KeyModifiers::NONE)));
    }
    effects
}

fn control(app: &mut App, c: char) -> Vec<Effect> {
    app.press(KeyEvent::new(KeyCode::Char(c), KeyModifiers::CONTROL))
}

fn draw(app: &mut App, name: &str, out: &mut String) {
    let mut terminal = Terminal::new(TestBackend::new(100, 20)).unwrap();
    terminal.draw(|frame| view::draw(app, frame)).unwrap();
    let lines = terminal.backend().to_string();
    let lines = lines.lines().map(|line| line.trim_matches('"').trim_end());
    *out += &format!("== {name}\n{}\n", lines.collect::<Vec<_>>().join("\n"));
}

fn overview() -> OverviewResponse {
    OverviewResponse {
        cluster_version: "3.7".into(),
        leader: 1,
        keys: 1000,
        members: vec![MemberOverview {
            id: 1,
            name: "m1".into(),
            status: Some(MemberStatus::default()),
            ..Default::default()
        }],
        problems: vec![Problem {
            description: "The cluster is lonely.".into(),
            advice: "Add members.".into(),
            ..Default::default()
        }],
        ..Default::default()
    }
}

fn keys() -> Data {
    let node = |number: i64| TreeNode {
        name: format!("app/{number:02}{}", if number == 1 { "/" } else { "" }).into(),
        is_prefix: number == 1,
        keys: number * number,
        bytes: number * 1000,
        ..Default::default()
    };
    Data::Keys(TreeResponse {
        nodes: (0..30).map(node).collect(),
        ..Default::default()
    })
}

fn key() -> Data {
    let decoded = |text: &str| {
        Some(DecodedValue {
            format: Format::Text as i32,
            text: text.into(),
            ..Default::default()
        })
    };
    let (new, old) = (
        model::encode_key_value(b"app/00", 5, 9, 2, b"new\x1b[2J", 0),
        model::encode_key_value(b"app/00", 5, 5, 1, b"old", 0),
    );
    let value = ValueResponse {
        kv: new.clone(),
        decoded: decoded("new\x1b[2J"),
        ..Default::default()
    };
    let history = HistoryResponse {
        changes: vec![Change {
            event: Some(Event {
                r#type: 0,
                kv: new,
                prev_kv: old,
            }),
            decoded: decoded("new"),
            prev_decoded: decoded("old"),
        }],
        ..Default::default()
    };
    Data::Key(Box::new(value), history)
}

#[test]
fn screens_match_their_golden_file() {
    let mut out = String::new();
    let mut app = App::new(false);
    draw(&mut app, "start", &mut out);
    app.loaded(&Screen::Overview, Ok(Data::Overview(Box::new(overview()), None)));
    draw(&mut app, "overview", &mut out);
    let effects = press(&mut app, ":keys app/\n");
    assert_eq!(effects, [Effect::Load(Screen::Keys("app/".into()))]);
    app.loaded(&Screen::Keys("app/".into()), Ok(keys()));
    press(&mut app, "j");
    draw(&mut app, "keys", &mut out);
    press(&mut app, "G");
    draw(&mut app, "keys, last page", &mut out);
    assert_eq!(
        press(&mut app, "g\n"),
        [Effect::Load(Screen::Key("app/00".into()))]
    );
    app.loaded(&Screen::Key("app/00".into()), Ok(key()));
    draw(&mut app, "key", &mut out);
    press(&mut app, "\x1b/needle");
    draw(&mut app, "search line", &mut out);
    press(&mut app, "\x1b?");
    draw(&mut app, "help", &mut out);
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/ui");
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::write(path, out).unwrap();
    } else {
        assert_eq!(out, std::fs::read_to_string(path).unwrap());
    }
}

/// Fault: a key is deleted by accident, or although it was changed since it was shown.
#[test]
fn changes_need_the_flag_and_a_confirmation() {
    let shown = |can_write| {
        let mut app = App::new(can_write);
        press(&mut app, ":keys\n");
        app.loaded(&Screen::Keys(Default::default()), Ok(keys()));
        press(&mut app, "\n");
        app.loaded(&Screen::Key("app/00".into()), Ok(key()));
        app
    };
    let mut app = shown(false);
    assert!(control(&mut app, 'd').is_empty() && press(&mut app, "ye").is_empty());
    assert_eq!(
        app.message.as_deref(),
        Some("Nothing can be changed without --write.")
    );
    let mut app = shown(true);
    let version = Version {
        key: "app/00".into(),
        mod_revision: 9,
        lease: 0,
    };
    control(&mut app, 'd');
    assert!(press(&mut app, "ny").is_empty());
    control(&mut app, 'd');
    let delete = Write::Delete(version.clone());
    assert_eq!(press(&mut app, "y"), [Effect::Change(delete)]);
    assert_eq!(
        press(&mut app, "e"),
        [Effect::Edit(version.clone(), "new\x1b[2J".into())]
    );
    let same = app.edited(version.clone(), &"new".into(), Ok("new".into()));
    assert!(same.is_empty() && press(&mut app, "y").is_empty());
    app.edited(version.clone(), &"new".into(), Ok("newer".into()));
    let put = Write::Put(version, "newer".into());
    assert_eq!(press(&mut app, "y"), [Effect::Change(put)]);
}

#[test]
fn positions_stay_within_the_data() {
    let mut app = App::new(false);
    press(&mut app, "jjjGk\n\x1b\x1b");
    press(&mut app, ":keys\n");
    let screen = Screen::Keys(Default::default());
    app.loaded(&screen, Ok(keys()));
    press(&mut app, "G");
    app.loaded(&screen, Ok(Data::Keys(TreeResponse::default())));
    assert!(press(&mut app, "j\n").is_empty());
    assert_eq!(press(&mut app, "q"), [Effect::Quit]);
}

/// Fault: a list ends early without a notice, or its columns are shifted by wide characters.
#[test]
fn cut_lists_say_so_and_columns_are_aligned() {
    let mut app = App::new(false);
    press(&mut app, ":KEYS\n");
    let node = |name: &'static str| TreeNode {
        name: name.into(),
        keys: 7,
        ..Default::default()
    };
    let tree = TreeResponse {
        nodes: vec![node("配置中心"), node("config")],
        cursor: "next".into(),
        ..Default::default()
    };
    app.loaded(&Screen::Keys(Default::default()), Ok(Data::Keys(tree)));
    let mut terminal = Terminal::new(TestBackend::new(100, 8)).unwrap();
    terminal.draw(|frame| view::draw(&mut app, frame)).unwrap();
    assert!(
        terminal
            .backend()
            .to_string()
            .contains("only the first 2, there are more")
    );
    let buffer = terminal.backend().buffer();
    let column = |row| (0..100).find(|column| buffer[(*column, row)].symbol() == "7");
    assert_eq!([column(3), column(4)], [Some(13); 2]);
}

#[test]
fn leases_lead_to_their_keys() {
    let mut app = App::new(false);
    assert_eq!(press(&mut app, ":leases\n"), [Effect::Load(Screen::Leases)]);
    let lease = rpc_client::pb::etcdserverpb::LeaseTimeToLiveResponse {
        id: 31,
        keys: vec!["session".into()],
        ..Default::default()
    };
    app.loaded(&Screen::Leases, Ok(Data::Leases(vec![lease.clone()], false)));
    assert_eq!(press(&mut app, "\n"), [Effect::Load(Screen::Lease(31))]);
    app.loaded(&Screen::Lease(31), Ok(Data::Lease(lease)));
    assert_eq!(
        press(&mut app, "\n"),
        [Effect::Load(Screen::Key("session".into()))]
    );
}

/// Fault: the screen keeps saying "no problems" while no member responds, or an error hides the outcome of a change.
#[test]
fn data_that_cannot_be_refreshed_is_old() {
    let text = |app: &mut App| {
        let mut out = String::new();
        draw(app, "", &mut out);
        out
    };
    let healthy = || {
        let overview = OverviewResponse {
            problems: Vec::new(),
            ..overview()
        };
        Ok(Data::Overview(Box::new(overview), None))
    };
    let mut app = App::new(true);
    app.set_time(1000);
    app.loaded(&Screen::Overview, healthy());
    app.set_time(3000);
    let shown = text(&mut app);
    assert!(
        shown.contains("no problems") && shown.contains("Overview  loaded 2 s ago"),
        "{shown}"
    );
    // A request that hangs has no error yet.
    app.set_time(31_000);
    let shown = text(&mut app);
    assert!(
        shown.contains("STATE UNKNOWN   no response for 30 s") && !shown.contains("no problems"),
        "{shown}"
    );
    assert!(
        shown.contains("restore a backup yet.")
            && shown.contains("docs/recover/outage.md#no-member-responds"),
        "{shown}"
    );
    app.loaded(&Screen::Overview, healthy());
    assert!(text(&mut app).contains("no problems"));

    press(&mut app, ":keys\n");
    let screen = Screen::Keys(Default::default());
    app.loaded(&screen, Err("connection refused".into()));
    assert!(text(&mut app).contains("Not loaded: connection refused"));
    app.loaded(&screen, Ok(keys()));
    app.changed(Err("Outcome unknown".into()));
    for screen in [screen, Screen::Overview] {
        app.loaded(&screen, Err("connection refused".into()));
    }
    let shown = text(&mut app);
    for part in [
        "STATE UNKNOWN",
        "Keys  OLD, loaded 0 s ago: connection refused",
        "app/00",
        "Outcome unknown",
    ] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
}
