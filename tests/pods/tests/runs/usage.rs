//! What people do with runs, and what they cannot.

use std::fs;
use std::io::Write;

use hatrack_pods::operator_image;
use hatrack_pods::trials::Shared;
use hatrack_testbed::{Cluster, Downloads};
use nix::sys::signal::Signal;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::lab::{Lab, WAITS};

pub async fn files_go_there_and_results_come_back(lab: &mut Lab) {
    let script = r#"cat in.txt; ls -A; printf '%s\n' "$1" "$A" '{"metadata":{"managedFields":[1]}}'
        mkdir -p out/sub; cp blob out/sub; chmod 600 out/sub/blob; ln -s /etc out/link; echo oh >&2; exit 3"#;
    fs::write(lab.file("project/job.sh"), script).unwrap();
    lab.admin(
        "echo data/ >.gitignore; mkdir data; touch data/x; echo hello >in.txt; head -c 3000000 /dev/urandom >blob",
    );
    let line = "hatrack run plain --output out -e 'A=$(HATRACK_HAT) $$' -- sh job.sh '$(HATRACK_HAT)'";
    let listed = "hello\n.gitignore\nblob\nin.txt\njob.sh\n$(HATRACK_HAT)\n$(HATRACK_HAT) $$\n";
    let words = ["4 files", "`--include` them: data/", listed, r#""managedFields":[1]"#, "oh\n", "left out: out/link"];
    let output = lab.expect("ada", line, 3, &words);
    assert!(output.lines().last().unwrap().ends_with(": the command has ended"));
    lab.admin("cmp blob out/sub/blob && test ! -L out/link && rm -r out blob");
    lab.expect(
        "ada",
        "hatrack run plain --no-files --output none -- true",
        2,
        &["made no `none`", "without all its results"],
    );
    lab.expect(
        "ada",
        "hatrack run plain --no-files --output a.pt -- cp /etc/hostname a.pt && cat a.pt",
        0,
        &["1 file", "\nrun-"],
    );
    lab.expect("ada", "cd; hatrack run plain -- true", 1, &["would send all of"]);
    lab.expect("ada", "truncate -s 201M big; hatrack run plain -- true; rm big", 0, &["limit of 200 MiB: `big`"]);
}

/// The files are larger than the buffers of a connection, and the result is larger than the files.
pub async fn long_transfers_show_their_progress(lab: &mut Lab) {
    let link = lab.link("far");
    lab.admin("truncate -s 32M big");
    link.hold_streams_after(1 << 20);
    let run = lab.begin("far", "plain --output bigger -- sh -c 'cat big big >bigger'");
    let sent = run.program.says("run: sent ").await;
    assert!(sent.as_str().unwrap().ends_with("iB of 32 MiB"), "{sent}");
    link.hold_streams_after((36 << 20) + (1 << 19));
    run.program.says("run: received 36.").await;
    link.restore().unwrap();
    run.program.says("copied `bigger`: 1 file, 64 MiB").await;
    run.ends(&[0], "the command has ended").await;
    lab.admin("cat big big | cmp - bigger && rm big bigger");
}

pub async fn terminal_and_port_reach_the_command(lab: &mut Lab) {
    lab.expect("ada", "hatrack run plain -it -- sh", 2, &["needs a terminal"]);
    let (keys, mut keyboard) = std::io::pipe().unwrap();
    let line = "exec script -qefc 'stty rows 31 cols 97; hatrack run plain --no-files -it --port 0:80 -- sh' /dev/null >../screen";
    let mut child = lab.shell("ada", line).stdin(keys).spawn().unwrap();
    let shown = async |words: &str| lab.until("ada", "cat ../screen", |text| text.contains(words)).await;
    let text = shown("connected").await;
    let address = text.split_whitespace().find(|word| word.contains("127.0.0.1:")).unwrap().to_owned();
    writeln!(
        keyboard,
        "until stty size | grep '31 9[7]'; do sleep 1; done; httpd -p 127.0.0.1:80 -h /etc; echo $((6*7))x"
    )
    .unwrap();
    shown("42x").await;
    let (mut stream, mut answer) = (TcpStream::connect(address).await.unwrap(), String::new());
    stream.write_all(b"GET /hostname HTTP/1.0\r\n\r\n").await.unwrap();
    stream.read_to_string(&mut answer).await.unwrap();
    assert!(answer.contains("200 OK") && answer.contains("run-"), "{answer}");
    writeln!(keyboard, "exit 5").unwrap();
    shown("ended with 5").await;
    assert_eq!(child.wait().unwrap().code(), Some(5));
}

pub async fn run_warns_of_a_certificate_that_ends_before_its_term(lab: &mut Lab) {
    lab.add_person("guest", "--wear plain --ttl 30m", "plain").await;

    let warning = "which would stop this run";
    lab.expect("guest", "hatrack run plain --no-files -- true", 0, &[warning]);
    assert!(!lab.expect("guest", "hatrack run plain --no-files --for 5m -- true", 0, &[]).contains(warning));
    lab.admin("hatrack person remove guest");
}

pub async fn detached_run_has_a_log_for_its_wearer_alone(lab: &mut Lab) {
    lab.expect("ada", &format!("hatrack run plain --name night --detach -- {WAITS} 2>/dev/null"), 0, &["night"]);
    assert_eq!(lab.admin("kubectl get hatbinding night -o 'jsonpath={.spec.heartbeat}'"), "");
    lab.until("ada", "hatrack logs night", |text| text.contains("up\n")).await;
    lab.expect("bob", "hatrack logs night", 1, &[]);
    lab.expect("bob", "hatrack bindings; hatrack why night", 0, &["RUNS", "Runs\n  sh -c 'echo up", "size small"]);
    let pod = lab.admin(&format!("kubectl get pods {} -o name", lab.objects("night").await));
    lab.expect("bob", &format!("kubectl logs -n society-runs {pod}"), 1, &["Forbidden"]);
    lab.expect("ada", &format!("kubectl exec -n society-runs {pod} -c command -- true"), 1, &["pods/exec"]);
    lab.expect("ada", &format!("kubectl port-forward -n society-runs {pod} :80"), 1, &["pods/portforward"]);
    lab.expect("ada", "hatrack release night", 0, &[]);
    lab.is_clean().await;
    lab.expect("ada", "hatrack logs -f night", 143, &["up\n", "the hat was taken off"]);
    lab.expect(
        "ada",
        "hatrack logs -f $(hatrack run plain -d --no-files -- sh -c 'echo late; exit 4')",
        4,
        &["late\n"],
    );
}

pub async fn each_wearer_has_a_folder_of_the_volume(lab: &mut Lab) {
    lab.on_node("mkdir /var/lib/volume");
    let (modes, size) = (json!(["ReadWriteOnce"]), json!({"storage": "1Gi"}));
    lab.apply(&json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "training"},
        "spec": {"capacity": size, "accessModes": modes, "hostPath": {"path": "/var/lib/volume"}}}));
    lab.apply(&json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "training", "namespace": "society-runs"},
        "spec": {"accessModes": modes, "resources": {"requests": size}, "storageClassName": ""}}));
    lab.expect("ada", "hatrack run kept --no-files -- sh -c 'echo mine >/data/note'", 0, &[]);
    lab.expect("bob", "hatrack run kept --no-files -- cat /data/note", 1, &["No such file"]);
    lab.expect("ada", "hatrack run kept --no-files -- cat /data/note", 0, &["mine\n"]);
}

pub async fn cosigners_sign_the_command(lab: &mut Lab) {
    fs::write(lab.file("project/in.txt"), "signed").unwrap();
    let run = lab.begin("ada", "gated -- cat in.txt");
    run.program.says("co-signer").await;
    let shown = lab.expect("bob", "hatrack run gated --dry-run -- cat in.txt", 0, &[]);
    fs::write(lab.file("project/in.txt"), "changed").unwrap();
    let digest = lab.admin(&format!("kubectl get hatbinding {} -o 'jsonpath={{.spec.run.files.sha256}}'", run.name));
    let change =
        |run: &str| format!("kubectl patch hatbinding $NAME --type merge -p '{{\"spec\": {{\"run\": {run}}}}}'");
    for line in [change(r#"{"command": ["sh"]}"#), change("null")] {
        lab.expect("ada", &line.replace("$NAME", &run.name), 1, &["spec.run is immutable"]);
    }
    assert_eq!(lab.admin(&format!("kubectl get jobs {} -o name", lab.objects(&run.name).await)), "");
    lab.expect("bob", &format!("hatrack cosign {}", run.name), 0, &["run: cat in.txt", &digest]);
    assert!(shown.contains(&digest));
    assert_eq!(run.ends(&[0], "the command has ended").await, "signed");
}

pub async fn wearer_and_controller_get_no_more_than_the_hat_grants(lab: &mut Lab) {
    lab.expect(
        "ada",
        "hatrack run plain --image example.org/a -- true",
        1,
        &["does not allow the image", "localhost/*"],
    );
    lab.expect("ada", "hatrack run plain --size large -- true", 1, &["no size named large", "small (cpu 200m"]);
    lab.expect("ada", "hatrack run plain --no-files -e NVIDIA_VISIBLE_DEVICES=all -- true", 1, &["the hat sets"]);
    lab.expect("ada", "hatrack run observer -- true", 1, &["grants no runs"]);
    let run = lab.up("ada", "plain -- sh -c 'ls /var/run/secrets; mknod /dev/x c 1 5; echo up; exec sleep 4242'").await;
    assert!(
        run.printed().contains("secrets: No such file") && run.printed().contains("not permitted"),
        "{}",
        run.printed()
    );
    let copy =
        format!("kubectl get hatbinding {} -o yaml | sed -e '/^  name:/s/$/-b/' -e '/resourceVersion/d'", run.name);
    lab.expect("admin", &format!("{copy} | kubectl create -f -"), 1, &["only the wearer may set spec.run"]);
    lab.expect(
        "ada",
        &format!("{copy} | sed 's|image: .*|image: example.org/a|' | kubectl create --validate=false -f -"),
        0,
        &[],
    );
    lab.until("ada", "hatrack bindings", |text| text.contains("does not allow the image")).await;
    lab.expect("ada", &format!("hatrack release {}-b; hatrack wear plain --name bare", run.name), 0, &[]);
    lab.expect("controller", "kubectl delete hatbinding bare", 1, &["only bindings with spec.run"]);
    lab.expect("controller", "kubectl annotate hatbinding bare a=b", 1, &["only bindings with spec.run"]);
    lab.expect("controller", &format!("kubectl annotate hatbinding {} a=b", run.name), 1, &["may only annotate"]);
    for right in [
        "create jobs",
        "create pods -n society-runs",
        "create pods --subresource exec",
        "get secrets -n society-system",
    ] {
        lab.expect("controller", &format!("kubectl auth can-i {right}"), 1, &["no"]);
    }
    lab.expect("admin", "kubectl auth can-i create jobs -n society-runs --as society:operator", 1, &["no"]);
    for (spec, words) in [
        (json!({"resourceClaims": [{"name": "hat", "resourceClaimName": "run-a"}]}), "may use its claim"),
        (
            json!({"volumes": [{"name": "s", "persistentVolumeClaim": {"claimName": "hatrack-store"}}],
                "containers": [{"name": "a", "image": "a", "volumeMounts": [{"name": "s", "mountPath": "/s", "subPath": "wearers"}]}]}),
            "only the folders of its own run",
        ),
        (json!({"runtimeClassName": "other"}), "no runtime class"),
    ] {
        lab.apply(&json!({"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": "other"}, "handler": "other"}));
        let pod = format!(
            "kubectl run a -n society-runs --image a --restart Never --dry-run=server --overrides '{}'",
            json!({"spec": spec})
        );
        lab.expect("admin", &pod, 1, &[words]);
    }
    lab.expect("ada", "hatrack release bare", 0, &[]);
    run.program.signal(Signal::SIGTERM);
    run.ends(&[143], "the hat was taken off").await;
}

pub async fn examples_run_with_the_controller_in_its_pod(lab: &mut Lab) {
    lab.controller = None;
    lab.cluster.import(operator_image(&Downloads::find().unwrap()).unwrap()).await.unwrap();
    lab.admin("kubectl scale -n society-system deployment/hatrack-runs --replicas 1");
    let examples = concat!(env!("CARGO_MANIFEST_DIR"), "/../../k8s/runs/examples");
    lab.admin(&format!("cd {examples}; kubectl apply -f gpu.yaml -f accelerator.yaml -f cronjob.yaml"));
    lab.admin("kubectl create job once --from cronjob/nightly");
    let ended = "kubectl get job once -o 'jsonpath={.status.conditions[*].type}'";
    lab.until("admin", ended, |conditions| !conditions.is_empty()).await;
    lab.expect("admin", "kubectl logs job/once", 0, &["ok: ended with 0"]);
    assert_eq!(lab.admin("kubectl get pods -l job-name=once -o 'jsonpath={..nodeName}'"), Cluster::NODE);
    lab.admin("kubectl scale -n society-system deployment/hatrack-runs --replicas 0");
    lab.start_controller();
}
