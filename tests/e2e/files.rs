//! Damaged and oversized files, in all five programs: no error shows a secret, and no file above its limit is read.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use hatrack_testbed::{Program, program};
use tempfile::TempDir;

const SECRET: &str = "s3cr3ts3cr3ts3cr";

/// An address at which nothing listens.
const SERVER: &str = "https://127.0.0.1:1";

fn command(folder: &Path, line: &str) -> Command {
    let mut words = line.split(' ');
    let mut command = Command::new(program(words.next().unwrap()).unwrap());
    command.args(words).current_dir(folder).env_clear().env("HOME", folder);
    command.env("KUBECONFIG", "file").env("HATRACK_OPS_CONFIG", "file");
    command
}

/// A folder with `file`.
fn folder_with(text: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("file"), text).unwrap();
    folder
}

#[track_caller]
fn assert_no_secret(text: &str) {
    // rustls prints a line as a list of bytes.
    let bytes = format!("{:?}", &SECRET.as_bytes()[..6]);
    assert!(!text.contains(&SECRET[..6]) && !text.contains(bytes.trim_matches(['[', ']'])), "{text}");
}

#[track_caller]
fn fails(folder: &Path, line: &str, words: &str) {
    let output = command(folder, line).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr) + String::from_utf8_lossy(&output.stdout);
    assert!(output.status.code() == Some(2) && said.contains(words), "`{line}`: expected `{words}`: {output:?}");
    assert_no_secret(&said);
}

/// Starts a service, and waits until its log has the words.
async fn logs(command: &mut Command, words: &str) {
    let service = Program::start(command.env("HATRACK_LOG_FORMAT", "json").env("HATRACK_LISTEN", "127.0.0.1:0"));
    service.says(words).await;
    assert_no_secret(&format!("{:?} {:?}", service.get("/readyz").await, service.lines()));
}

/// An agent whose configuration has these further lines.
async fn agent_logs(folder: &Path, settings: &str, words: &str) {
    let machine = hatrack_fixtures::machine("vm-empty").unwrap();
    let root = machine.path().display();
    let config = format!(
        "name = 'gpu-1'\nclass = 'worker'\nroot = '{root}'\nstate-dir = 'state'\nnvml.mode = 'off'\n\
                          wear = {{ folder = 'hats', bus = 'unix:path=/nowhere' }}\n{settings}"
    );
    fs::write(folder.join("agent.toml"), config).unwrap();
    logs(&mut command(folder, "hatrack-agent run --config agent.toml"), words).await;
}

const CONFIGURED: [&str; 4] = [
    "hatrack-agent check file",
    "hatrack-operator check file",
    "hatrack-keeper check policy --config file",
    "hatrack op status",
];

#[test]
fn no_error_shows_a_secret_of_a_configuration() {
    let url = format!("nats://ada:{SECRET}@127.0.0.1:1");
    for (text, words) in [
        (format!("[nats]\nurl = \"{url}"), "line 2, column 47"),
        (format!("nats = {{ url = '{url}', url = '' }}"), "line 1, column 59"),
        (format!("api = '{url}'\napply = '{url}'"), "TOML parse error at line"),
        (format!("api = \"\\t{url}\"\napply = \"\\t{url}\""), "TOML parse error at line"),
        (format!("abcdef.{SECRET}"), "line 1"),
    ] {
        let folder = folder_with(&text);
        for line in CONFIGURED {
            fails(folder.path(), line, words);
        }
    }
}

#[tokio::test]
async fn no_error_shows_the_secret_of_a_token_file() {
    let (hash, token) = (format!("sha256:{}", "0".repeat(64)), format!("abcdef.{SECRET}"));
    let good =
        format!("name = 'gpu-1'\nclass = 'worker'\nserver = '{SERVER}'\nca-hashes = ['{hash}']\ntoken = '{token}'");
    for (text, words) in [
        (good.trim_end_matches('\'').to_owned(), "line 5, column 33"),
        (good.replace("worker", &token), "line 2, column 9"),
        (good.replace(&format!("['{hash}']"), &format!("'{token}'")), "line 4, column 13"),
        (good.replace("gpu-1", &token), "`name`"),
        (good.replace(SERVER, &token), "`server`"),
        (good.replace(&hash, &token), "`ca-hashes`"),
    ] {
        agent_logs(folder_with(&text).path(), "enrollment.token-file = 'file'", words).await;
    }
}

fn kubeconfig(cluster: &str, user: &str) -> String {
    format!(
        "current-context: a\ncontexts: [{{name: a, context: {{cluster: a, user: a}}}}]\n\
         clusters: [{{name: a, cluster: {{server: '{SERVER}', insecure-skip-tls-verify: true, {cluster}}}}}]\n\
         users:\n- name: a\n  user: {{{user}}}\n"
    )
}

#[tokio::test]
async fn no_error_shows_a_secret_of_a_kubeconfig() {
    let plugin = |script: &str| {
        let env = format!("[{{name: KEY, value: {SECRET}}}]");
        kubeconfig(
            "",
            &format!(
                "exec: {{apiVersion: client.authentication.k8s.io/v1, command: /bin/sh, args: [-c, '{script}'], env: {env}}}"
            ),
        )
    };
    for (text, words) in [
        (kubeconfig("", &format!("token: '{SECRET}")), "unexpected value at line"),
        (kubeconfig("", &format!("token: {SECRET}, as-groups: {SECRET}")), "unexpected value at line 6"),
        (kubeconfig("", &format!("client-certificate: key, client-key: LS0tLS1CRUdJTi{SECRET}")), "`client-key-data`"),
        (kubeconfig("", "client-certificate: key, client-key: key"), "not valid PEM"),
        (kubeconfig("certificate-authority: headed", ""), "not valid PEM"),
        (kubeconfig("", &format!("tokenFile: {SECRET}")), "`tokenFile`"),
        (kubeconfig("", "").replace("{}", &format!("\n    token: |\n      {SECRET}")), "`token` has a line break"),
        (
            kubeconfig("", &format!(r#"auth-provider: {{name: oidc, config: {{id-token: "{SECRET}\n"}}}}"#)),
            "`id-token`",
        ),
        (kubeconfig("certificate-authority: /dev/zero", ""), "it is a device"),
        (kubeconfig("", "tokenFile: /dev/urandom"), "it is a device"),
        (kubeconfig("", "").replace("- name: a", "- name:\u{a0}a"), "line 5, column 8 has a no-break space"),
        (plugin("echo $KEY; exit 3"), "plugin has failed"),
        (plugin("echo [$KEY"), "no ExecCredential"),
        (plugin(r#"printf "status:\n token: |\n  $KEY\n""#), "plugin has a line break"),
        (
            kubeconfig(
                "",
                &format!("auth-provider: {{name: gcp, config: {{cmd-path: /bin/echo, cmd-args: {SECRET}}}}}"),
            ),
            "use `exec`",
        ),
    ] {
        let folder = folder_with(&text);
        let folder = folder.path();
        // A key that has lost its line breaks, and one that has got an empty line.
        fs::write(folder.join("key"), format!("-----BEGIN PRIVATE KEY----- {SECRET}\n")).unwrap();
        fs::write(folder.join("headed"), format!("-----BEGIN A-----\n{SECRET}\n\nAAAA\n-----END A-----\n")).unwrap();
        fails(folder, "hatrack nodes", words);
        agent_logs(folder, "api.kubeconfig = 'file'", words).await;
        logs(&mut command(folder, "hatrack-operator run --kubeconfig file"), words).await;
    }
    let proxied = kubeconfig(&format!("proxy-url: 'ftp://ada:{SECRET}@127.0.0.1:1'"), "");
    fails(folder_with(&proxied).path(), "hatrack nodes", "proxy 127.0.0.1");
    let direct = folder_with(&kubeconfig("", ""));
    let output = command(direct.path(), "hatrack nodes").env("HTTPS_PROXY", "http://127.0.0.1:2").output().unwrap();
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("Connection refused"),
        "loopback needs no proxy: {output:?}"
    );
}

#[test]
fn no_error_shows_a_damaged_key_or_nats_credentials() {
    let folder = folder_with(
        "workspace = 'home'\nmachine = 'a'\nnats = { url = 'nats://127.0.0.1:1', credentials = 'key' }\n\
         keeper = { policy = 'policy', key-file = 'key' }",
    );
    let folder = folder.path();
    fs::write(folder.join("policy"), "version = 1\nworkspace = 'home'").unwrap();
    let part = format!("-----BEGIN A-----\n{SECRET}\n------END A------\n");
    for text in [SECRET.to_owned(), part.clone(), part.repeat(2)] {
        fs::write(folder.join("key"), format!("{text} and more")).unwrap();
        fails(folder, "hatrack op status --on b", "failed to read the credentials");
        fails(folder, "hatrack-keeper keep", "failed to use the key");
        fails(folder, "hatrack probe --url http://127.0.0.1:1 --model a --key-file key", "failed to read the API key");
    }
}

#[test]
fn no_error_shows_a_damaged_ca_of_nats() {
    let folder = folder_with(
        "workspace = 'home'\nmachine = 'a'\nnats = { url = 'tls://127.0.0.1:1', certificate-authority = 'ca' }",
    );
    let (folder, line) = (folder.path(), "hatrack op status --on b");
    fs::write(folder.join("ca"), format!("-----BEGIN PRIVATE KEY----- {SECRET}\n")).unwrap();
    fails(folder, line, "not valid PEM");
    for (device, words) in [("/dev/zero", "it is a device"), ("/dev/null", "no connection")] {
        fs::remove_file(folder.join("ca")).unwrap();
        std::os::unix::fs::symlink(device, folder.join("ca")).unwrap();
        fails(folder, line, words);
    }
}

#[test]
fn line_break_in_an_error_starts_no_message_of_its_own() {
    let folder = folder_with("");
    for line in ["hatrack-agent check a\nok:", "hatrack-operator check a\nok:", "hatrack nodes --cluster a\nok:"] {
        let said = String::from_utf8(command(folder.path(), line).output().unwrap().stderr).unwrap();
        assert!(said.contains("a\n    ok:") && !said.contains("\nok:"), "{said}");
    }
}

#[tokio::test]
async fn file_above_its_limit_is_refused_by_its_size() {
    // No machine has the memory to read it. The file is sparse.
    const SIZE: &str = "the file is larger than";
    let folder = folder_with("");
    let folder = folder.path();
    assert!(command(folder, "hatrack init --cluster lab").output().unwrap().status.success());
    fs::create_dir(folder.join("state")).unwrap();
    for name in ["file", "large", "lab/hats/large.yaml"] {
        File::create(folder.join(name)).unwrap().set_len(1 << 40).unwrap();
    }
    let others = [
        "hatrack nodes",
        "hatrack hats --cluster lab",
        "hatrack probe --url http://127.0.0.1:1 --model a --key-file file",
    ];
    for line in CONFIGURED.into_iter().chain(others) {
        fails(folder, line, SIZE);
    }
    fails(folder, "hatrack-agent check /dev/zero", SIZE);
    for settings in ["enrollment.token-file = 'file'", "api.kubeconfig = 'file'"] {
        agent_logs(folder, settings, SIZE).await;
    }
    fs::write(folder.join("file"), kubeconfig("certificate-authority: large", "")).unwrap();
    fails(folder, "hatrack nodes", SIZE);
    logs(&mut command(folder, "hatrack-operator run --kubeconfig file"), SIZE).await;
    fs::rename(folder.join("large"), folder.join("state/state.json")).unwrap();
    agent_logs(folder, "", SIZE).await;
}
