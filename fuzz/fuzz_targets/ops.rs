//! Tokens, keys, calls and journals of repair.
#![no_main]

use hatrack_ops::journal::Journal;
use hatrack_ops::key::{PrivateKey, PublicKey};
use hatrack_ops::ledger::Ledger;
use hatrack_ops::line::Entry;
use hatrack_ops::protocol::{Call, Reply};
use hatrack_ops::token::{self, Claims, Kind};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let key = PrivateKey::from_seed(&[1; 32]).unwrap();
    let text = String::from_utf8_lossy(bytes);
    let _ = (text.parse::<PrivateKey>(), text.parse::<PublicKey>());
    let _ = (serde_json::from_slice::<Call>(bytes), serde_json::from_slice::<Reply>(bytes));
    assert!(token::verify(&text, [(key.public(), ())]).is_err());
    if let Some(public) = PublicKey::from_blob(bytes) {
        assert_eq!(public.blob(), bytes);
    }
    if let Ok(claims) = serde_json::from_slice::<Claims>(bytes) {
        assert!(!claims.scope.unit().contains(['/', ' ', '\n', '%']));
        let token = claims.sign(Kind::Order, &key);
        assert!(token.len() > token::MAX_SIZE || token::verify(&token, [(key.public(), ())]).unwrap().2 == claims);
    }
    if let Ok((journal, length)) = Journal::read(bytes) {
        assert_eq!(journal.entries().iter().map(|entry| entry.text.len() + 1).sum::<usize>(), length);
    }
    if let Ok(entry) = Entry::parse(bytes) {
        Ledger::default().add(&entry.line.machine.clone(), entry);
    }
});
