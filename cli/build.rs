//! Lists the YAML files of `k8s/` for `src/manifests.rs`, so that a new manifest needs no line of Rust.

use std::error::Error;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

const ROOT: &str = "../k8s";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed={ROOT}");
    let mut files = Vec::new();
    collect(Path::new(ROOT), &mut files).map_err(|error| format!("failed to list {ROOT}: {error}"))?;
    files.sort();
    let mut table = String::new();
    for file in &files {
        let (name, path) = (file.strip_prefix(ROOT)?.display(), file.display());
        writeln!(table, r#"("{name}", include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/{path}"))),"#)?;
    }
    fs::write(Path::new(&env::var("OUT_DIR")?).join("manifests.rs"), format!("&[\n{table}]\n"))?;
    Ok(())
}

fn collect(folder: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            collect(&path, files)?;
        } else if path.extension().is_some_and(|extension| extension == "yaml") {
            files.push(path);
        }
    }
    Ok(())
}
