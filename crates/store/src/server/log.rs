//! Sends a part of a run's log.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use hatrack_entrypoint::file;

use super::answers::copy;
use super::tree::Tree;
use super::volume::RunFolder;
use crate::wire::{LogHead, Start, write_line};

/// How long a request waits for news, and the time between two looks.
const WAIT: Duration = Duration::from_secs(10);
const PERIOD: Duration = Duration::from_millis(40);

/// Most bytes of a tail.
const MAX_TAIL: u64 = 256 << 20;

pub(super) fn send(folder: &RunFolder, out: &Tree, start: Start, wait: bool, writer: &mut dyn Write) -> io::Result<()> {
    let began = Instant::now();
    let mut start = start;

    loop {
        // In this order, the log of a command that has ended is whole.
        let is_running = folder.is_running();
        let log = out.file(Path::new(file::LOG))?;
        let length = log.as_ref().map_or(Ok(0), |log| log.metadata().map(|found| found.len()))?;

        let offset = match (start, &log) {
            (Start::Offset(offset), _) => offset,
            (Start::Tail(lines), Some(log)) => start_of_tail(log, length, lines)?,
            (Start::Tail(_), None) => 0,
        };
        if wait && is_running && length <= offset && began.elapsed() < WAIT {
            start = Start::Offset(offset);
            sleep(PERIOD);
            continue;
        }

        write_line(writer, &LogHead { offset, is_running })?;
        if let Some(mut log) = log.filter(|_| length > offset) {
            log.seek(SeekFrom::Start(offset))?;
            copy(&log, length - offset, writer)?;
        }
        return Ok(());
    }
}

/// Where the last so many lines begin.
fn start_of_tail(log: &File, length: u64, mut lines: u64) -> io::Result<u64> {
    if lines == 0 {
        return Ok(length);
    }

    // The last byte begins no line, whatever it is.
    let mut end = length.saturating_sub(1);
    let mut buffer = vec![0; 1 << 16];
    while end > 0 && length - end < MAX_TAIL {
        let start = end.saturating_sub(buffer.len() as u64);
        let chunk = &mut buffer[..usize::try_from(end - start).unwrap_or(0)];
        log.read_exact_at(chunk, start)?;

        for (index, _) in chunk.iter().enumerate().rev().filter(|(_, byte)| **byte == b'\n') {
            lines -= 1;
            if lines == 0 {
                return Ok(start + index as u64 + 1);
            }
        }
        end = start;
    }
    Ok(end)
}
