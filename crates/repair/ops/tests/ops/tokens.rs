//! Tokens, keys and checked texts, compared with other implementations.

use std::process::Command;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use hatrack_ops::key::{KeyError, PrivateKey, PublicKey};
use hatrack_ops::refusal::Reason;
use hatrack_ops::token::{Kind, assemble, verify};
use hatrack_ops::validated::{Action, Glob, Message, Name};
use serde_json::json;

use crate::guards::refused;
use crate::machine::{ADA, KEEPER, Machine};

/// Runs a script in an empty folder.
fn bash(script: &str) -> Vec<u8> {
    let folder = tempfile::tempdir().unwrap();
    let output = Command::new("bash").args(["-ec", script]).current_dir(&folder).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    output.stdout
}

#[test]
fn the_signature_is_that_of_rfc_8037() {
    let key = PrivateKey::from_seed(&BASE64.decode("nWGxne_9WmC6hEr0kuwsxERJxWl7MmkZcDusAxyuf2A").unwrap()).unwrap();
    let signature = key.sign(b"eyJhbGciOiJFZERTQSJ9.RXhhbXBsZSBvZiBFZDI1NTE5IHNpZ25pbmc");
    assert_eq!(
        BASE64.encode(signature),
        "hgyY0il_MGCjP0JzlnLWG1PPOt7-09PGcvMg3AIbQR6dWbhijcNR4ki4iylGjg5BhVsPt9g7sVvpAr_MuM0KAg"
    );
}

#[test]
fn a_token_that_openssl_has_signed_is_taken() {
    if !hatrack_fixtures::has(&["openssl"]) {
        return;
    }
    let claims = Machine::new().claims("restart:k3s");
    let (input, seed) = (claims.signing_input(Kind::Order, &ADA.public()), "01".repeat(32));
    let signature = bash(&format!(
        "basenc -d --base16 <<<302E020100300506032B657004220420{seed} >key; printf {input} >input
         openssl pkeyutl -sign -rawin -keyform DER -inkey key -in input"
    ));
    assert_eq!(verify(&assemble(&input, &signature), [(ADA.public(), ())]), Ok(((), Kind::Order, claims)));
}

#[test]
fn a_token_that_is_forged_or_changed_is_refused() {
    let claims = Machine::new().claims("restart:k3s");
    let check = |token: &str| verify(token, [(ADA.public(), ())]);
    refused(check(&claims.sign(Kind::Order, &KEEPER)), Reason::UnknownSender, "is not listed", "hatrack.ops.signers");
    let input = claims.signing_input(Kind::Order, &ADA.public());
    refused(
        check(&assemble(&input, &KEEPER.sign(input.as_bytes()))),
        Reason::BadSignature,
        "does not fit",
        "sign it again",
    );
    refused(check(&"a".repeat(16 * 1024 + 1)), Reason::Malformed, "more than 16384 bytes", "op ask");
    for (name, value, why) in
        [("alg", "none", "not EdDSA"), ("typ", "JWT", "unknown variant"), ("jwk", "", "unknown field")]
    {
        let mut header = json!({"alg": "EdDSA", "typ": Kind::Order, "kid": ADA.public().fingerprint()});
        header[name] = value.into();
        let input = format!("{}.{}", BASE64.encode(header.to_string()), BASE64.encode(json!(claims).to_string()));
        refused(check(&assemble(&input, &ADA.sign(input.as_bytes()))), Reason::Malformed, why, "docs/orders.md");
    }
    let token = claims.sign(Kind::Order, &ADA);
    for index in 0..token.len() {
        let mut changed = token.clone().into_bytes();
        changed[index] ^= 1;
        assert!(
            check(str::from_utf8(&changed).unwrap()).is_err() && check(&token[..index]).is_err(),
            "{index} of {token}"
        );
    }
}

#[test]
fn a_token_is_not_valid_before_its_nbf() {
    let mut machine = Machine::new();
    let mut send = |nbf: fn(i64) -> serde_json::Value| {
        let claims = machine.claims("restart:k3s");
        let mut payload = json!(claims);
        payload["nbf"] = nbf(claims.iat);
        let input = claims.signing_input(Kind::Order, &ADA.public());
        let input = format!("{}.{}", input.split('.').next().unwrap(), BASE64.encode(payload.to_string()));
        let ((), kind, claims) = verify(&assemble(&input, &ADA.sign(input.as_bytes())), [(ADA.public(), ())])?;
        // As a keeper passes a request on.
        machine.send(kind, &ADA, &claims)
    };
    refused(send(|state| json!(state + 61)), Reason::OutOfTime, "not valid at", "ask again");
    refused(send(|_| json!(1e300)), Reason::OutOfTime, "not valid at", "ask again");
    refused(send(|_| json!("tomorrow")), Reason::Malformed, "invalid type", "docs/orders.md");
    assert_eq!(send(|state| json!(state + 60)), Ok(None));
}

#[test]
fn keys_of_other_types_are_refused() {
    if !hatrack_fixtures::has(&["ssh-keygen"]) {
        return;
    }
    let locked =
        |kind| String::from_utf8(bash(&format!("ssh-keygen -q -t {kind} -a 1 -N words -f key; cat key"))).unwrap();
    assert_eq!(locked("rsa -b 1024").parse::<PrivateKey>().unwrap_err(), KeyError::Private);
    assert_eq!(locked("ed25519").parse::<PrivateKey>().unwrap_err(), KeyError::Encrypted);
    let of = |file| String::from_utf8(bash(&format!("ssh-keygen -q -t ecdsa -N '' -f key; cat {file}"))).unwrap();
    assert_eq!(of("key").parse::<PrivateKey>().unwrap_err(), KeyError::Private);
    assert_eq!(of("key.pub").parse::<PublicKey>(), Err(KeyError::Public));
    assert_eq!(of("key.pub").replace("ecdsa-sha2-nistp256", "ssh-ed25519").parse::<PublicKey>(), Err(KeyError::Public));
}

#[test]
fn pasted_keys_are_read() {
    if !hatrack_fixtures::has(&["ssh-keygen"]) {
        return;
    }
    let files = bash(r"ssh-keygen -q -t ed25519 -N '' -C $'caf\xe9' -f key; cut -d ' ' -f 1,2 key.pub; cat key");
    let files = String::from_utf8(files).unwrap();
    let (public, private) = files.split_once('\n').unwrap();
    let public: PublicKey = format!("  {}\tada\r\n", public.replace(' ', "\t")).parse().unwrap();
    for text in [private.to_owned(), private.replace('\n', "\r\n    "), private.replace("AAAA", "AA\nAA")] {
        assert_eq!(text.parse::<PrivateKey>().unwrap().public(), public, "{text}");
    }
}

#[test]
fn texts_that_could_be_more_than_text_are_refused() {
    for argument in [
        "",
        "--force",
        "a b",
        "a;b",
        "$x",
        "%h",
        "*",
        "a/../b",
        "a\n",
        "ä",
        &"a".repeat(81),
        &format!("a{}", "-".repeat(70)),
    ] {
        assert!(format!("restart:{argument}").parse::<Action>().is_err(), "{argument}");
    }
    for name in ["", "a.b", ">", "-a", "a/b", "A"] {
        assert!(name.parse::<Name>().is_err(), "{name}");
    }
    for words in [" ", "a\nb", "\x1b[2J", "\u{9b}2J", "a\u{202e}b", &"ä".repeat(301)] {
        assert!(words.parse::<Message>().is_err(), "{words:?}");
    }
    assert!("a\u{200b}b".parse::<Message>().is_ok(), "a journal may have it");
    assert_eq!(Message::lossy("a\n\u{202e}\u{200b}").unwrap().as_str(), r"a \u{202e}\u{200b}");
    assert_eq!(Message::lossy(&"ä".repeat(301)), Some("ä".repeat(300).parse().unwrap()));
}

/// The unit of an operation matches its argument again, in bash.
#[test]
fn patterns_match_as_in_bash() {
    let script = "set -f; for glob in {a,b,*}{,a,b,*}{,a,*}{,b,*}; do for text in {a,b}{,a,b}{,a,b}{,a}; do
        [[ $text = $glob ]] && echo $glob $text true || echo $glob $text false; done; done";
    for line in String::from_utf8(bash(script)).unwrap().lines() {
        let words: Vec<_> = line.split(' ').collect();
        assert_eq!(words[0].parse::<Glob>().unwrap().matches(words[1]).to_string(), words[2], "{line}");
    }
}
