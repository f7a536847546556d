//! Reads Rust sources, for what the compiled programs do not know: doc comments, and which words the code contains.

use std::fs;
use std::path::{Path, PathBuf};

use heck::{ToKebabCase, ToLowerCamelCase};
use proc_macro2::{TokenStream, TokenTree};
use quote::ToTokens;
use syn::ext::IdentExt;
use syn::punctuated::Punctuated;
use syn::{Attribute, Ident, Item, ItemEnum, Lit, Meta, Token};

pub fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}

pub fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The file itself, or all files below the folder.
pub fn files(path: &Path) -> Vec<PathBuf> {
    if !path.is_dir() {
        return vec![path.to_owned()];
    }
    let mut all: Vec<_> = fs::read_dir(path).unwrap().flat_map(|entry| files(&entry.unwrap().path())).collect();
    all.sort();
    all
}

/// The items of a Rust file, or of those in a folder, without their tests.
pub fn items(path: &Path) -> Vec<Item> {
    let is_test = |attribute: &Attribute| attribute.meta.to_token_stream().to_string().replace(' ', "") == "cfg(test)";
    let rust = files(path).into_iter().filter(|file| file.extension().is_some_and(|extension| extension == "rs"));
    let parse = |file: PathBuf| {
        syn::parse_file(&read(&file)).unwrap_or_else(|error| panic!("{}: {error}", file.display())).items
    };
    rust.flat_map(parse).filter(|item| !matches!(item, Item::Mod(module) if module.attrs.iter().any(is_test))).collect()
}

/// The string literals, also in macros, but not in attributes and comments.
pub fn strings(code: &impl ToTokens) -> Vec<String> {
    fn collect(tokens: TokenStream, found: &mut Vec<String>) {
        let mut is_attribute = false;
        for token in tokens {
            match &token {
                TokenTree::Group(group) if !is_attribute => collect(group.stream(), found),
                TokenTree::Literal(literal) => {
                    if let Lit::Str(text) = Lit::new(literal.clone()) {
                        found.push(text.value());
                    }
                }
                _ => {}
            }
            is_attribute = matches!(&token, TokenTree::Punct(mark) if mark.as_char() == '#');
        }
    }
    let mut found = Vec::new();
    collect(code.to_token_stream(), &mut found);
    found
}

pub fn doc_comment(attributes: &[Attribute]) -> String {
    let lines = attributes.iter().filter(|attribute| attribute.path().is_ident("doc"));
    let lines = lines.flat_map(|attribute| strings(&attribute.meta)).map(|line| line.trim().to_owned());
    lines.collect::<Vec<_>>().join("\n")
}

/// The value of `#[serde(KEY = "…")]`, which is empty for `#[serde(KEY)]`.
pub fn serde(attributes: &[Attribute], key: &str) -> Option<String> {
    let lists = attributes.iter().filter(|attribute| attribute.path().is_ident("serde"));
    let mut all = lists.flat_map(|list| list.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated).unwrap());
    all.find(|meta| meta.path().is_ident(key)).map(|meta| strings(&meta).concat())
}

/// The name of a field or variant in a file.
pub fn serde_name(ident: &Ident, attributes: &[Attribute], of_container: &[Attribute]) -> String {
    let name = ident.unraw().to_string();
    serde(attributes, "rename").unwrap_or_else(|| match serde(of_container, "rename_all").as_deref() {
        None => name,
        Some("camelCase") => name.to_lower_camel_case(),
        Some("kebab-case") => name.to_kebab_case(),
        Some("lowercase") => name.to_lowercase(),
        Some(other) => panic!("add the case `{other}` to tests/reference/src/source.rs"),
    })
}

/// The name and the doc comment of each variant.
pub fn variants(of: &ItemEnum) -> Vec<(String, String)> {
    let all = of.variants.iter();
    all.map(|variant| (serde_name(&variant.ident, &variant.attrs, &of.attrs), doc_comment(&variant.attrs))).collect()
}
