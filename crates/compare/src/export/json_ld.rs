//! The file of an export: JSON-LD 1.1 whose context is inline, so that no reader fetches anything. `rdf/shapes.ttl` describes it.
//!
//! hatrack reads only its own layout, as plain JSON.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, bail, ensure};
use hatrack_api::HatPolicySpec;
use hatrack_service::error::WithHint;
use hatrack_service::text;
use hatrack_service::untrusted::quote;
use serde_json::{Value, json};

use super::{Export, ExportedHat};

const SCHEMA: &str = "hatrack.export/v1";

const MAX_MEBIBYTES: u64 = 4;

/// Hats without a namesake are compared with all others.
const MAX_HATS: usize = 1000;

impl Export {
    pub fn to_json_ld(&self) -> Value {
        let (link, list) = (json!({"@type": "@id"}), json!({"@container": "@list"}));
        json!({
            "@context": {
                "@version": 1.1,
                "@vocab": "urn:hatrack:",
                "supervisorOf": link,
                "conflicts": link,
                // Expressions are evaluated in their order, and the first image and size are the defaults.
                "node": list,
                "selectors": list,
                "images": list,
                "sizes": list,
            },
            "@type": "Export",
            "schema": SCHEMA,
            "hats": self.hats.iter().map(|(name, hat)| node(name, hat)).collect::<Value>(),
        })
    }

    /// `-` is standard input.
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let source = if path == Path::new("-") { Path::new("/dev/stdin") } else { path };
        let text = text::read_at_most(source, MAX_MEBIBYTES).map_err(anyhow::Error::new);
        text.and_then(|text| Self::parse(&text))
            .with_context(|| format!("failed to read the export `{}`", path.display()))
            .hint("give a file as `hatrack export` writes it")
    }

    pub fn parse(text: &str) -> anyhow::Result<Self> {
        let document: Value = match serde_json::from_str(text) {
            Err(error) if error.is_eof() => bail!("the file is empty or cut off"),
            parsed => parsed.context("the file is not JSON")?,
        };
        let schema = document["schema"].as_str().context("`schema` is missing")?;
        ensure!(schema == SCHEMA, "its schema is {}, and this version reads {SCHEMA}", quote(schema, 40));
        let hats = document["hats"].as_array().context("`hats` must be a list")?;
        ensure!(hats.len() <= MAX_HATS, "it has {} hats, and the limit is {MAX_HATS}", hats.len());
        let mut stored = BTreeMap::new();
        for (index, hat) in hats.iter().enumerate() {
            let name = hat["name"].as_str().unwrap_or_default().to_owned();
            ensure!(
                is_label(&name),
                "hats[{index}].name must have at most 63 lower-case letters, digits and `-`, and begin and end with a letter or digit"
            );
            let hat = match hat.get("unreadable") {
                _ if stored.contains_key(&name) => Err("the file has two hats of this name".to_owned()),
                Some(why) => Err(format!("its own cluster could not read it: {why}")),
                None => Ok(hat.clone()),
            };
            stored.insert(name, hat);
        }
        let mut export = Self::of(stored, &HatPolicySpec::default());
        export.add_conflicts_of_unreadable(hats);
        Ok(export)
    }

    /// They have no `spec` to say so.
    fn add_conflicts_of_unreadable(&mut self, hats: &[Value]) {
        for hat in hats.iter().filter(|hat| hat.get("unreadable").is_some()) {
            for link in hat["conflicts"].as_array().into_iter().flatten() {
                if let Some(other) = link.as_str().and_then(|link| self.hats.get_mut(link.strip_prefix('#')?)) {
                    other.conflicts.extend(hat["name"].as_str().map(str::to_owned));
                }
            }
        }
    }
}

fn is_label(name: &str) -> bool {
    (1..=63).contains(&name.len())
        && name.trim_matches('-') == name
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
}

/// Ids are relative to the file, so the hats of two files never collide.
fn node(name: &str, hat: &ExportedHat) -> Value {
    let id = |name: &String| format!("#{name}");
    let mut node = json!({
        "@id": format!("#{name}"),
        "@type": "Hat",
        "name": name,
        "spec": hat.spec.as_ref().ok(),
        "unreadable": hat.spec.as_ref().err(),
        "supervisorOf": hat.spec.iter().flat_map(|spec| &spec.supervises).map(id).collect::<Value>(),
        "conflicts": hat.conflicts.iter().map(id).collect::<Value>(),
        "lifetimeWearers": hat.lifetime_wearers,
        "reputation": hat.reputation,
    });
    if let Some(fields) = node.as_object_mut() {
        fields.retain(|_, value| !value.is_null() && *value != json!([]));
    }
    node
}
