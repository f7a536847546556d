//! `hatrack export` and `hatrack diff`, and the refusals of `peer` and `borrow` that need no server.

use std::fs;

use crate::assert_golden;
use crate::golden::transcript::Session;

const TRAINER: &str = "{termSeconds: 28800, requirements: {devices: [{name: gpu, class: gpu, selectors: ['true']}]}}";
const TESTER: &str = "{requirements: {devices: [{name: phones, class: phone}]}}";

fn hat(session: &mut Session, cluster: &str, name: &str, spec: &str) {
    let manifest =
        format!("apiVersion: society.zeta.io/v1alpha1\nkind: Hat\nmetadata: {{name: {name}}}\nspec: {spec}\n");
    session.file(&format!("{cluster}/hats/{name}.yaml"), &manifest);
}

fn edit(session: &mut Session, file: &str, old: &str, new: &str) {
    let text = fs::read_to_string(session.folder().join(file)).unwrap();
    assert!(text.contains(old), "{text}");
    session.file(file, &text.replacen(old, new, 1));
}

/// Writes the output of a command to a file.
fn save(session: &mut Session, line: &str, file: &str) -> String {
    let text = String::from_utf8(session.command(line).output().unwrap().stdout).unwrap();
    session.file(file, &text);
    text
}

/// `cellar` and `garage`, with the first hats.
fn clusters() -> Session {
    let session = Session::new();
    for cluster in ["cellar", "garage"] {
        assert!(session.command(&format!("init --cluster {cluster}")).output().unwrap().status.success());
    }
    session
}

#[test]
fn hats_are_compared_and_adopted() {
    let mut session = clusters();
    session.run("diff --cluster cellar");
    hat(&mut session, "cellar", "trainer", TRAINER);
    hat(&mut session, "cellar", "tester", TESTER);
    hat(&mut session, "garage", "trainer", &TRAINER.replace("28800", "7200").replace("true", "has(device.name)"));
    hat(&mut session, "garage", "phone-qa", TESTER);
    edit(&mut session, "garage/hats/executor.yaml", "- patch", "- \"*\"");
    save(&mut session, "export --cluster garage", "garage.jsonld");
    session
        .run("diff --cluster garage")
        .run("diff garage.jsonld --cluster cellar")
        .run("diff garage.jsonld --cluster cellar -o name")
        .run("diff garage.jsonld phone-qa --cluster cellar -o json")
        .run("diff garage.jsonld tester=trainer --cluster cellar")
        .run("diff garage.jsonld trainer --manifests");
    let renamed = save(&mut session, "diff garage.jsonld a=executor b=hat-designer --manifests", "renamed");
    assert!(renamed.contains("- a\n") && renamed.contains("- b\n") && !renamed.contains("executor"), "{renamed}");
    save(&mut session, "diff garage.jsonld trainer --manifests", "cellar/hats/trainer.yaml");
    session.note("with that manifest").run("diff garage.jsonld trainer --cluster cellar");
    edit(&mut session, "cellar/hatpolicies/default.yaml", "  throttles:\n", "  throttles:\n    cooldownSeconds: 60\n");
    session.note("with another policy").run("diff garage.jsonld tester --cluster cellar");
    assert_golden!("diff", session);
}

#[test]
fn nothing_unreadable_is_the_same() {
    let mut session = clusters();
    let whole = save(&mut session, "export --cluster garage", "garage.jsonld");
    let many = format!(r#"{{"schema": "hatrack.export/v1", "hats": [{}0]}}"#, "0,".repeat(1000));
    for (file, text) in [
        ("cut", whole[..whole.len() / 2].to_owned()),
        ("large", whole.clone() + &" ".repeat(4 << 20)),
        ("many", many),
        ("other", "[]".to_owned()),
        ("later", whole.replace("export/v1", "export/v2")),
        ("name", whole.replace("\"name\": \"observer\"", "\"name\": \"../a\"")),
        ("twice", whole.replace("\"name\": \"observer\"", "\"name\": \"executor\"")),
        ("field", whole.replacen("\"authority\"", "\"\\u001b[2Jbudget\": 1, \"authority\"", 1)),
    ] {
        session.file(file, &text).run(&format!("diff {file} --cluster cellar"));
    }
    session
        .run("diff field observer --cluster cellar")
        .run("diff field executor --manifests")
        .run("diff garage.jsonld absent --cluster cellar")
        .run("diff garage.jsonld observer=executor executor=executor --cluster cellar");
    fs::remove_dir_all(session.folder().join("garage/hats")).unwrap();
    hat(&mut session, "garage", "observer", "{termSeconds: long}");
    hat(&mut session, "garage", "lead", "{supervises: [observer], throttles: {conflictsWith: [observer]}}");
    save(&mut session, "export --cluster garage", "garage.jsonld");
    session.run("export --cluster garage").run("diff garage.jsonld --cluster cellar");
    fs::remove_file(session.folder().join("cellar/hatpolicies/default.yaml")).unwrap();
    session.run("diff --cluster cellar");
    assert_golden!("diff_unreadable", session);
}

#[test]
fn an_export_is_read_as_powershell_saves_it_and_changes_no_cluster() {
    let mut session = clusters();
    let before = save(&mut session, "export --cluster cellar", "cellar.jsonld");
    hat(&mut session, "garage", "trainer", TRAINER);
    let text = format!("\u{feff}{}", save(&mut session, "export --cluster garage", "file").replace('\n', "\r\n"));
    let file = session.folder().join("file");
    fs::write(&file, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
    for (line, code) in [
        ("diff - --cluster garage", 0),
        ("diff - --cluster cellar", 1),
        ("diff - trainer --manifests --cluster cellar", 0),
    ] {
        let output = session.command(line).stdin(fs::File::open(&file).unwrap()).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{output:?}");
    }
    assert_eq!(save(&mut session, "export --cluster cellar", "cellar.jsonld"), before);
}

#[test]
fn peers_need_kubernetes_and_valid_keys() {
    let mut session = Session::new();
    session
        .file("rsa.pub", "ssh-rsa AAAA")
        .run("peers --cluster lab")
        .run("peer add a.b")
        .run("peer add garage --key rsa.pub")
        .run("peer add garage --key absent.pub")
        .run("peer serve --state a --address ada@example.org")
        .run("peer serve --state a --address example.org:99999")
        .run("peer serve --state a --address example.org --node-address gpu-1")
        .run("borrow llm --from example.invalid --key absent")
        .run("borrow llm --from example.invalid --key rsa.pub")
        .run("borrow llm --from example.invalid -- ./absent");
    assert_golden!("peer_usage", session);
}
