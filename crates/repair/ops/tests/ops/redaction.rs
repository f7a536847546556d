//! The filter of what personas read.

use std::fmt::Write;

use fastrand::Rng;
use hatrack_ops::redact::Redactor;

/// The examples of the manual, which have an ellipsis for each secret part.
fn documented_forms() -> Vec<String> {
    let page = include_str!("../../../../../docs/personas.md");
    let table = page.split("| secret | examples |").nth(1).unwrap().split("\n\n").next().unwrap();
    let cells = table.lines().filter_map(|row| row.split(" | ").nth(1));
    let examples = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
    let forms: Vec<_> = examples.map(|example| example.replace("\\|", "|").replace('⏎', "\n  ")).collect();
    assert!(forms.len() > 25);
    forms
}

/// A form with random secrets, and these secrets.
fn filled(form: &str, random: &mut Rng) -> (String, Vec<String>) {
    const LOWER: &str = "abcdefghijklmnopqrstuvwxyz0123456789";
    let (length, alphabet) = match form {
        "…" => (64, if random.bool() { "0123456789abcdef" } else { "0123456789ABCDEF" }),
        "AKIA…" => (16, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"),
        "SU…" => (56, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"),
        "abcdef.…" => (16, LOWER),
        "K10…::server:…" => (32, "0123456789abcdef"),
        // No other pattern matches these.
        _ => (24, "ghijklmnopqrtuvwxyzGHJKLMNOPQRTUVWXYZ89"),
    };
    let (mut parts, mut secrets) = (form.split('…'), Vec::new());
    let mut text = parts.next().unwrap().to_owned();
    for part in parts {
        let secret: String = (0..length).map(|_| char::from(random.choice(alphabet.bytes()).unwrap())).collect();
        write!(text, "{secret}{part}").unwrap();
        secrets.push(secret);
    }
    (text, secrets)
}

/// The text with `escape` in place of everything but letters and digits.
fn encoded(text: &str, escape: fn(u8) -> String) -> String {
    text.bytes().map(|byte| if byte.is_ascii_alphanumeric() { char::from(byte).into() } else { escape(byte) }).collect()
}

fn json(text: &str) -> String {
    serde_json::to_string(text).unwrap()
}

/// How logs embed a text.
const CONTEXTS: [fn(&str) -> String; 18] = [
    |text| text.lines().map(|line| format!("k3s[1]: {line}")).collect::<Vec<_>>().join("\n"),
    |text| format!("before '{text}' behind"),
    |text| format!("map[a:({text})],b"),
    |text| format!("error=failed:{text}"),
    |text| format!("level=info msg={}", json(text)),
    |text| format!("{{\"log\":{}}}", json(&format!("first\n{text}\nlast"))),
    |text| format!("Error({:?})", format!("a\t{text}\r\n")),
    |text| format!("{:?}", format!("a\0{text}\0\u{202e}")),
    |text| json(text).replace('/', "\\/"),
    |text| format!("args=[\"run\",{},\"now\"]", json(text)),
    |text| format!("\x1b[1;31m{text}\x1b[0m"),
    |text| format!("GET /a?b=t%3D{}&c=d", encoded(text, |byte| format!("%{byte:02X}"))),
    |text| format!("GET /a?b={}", encoded(text, |byte| if byte == b' ' { "+".into() } else { format!("%{byte:02x}") })),
    |text| format!("\\u003c{}\\u003e", encoded(text, |byte| format!("\\u{byte:04x}"))),
    |text| format!("unit@a\\x2d{}", encoded(text, |byte| format!("\\x{byte:02x}"))),
    |text| format!("\\012{}", encoded(text, |byte| format!("\\{byte:03o}"))),
    |text| format!("first#012{}", text.replace('\n', "#012").replace('\x1b', "#033")),
    |text| format!("größer: „{text}“"),
];

#[test]
fn each_documented_form_is_removed_in_each_context() {
    let seed = std::env::var("HATRACK_SEED").map_or(1, |seed| seed.parse().unwrap());
    println!("HATRACK_SEED={seed}");
    let (mut random, redactor) = (Rng::with_seed(seed), Redactor::new().unwrap());
    for form in documented_forms() {
        for inner in CONTEXTS {
            // Alone, and within one and two other contexts.
            for depth in 0..3 {
                let (text, secrets) = filled(&form, &mut random);
                let text = (0..depth).fold(inner(&text), |text, _| random.choice(CONTEXTS).unwrap()(&text));
                let left = redactor.redact(format!("first line\n{text}\nlast line").as_bytes());
                let left = String::from_utf8_lossy(&left);
                let mut pieces = secrets.iter().flat_map(|secret| (8..=secret.len()).map(|end| &secret[end - 8..end]));
                assert!(!pieces.any(|piece| left.contains(piece)), "{form}:\n{text}\n{left}");
                assert!(left.starts_with("first line\n") && left.ends_with("\nlast line"), "{form}:\n{text}\n{left}");
            }
        }
    }
}

#[test]
fn only_the_secret_is_removed() {
    let (redactor, line) = (Redactor::new().unwrap(), "Q".repeat(64));
    for (text, expected) in [
        (&*format!("a\n-----BEGIN PRIVATE KEY-----\nx[1]: {line}\n"), "a\n[removed]"),
        (&format!("x[1]: {line}\r\nx[1]: QQ==\r\nx[1]: -----END PRIVATE KEY-----\nb"), "[removed]\nb"),
        (r#"msg="{\"password\":\"a b\"}""#, r#"msg="{\"password\":[removed]}""#),
        (r#"{\\\"password\\\":\\\"a b\\\"}"#, r#"{\\\"password\\\":[removed]}"#),
        ("no token: password: x y", "no token: [removed] [removed] y"),
        ("up --auth-key=x --key x -token x now", "up --auth-key=[removed] --key [removed] -token [removed] now"),
        ("['--token', 'a b', 'now']", "['--token', [removed], 'now']"),
        ("[\n  \"--token\",\n  \"x\",\n  \"now\"\n]", "[\n  \"--token\",\n  [removed],\n  \"now\"\n]"),
        ("x[1]: - --token\nx[1]: - x\nx[1]: - now", "x[1]: - --token\nx[1]: - [removed]\nx[1]: - now"),
        ("k3s --token \\\n  x now", "k3s --token \\\n  [removed] now"),
        ("k3s\0--token\0x now", "k3s\0--token\0[removed] now"),
        ("a:\n  secret: >-\n    x\n\n     y\n  b: c", "a:\n  secret: [removed]\n[removed]\n  b: c"),
        ("x[1]: token: |\nx[1]:   x\nx[1]:   y\nx[1]: b: c", "x[1]: token: [removed]\n[removed]\nx[1]: b: c"),
        ("\x1b[3mtoken\x1b[0m\x1b[2m=\x1b[0mx y", "\x1b[3mtoken\x1b[0m\x1b[2m=\x1b[0m[removed] y"),
        ("x[1]:   password: correct horse x\nb", "x[1]:   password: [removed]\nb"),
        ("password:\n  x y\n  z\nb: c", "password:\n[removed]\nb: c"),
        (
            "x[1]: \"password\":\nx[1]:   \"x: y\",\nx[1]:   \"b\": 1",
            "x[1]: \"password\":\n[removed]\nx[1]:   \"b\": 1",
        ),
        ("tokens:\n- x\n- y\nb: c", "tokens:\n[removed]\nb: c"),
        (r#""token": [ "x" ], "tokens": ["a", "x"] b"#, r#""token": [removed], "tokens": [removed] b"#),
        ("\"tokens\": [\nx[1]:  \"a\",\nx[1]:  \"x\"\nx[1]: ]", "\"tokens\": [removed]\nx[1]: ]"),
        ("x[1]:+token:+|\nx[1]:+++x\nx[1]:+++y\nx[1]:+b", "x[1]:+token:[removed]\n[removed]\nx[1]:+b"),
        ("tokens=[a x] b", "tokens=[removed] b"),
        ("token: | # c\n  x\nb", "token: [removed] # c\n[removed]\nb"),
        ("token: !!binary |\n  x\nb", "token: [removed]\n[removed]\nb"),
        ("token: &a x b", "token: [removed] b"),
        (r#"password => "x y", token := x b"#, "password => [removed], token := [removed] b"),
        (r#"{ password: Some("x y") }"#, "{ password: [removed]) }"),
        ("password: \"x y\n z\"\ntoken: 'x\n y' b", "password: [removed]\ntoken: [removed] b"),
        ("password: 'it''s x' b", "password: [removed] b"),
        (
            r#"{"name":"DB_PASSWORD","value":"x y"},{"name":"A","value":"b"}"#,
            r#"{"name":"DB_PASSWORD","value":[removed]},{"name":"A","value":"b"}"#,
        ),
        ("\"name\": \"API_KEY\",\n  \"value\": \"x\"\n}", "\"name\": \"API_KEY\",\n  \"value\": [removed]\n}"),
        (
            "- name: TOKEN\n  value: x y\n- name: A\n  value: b",
            "- name: TOKEN\n  value: [removed]\n- name: A\n  value: b",
        ),
        ("- name: TOKEN\n  value: |\n    x\n- name: A", "- name: TOKEN\n  value: [removed]\n[removed]\n- name: A"),
        ("{Name:TOKEN Value:x ValueFrom:nil}", "{Name:TOKEN Value:[removed] ValueFrom:nil}"),
        ("https://ada@x.org:x/b@host", "https://[removed]@host"),
        ("a#012sk-ant-0123456789abcdef ^[[0mghp_0123456789abcdef", "a#012[removed] ^[[0m[removed]"),
        ("failed to read the password: no such file", "failed to read the password: [removed] such file"),
        ("msg=\"no token:\"\nmsg=\"b c\"", "msg=\"no token:[removed]\nmsg=\"b c\""),
        ("abcdef.0123456789abcdef,abcdef.0123456789abcdef", "[removed],[removed]"),
    ] {
        assert_eq!(String::from_utf8_lossy(&redactor.redact(text.as_bytes())), expected);
    }
}

#[test]
fn ordinary_lines_stay() {
    let redactor = Redactor::new().unwrap();
    for line in [
        &b"k3s.service: the token has expired \xff at https://10.0.0.1:6443/readyz, see hat@repair.target\n"[..],
        b"GET https://10.0.0.1:6443/units/hat@repair.target https://[fd00::1]:6443/a@b 100% done \\",
        b"dev-disk-by\\x2did-ata.device: task-of-the-long-persona-name --authorization-mode=Node --key-file /a",
        b"pod/highs_and_lows_of_the_long_name laughs_at_everything_in_this_line #012",
        b"x[1]: Enter the password:\nx[1]: next line\nsecret:\n  secretName: a\nsecrets:\n- name: b",
        b"- name: DB_PASSWORD\n  valueFrom:\n    secretKeyRef:\n      name: db",
        b"\x1b[ \\u{ \\u12 \\x %4 \x1b[",
    ] {
        assert_eq!(redactor.redact(line).escape_ascii().to_string(), line.escape_ascii().to_string());
    }
}
