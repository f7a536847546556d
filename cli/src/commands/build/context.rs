//! The files of a build: the Dockerfile, and what `.dockerignore` leaves of a folder.

use std::io::ErrorKind;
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
        let dockerfile = dockerfile.map_or_else(|| folder.join("Dockerfile"), Into::into);
        let steps = read(&dockerfile)?.ok_or_else(|| {
            CommandError::refused(format!("there is no {}", dockerfile.display()), "name the Dockerfile with `--file`")
        })?;
        if steps.trim().is_empty() {
            return Err(
                CommandError::refused(format!("{} is empty", dockerfile.display()), "begin it with `FROM`").into()
            );
        }
        upload::must_be_project(&root, "build", "go to the folder of your project")?;
        let (ignored, rules) = rules(folder, &dockerfile)?;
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

/// The text and the rules of the file for this Dockerfile, or else of that of the folder.
fn rules(folder: &Path, dockerfile: &Path) -> anyhow::Result<(String, Rules)> {
    let mut own = PathBuf::from(dockerfile).into_os_string();
    own.push(".dockerignore");
    for file in [own.into(), folder.join(".dockerignore")] {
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
