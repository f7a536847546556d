//! Reads and checks manifests. Errors name the lines.

use std::ffi::OsStr;
use std::io;
use std::path::Path;

use hatrack_api::{GROUP, VERSION};
use hatrack_schema::{Schema, Step, Violation};
use hatrack_service::{lookalike, text};
use kube::ResourceExt;
use serde_json::Value;
use serde_saphyr::UserMessageFormatter;

use super::error::{Error, Invalid, failed};
use crate::cluster::kind::Kind;
use crate::cluster::manifest::Document;

/// The object in a file. `None` if the file does not exist.
pub fn read<K: Kind>(path: &Path) -> Result<Option<K>, Error> {
    let text = match text::read(path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(failed("read", path)(error)),
    };
    let word = |part: Option<&OsStr>| part.and_then(OsStr::to_str).unwrap_or_default().to_owned();
    let name = word(path.file_stem());
    let namespace = K::IS_NAMESPACED.then(|| word(path.parent().and_then(Path::file_name)));
    let object = parse::<K>(&text, &name, namespace.as_deref(), K::schema()?);
    let manifest =
        |source| Error::Manifest { kind: K::kind(&()).into_owned(), path: path.display().to_string(), source };
    object.map(Some).map_err(manifest)
}

/// Parses a manifest. The name must be that of the file, and the namespace that of the folder.
fn parse<K: Kind>(text: &str, name: &str, namespace: Option<&str>, schema: &Schema) -> Result<K, Invalid> {
    let pasted = |line: u64| {
        let found = lookalike::near(text, line.try_into().unwrap_or_default());
        found.map(|found| format!("\n{found}")).unwrap_or_default()
    };
    let unreadable = |error: serde_saphyr::Error| {
        let line = error.location().map(|place| format!("line {}: ", place.line())).unwrap_or_default();
        let cause = pasted(error.location().map_or(1, |place| place.line()));
        Invalid(format!("{line}{}{cause}", message_of(&error)))
    };
    let document = Document::parse(text).map_err(unreadable)?;
    let value = document.value();
    let mut violations = identity::<K>(&value, name, namespace);
    if violations.is_empty() {
        violations = schema.check(&value);
    }
    if violations.is_empty() {
        violations = schema.check_rules(&value, None);
        violations.extend(new_request_with_cosignatures(&value));
    }
    if !violations.is_empty() {
        let mut found: Vec<_> =
            violations.iter().map(|found| (document.line(&found.path), found.to_string())).collect();
        found.sort();
        let cause = found.first().map(|(line, _)| pasted(*line)).unwrap_or_default();
        let found: Vec<_> = found.into_iter().map(|(line, what)| format!("line {line}: {what}")).collect();
        return Err(Invalid(found.join("\n") + &cause));
    }
    let mut object: K = serde_saphyr::from_str(text).map_err(unreadable)?;
    object.meta_mut().namespace = namespace.map(str::to_owned);
    Ok(object)
}

/// The message of an error without its location, which is printed before it.
fn message_of(error: &serde_saphyr::Error) -> String {
    let message = error.without_snippet().render_with_formatter(&UserMessageFormatter);
    message.split(" at line ").next().unwrap_or_default().to_owned()
}

/// Checks the API version, the kind, the name and the namespace.
fn identity<K: Kind>(value: &Value, name: &str, namespace: Option<&str>) -> Vec<Violation> {
    let version = format!("{GROUP}/{VERSION}");
    let kind = K::kind(&());
    let found = value.pointer("/metadata/namespace").and_then(Value::as_str);
    let namespace = namespace.filter(|_| found.is_some()).map(|namespace| ("/metadata/namespace", namespace));
    let wanted = [("/apiVersion", version.as_str()), ("/kind", &*kind), ("/metadata/name", name)];
    let differs = |(pointer, wanted): (&str, &str)| {
        let found = value.pointer(pointer).and_then(Value::as_str);
        let path = pointer.split('/').skip(1).map(|field| Step::Field(field.to_owned())).collect();
        let message = || match (pointer, found) {
            ("/metadata/name", Some(found)) => format!("must be `{wanted}` like the file name, not `{found}`"),
            ("/metadata/namespace", Some(found)) => {
                format!("must be `{wanted}` like the folder, not `{found}`")
            }
            _ => format!("must be `{wanted}`"),
        };
        (found != Some(wanted)).then(|| Violation { path, message: message() })
    };
    wanted.into_iter().chain(namespace).filter_map(differs).collect()
}

/// A new manifest has no UID yet. It must not contain co-signatures, because their authors would not be known.
fn new_request_with_cosignatures(value: &Value) -> Option<Violation> {
    let signed = value.pointer("/spec/cosignedBy").and_then(Value::as_array).is_some_and(|signed| !signed.is_empty());
    let is_new = value.pointer("/metadata/uid").is_none();
    let path = ["spec", "cosignedBy"].map(|field| Step::Field(field.to_owned())).into();
    let message = "must be absent in a new request; each co-signer runs `hatrack cosign`".to_owned();
    (signed && is_new).then_some(Violation { path, message })
}

/// Checks an object as the API server does.
pub fn admit<K: Kind>(object: &K, old: Option<&K>) -> Result<(), Error> {
    let schema = K::schema()?;
    let value = serde_json::to_value(object)?;
    let old = old.map(serde_json::to_value).transpose()?;
    let mut violations = schema.check(&value);
    violations.extend(schema.check_rules(&value, old.as_ref()));
    if violations.is_empty() {
        return Ok(());
    }
    let found: Vec<_> = violations.iter().map(ToString::to_string).collect();
    Err(Error::Refused { noun: K::NOUN, name: object.name_any(), source: Invalid(found.join("\n")) })
}
