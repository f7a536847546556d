//! The phone's side of `adb push` (AOSP `packages/modules/adb/SYNC.TXT`).

use std::collections::BTreeMap;

/// A word and a number.
const HEADER: usize = 8;

/// The length of each file and the sum of its bytes, by path.
#[derive(Default)]
pub struct Files(BTreeMap<String, (usize, u64)>);

impl Files {
    pub fn sum(&self, path: &str) -> String {
        self.0.get(path).map_or_else(|| "no such file\n".to_owned(), |(length, sum)| format!("{length} {sum}\n"))
    }
}

#[derive(Default)]
pub struct Transfer {
    /// The beginning of the next request.
    rest: Vec<u8>,
    path: String,
}

impl Transfer {
    /// Returns the answers to the requests that these bytes complete; `None` at the end of the transfer.
    pub fn take(&mut self, bytes: &[u8], files: &mut Files) -> Option<Vec<u8>> {
        self.rest.extend_from_slice(bytes);
        let mut answers = Vec::new();
        while let Some([word @ .., a, b, c, d]) = self.rest.first_chunk::<HEADER>().copied() {
            // The number of `DONE` is a time.
            let length = if word == *b"DONE" { 0 } else { u32::from_le_bytes([a, b, c, d]) as usize };
            let Some(data) = self.rest.get(HEADER..HEADER + length) else { break };
            match &word {
                // No such file.
                b"STAT" => answers.extend(b"STAT".iter().chain(&[0; 12])),
                b"SEND" => {
                    String::from_utf8_lossy(data).rsplit_once(',')?.0.clone_into(&mut self.path);
                    files.0.insert(self.path.clone(), (0, 0));
                }
                b"DATA" => {
                    let file = files.0.get_mut(&self.path)?;
                    *file = (file.0 + length, file.1 + data.iter().map(|byte| u64::from(*byte)).sum::<u64>());
                }
                b"DONE" => answers.extend(b"OKAY\0\0\0\0"),
                _ => return None,
            }
            self.rest.drain(..HEADER + length);
        }
        Some(answers)
    }
}
