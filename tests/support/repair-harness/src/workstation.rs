//! A person's computer.

use std::fs;
use std::ops::Deref;

use hatrack_testbed::Program;

use crate::{Shell, TestHost};

/// A shell with `hatrack` and an empty ssh-agent, and without a configuration. Its `ssh` logs in to one host whatever the destination: it
/// starts an sshd on a pipe.
pub struct Workstation {
    shell: Shell,
    _agent: Program,
}

impl Workstation {
    /// A workstation in the host's folder `workstation`.
    pub async fn of(host: &TestHost) -> Self {
        let home = host.path("workstation");
        let shell = Shell::new(&home).with("SSH_AUTH_SOCK", home.join("agent"));
        let (at, variable) = (home.display(), |name| host.variables[name].display());
        let server = format!(
            "HostKey {at}/host\nAuthorizedKeysFile {at}/login.pub\nStrictModes no\nPermitUserRC no\nUsePAM yes\n\
             ForceCommand env 'PATH={}' HATRACK_OPS_CONFIG={} sh -c \"$SSH_ORIGINAL_COMMAND\"\nSetEnv HOME={at}\n",
            variable("PATH"),
            variable("HATRACK_OPS_CONFIG"),
        );
        let client = format!(
            "ProxyCommand /usr/sbin/sshd -i -f {at}/sshd_config\nIdentityFile {at}/login\nIdentitiesOnly yes\nBatchMode yes\n\
             UserKnownHostsFile {at}/known_hosts\nStrictHostKeyChecking accept-new\nLogLevel error\n"
        );
        fs::write(home.join("sshd_config"), server).unwrap();
        fs::write(home.join("ssh_config"), client).unwrap();
        shell.script("ssh", &format!("exec /usr/bin/ssh -F {at}/ssh_config \"$@\"")).await;
        shell.ok("cp -P ../bin/hatrack* bin; mkdir -p .ssh /run/sshd").await;
        shell.ok("for key in host login; do ssh-keygen -q -t ed25519 -N '' -f $key; done").await;
        let agent = Program::start(&mut shell.command("exec ssh-agent -D -a $SSH_AUTH_SOCK >&2"));
        agent.says("Agent pid").await;
        Self { shell, _agent: agent }
    }
}

impl Deref for Workstation {
    type Target = Shell;

    fn deref(&self) -> &Shell {
        &self.shell
    }
}
