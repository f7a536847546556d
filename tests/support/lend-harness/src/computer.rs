//! bob's computer: a virtual machine with logind, rootless podman, and a registry that has an image with BusyBox.

use hatrack_machine::{Machine, Payload};
use hatrack_repair_harness::until;

use crate::Queue;

pub struct Computer {
    pub machine: Machine,
    /// With its digest.
    pub image: String,
    server: String,
}

impl Computer {
    /// The unit is installed, lending is off, and the desktop is in use.
    pub async fn start(queue: &Queue) -> Self {
        let mut payload = Payload::default();
        payload.program("/usr/local/bin/hatrack-lend", &queue.file("bin/hatrack-lend")).unwrap();
        payload.script("/usr/local/bin/computer", include_str!("computer.sh")).unwrap();
        payload.file("/etc/skel/.local/state/hatrack-lend/lender.key", queue.private_key("bob")).unwrap();
        let machine = Machine::warm(payload).await.unwrap();
        machine.run("computer install && computer log_in").await.unwrap();
        let image = machine.run("cat /image").await.unwrap().trim().to_owned();
        Self { machine, image, server: queue.address().replace("127.0.0.1", "10.0.2.2") }
    }

    /// Writes the table `lender` of the settings.
    pub async fn set_terms(&self, terms: &str) {
        let text = format!("server = 'nats://{}'\n[lender]\nregistries = ['localhost:5000']\n{terms}", self.server);
        self.root(&format!("echo \"{text}\" >~bob/.config/hatrack/lend.toml")).await;
    }

    pub async fn root(&self, line: &str) -> String {
        self.machine.run(line).await.unwrap().trim_end().to_owned()
    }

    pub async fn owner(&self, command: &str) -> String {
        self.root(&format!("computer as_bob {command}")).await
    }

    /// Waits until `hatrack-lend status` has these words.
    pub async fn says(&self, words: &str) {
        let has_them =
            async || self.machine.try_run("computer as_bob hatrack-lend status").await.unwrap().output.contains(words);
        until(words, has_them).await;
    }
}
