//! `hatrack top` on a pseudo-terminal, which `script` of util-linux provides, and in a pipe.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Stdio};

use crate::golden::transcript::Session;
use crate::golden::{runs, samples};

const HATRACK: &str = env!("CARGO_BIN_EXE_hatrack");

fn lab() -> Session {
    let session = Session::new();
    samples::write(&samples::three(), &session.folder().join("lab"));
    session
}

fn start(session: &Session, program: &str, arguments: &[&str]) -> Child {
    let mut command = Command::new(program);
    command
        .args(arguments)
        .current_dir(session.folder())
        .envs(session.command("").get_envs().filter_map(|(name, value)| Some((name, value?))))
        .env("TERM", "xterm")
        .env_remove("NO_COLOR")
        .env_remove("HATRACK_CLUSTER");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::inherit()).spawn().unwrap()
}

/// Reads until a text appears.
fn read_until(output: &mut impl Read, text: &str) -> String {
    let mut read = Vec::new();
    while !String::from_utf8_lossy(&read).contains(text) {
        let mut byte = [0];
        output.read_exact(&mut byte).unwrap();
        read.push(byte[0]);
    }
    String::from_utf8_lossy(&read).into_owned()
}

#[test]
fn the_terminal_is_usable_after_q_and_ctrl_c() {
    if !hatrack_fixtures::has(&["script"]) {
        return;
    }
    let session = lab();
    for key in ["q", "\u{3}"] {
        let line = format!("stty rows 24 cols 80; '{HATRACK}' top --cluster lab; echo ended $?; stty -a");
        let mut process = start(&session, "script", &["-qec", &line, "/dev/null"]);
        let mut output = process.stdout.take().unwrap();
        let shown = read_until(&mut output, "phones-1");
        assert!(shown.contains("\u{1b}[?1049h") && shown.contains("NODES"), "{shown}");
        process.stdin.as_mut().unwrap().write_all(key.as_bytes()).unwrap();
        let after = read_until(&mut output, "\u{1b}[?1049l") + &read_until(&mut output, " echo ");
        assert!(after.contains("ended 0") && after.contains(" icanon"), "{after}");
        process.wait().unwrap();
    }
}

#[test]
fn a_pipe_gets_a_summary_and_a_line_for_each_change() {
    let session = lab();
    let mut process = start(&session, HATRACK, &["top", "--cluster", "lab"]);
    let mut lines = BufReader::new(process.stdout.take().unwrap()).lines().map(Result::unwrap);
    let summary = lines.next().unwrap();
    assert!(summary.starts_with("lab   LIVE ") && summary.contains("2/3 nodes ready"), "{summary}");
    let mut nodes = samples::three();
    nodes[0]["spec"]["unschedulable"] = true.into();
    samples::write(&nodes[..1], &session.folder().join("lab"));
    let change = lines.next().unwrap();
    assert!(change.ends_with("  gpu-1  Ready -> Ready,Cordoned"), "{change}");
    process.kill().unwrap();
    process.wait().unwrap();
}

#[test]
fn the_command_of_a_run_is_on_the_screen() {
    let session = runs::lab();
    let line = format!("stty cols 200 rows 50; exec timeout --foreground 180 {HATRACK} top --cluster lab");
    let mut process = start(&session, "script", &["-qec", &line, "/dev/null"]);
    let mut screen = process.stdout.take().unwrap();
    read_until(&mut screen, "train.py");
    process.stdin.as_mut().unwrap().write_all(b"q").unwrap();
    screen.read_to_end(&mut Vec::new()).unwrap();
    assert!(process.wait().unwrap().success());
}
