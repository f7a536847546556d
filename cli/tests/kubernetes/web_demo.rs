//! `hatrack try --rack --web` in Chromium. It needs no API server, but the same browser as the tests beside it.

use std::path::Path;

use hatrack_browser::{Browser, ENTER, PROGRAMS};
use hatrack_fixtures::has;
use hatrack_testbed::soon;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::Command;

use super::{Ended, Watching};

/// The simulated rack with a clock that stands.
struct Demo {
    _rack: Watching,
    url: String,
    folder: TempDir,
}

fn shell(folder: &Path, line: &str) -> Command {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", &format!("exec {line}")]).current_dir(folder).env_clear().kill_on_drop(true);
    shell.env("PATH", Path::new(env!("CARGO_BIN_EXE_hatrack")).parent().unwrap());
    shell.env("USER", "eve").env("TZ", "UTC").env("HATRACK_CLOCK", "clock");
    shell
}

impl Demo {
    async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("clock"), "2026-01-31T14:00:00Z").unwrap();

        let mut rack = Watching::start(shell(folder.path(), "hatrack try --rack --web --cluster demo"));
        let url = rack.line("http://127.0.0.1:").await.trim().to_owned();
        Self { _rack: rack, url, folder }
    }

    async fn types(&self, line: &str) -> Ended {
        Ended::of(&shell(self.folder.path(), line).output().await.unwrap())
    }

    async fn json(&self, arguments: &str) -> Value {
        serde_json::from_str(&self.types(&format!("hatrack {arguments} --cluster demo -o json")).await.stdout).unwrap()
    }

    /// The end of the first term, once the colleagues have taken their turns up to a time.
    async fn next_end(&self, now: &str) -> String {
        loop {
            let bindings = self.json("bindings").await;
            let states: Vec<&Value> = bindings["items"].as_array().unwrap().iter().map(|it| &it["status"]).collect();
            let open = states.iter().filter(|it| it["phase"] == "Active" || it["phase"] == "Pending");
            let is_whole = open.count() == hatrack_demo::colleagues::ALL.len();

            let end = states.iter().filter_map(|status| status["expiresAt"].as_str()).min();
            if let Some(end) = end.filter(|end| is_whole && *end > now) {
                return end.to_owned();
            }
        }
    }

    /// Sets the clock from the end of one term to that of the next, until it has passed a time.
    async fn advance_to(&self, time: &str) {
        let mut now = String::new();

        loop {
            let next = soon("the next turn", self.next_end(&now)).await;
            if *now >= *time {
                return;
            }
            std::fs::write(self.folder.path().join("clock"), &next).unwrap();
            now = next;
        }
    }
}

#[tokio::test]
async fn the_rack_shows_what_is_free_and_its_commands_work_as_copied() {
    if !has(&PROGRAMS) {
        return;
    }
    let demo = Demo::start().await;
    let browser = Browser::start().await;
    browser.open(&demo.url).await;
    browser.shows("header", "Simulated rack").await;
    browser.tab_to("a[href=rack]").await;
    browser.press(&ENTER.to_string()).await;

    let free = browser.shows("#supplies h2", "free").await;
    assert_eq!(free, "0 of 8 GPUs free\n8 of 20 phones free\n1 of 2 accelerators free");
    assert_eq!(
        browser.text("#machine-phones-1 .devices .busy.state").await,
        ["phone-tester: default/ci"; 12].join("\n")
    );
    browser.fits_each_window("rack").await;

    browser
        .devtools("Browser.grantPermissions", json!({"permissions": ["clipboardReadWrite", "clipboardSanitizedWrite"]}))
        .await;
    browser.tab_to("[data-copy]").await;
    browser.press(&ENTER.to_string()).await;
    browser.shows("#copied", "Copied").await;
    let copied = browser.evaluate("navigator.clipboard.readText()").await;
    assert_eq!(copied, "hatrack wear trainer --devices gpu=1 --cluster demo");
    assert_eq!(demo.types(copied.as_str().unwrap()).await.code, 0);

    browser.open(&demo.url).await;
    let commands = browser.shows("#queue code", "release").await;
    let [why, release] = commands.lines().collect::<Vec<_>>().try_into().unwrap();
    assert!(browser.text("#queue h3").await.starts_with("people/eve you as trainer"));
    assert!(demo.types(why).await.stdout.contains("gpu"));
    assert_eq!(demo.types(release).await.code, 0);
    browser.until("#queue", |text| !text.contains("people/eve")).await;

    browser.open(&format!("{}runs", demo.url)).await;
    browser.shows("#notes", "has no runs").await;
    assert_eq!(browser.errors().await, [""; 0]);
}

/// `HATRACK_RECORD=1` writes the picture of the README.
#[tokio::test]
async fn the_manual_shows_the_timeline_of_the_simulated_rack() {
    if !has(&PROGRAMS) {
        return;
    }
    let demo = Demo::start().await;
    let browser = Browser::start().await;
    // One colleague has a reservation then, and two others wait.
    demo.advance_to("2026-01-31T14:02:54Z").await;
    assert_eq!(demo.types("hatrack wear trainer --devices gpu=2 --name mine --cluster demo").await.code, 0);
    browser.open(&demo.url).await;

    // The same terms as the commands tell, each on its devices.
    let bindings = demo.json("bindings").await;
    for binding in bindings["items"].as_array().unwrap() {
        let status = &binding["status"];
        let name = binding["spec"]["wearer"]["spiffeID"].as_str().unwrap().rsplit('/').next().unwrap();
        let wanted = binding["spec"]["devices"][0]["count"].as_u64().unwrap();
        let bars = match (status["nodeName"].as_str(), status["reservation"]["nodeName"].as_str()) {
            (Some(node), _) => format!("#machine-{node} .present text"),
            (None, Some(node)) => format!("#machine-{node} .promised text"),
            (None, None) => ".estimated text".to_owned(),
        };
        browser.until(&bars, |text| text.matches(name).count() as u64 == wanted).await;
    }
    assert!(browser.text(".past text").await.contains("ada"));
    assert!(browser.text(".row .promised text").await.contains(" by 14:0"));
    assert!(browser.text(".row .estimated text").await.contains(" about 14:0"));

    // Without colours, too.
    let dashes =
        |class: &str| format!("getComputedStyle(document.querySelector('.row .{class} rect')).strokeDasharray");
    assert_ne!(browser.evaluate(&dashes("promised")).await, browser.evaluate(&dashes("estimated")).await);
    browser.fits_each_window("timeline").await;
    if std::env::var_os("HATRACK_RECORD").is_some() {
        browser.resize(1100, 510).await;
        browser.screenshot(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/timeline.png").as_ref()).await;
    }

    browser.open(&format!("{}usage", demo.url)).await;
    let charted = browser.text("#charts section:first-child tr").await;
    let printed = demo.types("hatrack history --usage --hat trainer --no-headers --cluster demo").await.stdout;
    for cells in printed.lines().map(|line| line.split_whitespace().collect::<Vec<_>>()) {
        let is_same = |row: &str| row.starts_with(cells[0]) && row.contains(cells[4]);
        assert!(cells[4] == "0.00" || charted.lines().any(is_same), "{cells:?} in {charted}");
    }
    assert!(printed.lines().count() >= 4, "{printed}");
    browser.fits_each_window("usage").await;
}
