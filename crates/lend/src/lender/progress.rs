//! What the sender does not have yet. It holds all that a job may print, so the job never waits for the network.

use std::cell::RefCell;
use std::collections::VecDeque;

use tokio::sync::Notify;
use tokio::time::timeout;

use crate::protocol::{End, HEARTBEAT, MAX_OUTPUT, Report};

/// Bytes of each stream in one report. A slow link must carry it within the time for an answer.
pub const CHUNK: usize = 32 << 10;

#[derive(Clone, Copy)]
pub enum Stream {
    Stdout,
    Stderr,
}

#[derive(Default)]
pub struct Progress {
    unsent: RefCell<Unsent>,
    changed: Notify,
}

#[derive(Default)]
struct Unsent {
    memory: Option<u64>,
    streams: [VecDeque<u8>; 2],
    /// Bytes of output, also those that are sent.
    total: usize,
    end: Option<End>,
}

impl Progress {
    pub fn start(&self, memory: u64) {
        self.unsent.borrow_mut().memory = Some(memory);
        self.changed.notify_one();
    }

    /// Returns whether all of it is within the limit.
    pub fn print(&self, stream: Stream, bytes: &[u8]) -> bool {
        let mut unsent = self.unsent.borrow_mut();
        let fits = bytes.len().min(MAX_OUTPUT - unsent.total);
        unsent.total += fits;
        unsent.streams[stream as usize].extend(&bytes[..fits]);
        self.changed.notify_one();
        fits == bytes.len()
    }

    pub fn end(&self, end: End) {
        let mut unsent = self.unsent.borrow_mut();
        // The owner wants the network back too.
        if end == End::Interrupted {
            *unsent = Unsent::default();
        }
        unsent.end = Some(end);
        self.changed.notify_one();
    }

    /// Waits for news, or for the time of a heartbeat. The end comes with the last of the output.
    pub async fn next(&self) -> Report {
        _ = timeout(HEARTBEAT, self.changed.notified()).await;
        let mut unsent = self.unsent.borrow_mut();
        let [stdout, stderr] = unsent.streams.each_mut().map(|bytes| bytes.drain(..bytes.len().min(CHUNK)).collect());
        let is_all = unsent.streams.iter().all(VecDeque::is_empty);
        if !is_all {
            self.changed.notify_one();
        }
        Report { memory: unsent.memory, stdout, stderr, end: unsent.end.take_if(|_| is_all), ..Report::default() }
    }
}
