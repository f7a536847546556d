use hatrack_reference::configuration::File;
use serde_json::{Value, json};

fn render(source: &str, defaults: Value) -> String {
    let file = tempfile::Builder::new().suffix(".rs").tempfile().unwrap();
    std::fs::write(&file, source).unwrap();
    let sources = &[file.path().to_str().unwrap()];
    File { name: "a.toml", introduction: "", root: "Config", sources, defaults }.render()
}

#[test]
fn keys_follow_the_attributes_of_serde() {
    let source = r#"
        #[serde(rename_all = "kebab-case", default)]
        struct Config {
            /// Time between
            /// scans.
            full_pass: Period,
            #[serde(skip)]
            folder: PathBuf,
            /// When to scan.
            #[serde(rename = "when")]
            mode: Option<Mode>,
            rules: Vec<Rule>,
        }
        #[serde(rename_all = "kebab-case")]
        enum Mode { /** At the start. */ AtStart }
        /// A rule.
        struct Rule { /** Its condition. */ r#while: String, /** Its scopes. */ #[serde(default)] scopes: Vec<Glob> }
    "#;
    let expected = "\
| key | type | default | description |
|---|---|---|---|
| `full-pass` | duration | `\"5m\"` | Time between scans. |
| `when` | string |  | When to scan.<br>• `at-start`: At the start. |

### a.toml: `[[rules]]`

A rule.

| key | type | default | description |
|---|---|---|---|
| `while` | string | required | Its condition. |
| `scopes` | list of patterns | `[]` | Its scopes. |";
    assert_eq!(render(source, json!({"full-pass": "5m", "when": null, "rules": []})), expected);
}

#[test]
#[should_panic = "`port` of a.toml needs a doc comment"]
fn key_without_comment_is_refused() {
    render("struct Config { port: u32 }", Value::Null);
}

#[test]
#[should_panic = "links to Rust"]
fn comment_for_programmers_is_refused() {
    render("struct Config { /** See [`PORT`]. */ port: u32 }", Value::Null);
}

#[test]
#[should_panic = "the type Port of `port` is unknown"]
fn unknown_type_is_refused() {
    render("struct Config { /** The port. */ port: Port }", Value::Null);
}

#[test]
#[should_panic = "the default of `port` in a.toml is unknown"]
fn unknown_default_is_refused() {
    render("#[serde(default)] struct Config { /** The port. */ port: u32 }", Value::Null);
}

#[test]
#[should_panic = "serde has keys in a.toml that were not found"]
fn key_that_only_serde_knows_is_refused() {
    render("struct Config {}", json!({"port": 1}));
}
