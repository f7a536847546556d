//! Passes a connection of a phone from the gate that has accepted it to the gate of another session, which is another process.

use std::fmt::Write;
use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut, Read};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net;

use nix::sys::socket::{ControlMessage, ControlMessageOwned, MsgFlags, recvmsg, sendmsg, setsockopt, sockopt};
use tokio::io::Interest;
use tokio::net::{UnixListener, UnixStream};

/// The size of the largest message to a phone.
const ADB_MESSAGE: usize = 1 << 20;

/// A socket without a file, so that the adb server reaches it from its own sandbox, and nothing is left after a crash.
pub struct Socket {
    pub name: String,
    pub listener: UnixListener,
}

impl Socket {
    /// Nobody can guess its name, and no later socket has it.
    pub fn open(purpose: &str) -> io::Result<Self> {
        let mut random = [0_u8; 16];
        File::open("/dev/urandom")?.read_exact(&mut random)?;

        let mut name = purpose.to_owned();
        for byte in random {
            _ = write!(name, "{byte:02x}");
        }

        let listener = net::UnixListener::bind_addr(&net::SocketAddr::from_abstract_name(&name)?)?;
        listener.set_nonblocking(true)?;
        Ok(Self { name, listener: UnixListener::from_std(listener)? })
    }
}

/// What the name of a socket for [`give`] begins with.
pub const TICKET: &str = "hatrack-ticket-";

/// Gives a connection to the next gate that asks. Other users of the machine can read the name of the socket.
pub async fn give(tickets: &Socket, connection: &UnixStream) -> io::Result<()> {
    let own_user = UnixStream::pair()?.0.peer_cred()?.uid();
    let descriptors = [connection.as_raw_fd()];

    loop {
        let (taker, _) = tickets.listener.accept().await?;
        if taker.peer_cred()?.uid() != own_user {
            continue;
        }

        let rights = [ControlMessage::ScmRights(&descriptors)];
        sendmsg::<()>(taker.as_raw_fd(), &[IoSlice::new(&[0])], &rights, MsgFlags::MSG_NOSIGNAL, None)?;
        return Ok(());
    }
}

/// The wearer names the socket, so it must be one for tickets.
pub async fn take(ticket: &[u8]) -> io::Result<UnixStream> {
    if !ticket.starts_with(TICKET.as_bytes()) {
        return Err(io::ErrorKind::InvalidInput.into());
    }

    // tokio takes a path that begins with a zero for an abstract name.
    let giver = UnixStream::connect(format!("\0{}", String::from_utf8_lossy(ticket))).await?;
    let connection = giver.async_io(Interest::READABLE, || receive(giver.as_raw_fd())).await?;

    // adb sends what it finds here, and then waits for the phone.
    _ = setsockopt(&connection, sockopt::SndBuf, &ADB_MESSAGE);
    UnixStream::from_std(connection.into())
}

#[expect(unsafe_code, reason = "nix returns a received descriptor as a number")]
fn receive(socket: RawFd) -> io::Result<OwnedFd> {
    let mut byte = [0];
    let mut data = [IoSliceMut::new(&mut byte)];
    let mut space = nix::cmsg_space!(RawFd);
    let message = recvmsg::<()>(socket, &mut data, Some(&mut space), MsgFlags::MSG_CMSG_CLOEXEC)?;

    match message.cmsgs()?.next() {
        Some(ControlMessageOwned::ScmRights(descriptors)) if descriptors.len() == 1 => {
            // SAFETY: the kernel has just opened it for this process, and nothing else knows its number.
            Ok(unsafe { OwnedFd::from_raw_fd(descriptors[0]) })
        }
        _ => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn a_ticket_takes_a_connection_and_reaches_no_other_socket() {
        let tickets = Socket::open(TICKET).unwrap();
        let (mut phone, accepted) = UnixStream::pair().unwrap();
        let (given, taken) = tokio::join!(give(&tickets, &accepted), take(tickets.name.as_bytes()));
        given.unwrap();

        phone.write_u8(7).await.unwrap();
        assert_eq!(taken.unwrap().read_u8().await.unwrap(), 7);

        let other = Socket::open("other-").unwrap();
        assert_eq!(take(other.name.as_bytes()).await.unwrap_err().kind(), io::ErrorKind::InvalidInput);
    }
}
