//! Lists keys and signs with ssh-agent (draft-miller-ssh-agent). Its `ssh-ed25519` signature is that of a JWT too.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use hatrack_ops::key::PublicKey;
use hatrack_ops::ssh_wire::{self, Reader};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::time::timeout;

/// Types of a request and of its answer.
const IDENTITIES: (u8, u8) = (11, 12);
const SIGN: (u8, u8) = (13, 14);

/// OpenSSH's own limit, in bytes.
const MAX_ANSWER: usize = 256 << 10;

pub struct SshAgent(PathBuf);

impl SshAgent {
    pub fn from_environment() -> Option<Self> {
        std::env::var_os("SSH_AUTH_SOCK").filter(|path| !path.is_empty()).map(|path| Self(path.into()))
    }

    /// Its Ed25519 keys.
    pub async fn keys(&self) -> Result<Vec<PublicKey>> {
        let answer = timeout(Duration::from_secs(10), self.exchange(IDENTITIES, &[])).await??;
        let mut reader = Reader(&answer);
        let count = reader.number().context("the answer is cut off")?;
        let with_comments = (0..count).map_while(|_| reader.string().zip(reader.string()));
        Ok(with_comments.filter_map(|(blob, _)| PublicKey::from_blob(blob)).collect())
    }

    /// Without a timeout, because the agent may ask its user.
    pub async fn sign(&self, key: &PublicKey, message: &[u8]) -> Result<Vec<u8>> {
        let no_flags = vec![0; 4];
        let answer =
            self.exchange(SIGN, &[ssh_wire::string(&key.blob()), ssh_wire::string(message), no_flags].concat()).await?;
        let parts = Reader(&answer).string().map(Reader).and_then(|mut blob| blob.string().zip(blob.string()));
        let (_algorithm, signature) = parts.context("the answer is cut off")?;
        Ok(signature.to_vec())
    }

    async fn exchange(&self, (request, expected): (u8, u8), content: &[u8]) -> Result<Vec<u8>> {
        let mut stream = UnixStream::connect(&self.0).await?;
        stream.write_all(&ssh_wire::string(&[&[request], content].concat())).await?;
        let length = usize::try_from(stream.read_u32().await?)?;
        ensure!(length <= MAX_ANSWER, "the answer has more than {MAX_ANSWER} bytes");
        let mut answer = vec![0; length];
        stream.read_exact(&mut answer).await?;
        answer.strip_prefix(&[expected]).map(<[u8]>::to_vec).context("it refuses")
    }
}
