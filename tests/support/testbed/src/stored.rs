//! Custom resources as another version of the programs left them: put into etcd itself, so that their uids, times and owners of fields stay
//! and no policy of today has a say.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;

use k8s_openapi::ByteString;
use serde_json::{Value, json};

use crate::error::{Error, Result};

/// Puts an object where the API server keeps those of its kind, through the JSON gateway of etcd.
pub(crate) fn put(socket: &Path, plural: &str, object: &Value) -> Result<()> {
    let mut object = object.clone();
    if let Some(metadata) = object["metadata"].as_object_mut() {
        // The API server has it from etcd.
        metadata.remove("resourceVersion");
    }
    let text = |pointer: &str| object.pointer(pointer).and_then(Value::as_str);
    let group = text("/apiVersion").unwrap_or_default().split('/').next().unwrap_or_default();
    let place = [Some(group), Some(plural), text("/metadata/namespace"), text("/metadata/name")];
    let key = place.into_iter().flatten().fold("/registry".to_owned(), |key, part| format!("{key}/{part}"));
    let body = json!({"key": ByteString(key.into_bytes()), "value": ByteString(object.to_string().into_bytes())});
    let answer = ask(socket, &body.to_string()).map_err(Error::file("write to", socket))?;
    if answer.starts_with("HTTP/1.1 200") {
        return Ok(());
    }
    Err(Error::Failed { program: "etcd".to_owned(), status: "refused an object".to_owned(), output: answer })
}

fn ask(socket: &Path, body: &str) -> io::Result<String> {
    let mut stream = UnixStream::connect(socket)?;
    write!(
        stream,
        "POST /v3/kv/put HTTP/1.1\r\nHost: etcd\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}
