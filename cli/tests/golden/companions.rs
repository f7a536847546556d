//! Commands that start another program, and other names for commands.

use std::os::unix::fs::symlink;

use crate::assert_golden;
use crate::golden::transcript::Session;

#[test]
fn other_programs_get_all_arguments_or_the_user_is_told_how_to_start_them() {
    let mut session = Session::new();
    session.file("bin/hatrack-power", "not a program").set("PATH", "bin");
    symlink("/bin/echo", session.folder().join("bin/hatrack-lend")).unwrap();
    symlink("/usr/bin/false", session.folder().join("bin/hatrack-install")).unwrap();

    session.run("lend run --color never -h -- nproc --all").run("lend -h").run("install gpu-1").run("power on gpu-1");
    session.run("add gpu-1 root@10.0.0.7").run("netboot").run("restore --help").run("new my;cluster");
    session.set("PATH", "nowhere").run("lend on");
    assert_golden!("companions", session);
}

#[test]
fn list_is_the_command_in_the_plural() {
    let mut session = Session::new();
    session.machine("vm-empty").run("register --root machine --cluster lab");

    for noun in ["node", "peer", "proposal"] {
        let output = |line: String| session.command(&format!("{line} --cluster lab")).output().unwrap();
        assert_eq!(output(format!("{noun} list")), output(format!("{noun}s")));
    }
}
