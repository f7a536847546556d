//! The hats of the rack. Their terms are short, so that turns can be watched.

use hatrack_api::Hat;
use serde_json::{Value, json};

/// The time for which a machine may be silent before its hats move.
pub const NODE_GRACE_SECONDS: i64 = 5;

pub fn all() -> serde_json::Result<Vec<Hat>> {
    let up_to =
        |name: &str, class: &str, count: u8| json!({"devices": [{"name": name, "class": class, "count": count}]});

    let trainer = json!({
        "description": "Trains a model on up to four GPUs of one machine.",
        "requirements": up_to("gpu", "gpu", 4),
        "termSeconds": 60,
    });
    let tester = json!({
        "description": "Tests an app on up to twenty phones.",
        "requirements": up_to("phones", "phone", 20),
        "termSeconds": 60,
    });
    let camera = json!({
        "description": "Watches the door with an accelerator, on any machine that has one.",
        "requirements": up_to("accelerator", "accelerator", 1),
    });

    [("trainer", trainer), ("phone-tester", tester), ("camera", camera)].into_iter().map(hat).collect()
}

fn hat((name, mut spec): (&str, Value)) -> serde_json::Result<Hat> {
    spec["authority"] = json!({});
    spec["throttles"] = json!({"warmupSeconds": 0, "cooldownSeconds": 0});

    Ok(Hat::new(name, serde_json::from_value(spec)?))
}
