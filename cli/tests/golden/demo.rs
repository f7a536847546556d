//! `hatrack try` and `hatrack try --rack`, and each command that they suggest.

use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};

use hatrack_testbed::PATIENCE;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::golden::transcript::Session;

/// A command that runs until it is stopped.
struct Running {
    child: Child,
    lines: Receiver<String>,
}

impl Running {
    fn start(session: &Session, line: &str) -> Self {
        let mut child = session.command(line).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let stdout = BufReader::new(child.stdout.take().unwrap());

        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || stdout.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
        Self { child, lines }
    }

    /// The output up to the line with these words.
    fn until(&mut self, words: &str) -> String {
        let mut text = String::new();
        while !text.contains(words) {
            let line = self.lines.recv_timeout(PATIENCE);
            assert!(line.is_ok(), "the output lacks {words:?}:\n{text}");
            text += &(line.unwrap() + "\n");
        }
        text
    }

    fn exit_code(&mut self) -> Option<i32> {
        let end = std::iter::repeat_with(|| self.lines.recv_timeout(PATIENCE)).find_map(Result::err);
        assert_eq!(end, Some(RecvTimeoutError::Disconnected), "the command has not ended");

        self.child.wait().unwrap().code()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

fn session(user: &str) -> Session {
    let mut session = Session::new();
    session.set("USER", user).set("PATH", &std::env::var("PATH").unwrap());
    session
}

/// The arguments of each command in the output.
fn suggested(output: &str) -> Vec<&str> {
    let commands = output.lines().filter_map(|line| line.strip_prefix("  hatrack "));
    commands.map(|line| line.split("  ").next().unwrap()).collect()
}

/// Exit code, and stdout with stderr.
fn run(session: &Session, line: &str) -> (i32, String) {
    let output = session.command(line).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

fn status(session: &Session, binding: &str) -> Value {
    let output = session.command(&format!("bindings {binding} --cluster lab -o json")).output().unwrap();
    serde_json::from_slice::<Value>(&output.stdout).unwrap()["items"][0]["status"].clone()
}

#[test]
fn the_commands_that_try_suggests_work_as_printed() {
    for user in ["eve", ""] {
        let mut session = session(user);
        let (_, output) = run(session.machine("server-8gpu-phones-20"), "try --root machine");
        let commands = suggested(&output);
        assert_eq!(commands.len(), 8, "{output}");

        for line in commands {
            let ends = |code, words: &str| {
                let (found, said) = run(&session, line);
                assert!(found == code && said.contains(words), "hatrack {line}: {found}\n{said}");
            };
            match line.split(' ').next().unwrap() {
                "why" => ends(1, "no usable phone"),
                "wear" => ends(0, "observer\n"),
                "plan" => ends(0, "executor"),
                "phones" | "discover" => ends(0, "SM-F721U"),
                "top" => drop(Running::start(&session, line).until("1/1 nodes ready")),
                "try" => drop(Running::start(&session, line).until("What happens")),
                _ => {
                    let mut scheduler = Running::start(session.advance("1m"), line);
                    scheduler.until("executor");
                }
            }
        }
    }
}

#[test]
fn the_commands_that_the_rack_suggests_work_as_printed() {
    for user in ["eve", ""] {
        let mut session = session(user);
        let mut rack = Running::start(&session, "try --rack");
        let output = rack.until("What happens");
        let [top, wear, why, release, phones, usage] = suggested(&output).try_into().unwrap();
        assert!(top.contains("simulated-rack-"), "{top}");

        Running::start(session.advance("5s"), top).until("6/6 nodes ready");
        for (line, code, words) in
            [(wear, 0, "Pending"), (why, 1, "gpu"), (release, 0, "mine"), (phones, 0, "phone-13"), (usage, 0, "WEARER")]
        {
            let (found, said) = run(&session, line);
            assert!(found == code && said.contains(words), "hatrack {line}: {found}\n{said}");
        }
        rack.until("takes off phone-tester");
    }
}

#[test]
fn colleagues_follow_a_hat_that_the_user_has_edited() {
    let mut session = Session::new();
    let mut rack = Running::start(&session, "try --rack --cluster lab");
    rack.until("What happens");

    let hat = session.folder().join("lab/hats/trainer.yaml");
    let edited = std::fs::read_to_string(&hat).unwrap().replace("termSeconds: 60", "termSeconds: 30");
    std::fs::write(session.folder().join("edited"), edited).unwrap();
    std::fs::rename(session.folder().join("edited"), hat).unwrap();

    // She waits with a request for more than 30 s.
    rack.until("default/dana takes off trainer: Withdrawn");
    session.advance("1m");
    rack.until("default/dana puts on trainer");
}

#[test]
fn the_user_gets_a_turn_and_the_hat_of_a_failed_machine_moves() {
    let mut session = Session::new();
    session.set("USER", "eve");
    let mut rack = Running::start(&session, "try --rack --cluster lab");
    assert!(rack.until("What happens").starts_with("A simulated rack\n"));
    run(session.advance("1s"), "wear trainer --devices gpu=2 --name mine --cluster lab");
    assert_eq!(status(&session, "mine")["phase"], "Pending");
    assert_eq!(status(&session, "camera-door")["nodeName"], "pi-1");

    session.advance("44s");
    rack.until("pi-1 has lost its power");
    assert_eq!(status(&session, "camera-door")["nodeName"], "pi-1", "the machine may still run the hat");

    session.advance("1m");
    rack.until("default/door puts on camera at pi-2");
    assert_ne!(status(&session, "trainer-bob")["phase"], "Expired", "the colleagues ask again");
    assert_eq!(status(&session, "mine")["phase"], "Active");

    session.advance("15s");
    rack.until("pi-1 is back");
    kill(Pid::from_raw(rack.child.id().try_into().unwrap()), Signal::SIGINT).unwrap();
    assert_eq!(rack.exit_code(), Some(0));

    let mut continued = Running::start(&session, "try --rack --cluster lab");
    continued.until("What happens");
    assert_eq!(status(&session, "camera-door")["nodeName"], "pi-2");
    session.advance("1h");
    assert_eq!(continued.exit_code(), Some(0));
}

#[test]
fn simulated_machines_are_not_mixed_with_real_ones() {
    let mut session = session("eve");
    run(session.machine("server-8gpu"), "try --root machine --cluster lab");

    let (code, said) = run(&session, "try --rack --cluster lab");
    assert!(code == 1 && said.contains("which is not simulated"), "{said}");
    assert!(!session.folder().join("lab/clusternodes/pi-1.yaml").exists());
    assert_eq!(run(&session, "try --rack --root machine").0, 2);

    Running::start(&session, "try --rack --cluster rack").until("What happens");
    for command in ["try", "register"] {
        let (code, said) = run(&session, &format!("{command} --root machine --cluster rack"));
        assert!(code == 1 && said.contains("takes no real machine"), "{said}");
    }

    // If somebody copies a real node into the rack, a command must run on the machine that has its devices.
    let real = session.folder().join("lab/clusternodes").read_dir().unwrap().next().unwrap().unwrap();
    std::fs::copy(real.path(), session.folder().join("rack/clusternodes").join(real.file_name())).unwrap();
    let (code, said) = run(&session, "wear phone-tester --devices phones=1 --cluster rack -- true");
    assert!(code == 1 && said.contains("this machine is no node"), "{said}");
}
