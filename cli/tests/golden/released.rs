//! Compatibility with the released command line: its commands, its tools of MCP, its folder-based clusters and its last known state.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Stdio;

use hatrack_fixtures::faketime;
use hatrack_fixtures::released::{self, must_have};
use jiff::{SignedDuration, Timestamp};
use rmcp::ServiceExt;
use serde_json::{Value, json};

use crate::golden::society;
use crate::golden::transcript::Session;

const HATRACK: &str = env!("CARGO_BIN_EXE_hatrack");

/// Shortly after the release wrote the folder, so that no term has ended.
const NOW: &str = "2026-12-18T16:45:00Z";

/// Commands that print objects, with their exit codes. The whole output must match.
const OBJECTS: [(&str, i32); 4] = [("nodes", 0), ("hats", 0), ("bindings", 0), ("phones workbench", 0)];

/// Commands whose output depends on the time, with their exit codes. Only the fields must match.
const ANSWERS: [(&str, i32); 6] = [
    ("why second", 1),
    ("why trainer", 0),
    ("plan", 0),
    ("hats observer --at 2026-12-18T16:44:00Z", 0),
    ("hats observer --at 2020-01-01T00:00:00Z", 1),
    ("schedule", 0),
];

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else {
            fs::write(target, fs::read(entry.path()).unwrap()).unwrap();
        }
    }
}

/// The JSON output of a command for the folder of the release.
fn answer(session: &Session, line: &str, code: i32) -> Value {
    let output = session.command(&format!("{line} --cluster lab -o json")).output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

#[test]
fn released_commands_and_options_still_exist() {
    let mut usage = released::usage_with_aliases(Path::new(HATRACK), &[("op go", "op resume")]);

    // What takes several arguments also takes one.
    let single: Vec<String> = usage.iter().filter_map(|line| Some(line.strip_suffix("...")?.to_owned())).collect();
    usage.extend(single);
    must_have("hatrack.txt", &usage);
}

#[test]
fn a_released_folder_is_read_with_the_same_output() {
    for release in released::with("cluster") {
        let mut session = Session::new();
        session.set_clock(NOW.parse().unwrap());
        copy(&release.file("cluster"), &session.folder().join("lab"));
        for (line, code) in OBJECTS {
            let name = line.split(' ').next().unwrap();
            release.must_have(&format!("answers/{name}.txt"), &released::facts(&answer(&session, line, code)));
        }
        for (number, (line, code)) in ANSWERS.into_iter().enumerate() {
            let name = line.split(' ').next().unwrap();
            release.must_have(&format!("answers/{name}-{number}.txt"), &released::shape(&answer(&session, line, code)));
        }
    }
}

#[test]
fn discover_has_the_released_fields() {
    let mut session = Session::new();
    session.machine("mixed-accelerators");
    let output = session.command("discover --root machine -o json").output().unwrap();
    must_have("answers/discover.txt", &released::shape(&serde_json::from_slice(&output.stdout).unwrap()));
}

/// The lines of a tool. A call of a release must stay valid, so the required arguments are one line. Descriptions are for the model.
fn tool_lines(tool: &Value) -> Vec<String> {
    let (name, schema) = (tool["name"].as_str().unwrap(), &tool["inputSchema"]);
    let mut lines = vec![
        format!("tool {name} requires {}", schema.get("required").unwrap_or(&json!([]))),
        format!("tool {name} is read-only: {}", tool["annotations"]["readOnlyHint"]),
    ];
    for (argument, property) in schema["properties"].as_object().into_iter().flatten() {
        lines.push(format!("tool {name} {argument}: {}", property["type"]));
        let values = property["enum"].as_array().into_iter().flatten();
        lines.extend(values.map(|value| format!("tool {name} {argument} = {value}")));
    }
    lines
}

#[tokio::test]
async fn released_tools_and_resources_of_mcp_still_exist() {
    let session = Session::new();
    society::small(&session.folder().join("lab"));
    for (list, line) in [("mcp.txt", "mcp --cluster lab"), ("mcp-write.txt", "mcp --cluster lab --write")] {
        let mut command = tokio::process::Command::from(session.command(line));
        let mut server = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        let offered = async {
            let client = ().serve((server.stdout.take().unwrap(), server.stdin.take().unwrap())).await.unwrap();
            let tools = client.list_all_tools().await.unwrap();
            let mut lines: BTreeSet<_> = tools.iter().flat_map(|tool| tool_lines(&json!(tool))).collect();
            let resources = client.list_all_resources().await.unwrap();
            lines.extend(resources.iter().map(|resource| format!("resource {}", resource.uri)));
            let templates = client.list_all_resource_templates().await.unwrap();
            lines.extend(templates.iter().map(|template| format!("resource {}", template.uri_template)));
            lines
        };
        must_have(list, &hatrack_testbed::soon("the tools", offered).await);
    }
}

/// Each stored object is in a list, with all its fields.
fn lists_whole(stored: &[Value], list: &Value) {
    let items = list["items"].as_array().unwrap();
    assert_eq!(items.len(), stored.len());
    for mut object in stored.iter().cloned() {
        object["metadata"].as_object_mut().unwrap().remove("managedFields");
        let is_it = |item: &&Value| item["metadata"]["uid"] == object["metadata"]["uid"];
        released::is_whole(&object, items.iter().find(is_it).unwrap());
    }
}

#[test]
fn released_agents_and_signals_have_the_same_health_and_intensity() {
    for release in released::with("agents") {
        let mut session = Session::new();
        session.set_clock(release.text("agents/time").trim().parse().unwrap());
        let objects = release.objects("agents/objects.json");
        let of = |kind: &str| objects.iter().filter(|object| object["kind"] == kind).cloned().collect::<Vec<_>>();
        society::write(&session.folder().join("lab"), &[of("Agent"), of("Umwelt"), of("Pheromone")].concat());
        lists_whole(&of("Agent"), &answer(&session, "agents", 0));
        lists_whole(&of("Pheromone"), &answer(&session, "signals", 0));
        let mut lines = BTreeSet::new();
        for line in ["agents", "signals", "signals --for scout", "signals --for remote"] {
            let list = answer(&session, line, 0);
            let computed = |item: &Value| match item["intensity"].as_f64() {
                Some(intensity) => format!("{} {intensity:.3}", item["spec"]["type"]),
                None => format!("{} {}", item["metadata"]["name"], item["health"]),
            };
            let items: Vec<_> = list["items"].as_array().unwrap().iter().map(computed).collect();
            lines.insert(format!("{line}: {}", items.join(", ")));
        }
        release.must_have("answers/agents.txt", &lines);
    }
}

/// The name of the folder follows from the kubeconfig. With `--last-known`, its server is not asked.
#[test]
fn last_known_state_of_a_release_is_found_and_read_whole() {
    for release in released::with("last-known") {
        let mut session = Session::with_real_clock();
        copy(&release.file("last-known"), &session.folder().join(".cache"));
        session.set("KUBECONFIG", ".cache/kubeconfig");
        let folder = fs::read_dir(release.file("last-known/hatrack")).unwrap().next().unwrap().unwrap().file_name();
        let file = |plural| format!("last-known/hatrack/{}/{plural}.json", folder.display());
        // `hatrack` refuses its own test clock with a kubeconfig.
        let seen: Timestamp = release.json(&file("hats"))["seenAt"].as_str().unwrap().parse().unwrap();
        let now = (seen + SignedDuration::from_hours(1)).strftime("%F %T").to_string();
        session.set("LD_PRELOAD", faketime::library().to_str().unwrap()).set("FAKETIME", &now);
        for (command, plural) in [("nodes", "clusternodes"), ("hats", "hats"), ("bindings", "hatbindings")] {
            let output = session.command(&format!("{command} --last-known -o json")).output().unwrap();
            assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
            let list: Value = serde_json::from_slice(&output.stdout).unwrap();
            lists_whole(&release.objects(&file(plural)), &list);
            let minute = |document: &Value| document["seenAt"].as_str().unwrap()[..16].to_owned();
            assert_eq!(minute(&list), minute(&release.json(&file(plural))));
        }
    }
}
