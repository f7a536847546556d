//! `configuration.md`: the keys of the configuration files.

use serde_json::Value;
use syn::{GenericArgument, Item, ItemStruct, PathArguments, Type};

use crate::markdown::{blocks, code, lines, sentence, table, values};
use crate::page::Page;
use crate::source::{doc_comment, in_repository, items, serde, serde_name, variants};

const FILES: [&str; 6] = ["agent.toml", "token.toml", "operator.toml", "ops.toml", "keeper.toml", "lend.toml"];

const INTRODUCTION: &str = "\
The files are TOML, and an unknown key is an error. Flags override `HATRACK_*` variables, which override the file. On NixOS, the \
[options](options.md) write the files.

| type | written as |
|---|---|
| address | an IP address with a port: `\"127.0.0.1:9470\"`, `\"[::]:9470\"` |
| duration | a time above zero: `\"250ms\"`, `\"10s\"`, `\"1h 30m\"` |
| name | at most 63 lower-case letters, digits and dashes |
| pattern | letters, digits and `._:/@-`, with `*` for any text: `\"restart:*\"` |
| public key | an Ed25519 key as ssh writes it: `\"ssh-ed25519 AAAA…\"` |";

/// Types that are one value in a file.
const SCALARS: [(&str, &[&str]); 11] = [
    ("address", &["SocketAddr", "Address"]),
    ("boolean", &["bool"]),
    ("duration", &["Period"]),
    ("integer", &["u8", "u16", "u32", "i32", "usize"]),
    ("name", &["Name"]),
    ("path", &["PathBuf"]),
    ("pattern", &["Glob"]),
    ("positive integer", &["NonZeroUsize"]),
    ("public key", &["PublicKey"]),
    ("string", &["String", "Given", "Condition"]),
    ("table of lists of strings", &["Intended"]),
];

/// A configuration file.
pub struct File<'a> {
    pub name: &'a str,
    /// Markdown: where the file is, and who reads it.
    pub introduction: &'a str,
    /// The struct that the file is read into.
    pub root: &'a str,
    /// The files of the repository with that struct and those of its tables.
    pub sources: &'a [&'a str],
    /// The serialized defaults of the structs with `#[serde(default)]`, also of optional tables.
    pub defaults: Value,
}

pub fn check(files: &[File<'_>]) {
    let sections: Vec<_> = files.iter().map(|file| (file.name, file.render())).collect();
    Page::new(
        "configuration.md",
        "the types that the programs read their files into",
        "Configuration files",
        INTRODUCTION,
    )
    .check_sections(&FILES, &sections);
}

impl File<'_> {
    pub fn render(&self) -> String {
        let types: Vec<Item> = self.sources.iter().flat_map(|path| items(&in_repository(path))).collect();
        let root =
            find_struct(&types, self.root).unwrap_or_else(|| panic!("no struct {} in {:?}", self.root, self.sources));
        blocks([self.introduction.to_owned(), self.keys(&types, root, "", &self.defaults)])
    }

    /// The keys of the table with this prefix, followed by the tables below it.
    fn keys(&self, types: &[Item], of: &ItemStruct, prefix: &str, defaults: &Value) -> String {
        let (mut rows, mut tables, mut unlisted) =
            (Vec::new(), Vec::new(), defaults.as_object().cloned().unwrap_or_default());
        for field in &of.fields {
            if ["skip", "skip_deserializing"].iter().any(|key| serde(&field.attrs, key).is_some()) {
                continue;
            }
            let key = serde_name(field.ident.as_ref().unwrap(), &field.attrs, &of.attrs);
            let (path, default) = (format!("{prefix}{key}"), unlisted.remove(&key).unwrap_or_default());
            let names = type_names(&field.ty);
            let (inner, is) = (names.last().unwrap(), |wrapper: &str| names.iter().any(|name| name == wrapper));
            let scalar = SCALARS.iter().find(|(_, types)| types.contains(&inner.as_str())).map(|(name, _)| *name);
            let below = find_struct(types, inner).filter(|_| scalar.is_none());
            let comment = doc_comment(&field.attrs);
            let comment = below.filter(|_| comment.is_empty()).map_or(comment, |below| doc_comment(&below.attrs));
            assert!(!comment.is_empty(), "`{path}` of {} needs a doc comment", self.name);
            assert!(
                !comment.contains("[`"),
                "the comment of `{path}` in {} links to Rust, which users do not see",
                self.name
            );
            let by_type = serde(&field.attrs, "default");
            let is_required = !is("Option") && by_type.is_none() && serde(&of.attrs, "default").is_none();

            if let Some(below) = below {
                let path = if is("BTreeMap") { format!("{path}.NAME") } else { path };
                let header = if is("Vec") { format!("[[{path}]]") } else { format!("[{path}]") };
                let note = if is_required { " It is required." } else { "" };
                tables.push(format!("### {}: `{header}`\n\n{}{note}", self.name, sentence(&comment)));
                tables.push(self.keys(types, below, &format!("{path}."), &default));
                continue;
            }
            let choices = types.iter().find_map(|item| match item {
                Item::Enum(choices) if scalar.is_none() && choices.ident == inner => Some(variants(choices)),
                _ => None,
            });
            let name = scalar.or(choices.as_ref().map(|_| "string"));
            let name = name.unwrap_or_else(|| {
                panic!("the type {inner} of `{path}` is unknown: add it to SCALARS, or its file to `sources`")
            });
            let default = match default {
                _ if is_required => "required".to_owned(),
                _ if is("Option") || name.starts_with("table") => String::new(),
                Value::Null if by_type.as_deref() == Some("") && is("Vec") => code("[]"),
                Value::Null if by_type.as_deref() == Some("") && is("bool") => code("false"),
                Value::Null => panic!("the default of `{path}` in {} is unknown: add it to `defaults`", self.name),
                value => code(&value.to_string()),
            };
            let name = if is("Vec") { format!("list of {name}s") } else { name.to_owned() };
            rows.push([code(&key), name, default, lines([sentence(&comment), values(&choices.unwrap_or_default())])]);
        }
        assert!(
            unlisted.is_empty(),
            "serde has keys in {} that were not found in {}: {unlisted:?}",
            self.name,
            of.ident
        );
        blocks([table(["key", "type", "default", "description"], &rows)].into_iter().chain(tables))
    }
}

fn find_struct<'a>(types: &'a [Item], name: &str) -> Option<&'a ItemStruct> {
    types.iter().find_map(|item| match item {
        Item::Struct(found) if found.ident == name => Some(found),
        _ => None,
    })
}

/// `Option`, `Vec` and `Glob` for `Option<Vec<Glob>>`. Of a map, it follows the values.
fn type_names(of: &Type) -> Vec<String> {
    let Type::Path(path) = of else { panic!("the type of a key must have a name") };
    let last = path.path.segments.last().unwrap();
    let mut names = vec![last.ident.to_string()];
    if let PathArguments::AngleBracketed(arguments) = &last.arguments
        && let Some(GenericArgument::Type(inner)) = arguments.args.last()
    {
        names.extend(type_names(inner));
    }
    names
}
