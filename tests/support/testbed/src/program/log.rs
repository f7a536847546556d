//! The log of a program. A line that the program has written is never missing because the reading thread is behind.

use std::io::Read;
use std::os::fd::{AsFd, BorrowedFd};
use std::process::ChildStderr;
use std::sync::{Arc, Mutex};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use serde_json::Value;
use tokio::sync::watch;

type Lines = Arc<Vec<Value>>;

#[derive(Debug)]
pub(super) struct Log {
    reader: Arc<Mutex<Reader>>,
    lines: watch::Receiver<Lines>,
}

#[derive(Debug)]
struct Reader {
    pipe: ChildStderr,
    /// The beginning of the next line.
    rest: Vec<u8>,
    /// `None` after the end of the log.
    lines: Option<watch::Sender<Lines>>,
}

impl Log {
    /// Reads the pipe in a thread until it ends.
    pub(super) fn read(pipe: ChildStderr) -> Self {
        let watched = pipe.as_fd().try_clone_to_owned().unwrap();
        let (sender, lines) = watch::channel(Arc::default());
        let reader = Arc::new(Mutex::new(Reader { pipe, rest: Vec::new(), lines: Some(sender) }));
        let shared = Arc::clone(&reader);
        std::thread::spawn(move || {
            while shared.lock().unwrap().drain() {
                is_readable(watched.as_fd(), PollTimeout::NONE);
            }
        });
        Self { reader, lines }
    }

    pub(super) fn lines(&self) -> Lines {
        self.reader.lock().unwrap().drain();
        self.lines.borrow().clone()
    }

    /// The channel closes at the end of the log.
    pub(super) fn subscribe(&self) -> watch::Receiver<Lines> {
        self.lines.clone()
    }
}

impl Reader {
    /// Takes everything that is in the pipe. Returns whether more can come.
    fn drain(&mut self) -> bool {
        let mut buffer = [0; 8192];
        while let Some(lines) = &self.lines
            && is_readable(self.pipe.as_fd(), PollTimeout::ZERO)
        {
            let length = self.pipe.read(&mut buffer).unwrap_or_default();
            self.rest.extend(&buffer[..length]);
            let last_line = self.rest.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
            let whole: Vec<u8> = self.rest.drain(..if length == 0 { self.rest.len() } else { last_line }).collect();
            let parse = |line: &str| serde_json::from_str(line).unwrap_or_else(|_| Value::from(line));
            lines.send_modify(|lines| Arc::make_mut(lines).extend(String::from_utf8_lossy(&whole).lines().map(parse)));
            if length == 0 {
                self.lines = None;
            }
        }
        self.lines.is_some()
    }
}

/// Whether a read would not block.
fn is_readable(pipe: BorrowedFd<'_>, timeout: PollTimeout) -> bool {
    poll(&mut [PollFd::new(pipe, PollFlags::POLLIN)], timeout).is_ok_and(|ready| ready > 0)
}
