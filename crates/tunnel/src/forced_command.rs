//! For a program that sshd runs in place of the command of its client.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;

use anyhow::Context;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use tokio::net::unix::pipe::{Receiver, Sender};

/// Standard input and output, for which sshd gives pipes or sockets. tokio's own stdin would read on a thread, which nothing can interrupt.
pub fn streams() -> io::Result<(Receiver, Sender)> {
    let input = Receiver::from_owned_fd_unchecked(non_blocking(io::stdin())?)?;
    Ok((input, Sender::from_owned_fd_unchecked(non_blocking(io::stdout())?)?))
}

/// A path that needs no quotes, neither for sshd nor for the shell that runs its command.
pub fn word(path: &Path) -> anyhow::Result<&str> {
    let is_plain = |text: &&str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-+".contains(&byte));
    let failure =
        || format!("`{}` cannot be a part of sshd's command: use only letters, digits and `/._-+`", path.display());
    path.to_str().filter(is_plain).with_context(failure)
}

fn non_blocking(stream: impl AsFd) -> io::Result<OwnedFd> {
    fcntl(&stream, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
    stream.as_fd().try_clone_to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_that_would_need_quotes_is_refused() {
        assert!(word(Path::new("/nix/store/a1-hatrack-0.1.0/bin/hatrack-agent")).is_ok());
        for wrong in ["/my programs/agent", "/a\",pty,b=\"", "/$(a)", "/a\nb"] {
            assert!(word(Path::new(wrong)).is_err(), "{wrong}");
        }
    }
}
