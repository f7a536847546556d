//! No trouble of the client costs the work of a command, and no copy destroys a local file.

use hatrack_pods::trials::Shared;
use hatrack_testbed::{Matcher, Program, Response};
use http::StatusCode;
use nix::sys::signal::Signal;

use crate::lab::Lab;

/// A command that makes a result when [`Lab::finish`] lets it.
const FINISHES: &str = "sh -c 'echo up; until [ -e /dev/shm/done ]; do sleep 0.2; done; echo model >result'";

pub async fn local_files_are_kept_and_links_resolved(lab: &mut Lab) {
    let line = r"mkdir own; cd own; git init -q; mkdir best data; echo 1000 >best/step; echo 'echo made >data/train.bin' >data/prepare.sh
        git add data; hatrack run plain --name worse --output best --output data -- sh -ec '
            sh data/prepare.sh; mkdir ck; echo weights >ck/9.pt; touch -d 2020-01-01 ck/9.pt; echo 5 >best/step
            ln -s ../ck/9.pt best/near.pt; ln -s /work/ck/9.pt best/far.pt'";
    lab.expect(
        "ada",
        line,
        0,
        &["replaced, and kept in ./.hatrack-replaced/worse: best/step", "copied `data`: 1 file"],
    );

    let seen = "cd own; cat best/step .hatrack-replaced/worse/best/step best/near.pt best/far.pt data/train.bin; date -ur best/far.pt +%Y";
    assert_eq!(lab.admin(seen), "5\n1000\nweights\nweights\nmade\n2020");

    let line = "cd own; hatrack run plain --output . --to ../apart -- sh -c 'ls -A >new'; cd ../apart; ls; cat new";
    lab.expect("ada", line, 0, &["copied `.`: 1 file", "\nnew\nbest\ndata\nnew"]);
    lab.admin("rm -r own apart");
}

pub async fn typo_and_ctrl_c_cost_nothing(lab: &mut Lab) {
    let line =
        "mkdir result; hatrack run plain --name typo --output result -- sh -c 'mkdir results; echo 1 >results/a'";
    let said = lab.expect("ada", line, 2, &["made no `result`"]);
    assert!(said.lines().last().unwrap().contains("`hatrack fetch typo`"));
    lab.expect("ada", "hatrack fetch typo results && cat results/a && rm -r result results", 0, &["\n1"]);

    let link = lab.link("far");
    link.hold_streams_after(1 << 20);
    let run = lab.begin("far", "plain --no-files --output model -- sh -c 'seq 500000 >model'");
    run.program.says("run: received").await;
    run.program.signal(Signal::SIGINT);

    let fetch = format!("hatrack fetch {} model", run.name);
    run.ends(&[130], &format!("interrupted; `{fetch}` copies the results")).await;
    lab.admin("test -s .hatrack-*.part");
    lab.expect("ada", &format!("{fetch} && seq 500000 | cmp - model && rm model && ! ls .hatrack-*"), 0, &[]);
}

pub async fn sleeping_laptop_finds_its_results(lab: &mut Lab) {
    let run = lab.up("ada", &format!("nvidia --grace 5m --output result -- {FINISHES}")).await;
    run.program.signal(Signal::SIGSTOP);
    lab.finish(&run).await;
    lab.is_clean().await;

    run.program.signal(Signal::SIGCONT);
    run.ends(&[0], "the command has ended").await;
    assert_eq!(lab.admin("cat result && rm result"), "model");
}

pub async fn closed_terminal_leaves_the_run_alone(lab: &mut Lab) {
    let run = lab.up("ada", &format!("plain --grace 1m --output result -- {FINISHES}")).await;
    let pod = lab.pod(&run).await;
    let name = run.name.clone();
    run.program.signal(Signal::SIGHUP);
    run.ends(&[129], &format!("goes on without this computer: `hatrack logs -f {name}` follows it; `hatrack fetch"))
        .await;

    assert_eq!(lab.admin(&format!("kubectl get hatbinding {name} -o 'jsonpath={{.spec.heartbeat}}'")), "");
    lab.types("admin", &format!("kubectl exec {pod} -c command -- touch /dev/shm/done"));
    lab.expect(
        "ada",
        &format!("hatrack logs -f {name} && hatrack fetch {name} result && rm result"),
        0,
        &["ok: ended with 0"],
    );

    let line = format!("exec nohup hatrack run plain --name deaf --no-files -- {FINISHES} >&2");
    let deaf = Program::start(&mut lab.shell("ada", &line));
    deaf.says("deaf").await;
    lab.until("ada", "hatrack logs deaf", |text| text.contains("up\n")).await;
    deaf.signal(Signal::SIGHUP);
    lab.types(
        "admin",
        &format!(
            "kubectl exec -n society-runs $(kubectl get pods {} -o name) -- touch /dev/shm/done",
            lab.objects("deaf").await
        ),
    );
    assert_eq!(deaf.end().await.code(), Some(0));
}

pub async fn stopped_command_has_not_succeeded_without_the_controller(lab: &mut Lab) {
    let polite = "sh -c 'trap \"exit 0\" TERM; echo up; sleep 4242 & wait'";
    let run = lab.up("ada", &format!("nvidia -- {polite}")).await;
    lab.controller = None;

    lab.expect("ada", &format!("hatrack release {}", run.name), 0, &[]);
    run.ends(&[1], "no: ended with 0").await;
    lab.start_controller();
}

/// A client of an earlier release gets this pod too.
pub async fn node_without_a_store_serves_them_from_the_pod(lab: &mut Lab) {
    lab.set_stores(false).await;
    let line = "mkdir out; echo old >out/a; hatrack run nvidia --name bare --output out --output b -- sh -c 'echo new | tee out/a b c'";
    lab.expect("ada", line, 0, &["new\n", "kept in ./.hatrack-replaced/bare: out/a", "copied `b`"]);
    assert_eq!(
        lab.admin("cat out/a b .hatrack-replaced/bare/out/a && rm -r out b .hatrack-replaced && test ! -e c"),
        "new\nnew\nold"
    );
    lab.is_clean().await;
    lab.expect(
        "ada",
        "hatrack runs bare; hatrack logs bare --tail 1",
        0,
        &["Succeeded", "only the newest part", "new\n"],
    );
    lab.expect("ada", "hatrack fetch bare out", 1, &["its node had no store"]);

    let link = lab.link("far");
    link.answer(Matcher::path("/portforward"), Response::new(StatusCode::BAD_GATEWAY, ""), usize::MAX);
    let run = lab.begin("far", "plain --no-files --output model -- touch model");
    run.program.says("trying again for up to an hour").await;
    lab.expect("ada", &format!("hatrack release {}", run.name), 0, &[]);
    run.program.says("what was not copied of `model` before is lost").await;
    run.ends(&[2], "without all its results").await;
    lab.set_stores(true).await;
}
