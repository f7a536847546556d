//! What a peer asks of a lender, what its gate passes on, and what a lender replies.
#![no_main]

use futures::executor::block_on;
use hatrack_peers::protocol::{Call, MAX_REPLY, Question, Reply};
use hatrack_transport::framing;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let command = String::from_utf8_lossy(bytes);
    if let Some(call) = Call::parse(&command) {
        assert_eq!(call.to_string(), command);
        // Its argument becomes a part of names and URLs.
        assert!(command.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"- ".contains(&byte)));
        assert!(command.split(' ').count() <= 2);
    }

    if let Ok(Some(question)) = block_on(framing::read::<Question>(&mut &*bytes, framing::MAX_CALL)) {
        assert_eq!(question.key.to_string().parse().ok(), Some(question.key));
    }

    let mut stream = bytes;
    while let Ok(Some(reply)) = block_on(framing::read::<Reply>(&mut stream, MAX_REPLY)) {
        let line = serde_json::to_string(&reply).unwrap();
        assert_eq!(serde_json::from_str::<Reply>(&line).unwrap(), reply);
    }
});
