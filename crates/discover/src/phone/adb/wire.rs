//! The adb server's protocol (AOSP `packages/modules/adb/OVERVIEW.TXT`). A request is a text after its length in four
//! hex digits. A response is `OKAY` or `FAIL`, followed by texts in the same format.

use std::io;

/// Why a request to the adb server failed.
#[derive(Debug, thiserror::Error)]
pub enum WireError {
    /// The server cannot be reached, or the connection broke.
    #[error("the connection failed")]
    Io(#[source] io::Error),
    /// The server closed the connection during a response.
    #[error("the connection ended during the response")]
    Cut,
    /// The response is incomplete or missing.
    #[error("no answer within {0:?}")]
    Late(std::time::Duration),
    /// Another program listens at this address.
    #[error("not an adb server: it responded with {0:?}")]
    NotAdb(String),
    /// `FAIL` with its text.
    #[error("the adb server refused: {0}")]
    Refused(String),
}

impl WireError {
    /// The error and its cause in one line.
    pub fn sentence(&self) -> String {
        match self {
            Self::Io(source) => format!("{self}: {source}"),
            _ => self.to_string(),
        }
    }
}

/// Length of a status, and of the hex digits before a text.
const HEADER: usize = 4;

/// Encodes a request.
pub fn request(service: &str) -> Vec<u8> {
    format!("{:04x}{service}", service.len()).into_bytes()
}

/// Takes a status from the start of the buffer; `None` while it is incomplete.
pub fn take_status(input: &mut Vec<u8>) -> Result<Option<()>, WireError> {
    let Some(status) = input.get(..HEADER) else { return Ok(None) };
    match status {
        b"OKAY" => {
            input.drain(..HEADER);
            Ok(Some(()))
        }
        b"FAIL" => {
            let mut rest = input.split_off(HEADER);
            let reason = take_block(&mut rest);
            input.append(&mut rest);
            reason?.map_or(Ok(None), |reason| Err(WireError::Refused(reason)))
        }
        _ => Err(not_adb(input)),
    }
}

/// Takes a text from the start of the buffer; `None` while it is incomplete. Its length is limited to 65535 bytes by
/// the format.
pub fn take_block(input: &mut Vec<u8>) -> Result<Option<String>, WireError> {
    let Some(digits) = input.get(..HEADER) else { return Ok(None) };
    let length = digits.iter().try_fold(0, |length, digit| Some(length * 16 + char::from(*digit).to_digit(16)?));
    let end = HEADER + length.ok_or_else(|| not_adb(input))? as usize;
    let Some(text) = input.get(HEADER..end) else { return Ok(None) };
    let text = String::from_utf8_lossy(text).into_owned();
    input.drain(..end);
    Ok(Some(text))
}

fn not_adb(input: &[u8]) -> WireError {
    const SHOWN: usize = 16;
    WireError::NotAdb(String::from_utf8_lossy(&input[..input.len().min(SHOWN)]).into_owned())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn request_starts_with_its_length() {
        assert_eq!(request("host:version"), b"000chost:version");
    }

    #[test]
    fn text_is_taken_once_it_is_complete() {
        let mut input = b"0005he".to_vec();
        assert_eq!(take_block(&mut input).unwrap(), None);
        input.extend(b"llo0000");
        assert_eq!(take_block(&mut input).unwrap().as_deref(), Some("hello"));
        assert_eq!(take_block(&mut input).unwrap().as_deref(), Some(""));
        assert_eq!(take_block(&mut input).unwrap(), None);
    }

    #[test]
    fn refusal_contains_its_reason() {
        let mut input = b"FAIL0014unknown host".to_vec();
        assert!(matches!(take_status(&mut input), Ok(None)), "an incomplete reason is not returned");
        assert_eq!(input, b"FAIL0014unknown host");
        input.extend(b" service");
        assert!(matches!(take_status(&mut input), Err(WireError::Refused(why)) if why == "unknown host service"));
    }

    #[test]
    fn other_servers_are_not_adb_servers() {
        for text in ["HTTP/1.1 400 Bad Request", "SSH-2.0", "okay", "\0\0\0\0"] {
            assert!(matches!(take_status(&mut text.into()), Err(WireError::NotAdb(_))), "{text}");
            assert!(matches!(take_block(&mut text.into()), Err(WireError::NotAdb(_))), "{text}");
        }
        assert!(matches!(take_block(&mut b"+001a".to_vec()), Err(WireError::NotAdb(_))));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(bytes: Vec<u8>) {
            _ = take_status(&mut bytes.clone());
            _ = take_block(&mut bytes.clone());
        }

        #[test]
        fn texts_do_not_depend_on_chunk_sizes(texts in proptest::collection::vec("\\PC{0,40}", 0..5), cut in 1usize..9) {
            let sent: Vec<u8> = texts.iter().flat_map(|text| request(text)).collect();
            let (mut input, mut taken) = (Vec::new(), Vec::new());
            for piece in sent.chunks(cut) {
                input.extend(piece);
                while let Some(text) = take_block(&mut input).unwrap() {
                    taken.push(text);
                }
            }
            prop_assert_eq!(taken, texts);
        }
    }
}
