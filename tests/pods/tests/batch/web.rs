//! `hatrack web` in Chromium, with the stores of real runs.

use hatrack_browser::{Browser, ENTER};
use hatrack_testbed::Program;

use crate::lab::{Lab, WAITS};

const IS_AT_END: &str =
    "(log => log.scrollHeight - log.scrollTop - log.clientHeight < 2)(document.querySelector('#log'))";
const IS_IN_SIGHT: &str = "document.querySelector('#log').getBoundingClientRect().bottom <= innerHeight";
const MARKUP: &str = "</pre><img src=x onerror=alert(1)>";

/// A running `hatrack web` of a user, and its address.
async fn serve(lab: &Lab, user: &str) -> (Program, String) {
    // An earlier test may have left the address of its server.
    lab.expect(user, &format!("rm -f ../{user}.url"), 0, &[]);

    let web = Program::start(&mut lab.shell(user, &format!("exec hatrack web >../{user}.url")));
    let url = lab.until(user, &format!("cat ../{user}.url"), |text| text.starts_with("http")).await;

    (web, url)
}

pub async fn page_follows_the_log_of_its_wearer(lab: &mut Lab) {
    let first = format!(r#"seq 900; printf "\033[1m%s\033[0m\n" "{MARKUP}"; echo up"#);
    lab.up(
        "watched",
        &format!("plain -- sh -c '{first}; until [ -e /dev/shm/done ]; do sleep 0.2; done; echo last; exit 3'"),
    )
    .await;
    let (web, url) = serve(lab, "ada").await;
    let browser = Browser::start().await;

    browser.open(&format!("{url}runs?find=watched")).await;
    browser.shows("#runs", "Running").await;
    browser.tab_to("#runs a").await;
    browser.press(&ENTER.to_string()).await;
    let log = browser.shows("#log", &format!("900\n{MARKUP}\nup")).await;
    assert!(log.starts_with("403\n"), "{log}");
    browser.shows("#notes", "last 500 lines").await;

    // A smaller window neither moves a reader who has scrolled up, nor ends the following.
    for (top, height, is_at_end) in [(100, 760, false), (100_000, 900, true)] {
        browser.evaluate(&format!("document.querySelector('#log').scrollTop = {top}")).await;
        assert_eq!(is_at_end_in_window(&browser, height).await, is_at_end);
    }
    assert!(is_at_end_in_window(&browser, 800).await);

    lab.finish("watched");
    browser.shows("#log", "up\nlast").await;
    browser.shows("#run .state", "Failed with 3").await;
    assert_eq!(browser.evaluate(IS_AT_END).await, true);
    assert_eq!(browser.evaluate(IS_IN_SIGHT).await, true);
    browser.fits_each_window("log").await;
    assert_eq!(browser.errors().await, [""; 0]);

    let commands = browser.text("#run code").await;
    let [logs, fetch] = commands.lines().collect::<Vec<_>>().try_into().unwrap();
    lab.expect("ada", logs, 3, &["1\n2\n", "last"]);
    lab.expect("ada", fetch, 0, &[]);

    // A name can stand for a newer run, so the command has the id.
    lab.up("doomed", &format!("plain -- {WAITS}")).await;
    let id = lab.admin("hatrack runs doomed -o json | jq -r '.runs[0].id'");
    let query = browser.evaluate("location.search").await;
    browser.open(&format!("{url}run?id={id}")).await;
    let commands = browser.shows("#run code", &format!("release {id}")).await;
    lab.expect("ada", commands.lines().last().unwrap(), 0, &[]);
    browser.shows("#run .state", "Cancelled").await;

    // The banner takes its room from the log.
    browser.open(&format!("{url}run{}", query.as_str().unwrap())).await;
    browser.shows("#log", "up\nlast").await;
    drop(web);
    browser.shows("#ended", "does not answer").await;
    assert_eq!(browser.evaluate(IS_AT_END).await, true);
    assert_eq!(browser.evaluate(IS_IN_SIGHT).await, true);

    // bob may list runs from his first on.
    lab.expect("bob", "hatrack run plain --no-files -- true", 0, &[]);
    let (_web, url) = serve(lab, "bob").await;
    browser.open(&format!("{url}run{}", query.as_str().unwrap())).await;
    browser.shows("#notes", "ada sees this log").await;
    assert_eq!(browser.text("#log, #run code").await, "");
}

async fn is_at_end_in_window(browser: &Browser, height: u32) -> bool {
    browser.evaluate("void (window.resized = new Promise(done => addEventListener('resize', () => done())))").await;
    browser.resize(1280, height).await;
    browser.evaluate("window.resized").await;

    browser.evaluate(IS_AT_END).await == true
}

/// The log is cut as by a power cut, and the next attempt writes beyond the place where its followers were.
pub async fn followers_see_the_whole_attempt_after_a_crash(lab: &mut Lab) {
    let resumes = "sh -c 'test -e result && exec echo resumed-from-a-checkpoint; touch result; echo up; printf unsaved; exec sleep 4242'";
    lab.up("cut-off", &format!("plain --no-files --requeue 1 -- {resumes}")).await;
    lab.says("cut-off", "unsaved").await;
    let id = lab.admin("hatrack runs cut-off -o json | jq -r '.runs[0].id'");

    let follower =
        Program::start(&mut lab.shell("ada", "exec hatrack logs -f --tail 1 cut-off >../followed 2>../noted"));
    lab.until("ada", "cat ../followed", |text| text.contains("unsaved")).await;
    let (_web, url) = serve(lab, "ada").await;
    let browser = Browser::start().await;
    browser.open(&format!("{url}run?id={id}")).await;
    browser.shows("#log", "up\nunsaved").await;

    lab.on(1, &format!("find /var/lib/hatrack-store/volume -path '*{id}*' -name log -exec truncate --size 3 {{}} +"));
    lab.cluster.crash_node().await.unwrap();
    lab.ends("cut-off", "Succeeded", &["attempt 2 of 2"]).await;

    assert!(follower.end().await.success());
    lab.expect("ada", "cat ../followed ../noted", 0, &["unsaved\nup\nresumed-from-a-checkpoint\n", "is shown again"]);
    assert_eq!(browser.shows("#log", "checkpoint").await.trim_end(), "up\nresumed-from-a-checkpoint");
}
