//! The export of another cluster, as JSON-LD, and its comparison.
#![no_main]

use std::sync::LazyLock;

use hatrack_compare::{Export, Relation, compare};
use libfuzzer_sys::fuzz_target;

static OURS: LazyLock<Export> = LazyLock::new(|| Export::parse(include_str!("../seeds/export/roles")).unwrap());

fuzz_target!(|text: &str| {
    let Ok(theirs) = Export::parse(text) else { return };
    compare((&OURS, "here"), (&theirs, "there"), &[]);

    for found in compare((&theirs, "here"), (&theirs, "there"), &[]) {
        assert!(matches!(found.relation, Relation::Same | Relation::Unknown), "{found:?}");
    }

    let again = Export::parse(&theirs.to_json_ld().to_string()).unwrap();
    assert!(again.hats.keys().eq(theirs.hats.keys()));
});
