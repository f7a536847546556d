//! A network that leads nowhere: two network namespaces and a bridge. It needs root.

use std::ffi::OsStr;

use tokio::process::Command;

use crate::Run;

/// The owner's computer is 10.99.0.2 on the bridge `br0`, which has `tap0` for a virtual machine. The router is 10.99.0.1 and gives out
/// 10.99.0.50. It also has the addresses from 10.99.0.31 to 10.99.0.39, from which tests speak for machines.
pub struct Lan {
    deployer: Run,
    router: Run,
}

impl Lan {
    /// The namespaces end with the value.
    pub async fn start() -> Self {
        let deployer = namespace(
            "ip link add br0 up type bridge; ip address add 10.99.0.2/24 dev br0; ip link set lo up
             ip tuntap add tap0 mode tap; ip link set tap0 master br0 up; echo started; read -r",
        )
        .await;
        let router = namespace(&format!(
            "ip link add eth0 type veth peer name port netns {0}; ip link set eth0 up
             nsenter --net --target {0} ip link set port master br0 up
             for last in 1 {{31..39}}; do ip address add 10.99.0.$last/24 dev eth0; done
             exec setpriv --pdeathsig KILL /usr/sbin/dnsmasq --no-daemon --conf-file=/dev/null --port=0 --leasefile-ro --no-ping \
                 --quiet-dhcp --dhcp-authoritative --dhcp-ignore-clid --dhcp-range=10.99.0.50,10.99.0.50",
            deployer.pid()
        ))
        .await;
        Self { deployer, router }
    }

    /// A process in the namespace with the bridge.
    pub fn pid(&self) -> u32 {
        self.deployer.pid()
    }

    /// A program on the owner's computer.
    pub fn on_deployer(&self, program: impl AsRef<OsStr>) -> Command {
        inside(&self.deployer, program.as_ref())
    }

    /// A program at the other end of the cable.
    pub fn on_cable(&self, program: &str) -> Command {
        inside(&self.router, program.as_ref())
    }
}

async fn namespace(script: &str) -> Run {
    let mut command = Command::new("unshare");
    command.args(["--net", "bash", "-ec", script]).env("LC_ALL", "C");
    let mut run = Run::start(command);
    run.says("started").await;
    run
}

fn inside(namespace: &Run, program: &OsStr) -> Command {
    let mut command = Command::new("nsenter");
    command.args(["--net", "--target", &namespace.pid().to_string()]).arg(program);
    command
}
