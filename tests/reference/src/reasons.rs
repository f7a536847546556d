//! `reasons.md`: what each reason means, and what to do about it.
//!
//! The variant of an enum has both in its doc comment. Reasons that are strings in the code have them in a list, which is compared with the code.

use std::collections::BTreeSet;
use std::path::Path;

use quote::ToTokens;
use serde::Deserialize;
use syn::{Expr, ImplItem, Item, Stmt};

use crate::markdown::{blocks, code, contents, sentence, table};
use crate::page::Page;
use crate::source::{files, in_repository, items, read, strings, variants};

const LISTS: [&str; 2] = ["crates/discover/reasons.toml", "crates/api/conditions.toml"];

const ENUMS: [Enum<'_>; 6] = [
    Enum {
        heading: "Rules that hold requests",
        introduction: "A request waits until each rule is met. One that is not met is the reason of the condition `Admitted`, and of a HatSwap \
                       with the event `Throttled`. `hatrack why` names all of them, in the order in which they are checked.",
        file: "crates/hats/src/types.rs",
        name: "Rule",
        named_by: Some("as_str"),
        columns: ["rule", "requires"],
    },
    Enum {
        heading: "Transitions of a binding",
        introduction: "`spec.reason` of a HatSwap. [Transitions](../transitions.md) has the phases before and after each.",
        file: "crates/hats/src/lifecycle.rs",
        name: "Cause",
        named_by: Some("as_str"),
        columns: ["reason", "meaning"],
    },
    Enum {
        heading: "Health of a worn hat",
        introduction: "The condition `Healthy` of a HatBinding exists only while its hat does not work. Each meaning begins with the status of the \
                       condition.",
        file: "crates/api/src/health.rs",
        name: "Reason",
        named_by: None,
        columns: ["reason", "meaning"],
    },
    Enum {
        heading: "Denied enrollments",
        introduction: "The operator denies a machine's request for a certificate. `kubectl describe csr`, the agent's log and its `/readyz` show \
                       the reason.",
        file: "operator/src/enroll/rules/reasons.rs",
        name: "Denial",
        named_by: Some("reason"),
        columns: ["reason", "meaning"],
    },
    Enum {
        heading: "Waiting enrollments",
        introduction: "The operator checks these requests again after `enrollment.look-again`.",
        file: "operator/src/enroll/rules/reasons.rs",
        name: "WaitReason",
        named_by: Some("reason"),
        columns: ["reason", "meaning"],
    },
    Enum {
        heading: "Refusals of repair",
        introduction: "A keeper or a machine refuses a call of `hatrack op`. `hatrack_ops_refusals_total` counts the refusals of a machine.",
        file: "crates/repair/ops/src/refusal.rs",
        name: "Reason",
        named_by: None,
        columns: ["reason", "meaning"],
    },
];

const INTRODUCTION: &str = "A reason is one word for programs. The message beside it has the details of the case.";

pub fn check() {
    let lists = LISTS.into_iter().flat_map(|list| of_list(&in_repository(list)));
    let sections: Vec<_> = lists.chain(ENUMS.iter().map(|one| (one.heading.to_owned(), one.render()))).collect();
    let contents = contents(sections.iter().map(|(heading, _)| heading.as_str()));
    let sections = sections.iter().map(|(heading, text)| format!("## {heading}\n\n{text}"));
    let source = format!("the enums of reasons, `{}` and `{}`", LISTS[0], LISTS[1]);
    Page::new("reasons.md", &source, "Reasons", INTRODUCTION).check(&blocks([contents].into_iter().chain(sections)));
}

/// An enum whose variants are reasons. The comment of each ends in a paragraph `Remedy: …`.
pub struct Enum<'a> {
    pub heading: &'a str,
    pub introduction: &'a str,
    pub file: &'a str,
    pub name: &'a str,
    /// The method whose `match` has the word of each variant. Without one, serde has it.
    pub named_by: Option<&'a str>,
    pub columns: [&'a str; 2],
}

impl Enum<'_> {
    pub fn render(&self) -> String {
        let items = items(&in_repository(self.file));
        let found = items.iter().find_map(|item| match item {
            Item::Enum(found) if found.ident == self.name => Some(found),
            _ => None,
        });
        let found = found.unwrap_or_else(|| panic!("{} has no enum {}", self.file, self.name));
        let row = |(variant, (name, comment)): (&syn::Variant, (String, String))| {
            let variant = variant.ident.to_string();
            let Some((meaning, remedy)) = comment.split_once("\n\nRemedy: ") else {
                panic!(
                    "{}::{variant} in {} needs a doc comment that ends in a paragraph `Remedy: …`",
                    self.name, self.file
                )
            };
            let name = self.named_by.map_or(name, |method| self.word(&items, method, &variant));
            [code(&capitalized(&name)), sentence(meaning), sentence(&capitalized(remedy))]
        };
        let rows: Vec<_> = found.variants.iter().zip(variants(found)).map(row).collect();
        blocks([self.introduction.to_owned(), table([self.columns[0], self.columns[1], "remedy"], &rows)])
    }

    fn word(&self, items: &[Item], method: &str, variant: &str) -> String {
        let members = items.iter().flat_map(|item| match item {
            Item::Impl(block) if block.self_ty.to_token_stream().to_string() == self.name => block.items.as_slice(),
            _ => &[],
        });
        let mut arms = members.flat_map(|member| match member {
            ImplItem::Fn(function) if function.sig.ident == method => match function.block.stmts.last() {
                Some(Stmt::Expr(Expr::Match(body), _)) => body.arms.as_slice(),
                _ => &[],
            },
            _ => &[],
        });
        let arm = arms.find(|arm| arm.pat.to_token_stream().into_iter().any(|token| token.to_string() == variant));
        let word = arm.and_then(|arm| strings(&arm.body).pop());
        word.unwrap_or_else(|| panic!("{}::{method} has no word for {variant}", self.name))
    }
}

fn capitalized(text: &str) -> String {
    let mut characters = text.chars();
    characters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(characters).collect()
}

/// The format is explained at the top of `crates/discover/reasons.toml`.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct List {
    sources: Vec<String>,
    #[serde(default)]
    except: Vec<String>,
    other_words: Vec<String>,
    section: Vec<Section>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Section {
    heading: String,
    introduction: String,
    column: String,
    reasons: Vec<[String; 4]>,
}

/// The heading and the text of each section of a list.
pub fn of_list(path: &Path) -> Vec<(String, String)> {
    let name = path.file_name().unwrap().display();
    let list: List = toml::from_str(&read(path)).unwrap_or_else(|error| panic!("{name}: {error}"));
    let beside = |relative: &String| path.with_file_name(relative);
    let sources = list.sources.iter().flat_map(|source| files(&beside(source)));
    let sources = sources.filter(|file| !list.except.iter().any(|exception| beside(exception) == *file));
    let in_code: BTreeSet<String> = sources.flat_map(|file| words(&file)).collect();

    let entries = || list.section.iter().flat_map(|section| &section.reasons);
    let conditions = entries().filter_map(|[_, state, ..]| Some(state.split_once('=')?.0));
    let listed = entries().map(|[reason, ..]| reason).chain(&list.other_words).map(String::as_str).chain(conditions);
    let listed: BTreeSet<String> = listed.map(str::to_owned).collect();
    let (new, gone): (Vec<_>, Vec<_>) = (in_code.difference(&listed).collect(), listed.difference(&in_code).collect());
    assert!(new.is_empty(), "{name} lacks {new:?}: add an entry for a reason, and any other word to `other-words`");
    assert!(gone.is_empty(), "the code no longer has {gone:?}: remove that from {name}");

    let row = |[reason, state, meaning, remedy]: &[String; 4]| {
        assert!(!meaning.is_empty() && !remedy.is_empty(), "{reason} in {name} needs a meaning and a remedy");
        [code(reason), state.clone(), meaning.clone(), remedy.clone()]
    };
    let section = |section: &Section| {
        let table = table(
            ["reason", &section.column, "meaning", "remedy"],
            &section.reasons.iter().map(row).collect::<Vec<_>>(),
        );
        (section.heading.clone(), blocks([section.introduction.clone(), table]))
    };
    list.section.iter().map(section).collect()
}

/// The strings of a Rust file that have the form of a reason, or the values of `reason` in a TOML file.
fn words(file: &Path) -> Vec<String> {
    fn reasons(value: &toml::Value) -> Vec<String> {
        match value {
            toml::Value::Array(values) => values.iter().flat_map(reasons).collect(),
            toml::Value::Table(table) => {
                let own = table.get("reason").and_then(toml::Value::as_str).map(str::to_owned);
                own.into_iter().chain(table.values().flat_map(reasons)).collect()
            }
            _ => Vec::new(),
        }
    }
    if file.extension().is_some_and(|extension| extension == "toml") {
        return reasons(&toml::Value::Table(read(file).parse().unwrap()));
    }
    let is_word = |text: &String| {
        text.starts_with(|first: char| first.is_ascii_uppercase())
            && text.contains(|letter: char| letter.is_ascii_lowercase())
            && text.chars().all(|character| character.is_ascii_alphanumeric() || "{}".contains(character))
    };
    items(file).iter().flat_map(strings).filter(is_word).collect()
}
