//! Reads files of a limited size. A wrong path must not fill the memory with a disk image or with `/dev/zero`.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// The usual limit, in bytes. It is ten times what Kubernetes stores for an object.
pub const MAX_SIZE: u64 = 16 << 20;

/// Reads a file of at most `limit` bytes.
///
/// # Errors
/// When the file cannot be read. A larger file is `FileTooLarge`.
pub fn read(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    read_open(File::open(path)?, limit)
}

/// The same for an open file.
///
/// # Errors
/// As for [`read`].
pub fn read_open(file: File, limit: u64) -> io::Result<Vec<u8>> {
    check(file.metadata()?.len(), limit)?;
    // Pipes and devices have no size.
    let mut bytes = Vec::new();
    check(file.take(limit.saturating_add(1)).read_to_end(&mut bytes)? as u64, limit)?;
    Ok(bytes)
}

/// Checks the size of a file that a library will read. Other problems are left to the library.
///
/// # Errors
/// `FileTooLarge`, when the file has more than `limit` bytes.
pub fn check_size(path: &Path, limit: u64) -> io::Result<()> {
    path.metadata().map_or(Ok(()), |metadata| check(metadata.len(), limit))
}

fn check(size: u64, limit: u64) -> io::Result<()> {
    if size <= limit {
        return Ok(());
    }
    let limit = if limit.is_multiple_of(1 << 20) { format!("{} MiB", limit >> 20) } else { format!("{limit} bytes") };
    Err(io::Error::new(io::ErrorKind::FileTooLarge, format!("the file is larger than {limit}")))
}
