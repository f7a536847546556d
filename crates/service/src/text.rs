//! Text files that people write: UTF-8, or UTF-16 with a byte-order mark, which PowerShell's `>` writes. `kubectl` accepts the same.

use std::io;
use std::path::Path;

use crate::file;

/// An unsupported encoding.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum Unreadable {
    /// A known encoding that is not supported.
    #[error("the file is {0}: save it as UTF-8")]
    Encoding(&'static str),
    /// A byte that is invalid in UTF-8.
    #[error(
        "line {line} is not UTF-8 (byte 0x{byte:02X}): the file may be Latin-1 or of another code page, save it as UTF-8"
    )]
    Byte {
        /// Line of the byte.
        line: usize,
        byte: u8,
    },
}

/// Reads a text file of at most 16 MiB.
///
/// # Errors
/// When the file cannot be read. An unsupported encoding is `InvalidData` with an [`Unreadable`] inside.
pub fn read(path: &Path) -> io::Result<String> {
    read_at_most(path, file::MAX_SIZE >> 20)
}

/// The same with another limit. A larger file is refused by its size, and a pipe or device when it has reached the limit.
///
/// # Errors
/// As [`read`]. A file above the limit is `FileTooLarge`.
pub fn read_at_most(path: &Path, mebibytes: u64) -> io::Result<String> {
    let bytes = file::read(path, mebibytes.saturating_mul(1 << 20))?;
    decode(&bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Decodes text and removes its byte-order mark.
///
/// # Errors
/// When the encoding is not supported.
pub fn decode(bytes: &[u8]) -> Result<String, Unreadable> {
    let text = bytes.strip_prefix(b"\xEF\xBB\xBF").unwrap_or(bytes);
    match text {
        // Manifests and configurations have no zero bytes and start with an ASCII character.
        [0xFF, 0xFE, 0, 0, ..] | [0, 0, 0xFE, 0xFF, ..] | [0, 0, 0, _, ..] | [_, 0, 0, 0, ..] => {
            Err(Unreadable::Encoding("UTF-32"))
        }
        [0xFF, 0xFE, units @ ..] => utf16(units, u16::from_le_bytes),
        [0xFE, 0xFF, units @ ..] => utf16(units, u16::from_be_bytes),
        [0, _, ..] | [_, 0, ..] => Err(Unreadable::Encoding("UTF-16 without a byte-order mark")),
        _ => utf8(text),
    }
}

fn utf8(text: &[u8]) -> Result<String, Unreadable> {
    str::from_utf8(text).map(str::to_owned).map_err(|error| {
        let (read, rest) = text.split_at(error.valid_up_to());
        let line = read.split(|byte| *byte == b'\n').count();
        Unreadable::Byte { line, byte: rest.first().copied().unwrap_or_default() }
    })
}

fn utf16(text: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, Unreadable> {
    let (units, rest) = text.as_chunks::<2>();
    let units: Vec<u16> = units.iter().map(|bytes| unit(*bytes)).collect();
    let text = String::from_utf16(&units).ok().filter(|_| rest.is_empty());
    text.ok_or(Unreadable::Encoding("damaged UTF-16"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "name = \"Büro-1 \u{1F3A9}\"\r\n";

    fn in_utf16(mark: &[u8], unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        mark.iter().copied().chain(TEXT.encode_utf16().flat_map(unit)).collect()
    }

    #[test]
    fn byte_order_mark_selects_the_encoding() {
        let cases = [
            TEXT.as_bytes().to_vec(),
            [b"\xEF\xBB\xBF", TEXT.as_bytes()].concat(),
            in_utf16(b"\xFF\xFE", u16::to_le_bytes),
            in_utf16(b"\xFE\xFF", u16::to_be_bytes),
        ];
        for bytes in cases {
            assert_eq!(decode(&bytes).as_deref(), Ok(TEXT), "{bytes:?}");
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
        assert_eq!(decode(b"\xFF\xFE").as_deref(), Ok(""));
    }

    #[test]
    fn file_above_its_limit_is_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "a".repeat(1 << 20)).unwrap();
        assert_eq!(read_at_most(file.path(), 1).unwrap().len(), 1 << 20);
        file.as_file().set_len((1 << 20) + 1).unwrap();
        for path in [file.path(), Path::new("/dev/zero")] {
            assert_eq!(read_at_most(path, 1).unwrap_err().to_string(), "the file is larger than 1 MiB");
        }
        file.as_file().set_len(1 << 32).unwrap();
        assert_eq!(read(file.path()).unwrap_err().to_string(), "the file is larger than 16 MiB");
    }

    #[test]
    fn unsupported_encoding_is_named_in_the_error() {
        let utf32 = |mark: &[u8]| [mark, b"n\0\0\0a\0\0\0"].concat();
        let cases = [
            (utf32(b"\xFF\xFE\0\0"), "the file is UTF-32: save it as UTF-8"),
            (utf32(b"\0\0\xFE\xFF"), "the file is UTF-32: save it as UTF-8"),
            (utf32(b""), "the file is UTF-32: save it as UTF-8"),
            (in_utf16(b"", u16::to_le_bytes), "the file is UTF-16 without a byte-order mark: save it as UTF-8"),
            (in_utf16(b"", u16::to_be_bytes), "the file is UTF-16 without a byte-order mark: save it as UTF-8"),
            (b"\xFF\xFEn".to_vec(), "the file is damaged UTF-16: save it as UTF-8"),
            (
                b"a = 1\nname = \"B\xFCro\"\n".to_vec(),
                "line 2 is not UTF-8 (byte 0xFC): the file may be Latin-1 or of another code page, save it as UTF-8",
            ),
        ];
        for (bytes, message) in cases {
            assert_eq!(decode(&bytes).unwrap_err().to_string(), message);
        }
    }
}
