//! What people do with submitted runs.

use hatrack_testbed::{Downloads, Image, Program};
use serde_json::json;

use crate::lab::{Lab, WAITS};

pub async fn array_takes_its_turns_without_the_laptop(lab: &mut Lab) {
    lab.up("first", &format!("gpu --no-files -- {WAITS}")).await;
    lab.admin(
        "echo 'mkdir results; echo $HATRACK_ARRAY_INDEX ${#TOKEN} >results/n; test $HATRACK_ARRAY_INDEX != 2' >job.sh",
    );
    let submit = "TOKEN=hunter2 hatrack submit gpu --name sweep --array 0-3 --secret TOKEN -- sh job.sh && rm job.sh";
    lab.expect("ada", submit, 0, &["sweep with 4 runs is queued"]);
    lab.until("ada", "hatrack runs", |text| text.contains("4 Queued") && text.contains("no free gpu")).await;
    lab.expect("ada", "hatrack why sweep-0", 1, &["another wearer takes a hat off"]);
    assert!(!lab.admin("kubectl get hatbindings,configmaps,pods -A -o yaml").contains("hunter2"));

    lab.finish("first");
    lab.ends("sweep", "3 Succeeded, 1 Failed", &[]).await;
    let order = "hatrack runs sweep -o json | jq -c '[.runs | sort_by(.startedAt)[].index]'";
    lab.expect("ada", order, 0, &["[0,1,2,3]"]);
    lab.expect("ada", "hatrack fetch sweep results --to out && cat out/sweep-*/results/n", 0, &["0 7\n1 7\n2 7\n3 7"]);

    lab.admin("echo mine >out/sweep-1/results/n");
    lab.expect("ada", "hatrack fetch sweep results --to out", 1, &["your files differ: results/n", "--force"]);
    lab.expect(
        "ada",
        "cat out/*-1/*/n; hatrack fetch sweep results --to out --force; cat out/*-1/*/n",
        0,
        &["mine\n", "\n1 7"],
    );

    lab.until("admin", "kubectl get hatbindings -o name", str::is_empty).await;
    lab.expect("ada", "hatrack runs", 0, &["3 Succeeded, 1 Failed", "EXPIRES", "in 6d"]);
    lab.expect("ada", "hatrack why sweep-2", 1, &["Failed with 1: the command has ended"]);
    lab.expect("ada", "hatrack history -o wide", 0, &["Exit1", "Run default/sweep-2"]);
    lab.expect("ada", "hatrack logs sweep", 1, &["is an array", "sweep-0"]);

    let hello = json!({"jsonrpc": "2.0", "id": 1, "method": "initialize",
        "params": {"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": {"name": "a", "version": "1"}}});
    let ready = json!({"jsonrpc": "2.0", "method": "notifications/initialized"});
    let call = json!({"jsonrpc": "2.0", "id": 2, "method": "tools/call", "params": {"name": "runs", "arguments": {}}});
    let ask = format!("{{ printf '%s\\n' '{hello}' '{ready}' '{call}'; sleep 2; }} | hatrack mcp");
    lab.until("ada", &ask, |text| text.contains("sweep-2") && text.contains("Failed")).await;

    let top = Program::start(&mut lab.shell("ada", "exec hatrack top --plain >&2"));
    top.says("nodes ready").await;
    lab.expect("ada", "hatrack submit plain --name seen --no-files -- false", 0, &[]);
    top.says("Failed with 1").await;

    // The name passes on to a new array, and the old one keeps its id.
    let old = lab.admin("hatrack runs sweep -o json | jq -r '.runs[0].arrayId'");
    lab.expect(
        "ada",
        "hatrack submit plain --name sweep --array 2 --no-files -- true",
        0,
        &[&format!("by its id, {old}")],
    );
    lab.ends("sweep", "1 Succeeded", &[]).await;
    lab.expect("ada", &format!("hatrack fetch {old} results --to old && ls old | wc -l"), 0, &["\n4"]);
    lab.expect("ada", "hatrack runs remove sweep", 0, &[]);

    lab.expect("ada", "hatrack runs remove sweep && hatrack runs sweep", 1, &["sweep is removed", "there is no run"]);
    assert_eq!(lab.on(1, "find /var/lib/hatrack-store/volume -name n"), "");
}

/// The kubelet rotates a log of this size.
pub async fn log_is_whole(lab: &mut Lab) {
    let command = r#"awk 'BEGIN { for (n = 1; n <= 300000; n++) printf "%040d\n", n; printf "50 %%\r" }'"#;
    lab.expect("ada", &format!("hatrack submit plain --name loud --no-files -- {command}"), 0, &[]);

    let compare = format!("hatrack logs -f loud >log; {command} | cmp - log");
    lab.expect("ada", &compare, 0, &["ok: ended with 0"]);
    lab.ends("loud", "Succeeded", &[]).await;
    assert_eq!(lab.expect("ada", "hatrack logs loud --tail 2 2>/dev/null", 0, &[]), format!("{:040}\n50 %", 300_000));
}

pub async fn run_waits_for_the_success_of_another(lab: &mut Lab) {
    lab.up("train", &format!("plain --no-files -- {WAITS}")).await;
    lab.expect(
        "ada",
        "hatrack submit gpu --no-files --from train:result -- true",
        1,
        &["has not ended", "--after train"],
    );
    lab.expect(
        "ada",
        "hatrack submit gpu --name judge --no-files --after train --from train:result --array 0-1 -- cat result",
        0,
        &[],
    );
    lab.expect("ada", "hatrack submit plain --name broken --no-files --after judge -- false", 0, &[]);
    lab.expect("ada", "hatrack submit plain --name never --no-files --after broken --requeue 2 -- true", 0, &[]);

    lab.expect("bob", "hatrack submit plain --name train -- true", 1, &["people/ada has a request named train"]);

    // The GPU stays free for others.
    lab.until("ada", "hatrack bindings -o wide", |text| text.matches("it waits for the success of").count() == 4).await;
    lab.expect("bob", "hatrack run gpu --no-files -- true", 0, &[]);
    assert!(!lab.expect("ada", "hatrack why judge-0", 1, &["only waiting helps"]).contains("does not help"));
    lab.expect(
        "bob",
        "kubectl annotate hatbinding judge-0 society.zeta.io/ready=true",
        1,
        &["only the controller of runs"],
    );

    lab.finish("train");
    lab.ends("never", "Cancelled", &["it can never start: broken has not succeeded (Failed)"]).await;
    lab.expect("ada", "hatrack logs judge-1", 0, &["so-far\n"]);
    lab.expect("ada", "hatrack submit plain --no-files --after broken -- true", 1, &["could never start"]);
    lab.expect("bob", "hatrack submit plain --no-files --from train -- true", 1, &["somebody else"]);

    // What a queued run needs is not removed.
    lab.up("gate", &format!("plain --no-files -- {WAITS}")).await;
    let last =
        "hatrack submit plain --name last --no-files --after judge --after gate --from train:result -- cat result";
    lab.expect("ada", last, 0, &[]);
    lab.expect("ada", "hatrack runs remove train", 1, &["last begins with the files of train"]);
    lab.expect("ada", "hatrack runs remove judge", 0, &["its outcome stays for last"]);

    let record = "kubectl delete configmap -n society-store run-$(hatrack runs gate -o json | jq -r '.runs[0].id')";
    lab.expect("ada", record, 1, &["only when it has ended"]);
    lab.finish("gate");
    lab.ends("last", "Succeeded", &[]).await;
}

pub async fn run_is_queued_again_after_its_term_and_after_a_drain(lab: &mut Lab) {
    let script = r#"echo "attempt $HATRACK_ATTEMPT after $(cat saved 2>/dev/null)."; test -e link || ln -s /bin link
        test "$HATRACK_ATTEMPT" = 2 && exec test -L link
        trap 'echo $HATRACK_ATTEMPT >saved; rm -f job.old; exit 0' TERM; echo up; sleep 4242 & wait"#;
    std::fs::write(lab.file("project/job.sh"), script).unwrap();
    lab.admin("touch job.old");
    lab.up("long", "saving --for 60s --requeue 4 -- sh job.sh").await;
    lab.place_on(2);

    lab.says("long", "attempt 1 after 0.\nup").await;
    lab.expect("ada", "hatrack runs long -o wide", 0, &["node-2", "attempt 2 of 5"]);
    lab.expect("ada", "hatrack submit plain --name long -- true", 1, &["a request named long.1 that has not ended"]);
    lab.admin("kubectl uncordon node-1; kubectl drain node-2 --force --delete-emptydir-data --pod-selector society.zeta.io/run");

    let log = "attempt 0 after .\nup\nattempt 1 after 0.\nup\nattempt 2 after 1.\n";
    lab.expect("ada", "hatrack logs -f long 2>/dev/null; echo $?", 0, &[&format!("{log}0")]);
    lab.ends("long", "Succeeded", &["node-1", "attempt 3 of 5"]).await;
    lab.expect("ada", "hatrack logs long --tail 0", 0, &["ended with 0", "(attempt 3 of 5)"]);
    lab.expect("ada", "hatrack fetch long job.old", 1, &["made no `job.old`"]);

    // A request to stop that comes while the first attempt saves does not concern the second.
    let saves = r#"trap "echo saving; until [ -e /.hatrack/control/stop ]; do sleep 0.2; done; exit" TERM"#;
    let command = format!("sh -c 'test $HATRACK_ATTEMPT = 0 && {saves}; echo up; sleep 4242 & wait'");
    lab.up("short", &format!("saving --no-files --for 25s --requeue 1 -- {command}")).await;
    lab.says("short", "saving\n").await;

    let id = lab.admin("hatrack runs short -o json | jq -r '.runs[0].id'");
    let control = lab.on(1, &format!("find /var/lib/hatrack-store -path '*/{id}/control'"));
    assert_eq!(lab.on(1, &format!("printf Released >{control}/stop && echo written")), "written");
    lab.ends("short", "TimedOut", &["attempt 2 of 2", "the term of the hat has ended"]).await;
}

pub async fn older_local_copy_does_not_replace_the_files_of_from(lab: &mut Lab) {
    lab.admin(r"printf '#SBATCH -t 1\necho new >ckpt' >job.sh");
    lab.expect("ada", "hatrack submit plain --name saver -- sh job.sh", 0, &["#SBATCH in job.sh have no effect"]);
    lab.ends("saver", "Succeeded", &[]).await;

    lab.admin("echo old >ckpt; echo 'echo edited $(cat ckpt)' >job.sh");
    let next = |options: &str| format!("hatrack logs -f $(hatrack submit plain {options} -- sh job.sh)");
    lab.expect("ada", &next("--from saver"), 0, &["`--include` them: ckpt", "edited new"]);
    lab.expect("ada", &next("--from saver --include ckpt --after saver"), 0, &["has succeeded already", "edited old"]);
    lab.expect("ada", "hatrack submit plain --from saver:typo -- true", 1, &["made no `typo`"]);

    // The second array has only taken the checkpoints over, and each of its runs has another.
    lab.admin("echo 'echo new >ckpt-$HATRACK_ARRAY_INDEX' >job.sh");
    for (name, options) in [("writers", "-- sh job.sh"), ("heirs", "--from writers -- true")] {
        lab.expect("ada", &format!("hatrack submit plain --name {name} --array 0-1 {options}"), 0, &[]);
        lab.ends(name, "2 Succeeded", &[]).await;
    }

    lab.admin("echo old | tee ckpt-0 ckpt-1; echo 'echo edited $(cat ckpt-$HATRACK_ARRAY_INDEX)' >job.sh");
    lab.expect("ada", "hatrack submit plain --name readers --array 0-1 --from heirs -- sh job.sh", 0, &[]);
    lab.ends("readers", "2 Succeeded", &[]).await;
    lab.expect("ada", "hatrack logs readers-1", 0, &["edited new"]);
}

/// The shell ends at once, and its child takes longer than a hat has to stop.
pub async fn release_gives_all_processes_time_to_save(lab: &mut Lab) {
    lab.admin(r#"echo 'trap "sleep 25; echo last >ckpt; exit" TERM; echo up; while :; do sleep 1; done' >train.sh"#);
    lab.expect("ada", "hatrack submit gpu --name slow --array 0-2 --requeue 1 -- sh -c 'sh train.sh; true'", 0, &[]);
    lab.says("slow-0", "up\n").await;

    lab.expect(
        "ada",
        "hatrack release nothing slow",
        1,
        &["no binding `nothing`", "1 of its requests had their hats, and 5 were waiting", "up to 120 s"],
    );
    lab.ends("slow", "3 Cancelled", &["the hat was taken off", "withdrawn before the command has started"]).await;
    assert_eq!(lab.fetched("slow-0", "ckpt"), "last");
}

/// The image has a user without a home.
pub async fn container_has_what_its_hat_lists(lab: &mut Lab) {
    let downloads = Downloads::find().unwrap();
    let nobody = Image::new("localhost/nobody:1", json!({"User": "1234", "Env": ["PATH=/bin"]}));
    let nobody = ["sh", "cat", "touch", "id", "sleep"]
        .iter()
        .fold(nobody, |image, name| image.link(format!("/bin/{name}"), "busybox"));
    lab.cluster.import(nobody.copy("/bin/busybox", downloads.busybox())).await.unwrap();

    lab.add_claim("shared", "/var/lib/shared");
    lab.add_claim("private", "/var/lib/private");
    lab.admin("kubectl create secret generic team -n society-runs --from-literal TEAM_KEY=ours");
    lab.add_hat(
        "loader",
        &json!({}),
        &json!({"datasets": [{"name": "set", "claim": "shared", "writable": true}], "maxFiles": "1Mi"}),
    );
    let rich = json!({"datasets": [{"name": "set", "claim": "shared"}], "secrets": ["team"], "cache": "Wearer", "exec": true, "volume": "private",
        "imagePullSecrets": ["registry"]});
    lab.add_hat("rich", &json!({}), &rich);

    lab.expect("bob", "truncate -s 2M big; hatrack submit loader -- true", 1, &["limit of 1 MiB"]);
    lab.expect(
        "bob",
        "rm big; echo images >set; hatrack logs -f $(hatrack submit loader -- cp set /datasets/set)",
        0,
        &[],
    );

    let script = "touch /work/a /data/a $HOME/a $XDG_CACHE_HOME/a; ! touch /datasets/set/a; \
        echo $(id -u) $USER $TEAM_KEY $OMP_NUM_THREADS $HATRACK_RUN $(cat /datasets/set/set); echo up; exec sleep 4242";
    lab.expect(
        "ada",
        "hatrack submit rich --image nobody:1 --dry-run -- true",
        0,
        &["the image is localhost/nobody:1"],
    );
    lab.up("full", &format!("rich --image nobody:1 -- sh -ec '{script}'")).await;
    lab.expect("ada", "hatrack logs full", 0, &["Read-only file system", "1234 hatrack ours 1 full images\n"]);
    lab.expect("ada", "hatrack exec full -- sh -c 'cat set; echo oh >&2; exit 7'", 7, &["images", "oh"]);
    lab.expect("ada", "script -qefc 'hatrack exec -it full -- sh -c \"test -t 0 && exit 6\"' /dev/null", 6, &[]);
    lab.expect("bob", "hatrack exec full -- id", 1, &["is not yours"]);
    let pull_secrets = format!("kubectl get {} -o 'jsonpath={{.spec.imagePullSecrets[*].name}}'", lab.pod("full"));
    assert_eq!(lab.admin(&pull_secrets), "registry");

    let serves =
        "exec hatrack exec full --port 0:8080 -- busybox httpd -f -p 127.0.0.1:8080 -h /datasets/set 2>../ports";
    let server = Program::start(&mut lab.shell("ada", serves));
    let asks = "curl -s http://$(grep -o '127.0.0.1:[0-9]*' ../ports | head -1)/set";
    lab.until("ada", asks, |text| text.contains("images")).await;
    drop(server);

    lab.expect(
        "ada",
        &format!("kubectl exec {} -c files -- id", lab.pod("full")),
        1,
        &["only in the container `command`"],
    );
    lab.expect("ada", "hatrack release full", 0, &[]);

    lab.expect("ada", "hatrack run rich --no-files -- ls /cache/a", 0, &[]);
    lab.expect("bob", "hatrack run rich --no-files -- ls /cache/a", 1, &["No such file"]);
    lab.up("closed", &format!("plain --no-files -- {WAITS}")).await;
    lab.expect("ada", "hatrack exec closed -- id; hatrack release closed", 0, &["allows no further commands"]);
}
