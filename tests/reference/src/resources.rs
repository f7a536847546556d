//! `resources.md`: the fields of the resources.

use serde_json::Value;
use syn::Item;

use crate::markdown::{blocks, code, lines, link, prose, sentence, table, values};
use crate::page::Page;
use crate::source::{files, in_repository, items, read, variants};

const INTRODUCTION: &str = "\
The API server checks these types, limits and rules. A field is *required* if the object around it is present. `[]` stands for the items of a list, and \
`.*` for the values of a map. *Rule* is the message with which a write is refused. [Admission policies](../security.md) add rules about who may \
write what.";

/// The keywords of a lower and an upper limit, and their unit.
const RANGES: [(&str, &str, &str); 4] = [
    ("minimum", "maximum", ""),
    ("minLength", "maxLength", " characters"),
    ("minItems", "maxItems", " items"),
    ("minProperties", "maxProperties", " keys"),
];

/// Keywords that are shown in another way, or that limit no value. Any further one fails, so that no limit is left out.
const OTHER_KEYWORDS: &str = "additionalProperties default description enum format items nullable pattern properties required title \
                              type x-kubernetes-int-or-string x-kubernetes-list-map-keys x-kubernetes-list-type x-kubernetes-map-type \
                              x-kubernetes-preserve-unknown-fields x-kubernetes-validations";

/// Names and meanings of the values of an enum. A CRD has only the names.
type Choices = Vec<(String, String)>;

pub fn check() {
    let manifests = ["k8s/crds", "k8s/agents/crds"].into_iter().flat_map(|folder| files(&in_repository(folder)));
    let crds = manifests.map(|file| serde_saphyr::from_str::<Value>(&read(&file)).unwrap());
    let mut crds: Vec<_> = crds.filter(|manifest| manifest["kind"] == "CustomResourceDefinition").collect();
    crds.sort_by_key(|crd| text(&crd["spec"]["names"]["kind"]).to_owned());
    let choices = |item: &Item| if let Item::Enum(found) = item { Some(variants(found)) } else { None };
    let enums: Vec<_> = items(&in_repository("crates/api/src")).iter().filter_map(choices).collect();
    Page::new("resources.md", "the CRDs in `k8s/` and the enums of `crates/api`", "Resources", INTRODUCTION)
        .check(&render(&crds, &enums));
}

pub fn render(crds: &[Value], enums: &[Choices]) -> String {
    let mut fields = Fields { enums, condition: None };
    let (mut index, mut sections) = (Vec::new(), Vec::new());
    for crd in crds {
        let (spec, version) = (&crd["spec"], &crd["spec"]["versions"][0]);
        let (kind, schema) = (text(&spec["names"]["kind"]), &version["schema"]["openAPIV3Schema"]);
        let names = [&spec["names"]["plural"]].into_iter().chain(list(&spec["names"]["shortNames"]));
        index.push([
            link(kind, kind),
            code(&format!("{}/{}", text(&spec["group"]), text(&version["name"]))),
            text(&spec["scope"]).to_lowercase(),
            names.map(|name| code(text(name))).collect::<Vec<_>>().join(", "),
        ]);
        sections.push(introduce(&format!("## {kind}"), schema));
        for (part, schema) in schema["properties"].as_object().into_iter().flatten() {
            sections.extend([introduce(&format!("### {kind} {part}"), schema), fields.table(schema)]);
        }
    }
    if let Some(condition) = fields.condition.take() {
        let introduction =
            "## Condition\n\nKubernetes' standard type. [reasons.md](reasons.md) has the types and reasons of hatrack.";
        sections.extend([introduction.to_owned(), fields.table(condition)]);
    }
    blocks([table(["kind", "apiVersion", "scope", "names for kubectl"], &index)].into_iter().chain(sections))
}

fn introduce(heading: &str, schema: &Value) -> String {
    let rules = lines(rules(schema).map(|rule| format!("* {rule}")));
    blocks([heading.to_owned(), sentence(text(&schema["description"])), rules])
}

struct Fields<'a> {
    enums: &'a [Choices],
    /// The schema that several kinds share.
    condition: Option<&'a Value>,
}

impl<'a> Fields<'a> {
    fn table(&mut self, object: &'a Value) -> String {
        table(["field", "type", "default", "description"], &self.rows("", object))
    }

    fn rows(&mut self, prefix: &str, object: &'a Value) -> Vec<[String; 4]> {
        let mut rows = Vec::new();
        for (name, field) in object["properties"].as_object().into_iter().flatten() {
            let path = format!("{prefix}{name}");
            let description = sentence(text(&field["description"]));
            assert!(!description.is_empty(), "`{path}` needs a description");
            let default = match &field["default"] {
                Value::Null if list(&object["required"]).any(|required| required == name) => "required".to_owned(),
                Value::Null => String::new(),
                value => code(&value.to_string()),
            };
            let (kind, step, inner) = match (&field["items"], &field["additionalProperties"]) {
                (Value::Null, Value::Null) => (type_name(field), "", field),
                (Value::Null, value) => (format!("map of {}s", type_name(value)), ".*", value),
                (item, _) => (format!("list of {}s", type_name(item)), "[]", item),
            };
            let of_each = if step.is_empty() { String::new() } else { self.constraints("Each", inner) };
            let description = lines([description, self.constraints("Limits", field), of_each]);
            if text(&inner["description"]).starts_with("Condition contains details") {
                self.condition = Some(inner);
                rows.push([code(&path), format!("list of {}", link("conditions", "Condition")), default, description]);
            } else {
                rows.push([code(&path), kind, default, description]);
                rows.extend(self.rows(&format!("{path}{step}."), inner));
            }
        }
        rows
    }

    fn constraints(&self, label: &str, schema: &Value) -> String {
        for keyword in schema.as_object().unwrap().keys() {
            let ranges = RANGES.iter().flat_map(|(lower, upper, _)| [*lower, *upper]);
            let is_known = ranges.chain(OTHER_KEYWORDS.split(' ')).any(|name| name == keyword);
            assert!(is_known, "add the keyword `{keyword}` to tests/reference/src/resources.rs");
        }
        let range = |(lower, upper, unit): &(&str, &str, &str)| match (schema[lower].as_f64(), schema[upper].as_f64()) {
            (Some(1.0), Some(1.0)) => Some(format!("exactly 1{}", unit.trim_end_matches('s'))),
            (Some(lower), Some(upper)) => Some(format!("{lower} to {upper}{unit}")),
            (Some(1.0), None) if !unit.is_empty() => Some("not empty".to_owned()),
            (Some(lower), None) => Some(format!("at least {lower}{unit}")),
            (None, upper) => upper.map(|upper| format!("at most {upper}{unit}")),
        };
        let mut limits: Vec<_> = RANGES.iter().filter_map(range).collect();
        limits.extend(schema["pattern"].as_str().map(|pattern| format!("matches {}", code(pattern))));
        let keys: Vec<_> = list(&schema["x-kubernetes-list-map-keys"]).map(|key| code(text(key))).collect();
        match text(&schema["x-kubernetes-list-type"]) {
            "map" => limits.push(format!("unique by {}", keys.join(" and "))),
            "set" => limits.push("no item twice".to_owned()),
            _ => {}
        }
        let names: Vec<_> = list(&schema["enum"]).filter_map(Value::as_str).collect();
        let mut alike =
            self.enums.iter().filter(|choices| choices.iter().map(|(name, _)| name.as_str()).eq(names.iter().copied()));
        let choices = match (alike.next(), alike.next()) {
            (Some(only), None) => only.clone(),
            _ => names.iter().map(|name| ((*name).to_owned(), String::new())).collect(),
        };
        let limits = if limits.is_empty() { String::new() } else { format!("*{label}:* {}.", limits.join(", ")) };
        lines([values(&choices), limits].into_iter().chain(rules(schema)))
    }
}

fn rules(schema: &Value) -> impl Iterator<Item = String> {
    let message = |rule: &Value| rule["message"].as_str().map_or_else(|| code(text(&rule["rule"])), prose);
    list(&schema["x-kubernetes-validations"]).map(move |rule| format!("*Rule:* {}.", message(rule)))
}

fn type_name(schema: &Value) -> String {
    match (text(&schema["type"]), text(&schema["format"])) {
        _ if schema["x-kubernetes-int-or-string"] == true => "quantity",
        ("string", "date-time") => "time",
        ("integer", format) if !format.is_empty() => format,
        (name, _) => name,
    }
    .to_owned()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}
