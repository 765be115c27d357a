//! Headless Chromium, controlled through its DevTools protocol.

use anyhow::{Context, bail, ensure};
use futures::{SinkExt, StreamExt};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

/// Names of the program in distributions.
const PROGRAMS: [&str; 4] = [
    "chromium",
    "chromium-browser",
    "google-chrome",
    "google-chrome-stable",
];
const TIMEOUT: Duration = Duration::from_secs(20);

/// A browser process. Ends when dropped.
pub struct Browser {
    process: Child,
    /// Address of the DevTools protocol.
    url: String,
    _profile: TempDir,
}

/// A tab of the browser.
pub struct Tab {
    socket: WebSocketStream<TcpStream>,
    calls: u64,
    /// Uncaught errors of the page, and violations of its Content-Security-Policy.
    pub errors: Vec<String>,
}

impl Browser {
    /// Starts Chromium. Returns `None` if Chromium is not installed.
    pub fn start() -> Option<Browser> {
        let profile = TempDir::with_prefix("quorate-browser-").expect("a directory for the profile");
        let spawn = |program: &&str| {
            Command::new(program)
                // The sandbox does not work for root, and in containers. The tests open only their own pages.
                .args([
                    "--headless=new",
                    "--no-sandbox",
                    "--disable-gpu",
                    "--disable-dev-shm-usage",
                ])
                .args(["--no-first-run", "--remote-debugging-port=0", "about:blank"])
                .arg(format!("--user-data-dir={}", profile.path().display()))
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(Stdio::piped())
                .spawn()
                .ok()
        };
        let mut process = PROGRAMS.iter().find_map(spawn)?;
        let output = BufReader::new(process.stderr.take().expect("it is piped"));
        let mut lines = output.lines().map_while(Result::ok);
        let url = lines.find_map(|line| Some(line.split_once("DevTools listening on ")?.1.to_owned()));
        // Otherwise, a full pipe would block the browser.
        std::thread::spawn(move || lines.for_each(drop));
        Some(Browser {
            process,
            url: url.expect("Chromium prints its address"),
            _profile: profile,
        })
    }

    /// Opens an empty tab.
    pub async fn tab(&self) -> Tab {
        let target = Tab::connect(&self.url)
            .await
            .call("Target.createTarget", json!({ "url": "about:blank" }))
            .await;
        let target = target["targetId"].as_str().expect("an ID");
        let (server, _) = self.url.split_once("/devtools/").expect("the address has a path");
        let mut tab = Tab::connect(&format!("{server}/devtools/page/{target}")).await;
        for domain in ["Page", "Runtime", "Log"] {
            tab.call(&format!("{domain}.enable"), json!({})).await;
        }
        tab.set_screen(1280, false).await;
        tab
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Tab {
    async fn connect(url: &str) -> Tab {
        let address = url.trim_start_matches("ws://").split('/').next().expect("a host");
        let stream = TcpStream::connect(address).await.expect("Chromium listens");
        // Screenshots are large.
        let config = WebSocketConfig::default()
            .max_message_size(None)
            .max_frame_size(None);
        let (socket, _) = client_async_with_config(url, stream, Some(config))
            .await
            .expect("Chromium accepts the connection");
        Tab {
            socket,
            calls: 0,
            errors: Vec::new(),
        }
    }

    /// Calls a method of the DevTools protocol.
    async fn call(&mut self, method: &str, params: Value) -> Value {
        let result = tokio::time::timeout(TIMEOUT, self.try_call(method, params)).await;
        let result = result.unwrap_or_else(|_| panic!("{method}: no response from the browser"));
        result.unwrap_or_else(|error| panic!("{method}: {error:#}"))
    }

    async fn try_call(&mut self, method: &str, params: Value) -> anyhow::Result<Value> {
        self.calls += 1;
        let id = self.calls;
        let request = json!({ "id": id, "method": method, "params": params });
        self.socket.send(Message::text(request.to_string())).await?;
        loop {
            let Message::Text(text) = self.socket.next().await.context("the browser ended")?? else {
                continue;
            };
            let mut message: Value = serde_json::from_str(&text)?;
            if message["id"] == id {
                ensure!(message["error"].is_null(), "{}", message["error"]);
                return Ok(message["result"].take());
            }
            self.record(&message);
        }
    }

    fn record(&mut self, event: &Value) {
        let params = &event["params"];
        match event["method"].as_str() {
            Some("Runtime.exceptionThrown") => self.errors.push(params["exceptionDetails"].to_string()),
            Some("Log.entryAdded") if params["entry"]["source"] == "security" => {
                self.errors.push(params["entry"]["text"].to_string());
            }
            _ => {}
        }
    }

    /// Sets the width of the page in pixels, and whether the user prefers dark colours.
    pub async fn set_screen(&mut self, width: u32, is_dark: bool) {
        let height = if width < 500 { 844 } else { 800 };
        let metrics =
            json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 500 });
        self.call("Emulation.setDeviceMetricsOverride", metrics).await;
        let theme = if is_dark { "dark" } else { "light" };
        let features = json!({ "features": [{ "name": "prefers-color-scheme", "value": theme }] });
        self.call("Emulation.setEmulatedMedia", features).await;
    }

    /// Loads a page.
    pub async fn open(&mut self, url: &str) {
        // Otherwise, an address that differs only in its last part would not load the page again.
        self.call("Page.navigate", json!({ "url": "about:blank" })).await;
        self.call("Page.navigate", json!({ "url": url })).await;
    }

    /// Returns the value of a JavaScript expression, after waiting for it if it is a promise.
    pub async fn eval(&mut self, script: &str) -> anyhow::Result<Value> {
        let params = json!({ "expression": script, "awaitPromise": true, "returnByValue": true });
        // A navigation cancels the call.
        let result = tokio::time::timeout(TIMEOUT, self.try_call("Runtime.evaluate", params)).await;
        let mut result = result.unwrap_or_else(|_| panic!("{script}: no response from the browser"))?;
        if !result["exceptionDetails"].is_null() {
            bail!("{script}: {}", result["exceptionDetails"]);
        }
        Ok(result["result"]["value"].take())
    }

    /// Waits until a JavaScript expression is true.
    pub async fn wait_for(&mut self, condition: &str) {
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        loop {
            // During the load of a page, there may be no document yet.
            if matches!(self.eval(condition).await, Ok(Value::Bool(true))) {
                return;
            }
            if tokio::time::Instant::now() > deadline {
                let text = self.eval("document.body.innerText").await;
                panic!(
                    "not true within {TIMEOUT:?}: {condition}\nthe page shows: {text:?}\nerrors: {:?}",
                    self.errors
                );
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Waits until the page shows a text.
    pub async fn wait_for_text(&mut self, text: &str) {
        self.wait_for(&format!("document.body.innerText.includes({})", json!(text)))
            .await;
    }

    /// Clicks the first visible element that matches the selector and has exactly this text, as soon as there is one.
    pub async fn click(&mut self, selector: &str, text: &str) {
        // Until the next frame, the page still has what the last click has closed. A hidden tab gets no frames.
        let frame = "new Promise((done) => { requestAnimationFrame(() => done(true)); setTimeout(done, 500, true); })";
        self.wait_for(frame).await;
        let script = format!(
            "(() => {{ const found = [...document.querySelectorAll({})].find((element) => element.checkVisibility() \
             && !element.disabled && element.textContent.trim() === {}); found?.click(); return Boolean(found); }})()",
            json!(selector),
            json!(text)
        );
        self.wait_for(&script).await;
    }

    /// Replaces the text of a field, as soon as the field exists.
    pub async fn fill(&mut self, selector: &str, text: &str) {
        let script = format!(
            "(() => {{ const field = document.querySelector({}); if (!field) return false; field.focus(); \
             field.value = {}; field.dispatchEvent(new Event('input', {{ bubbles: true }})); return true; }})()",
            json!(selector),
            json!(text)
        );
        self.wait_for(&script).await;
    }

    /// Presses and releases a key. `text` is the character that it enters, if any.
    pub async fn press(&mut self, key: &str, text: &str) {
        let code = match key {
            "Enter" => 13,
            "Escape" => 27,
            _ => 0,
        };
        for kind in ["keyDown", "keyUp"] {
            let event = json!({ "type": kind, "key": key, "text": text, "windowsVirtualKeyCode": code });
            self.call("Input.dispatchKeyEvent", event).await;
        }
    }

    /// Writes a picture of the visible part of the page in PNG format.
    pub async fn screenshot(&mut self, path: &Path) {
        let result = self
            .call("Page.captureScreenshot", json!({ "format": "png" }))
            .await;
        let data = result["data"].as_str().expect("a picture");
        let bytes = base64::Engine::decode(&base64::engine::general_purpose::STANDARD, data);
        std::fs::write(path, bytes.expect("base64")).expect("the picture can be written");
    }
}
