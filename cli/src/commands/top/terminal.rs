//! The full-screen output.

use std::io;
use std::time::Duration;

use anyhow::Context;
use k8s_openapi::jiff::tz::TimeZone;
use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, Event};
use ratatui::crossterm::style::force_color_output;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::{Instant, sleep_until};

use crate::clock;
use crate::live::Live;
use crate::view::screen::{self, RenderOptions, UiState};

/// The pause between two drawings while the cluster changes.
const SHORTEST: Duration = Duration::from_millis(100);

/// The pause while nothing changes. The ages still do.
const LONGEST: Duration = Duration::from_secs(1);

/// Takes over the terminal until the user quits. It is usable again afterwards, also after an error or a panic.
pub async fn run(live: &mut Live, colours: bool) -> anyhow::Result<()> {
    // With NO_COLOR, the library would write sequences that also end reverse video. `RenderOptions::colours` leaves colours out.
    force_color_output(true);
    let shown = match ratatui::try_init() {
        Ok(mut terminal) => show(&mut terminal, live, colours).await,
        Err(error) => Err(error).context("failed to take over the terminal"),
    };
    let restored = ratatui::try_restore().context("failed to restore the terminal");
    shown.and(restored)
}

async fn show(terminal: &mut DefaultTerminal, live: &mut Live, colours: bool) -> anyhow::Result<()> {
    let (mut ui, mut input) = (UiState::default(), input());
    let (mut terminated, mut hung_up) = (signal(SignalKind::terminate())?, signal(SignalKind::hangup())?);
    loop {
        let options = RenderOptions { now: clock::now(), zone: TimeZone::system(), colours };
        terminal.draw(|frame| screen::draw(frame, &live.view(), &ui, &options))?;
        let drawn = Instant::now();
        let mut next = drawn + LONGEST;
        loop {
            tokio::select! {
                event = input.recv() => match event.transpose().context("failed to read from the terminal")? {
                    Some(Event::Key(key)) if !ui.press(key, &live.view()) => return Ok(()),
                    Some(_) => break,
                    None => return Ok(()),
                },
                changed = live.changed() => {
                    changed?;
                    next = next.min(drawn + SHORTEST);
                }
                () = sleep_until(next) => break,
                _ = terminated.recv() => return Ok(()),
                _ = hung_up.recv() => return Ok(()),
            }
        }
    }
}

/// Reads keys and changes of the size in a thread, which ends with the process.
fn input() -> UnboundedReceiver<io::Result<Event>> {
    let (sender, receiver) = unbounded_channel();
    std::thread::spawn(move || {
        loop {
            let event = event::read();
            let has_failed = event.is_err();
            if sender.send(event).is_err() || has_failed {
                return;
            }
        }
    });
    receiver
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    /// Runs in the terminal of the test below.
    #[test]
    #[ignore = "panics on purpose"]
    fn subprocess_panics_in_full_screen() {
        let _terminal = ratatui::try_init().unwrap();
        panic!("on purpose");
    }

    #[test]
    fn the_terminal_is_usable_after_a_panic() {
        if !hatrack_fixtures::has(&["script"]) {
            return;
        }
        let program = std::env::current_exe().unwrap();
        let test = "commands::top::terminal::tests::subprocess_panics_in_full_screen";
        let line = format!("'{}' --ignored --exact {test}; stty -a", program.display());
        let mut script = Command::new("script");
        script.args(["-qec", &line, "/dev/null"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = script.spawn().unwrap();
        // Held open, because `script` would type the end of the input.
        let _input = process.stdin.take();
        let shown = std::io::read_to_string(process.stdout.take().unwrap()).unwrap();
        process.wait().unwrap();
        let (_, after) = shown.split_once("\u{1b}[?1049l").expect("the alternate screen is left");
        assert!(after.contains("on purpose"), "{shown}");
        assert!(after.contains(" icanon") && after.contains(" echo "), "{shown}");
    }
}
