//! Reads files of a limited size. A wrong path must not fill the memory with a disk image or with `/dev/zero`.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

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
/// `FileTooLarge`, when the file has more than `limit` bytes. `InvalidInput` for a device other than `/dev/null`, which has no size.
pub fn check_size(path: &Path, limit: u64) -> io::Result<()> {
    let Ok(metadata) = path.metadata() else { return Ok(()) };
    let is_null = || Path::new("/dev/null").metadata().is_ok_and(|null| null.rdev() == metadata.rdev());
    if metadata.file_type().is_block_device() || metadata.file_type().is_char_device() && !is_null() {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "it is a device, not a file"));
    }
    check(metadata.len(), limit)
}

/// The same for a file of certificates. The error of rustls quotes a damaged line, which may be a key.
///
/// # Errors
/// As for [`check_size`], and `InvalidData` when the file is not valid PEM.
pub fn check_certificates(path: &Path) -> io::Result<()> {
    check_size(path, MAX_SIZE)?;
    // A pipe can be read only once.
    let bytes = if path.is_file() { read(path, MAX_SIZE).unwrap_or_default() } else { Vec::new() };
    if CertificateDer::pem_slice_iter(&bytes).any(|certificate| certificate.is_err()) {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "it is not valid PEM"));
    }
    Ok(())
}

fn check(size: u64, limit: u64) -> io::Result<()> {
    if size <= limit {
        return Ok(());
    }
    let limit = if limit.is_multiple_of(1 << 20) { format!("{} MiB", limit >> 20) } else { format!("{limit} bytes") };
    Err(io::Error::new(io::ErrorKind::FileTooLarge, format!("the file is larger than {limit}")))
}
