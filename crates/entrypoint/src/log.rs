//! Copies the output of the command to its log, and to stdout for the kubelet.

use std::io::{self, Read, Write};

/// Ends with the output. Returns the number of bytes that the log lacks.
pub fn copy(mut output: impl Read, log: impl Write, mut stdout: impl Write) -> u64 {
    let mut log = Log { file: log, gap: 0, lost: 0 };
    let mut buffer = vec![0; 1 << 16];

    loop {
        match output.read(&mut buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Ok(0) | Err(_) => break,
            Ok(length) => {
                log.append(&buffer[..length]);
                _ = stdout.write_all(&buffer[..length]).and_then(|()| stdout.flush());
            }
        }
    }

    log.append(&[]);
    log.lost
}

struct Log<W> {
    file: W,
    /// Bytes that are missing at the end.
    gap: u64,
    lost: u64,
}

impl<W: Write> Log<W> {
    /// A full disk does not stop the command's output. The gap is named as soon as there is room again.
    fn append(&mut self, mut bytes: &[u8]) {
        if self.gap > 0 {
            let note =
                format!("\n[hatrack: {} bytes of output are missing here: they could not be written]\n", self.gap);
            if self.file.write_all(note.as_bytes()).is_ok() {
                self.gap = 0;
            }
        }

        while self.gap == 0
            && !bytes.is_empty()
            && let Ok(written @ 1..) = self.file.write(bytes)
        {
            bytes = &bytes[written..];
        }
        self.gap += bytes.len() as u64;
        self.lost += bytes.len() as u64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Refuses its second write.
    struct Hiccup(Vec<u8>, usize);

    impl Write for Hiccup {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.1 += 1;
            if self.1 == 2 { Err(io::ErrorKind::StorageFull.into()) } else { self.0.write(bytes) }
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_gap_is_named_where_it_is() {
        let mut log = Hiccup(vec![], 0);
        let mut stdout = vec![];

        let lost = copy(b"one".chain(&b"two"[..]).chain(&b"three"[..]), &mut log, &mut stdout);
        assert_eq!((lost, &stdout[..]), (3, &b"onetwothree"[..]));
        assert_eq!(log.0, b"one\n[hatrack: 3 bytes of output are missing here: they could not be written]\nthree");
    }
}
