//! The files of a build: the Dockerfile, and what `.dockerignore` leaves of a folder.

use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use hatrack_api::build::folder::{CONTEXT, DOCKERFILE};
use hatrack_api::run::MAX_FILES;
use hatrack_service::text;
use serde::Deserialize;

use crate::archive::dockerignore::Rules;
use crate::archive::{Modes, Packer, select};
use crate::commands::run::upload::{self, Upload};
use crate::errors::CommandError;
use crate::output::{Printer, style};
use crate::view::runs;

const SETTINGS: &str = "hatrack.toml";

/// The names under which Docker and Podman look for the steps of a build, in this order.
const DOCKERFILES: [&str; 3] = ["Dockerfile", "dockerfile", "Containerfile"];

/// Most bytes of a Dockerfile on stdin.
const MAX_STDIN: u64 = 1 << 20;

/// Files by which a language with a hungry compiler is known.
const LANGUAGES: [(&str, &str); 6] = [
    ("Cargo.toml", "Rust"),
    ("CMakeLists.txt", "C++"),
    ("meson.build", "C++"),
    ("pom.xml", "Java"),
    ("build.gradle", "Java"),
    ("build.gradle.kts", "Java"),
];

pub struct Context {
    pub upload: Upload,
    pub settings: Settings,
    /// An entry of [`LANGUAGES`] that is in the folder, or in one right below it.
    pub language: Option<(&'static str, &'static str)>,
}

/// `hatrack.toml`.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    pub size: Option<String>,
}

impl Context {
    pub fn pack(folder: &Path, dockerfile: Option<&Path>, printer: &Printer) -> anyhow::Result<Self> {
        let root = folder.canonicalize().ok().filter(|root| root.is_dir()).ok_or_else(|| {
            CommandError::refused(
                format!("{} is no folder", folder.display()),
                "name the folder with the files of the build",
            )
        })?;
        let (dockerfile, steps) = steps(folder, dockerfile)?;
        upload::must_be_project(&root, "build", "go to the folder of your project")?;
        let (ignored, rules) = rules(folder, dockerfile.as_deref())?;
        let settings = read(&folder.join(SETTINGS))?.map(|text| toml::from_str(&text)).transpose();
        let settings = settings.with_context(|| format!("{} is invalid", folder.join(SETTINGS).display()))?;

        let selection = select::of_context(&root, &rules, MAX_FILES.unsigned_abs())?;
        let upload = Upload::write(&selection, MAX_FILES.unsigned_abs(), |writer| {
            let mut packer = Packer::new(writer, Modes::Kept);
            packer.add_folder(Path::new(CONTEXT))?;
            packer.add_all(&root, &selection.paths, Path::new(CONTEXT))?;
            packer.add_text(&Path::new(DOCKERFILE).join("Dockerfile"), &steps)?;
            // Never empty: BuildKit would then take the rules of the context.
            packer.add_text(&Path::new(DOCKERFILE).join("Dockerfile.dockerignore"), &format!("{ignored}\n#\n"))?;
            packer.finish()
        })?;
        printer.labelled(style::HINT, "build:", &runs::files(selection.files, upload.files.bytes.unsigned_abs()));
        let near = || selection.paths.iter().filter(|path| path.iter().count() <= 2);
        let language = LANGUAGES.into_iter().find(|(file, _)| near().any(|path| path.ends_with(file)));
        Ok(Self { upload, settings: settings.unwrap_or_default(), language })
    }
}

/// The path of the Dockerfile, unless it comes from stdin, and its text.
fn steps(folder: &Path, named: Option<&Path>) -> anyhow::Result<(Option<PathBuf>, String)> {
    let (path, steps) = match named {
        Some(named) if named == Path::new("-") => (None, read_stdin()?),
        _ => {
            let paths =
                named.map_or_else(|| DOCKERFILES.map(|name| folder.join(name)).into(), |named| vec![named.into()]);
            let (path, steps) = read_first(&paths)?;
            (Some(path), steps)
        }
    };

    if steps.trim().is_empty() {
        let name = path.map_or_else(|| "the Dockerfile on stdin".to_owned(), |path| path.display().to_string());
        return Err(CommandError::refused(format!("{name} is empty"), "begin it with `FROM`").into());
    }
    Ok((path, steps))
}

fn read_first(paths: &[PathBuf]) -> anyhow::Result<(PathBuf, String)> {
    for path in paths {
        if let Some(steps) = read(path)? {
            return Ok((path.clone(), steps));
        }
    }

    let first = paths.first().map(|path| path.display().to_string()).unwrap_or_default();
    Err(CommandError::refused(format!("there is no {first}"), "name the Dockerfile with `--file`").into())
}

fn read_stdin() -> anyhow::Result<String> {
    let mut bytes = Vec::new();
    io::stdin().take(MAX_STDIN + 1).read_to_end(&mut bytes).context("failed to read the Dockerfile from stdin")?;
    if bytes.len() as u64 > MAX_STDIN {
        let message = format!("the Dockerfile on stdin has more than {} MiB", MAX_STDIN >> 20);
        return Err(CommandError::refused(message, "pass only the Dockerfile, and name the context as a folder").into());
    }

    text::decode(&bytes).context("failed to read the Dockerfile from stdin")
}

/// The text and the rules of the file for this Dockerfile, or else of that of the folder.
fn rules(folder: &Path, dockerfile: Option<&Path>) -> anyhow::Result<(String, Rules)> {
    let own = dockerfile.map(|path| path.with_added_extension("dockerignore"));
    for file in own.into_iter().chain([folder.join(".dockerignore")]) {
        if let Some(text) = read(&file)? {
            let rules = Rules::parse(&text).with_context(|| format!("{} is invalid", file.display()))?;
            return Ok((text, rules));
        }
    }
    Ok(Default::default())
}

fn read(file: &Path) -> anyhow::Result<Option<String>> {
    match text::read(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        read => read.map(Some).with_context(|| format!("failed to read {}", file.display())),
    }
}
