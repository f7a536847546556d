//! A bridge and a machine behind a radio.

use std::fs;
use std::path::Path;
use std::process::Command;

use hatrack_testbed::Program;

use crate::{Channel, Lora, NatsServer, REPOSITORY, TestHost};

/// control-1, which has NATS and the keys of the signers, and shed-1, which has only the channel.
pub struct Mesh {
    pub control: TestHost,
    pub shed: TestHost,
    pub channel: Channel,
}

impl Mesh {
    /// None of hatrack's services runs yet. `programs` are `hatrack` and `hatrack-keeper`.
    pub async fn new(programs: [&Path; 2], server: &NatsServer, lora: Lora) -> Self {
        let (control, shed) = (TestHost::new("control-1", programs).await, TestHost::new("shed-1", programs).await);
        control.configure(&format!("nats.url = '{}'\nkeeper.machines = ['shed-1']", server.url()));
        for name in ["keeper", "ada"] {
            shed.configure(&format!("signers.{name}.key = '{}'", control.public_key(name)));
        }
        let mut python = Command::new(format!("{REPOSITORY}/tests/support/python"));
        let environment = python.arg(format!("{REPOSITORY}/mesh/tests/requirements.txt")).output().unwrap();
        assert!(environment.status.success(), "{}", String::from_utf8_lossy(&environment.stderr));
        // Python may lie where only root can look.
        let script = format!(
            "PYTHONPATH={REPOSITORY}/mesh exec setpriv --reuid nobody --inh-caps +dac_override --ambient-caps +dac_override \
             {} -B -m hatrack_mesh \"$@\"",
            String::from_utf8_lossy(&environment.stdout).trim()
        );
        let channel = Channel::start(lora).await;
        for (host, other, role) in [(&control, &shed, "bridge"), (&shed, &control, "machines.shed-1")] {
            host.script("hatrack-mesh", &script).await;
            host.ok("openssl rand -hex 64 >identity; echo correct horse battery staple >passphrase").await;
            let key = host.ok("hatrack-mesh public-key identity").await;
            fs::write(other.path("mesh.toml"), format!("{role} = '{key}'\n{}", station(&channel))).unwrap();
        }
        Self { control, shed, channel }
    }

    /// Starts hatrack-mesh on one of the two.
    pub async fn start_radio(host: &TestHost) -> Program {
        let program = Program::start(&mut host.command("exec hatrack-mesh run mesh.toml"));
        program.says("carrying calls").await;
        program
    }

    /// Starts hatrack-apply on shed-1, and both radios.
    pub async fn start_link(&self) -> [Program; 3] {
        let apply = self.shed.start("apply --mesh-socket mesh").await;
        [apply, Self::start_radio(&self.shed).await, Self::start_radio(&self.control).await]
    }

    /// Starts the bridge with further arguments, and waits until it has heard shed-1.
    pub async fn start_bridge(&self, arguments: &str) -> Program {
        let bridge =
            self.control.start(&format!("bridge --socket-dir run --state-dir copies {arguments} shed-1")).await;
        bridge.says("received a report").await;
        self.control.until("hatrack op status --on shed-1").await;
        bridge
    }

    /// Starts the agent of shed-1 on the files below `root`, as NixOS does without an enrollment token.
    pub async fn start_agent(&self, program: &Path, root: &Path) -> Program {
        let (root, at) = (root.display(), self.shed.path("agent"));
        let at = at.display();
        let settings = format!(
            "name = 'shed-1'\nclass = 'pi-ai-hat'\nroot = '{root}'\nstate-dir = '{at}'\nlisten = '127.0.0.1:0'\nnvml.mode = 'off'\n\
             enrollment.token-file = '{at}/token'\nwear = {{ folder = '{at}/hats', bus = '{}' }}",
            self.shed.manager.bus()
        );
        fs::write(self.shed.path("agent.toml"), settings).unwrap();
        self.shed.ok("mkdir -p agent/hats; echo >agent/token").await;
        let shell = self.shed.with("agent", program.canonicalize().unwrap());
        let agent = Program::start(&mut shell.command("exec \"$agent\" run --log-format json --config agent.toml"));
        agent.reaches("hatrack_agent_looks_total{cause=\"start\"}", 1.0).await;
        self.shed.configure(&format!("agent.address = '{}'", agent.address().await));
        agent
    }
}

/// The settings of a station. Its packets are as long as those of a radio, whose access code has 64 bits.
fn station(channel: &Channel) -> String {
    format!(
        "identity-file = 'identity'\npassphrase-file = 'passphrase'\nruntime-directory = 'run'\napply-socket = 'mesh'\ntimeout-seconds = {}\n\
         [interfaces.lora]\ntype = 'TCPClientInterface'\ntarget_host = '127.0.0.1'\ntarget_port = {}\nkiss_framing = true\nifac_size = 64",
        20 / channel.lora.speedup,
        channel.port
    )
}
