//! What a store reads of its clients and of records, and what a client reads of a store.
#![no_main]

use std::path::Component;

use hatrack_store::path::WorkPath;
use hatrack_store::record::Record;
use hatrack_store::wire::{Entry, Request, Route, read_line};
use libfuzzer_sys::fuzz_target;

fn stays_inside(path: &WorkPath) {
    assert!(path.as_path().components().all(|part| matches!(part, Component::Normal(_))));
    assert_eq!(&WorkPath::try_from(String::from(path.clone())).unwrap(), path);
}

fuzz_target!(|bytes: &[u8]| {
    let text = String::from_utf8_lossy(bytes);
    if let Some(route) = Route::parse(&text) {
        assert_eq!(route.path(), text);
        assert!(text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'/'));
    }
    WorkPath::try_from(text.into_owned()).iter().for_each(stays_inside);

    match Request::parse(bytes) {
        Ok(Request::List { path, .. }) => stays_inside(&path),
        Ok(Request::Read { files }) => files.iter().for_each(|file| stays_inside(&file.path)),
        _ => {}
    }

    if let Ok(record) = serde_json::from_slice::<Record>(bytes) {
        _ = (record.expires_at(), record.forgotten_at());
        record.grant.readable.iter().for_each(stays_inside);
    }

    let mut answer = bytes;
    while let Ok(entry) = read_line(&mut answer) {
        if let Entry::Folder { path } | Entry::File { path, .. } | Entry::Link { path, .. } = entry {
            stays_inside(&path);
        }
    }
});
