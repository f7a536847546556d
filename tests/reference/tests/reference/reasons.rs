use std::fs;

use hatrack_reference::reasons::{Enum, of_list};
use tempfile::TempDir;

const CODE: &str = r#"
    /// "InAComment"
    #[serde(try_from = "String")]
    fn health() -> String { if maker() == "Acme" { format!("NoPower") } else { "no power".into() } }
    #[cfg(test)]
    mod tests { const REASON: &str = "InATest"; }
"#;

fn list(file: &str, content: &str, remedy: &str) -> String {
    let folder = TempDir::new().unwrap();
    fs::create_dir(folder.path().join("src")).unwrap();
    fs::write(folder.path().join("src/lib.rs"), CODE).unwrap();
    fs::write(folder.path().join("src").join(file), content).unwrap();
    let list = format!(
        "sources = ['src']\nexcept = ['src/other.rs']\nother-words = ['Acme']\n\
         [[section]]\nheading = 'Cards'\nintroduction = ''\ncolumn = 'state'\nreasons = [['NoPower', 'Unusable', 'It is off.', '{remedy}']]"
    );
    fs::write(folder.path().join("reasons.toml"), list).unwrap();
    of_list(&folder.path().join("reasons.toml")).remove(0).1
}

#[test]
fn list_that_fits_the_code_becomes_a_table() {
    let table = list("other.rs", r#"const A: &str = "Elsewhere";"#, "Switch it on.");
    assert!(table.ends_with("| `NoPower` | Unusable | It is off. | Switch it on. |"), "{table}");
}

#[test]
#[should_panic = "reasons.toml lacks [\"TooHot\"]"]
fn new_reason_in_the_code_is_refused() {
    list("new.rs", r#"const A: &str = "TooHot";"#, "Switch it on.");
}

#[test]
#[should_panic = "reasons.toml lacks [\"TooHot\"]"]
fn new_reason_in_data_is_refused() {
    list("families.toml", "[[family]]\nfault = { reason = 'TooHot' }", "Switch it on.");
}

#[test]
#[should_panic = "the code no longer has [\"NoPower\"]"]
fn entry_of_a_removed_reason_is_refused() {
    list("lib.rs", r#"const A: &str = "Acme";"#, "Switch it on.");
}

#[test]
#[should_panic = "NoPower in reasons.toml needs a meaning and a remedy"]
fn entry_without_remedy_is_refused() {
    list("new.rs", "", "");
}

fn variant(comment: &str, pattern: &str) -> String {
    let file = tempfile::Builder::new().suffix(".rs").tempfile().unwrap();
    let method =
        format!("impl Denial {{ fn reason(&self) -> &str {{ match self {{ {pattern} => \"hardwareID\" }} }} }}");
    fs::write(&file, format!("enum Denial {{\n{comment}\nHardwareId(String) }}\n{method}")).unwrap();
    let (file, columns) = (file.path().to_str().unwrap(), ["reason", "meaning"]);
    Enum { heading: "", introduction: "", file, name: "Denial", named_by: Some("reason"), columns }.render()
}

const COMMENT: &str = "/// It has no id.\n///\n/// Remedy: update it.";

#[test]
fn variant_has_the_word_of_its_method() {
    let table = variant(COMMENT, "Self::Other | Self::HardwareId(_)");
    assert!(table.ends_with("| `HardwareID` | It has no id. | Update it. |"), "{table}");
}

#[test]
#[should_panic = "needs a doc comment that ends in a paragraph `Remedy: …`"]
fn variant_without_remedy_is_refused() {
    variant("/// It has no id.", "Self::HardwareId(_)");
}

#[test]
#[should_panic = "Denial::reason has no word for HardwareId"]
fn variant_without_word_is_refused() {
    variant(COMMENT, "_");
}
