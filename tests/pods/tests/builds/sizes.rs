//! The size of a runner.

use hatrack_api::build::Peaks;

use crate::lab::{Lab, ends};

/// Steps that hold this many MiB for long enough to be seen.
fn needs(mebibytes: u32) -> String {
    format!("RUN dd if=/dev/zero bs={mebibytes}M count=1 | sleep 3")
}

fn peaks(lab: &Lab, key: &str) -> Vec<u64> {
    let text = lab.admin(&format!("kubectl get configmap peaks -n society-builds -o json | jq -r '.data[\"{key}\"]'"));
    serde_json::from_str::<Peaks>(&text).unwrap().builds.iter().map(|(_, bytes)| bytes >> 20).collect()
}

pub async fn size_comes_from_the_first_source_that_answers(lab: &mut Lab) {
    lab.project(&needs(520));
    let chosen = |options: &str, words: &str| {
        lab.expect("ada", &format!("hatrack build -t sized --dry-run {options}"), 0, &[words])
    };
    chosen("", "size small from the language");
    lab.admin("touch Cargo.toml");
    // The later builds come from the cache, and need little.
    for _ in 0..5 {
        lab.expect("ada", "hatrack build -t sized", 0, &["size medium from the language: Rust", "memory 1Gi"]);
    }
    let seen = peaks(lab, "builder.sized");
    assert!(seen.len() == 5 && (520..800).contains(&seen[0]) && seen[4] < 300, "{seen:?}");
    lab.admin("rm Cargo.toml");
    chosen("", "size medium from the last 5 builds");
    lab.admin("echo 'size = \"large\"' >hatrack.toml");
    chosen("", "size large from hatrack.toml");
    chosen("--size small", "size small from `--size`");
}

/// With cgroup v2, a lack of memory can look like this.
pub async fn killed_runner_has_lacked_memory(lab: &mut Lab) {
    let build = lab.waiting_build("--size large").await;
    lab.on_node("kill -9 $(ps -o ppid= -p $(pidof buildkitd))");
    ends(build, 1, "has no larger size").await;
}

pub async fn step_is_told_its_cores(lab: &mut Lab) {
    lab.project("ARG HATRACK_CPUS\nRUN echo $((HATRACK_CPUS * 100)) percent");
    lab.expect("ada", "hatrack build -t cores", 0, &[" 100 percent"]);
}

pub async fn lack_of_memory_is_tried_once_more(lab: &mut Lab) {
    let needs = |mebibytes: u32| format!("RUN dd if=/dev/zero of=/dev/null bs={mebibytes}M count=1");
    lab.project(&needs(700));
    lab.expect(
        "ada",
        "hatrack build -t hungry",
        0,
        &["out of memory at size small (600Mi): trying once more at medium (1Gi)", "ok: pushed"],
    );
    assert!(matches!((lab.jobs(), &peaks(lab, "builder.hungry")[..]), (2, [600..1024])));
    // It would fit the third size.
    lab.project(&needs(1500));
    lab.expect(
        "ada",
        "hatrack build -t hungry",
        1,
        &["no: the build ran out of memory at size small (600Mi) and at medium (1Gi)", "--size large"],
    );
    assert_eq!((lab.jobs(), peaks(lab, "builder.hungry").len()), (4, 1));
    lab.add_builder("narrow", &[("only", "600Mi")]);
    lab.add_person("nia", "--wear narrow", "narrow").await;
    lab.expect("nia", "hatrack build -t hungry --hat narrow", 1, &["at size only (600Mi)\n", "has no larger size"]);
    assert_eq!(lab.jobs(), 5);
}
