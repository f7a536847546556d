//! What the holder of a tunnel asks of the gate.
#![no_main]

use hatrack_tunnel::key;
use hatrack_tunnel::request::Request;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    assert_eq!(Request::parse(bytes) == Request::Phone, !bytes.starts_with(b"host"));
    if let Some(key) = key::public(&String::from_utf8_lossy(bytes)) {
        assert!(!key.contains(['"', '\'', '\n']), "{key}");
    }
});
