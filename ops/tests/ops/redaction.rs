//! The filter of what personas read.

use hatrack_ops::redact::Redactor;

#[test]
fn each_documented_form_of_a_secret_is_removed() {
    let redactor = Redactor::new().unwrap();
    let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/personas.md")).unwrap();
    let table = page.split("| secret | examples |").nth(1).unwrap().split("\n\n").next().unwrap();
    let examples =
        table.lines().filter_map(|row| row.split('|').nth(2)).flat_map(|cell| cell.split('`').skip(1).step_by(2));
    assert!(examples.clone().count() > 20);
    for example in examples {
        // The page has an ellipsis for the secret part. Some forms have a fixed length.
        let length = [("…", 64), ("AKIA…", 16), ("SU…", 56), ("abcdef.…", 16)]
            .iter()
            .find(|(form, _)| *form == example)
            .map_or(40, |form| form.1);
        let line = format!("before\nk3s[1]: {}\nafter", example.replace('…', &"7".repeat(length)));
        let left = String::from_utf8(redactor.redact(line.as_bytes())).unwrap();
        assert!(
            !left.contains('7') && left.starts_with("before\nk3s[1]: ") && left.ends_with("\nafter"),
            "{example}: {left}"
        );
    }
}

#[test]
fn keys_that_are_cut_off_go_and_ordinary_lines_stay() {
    let (redactor, line) = (Redactor::new().unwrap(), "Q".repeat(64));
    for (text, expected) in [
        (format!("a\n-----BEGIN PRIVATE KEY-----\nx[1]: {line}\n"), "a\n[removed]"),
        (format!("x[1]: {line}\r\nx[1]: QQ==\r\nx[1]: -----END PRIVATE KEY-----\nb"), "[removed]\nb"),
        (r#"msg="{\"password\":\"a b\"}""#.to_owned(), r#"msg="{\"password\":[removed]}""#),
    ] {
        assert_eq!(String::from_utf8_lossy(&redactor.redact(text.as_bytes())), expected);
    }
    let ordinary = b"k3s.service: the token has expired \xff at https://10.0.0.1:6443/readyz, see hat@repair.target\n";
    assert_eq!(redactor.redact(ordinary), ordinary);
}
