//! Chromium without a window, driven through WebDriver. It resolves no names, so it reaches only the addresses that a test gives it.

#![allow(clippy::missing_panics_doc, clippy::unwrap_used, clippy::panic, reason = "a helper of a test fails the test")]

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use base64::Engine;
use hatrack_testbed::{PATIENCE, Reservation};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::{Pid, geteuid};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

/// The programs that it needs in the `PATH`.
pub const PROGRAMS: [&str; 1] = ["chromedriver"];

/// As WebDriver names the keys.
pub const TAB: char = '\u{e004}';
pub const ENTER: char = '\u{e007}';

const POLL: Duration = Duration::from_millis(50);

const ARGUMENTS: [&str; 11] = [
    "--headless",
    "--hide-scrollbars",
    "--disable-gpu",
    "--disable-quic",
    "--disable-sync",
    "--disable-dev-shm-usage",
    "--disable-background-networking",
    "--disable-component-update",
    "--no-first-run",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
];

pub struct Browser {
    client: reqwest::Client,
    /// The URL of the session.
    session: String,
    driver: Child,
    _home: TempDir,
}

impl Browser {
    /// With a light window of 1280 by 800 pixels.
    pub async fn start() -> Self {
        _ = rustls::crypto::ring::default_provider().install_default();
        let client = reqwest::Client::builder().no_proxy().timeout(PATIENCE).build().unwrap();
        let home = tempfile::tempdir().unwrap();
        let port = Reservation::new().unwrap();

        let mut command = Command::new(PROGRAMS[0]);
        command.arg(format!("--port={}", port.address().port())).env("HOME", home.path()).env("TMPDIR", home.path());
        let driver = command.process_group(0).stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap();
        let session = format!("http://127.0.0.1:{}", port.address().port());
        let mut browser = Self { client, session, driver, _home: home };

        let end = Instant::now() + PATIENCE;
        while browser.client.get(format!("{}/status", browser.session)).send().await.is_err() {
            assert!(Instant::now() < end, "chromedriver does not answer");
            sleep(POLL).await;
        }

        // Chromium refuses to run as root in its sandbox.
        let arguments: Vec<&str> = ARGUMENTS.into_iter().chain(geteuid().is_root().then_some("--no-sandbox")).collect();
        let wanted = json!({"goog:chromeOptions": {"args": arguments}, "goog:loggingPrefs": {"browser": "ALL"}});
        let created = browser.post("session", json!({"capabilities": {"alwaysMatch": wanted}})).await;
        browser.session = format!("{}/session/{}", browser.session, created["sessionId"].as_str().unwrap());

        browser.resize(1280, 800).await;
        browser
    }

    async fn post(&self, path: &str, body: Value) -> Value {
        let response =
            self.client.post(format!("{}/{path}", self.session)).body(body.to_string()).send().await.unwrap();
        let status = response.status();
        let mut answer: Value = serde_json::from_slice(&response.bytes().await.unwrap()).unwrap();

        assert!(status.is_success(), "{path} {body}: {}", answer["value"]["message"]);
        answer["value"].take()
    }

    /// A command of the Chrome DevTools Protocol.
    pub async fn devtools(&self, command: &str, parameters: Value) -> Value {
        self.post("goog/cdp/execute", json!({"cmd": command, "params": parameters})).await
    }

    pub async fn open(&self, url: &str) {
        self.post("url", json!({"url": url})).await;
    }

    /// The value of an expression of JavaScript, or of its promise.
    pub async fn evaluate(&self, expression: &str) -> Value {
        self.post("execute/sync", json!({"script": format!("return {expression}"), "args": []})).await
    }

    /// The text of each element that a selector matches, on a line of its own.
    pub async fn text(&self, selector: &str) -> String {
        let texts =
            format!("[...document.querySelectorAll({})].map(it => it.innerText ?? it.textContent)", json!(selector));

        self.evaluate(&format!("{texts}.join('\\n')")).await.as_str().unwrap().to_owned()
    }

    /// Waits until that text is as wanted, and returns it.
    pub async fn until(&self, selector: &str, is_wanted: impl Fn(&str) -> bool) -> String {
        let end = Instant::now() + PATIENCE;

        loop {
            let text = self.text(selector).await;
            if is_wanted(&text) {
                return text;
            }
            assert!(Instant::now() < end, "`{selector}` has {text:?}, and the page:\n{}", self.text("body").await);
            sleep(POLL).await;
        }
    }

    pub async fn shows(&self, selector: &str, words: &str) -> String {
        self.until(selector, |text| text.contains(words)).await
    }

    /// Presses and releases each key.
    pub async fn press(&self, keys: &str) {
        let strokes = keys.chars().flat_map(|key| ["keyDown", "keyUp"].map(|kind| json!({"type": kind, "value": key})));
        let keyboard = json!({"type": "key", "id": "keyboard", "actions": strokes.collect::<Vec<_>>()});

        self.post("actions", json!({"actions": [keyboard]})).await;
    }

    /// Presses Tab until an element that the selector matches has the focus.
    pub async fn tab_to(&self, selector: &str) {
        for _ in 0..100 {
            self.press(&TAB.to_string()).await;
            if self.evaluate(&format!("document.activeElement.matches({})", json!(selector))).await == true {
                return;
            }
        }
        panic!("the keyboard does not reach `{selector}`");
    }

    pub async fn resize(&self, width: u32, height: u32) {
        let metrics = json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});

        self.devtools("Emulation.setDeviceMetricsOverride", metrics).await;
    }

    /// `light` or `dark`.
    async fn prefer(&self, scheme: &str) {
        let features = json!([{"name": "prefers-color-scheme", "value": scheme}]);

        self.devtools("Emulation.setEmulatedMedia", json!({"features": features})).await;
    }

    /// The errors in the console since the last call, also those of the content security policy.
    pub async fn errors(&self) -> Vec<String> {
        let entries = self.post("se/log", json!({"type": "browser"})).await;
        let severe = entries.as_array().unwrap().iter().filter(|entry| entry["level"] == "SEVERE");

        severe.map(|entry| entry["message"].to_string()).collect()
    }

    /// Saves the page in three looks if `HATRACK_SCREENSHOTS` names a folder. In none may it be wider than its window.
    pub async fn fits_each_window(&self, name: &str) {
        let mut colours = Vec::new();

        for (scheme, width) in [("dark", 1280), ("light", 360), ("light", 1280)] {
            self.prefer(scheme).await;
            self.resize(width, 900).await;
            if let Some(folder) = std::env::var_os("HATRACK_SCREENSHOTS") {
                self.screenshot(&Path::new(&folder).join(format!("{name}-{scheme}-{width}.png"))).await;
            }

            let overflow = "document.documentElement.scrollWidth - document.documentElement.clientWidth";
            assert_eq!(self.evaluate(overflow).await, 0, "{name} at {width}");
            colours.push(self.evaluate("getComputedStyle(document.body).backgroundColor").await);
        }
        assert_ne!(colours[0], colours[1]);
    }

    /// Saves the window as PNG.
    pub async fn screenshot(&self, file: &Path) {
        let picture = self.devtools("Page.captureScreenshot", json!({})).await;
        let png = base64::engine::general_purpose::STANDARD.decode(picture["data"].as_str().unwrap()).unwrap();

        std::fs::write(file, png).unwrap();
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        if let Some(group) = self.driver.id().and_then(|id| id.try_into().ok()) {
            _ = killpg(Pid::from_raw(group), Signal::SIGKILL);
        }
    }
}
