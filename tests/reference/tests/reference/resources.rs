use serde_json::{Value, json};

fn render(fields: &Value) -> String {
    let spec = json!({"required": ["name"], "properties": fields});
    let version = json!({"name": "v1", "schema": {"openAPIV3Schema": {"properties": {"spec": spec}}}});
    let crd = json!({"spec": {"names": {"kind": "Hat", "plural": "hats"}, "versions": [version]}});
    hatrack_reference::resources::render(&[crd], &[vec![("On".to_owned(), "It runs.".to_owned())]])
}

#[test]
fn fields_have_their_limits_values_and_rules() {
    let item = json!({"type": "object", "properties": {"mode": {"description": "Mode.", "type": "string", "enum": ["On", null]}}});
    let rules = json!([{"rule": "self == oldSelf", "message": "it is immutable"}]);
    let page = render(&json!({
        "count": {"description": "Count.", "type": "integer", "default": 3, "minimum": 0.0, "maximum": 100.0},
        "name": {"description": "Name\nof it.", "type": "string", "minLength": 1, "pattern": "a|b", "x-kubernetes-validations": rules},
        "parts": {"description": "Parts.", "type": "array", "maxItems": 8, "items": item},
    }));
    for line in [
        "### Hat spec",
        "| `count` | integer | `3` | Count.<br>*Limits:* 0 to 100. |",
        r"| `name` | string | required | Name of it.<br>*Limits:* not empty, matches `a\|b`.<br>*Rule:* it is immutable. |",
        "| `parts` | list of objects |  | Parts.<br>*Limits:* at most 8 items. |",
        "| `parts[].mode` | string |  | Mode.<br>• `On`: It runs. |",
    ] {
        assert!(page.lines().any(|found| found == line), "no `{line}` in:\n{page}");
    }
}

#[test]
#[should_panic = "`name` needs a description"]
fn field_without_description_is_refused() {
    render(&json!({"name": {"type": "string"}}));
}

#[test]
#[should_panic = "add the keyword `multipleOf`"]
fn unknown_limit_is_not_left_out() {
    render(&json!({"count": {"description": "Count.", "type": "integer", "multipleOf": 2}}));
}
