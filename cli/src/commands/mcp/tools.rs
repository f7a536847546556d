//! The tools and their arguments.

use rmcp::model::{JsonObject, Tool, ToolAnnotations};
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Look {
    pub what: String,
    pub name: Option<String>,
    #[serde(default)]
    pub contains: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OneBinding {
    pub binding: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Runs {
    pub name: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct History {
    pub hat: Option<String>,
    pub wearer: Option<String>,
    pub agent: Option<String>,
    pub node: Option<String>,
    pub since: Option<String>,
    pub until: Option<String>,
    #[serde(default)]
    pub usage: bool,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Wear {
    pub hat: String,
    #[serde(rename = "for")]
    pub term: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Nothing {}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Signal {
    #[serde(rename = "type")]
    pub type_: String,
    pub message: String,
    pub to: Option<String>,
    pub half_life_minutes: Option<f64>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Propose {
    pub target: String,
    pub patch: Option<JsonObject>,
    #[serde(default)]
    pub delete: bool,
    pub rationale: String,
    #[serde(default)]
    pub auto_merge: bool,
}

/// The tools that read, and with `can_write` those that write. None of them approves anything: a model that was talked into something must not
/// approve it.
pub fn all(can_write: bool) -> Vec<Tool> {
    let text = |description: &str| json!({"type": "string", "description": description});
    let what =
        json!({"type": "string", "enum": ["status", "nodes", "hats", "bindings", "agents", "proposals", "signals"]});
    let binding = || json!({"binding": text("Name of the binding, with its namespace: farm/repair-x7k2p")});
    let reads = ToolAnnotations::new().read_only(true).destructive(false).idempotent(true).open_world(false);
    let writes = |is_destructive| {
        ToolAnnotations::new().read_only(false).destructive(is_destructive).idempotent(true).open_world(false)
    };
    let mut tools = vec![
        tool(
            "look",
            "Shows the cluster: its status, nodes, hats, requests for hats (bindings), AI agents, proposals, or the signals that you sense. With a name, one of them in detail.",
            &json!({"what": what, "name": text("Name of a node or hat, or namespace/name of anything else"),
                "contains": text("List only rows that contain this text")}),
            &["what"],
            reads.clone(),
        ),
        tool(
            "why",
            "Explains why a request for a hat waits and when it starts, or why a worn hat does not work, and what would change that.",
            &binding(),
            &["binding"],
            reads.clone(),
        ),
        tool(
            "whoami",
            "Shows your identity, the hats that you wear and until when, and the hats that you may ask for.",
            &json!({}),
            &[],
            reads.clone(),
        ),
        tool(
            "runs",
            "Shows your last 50 runs: how each stands or has ended, and when its results expire. With a name, that run or the runs of that array.",
            &json!({"name": text("Name of a run or an array, with its namespace: default/trainer-x7k2p")}),
            &[],
            reads.clone(),
        ),
        tool(
            "history",
            "Shows what has happened, from records of hats, Events and proposals: the last 50 entries that match.",
            &json!({
                "hat": text("Name of a hat"),
                "wearer": text("A person's name, or namespace/account"),
                "agent": text("Name of an AI agent"),
                "node": text("Name of a node"),
                "since": text("A time in RFC 3339, or an age such as 2h or 7d"),
                "until": text("The same"),
                "usage": {"type": "boolean", "description": "Sum device hours by wearer and hat instead"},
            }),
            &[],
            reads,
        ),
    ];
    if can_write {
        tools.extend([
            tool(
                "wear",
                "Asks for a hat. If you have already asked for it, nothing changes.",
                &json!({"hat": text("Name of the hat"), "for": text("A shorter term than that of the hat, such as 30m. Short work can start earlier")}),
                &["hat"],
                writes(false),
            ),
            tool("release", "Takes a hat off, or withdraws a request.", &binding(), &["binding"], writes(true)),
            tool(
                "signal",
                "Tells the agents of your namespace something. A signal fades, and causes no action.",
                &json!({
                    "type": text("A word in capitals, such as WARNING"),
                    "message": text("At most 1024 characters"),
                    "to": text("Name of one agent; by default all"),
                    "halfLifeMinutes": {"type": "number", "description": "Between 0.1 and 10080; by default 10"},
                }),
                &["type", "message"],
                writes(false).idempotent(false),
            ),
            tool(
                "propose",
                "Proposes to patch or delete an object. Its risk decides who has to approve; then an applier makes the change.",
                &json!({
                    "target": text("RESOURCE.GROUP/NAME, such as deployments.apps/web or configmaps/settings"),
                    "patch": {"type": "object", "description": "A JSON merge patch"},
                    "delete": {"type": "boolean", "description": "Delete the target instead"},
                    "rationale": text("The reason, for reviewers"),
                    "autoMerge": {"type": "boolean", "description": "No review if the risk is low; needs a hat that allows this"},
                }),
                &["target", "rationale"],
                writes(true).idempotent(false),
            ),
        ]);
    }
    tools
}

fn tool(
    name: &'static str,
    description: &'static str,
    properties: &Value,
    required: &[&str],
    annotations: ToolAnnotations,
) -> Tool {
    let schema =
        json!({"type": "object", "properties": properties, "required": required, "additionalProperties": false});
    let schema: JsonObject = schema.as_object().cloned().unwrap_or_default();
    Tool::new(name, description, schema).with_annotations(annotations)
}
