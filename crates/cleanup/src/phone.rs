//! Runs commands in the shell of a phone.

use std::net::SocketAddr;

use hatrack_adb::wire::Refusal;
use hatrack_adb::{SMALL_MESSAGE, Server};
use tokio::io::AsyncReadExt;

/// The most that a command may print.
const MAX_OUTPUT: u64 = 16 << 20;

/// The last line of each command, before its exit code. Without it, a connection that breaks would look like the end of the output.
const END: &str = "\nhatrack-end ";

/// The most characters of a command or its output in a message.
const SHOWN: usize = 100;

/// Why a phone could not be recorded or cleaned.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(pub(crate) String);

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        Self(refusal.reason().to_owned())
    }
}

/// A phone of an adb server. The caller limits the time of all work on it.
#[derive(Debug)]
pub struct Phone {
    pub(crate) server: Server,
    /// As in `adb -s`.
    pub(crate) name: String,
}

impl Phone {
    pub fn new(server: SocketAddr, name: String) -> Self {
        Self { server: Server(server), name }
    }

    pub(crate) fn selection(&self) -> String {
        format!("host:transport:{}", self.name)
    }

    /// The output of a line of the shell, which has to end with 0.
    pub async fn text(&self, line: &str) -> Result<String, Error> {
        Ok(String::from_utf8_lossy(&self.bytes(line.as_bytes()).await?).into_owned())
    }

    pub(crate) async fn bytes(&self, line: &[u8]) -> Result<Vec<u8>, Error> {
        let request = [b"exec:(", line, b"\n) 2>&1 </dev/null; echo \"", END.as_bytes(), b"$?\""].concat();
        let stream = self.server.open(&self.selection(), &request).await?;

        let mut output = Vec::new();
        stream.take(MAX_OUTPUT).read_to_end(&mut output).await.map_err(Refusal::from)?;

        whole(output).map_err(|problem| Error(format!("`{}` {problem}", short(&String::from_utf8_lossy(line)))))
    }

    /// Runs `command` with `$it` set to each word, in as few requests as their size allows. Returns all output. The caller checks the effect.
    pub(crate) async fn for_each(&self, words: &[impl AsRef<[u8]>], command: &str) -> Result<Vec<u8>, Error> {
        let mut output = Vec::new();
        for batch in batches(words) {
            let line = [b"for it in", &*batch, b"; do ", command.as_bytes(), b"; done; true"].concat();
            output.extend(self.bytes(&line).await?);
        }

        Ok(output)
    }
}

/// The output without its last line, if that reports a success.
fn whole(mut output: Vec<u8>) -> Result<Vec<u8>, String> {
    if output.len() as u64 >= MAX_OUTPUT {
        return Err(format!("prints more than {} MiB", MAX_OUTPUT >> 20));
    }

    let end = output.windows(END.len()).rposition(|window| window == END.as_bytes());
    let code = output.split_off(end.ok_or("was cut off")?);
    if code[END.len()..].trim_ascii() == b"0" {
        return Ok(output);
    }

    Err(format!("has failed{}", last_words(&output)))
}

/// The last line of some output, after a colon. Empty if there is none.
pub(crate) fn last_words(output: &[u8]) -> String {
    String::from_utf8_lossy(output).trim().lines().last().map(|line| format!(": {}", short(line))).unwrap_or_default()
}

pub(crate) fn short(text: &str) -> String {
    text.chars().take(SHOWN).map(|character| if character.is_control() { ' ' } else { character }).collect()
}

/// One word of the shell, whatever bytes it has.
pub(crate) fn quoted(word: &[u8]) -> Vec<u8> {
    let parts: Vec<&[u8]> = word.split(|byte| *byte == b'\'').collect();

    [b"'", &*parts.join(br"'\''".as_slice()), b"'"].concat()
}

/// Quoted words, each after a space. A batch leaves half of a request for its command.
fn batches(words: &[impl AsRef<[u8]>]) -> Vec<Vec<u8>> {
    let mut batches: Vec<Vec<u8>> = Vec::new();
    for word in words {
        let word = [b" ", &*quoted(word.as_ref())].concat();

        match batches.last_mut() {
            Some(batch) if batch.len() + word.len() <= SMALL_MESSAGE / 2 => batch.extend(word),
            _ => batches.push(word),
        }
    }
    batches
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;
    use std::os::unix::ffi::OsStrExt;
    use std::process::Command;

    use super::*;

    #[test]
    fn only_the_output_of_a_command_that_has_succeeded_is_taken() {
        let of = |text: &str| whole(text.into());

        assert_eq!(of("a\nhatrack-end 0\nb\nhatrack-end 0\n"), Ok(b"a\nhatrack-end 0\nb".to_vec()));
        assert_eq!(of("a\nno room\n\nhatrack-end 1\n"), Err("has failed: no room".to_owned()));
        assert_eq!(of("package:a\npackage:"), Err("was cut off".to_owned()));
        assert_eq!(whole(vec![0; 16 << 20]), Err("prints more than 16 MiB".to_owned()));
    }

    #[test]
    fn a_name_stays_one_word() {
        let name = b"-a b\n'$(false)' \\ \xff *";
        let line = [b"printf %s ", &*quoted(name)].concat();

        assert_eq!(Command::new("sh").arg("-c").arg(OsStr::from_bytes(&line)).output().unwrap().stdout, name);
    }

    #[test]
    fn many_words_take_several_requests() {
        let all = batches(&vec!["word"; 1000]);

        assert!(all.iter().all(|batch| batch.len() <= SMALL_MESSAGE / 2));
        assert_eq!(all.concat(), b" 'word'".repeat(1000));
    }
}
