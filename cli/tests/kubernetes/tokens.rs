//! `hatrack token` with a real API server.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;

use hatrack_api::HatPolicy;
use hatrack_api::cluster_node::Class;
use hatrack_api::enrollment::{TokenFile, groups, hash_text};
use hatrack_testbed::{soon, unique};
use k8s_openapi::api::authentication::v1::{SelfSubjectReview, UserInfo};
use kube::api::{Patch, PatchParams, PostParams};
use kube::config::AuthInfo;
use kube::{Api, Client};
use ring::digest::{SHA256, digest};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Cluster, Duration, Ended, person, run};

/// Pause between two queries.
const PAUSE: Duration = Duration::from_millis(50);

/// A cluster with the tokens of 0.1.0. The tests share its policy, so `tests/e2e/tokens.rs` has those of the other kind.
async fn with_bootstrap_tokens() -> Cluster {
    let cluster = Cluster::start().await;
    let policies = Api::<HatPolicy>::all(cluster.plane.admin().await.unwrap());

    let change = Patch::Merge(json!({"spec": {"enrollmentToken": "Bootstrap"}}));
    policies.patch("default", &PatchParams::default(), &change).await.unwrap();
    cluster
}

fn parse(text: &str) -> TokenFile {
    let file: TokenFile = toml::from_str(text).unwrap();
    file.check().unwrap();
    file
}

async fn create(cluster: &Cluster, name: &str, options: &str) -> TokenFile {
    let ended = cluster.run(&format!("token create {name} --class phone-orchestrator {options}")).await;
    assert_eq!(ended.code, 0, "{}", ended.stderr);
    parse(&ended.stdout)
}

fn refused(ended: &Ended, code: i32, words: &[&str]) {
    assert_eq!((ended.code, ended.stdout.as_str()), (code, ""), "{}", ended.stderr);
    for word in words {
        assert!(ended.stderr.contains(word), "`{word}` is not in {}", ended.stderr);
    }
}

/// The user that the API server authenticates by a token. `None` if it rejects the token.
async fn user_of(cluster: &Cluster, token: &str) -> Option<UserInfo> {
    let mut config = cluster.plane.config_for(&cluster.plane.admin_identity().unwrap()).await.unwrap();
    config.auth_info = AuthInfo { token: Some(token.to_owned().into()), ..AuthInfo::default() };
    let reviews: Api<SelfSubjectReview> = Api::all(Client::try_from(config).unwrap());
    match reviews.create(&PostParams::default(), &SelfSubjectReview::default()).await {
        Err(kube::Error::Api(status)) if status.code == 401 => None,
        review => review.unwrap().status.unwrap().user_info,
    }
}

async fn is_accepted(cluster: &Cluster, token: &str) -> UserInfo {
    let asked = async {
        loop {
            if let Some(user) = user_of(cluster, token).await {
                return user;
            }
            sleep(PAUSE).await;
        }
    };
    soon("the token to work", asked).await
}

async fn is_rejected(cluster: &Cluster, token: &str) {
    let asked = async {
        while user_of(cluster, token).await.is_some() {
            sleep(PAUSE).await;
        }
    };
    soon("the token to work no more", asked).await;
}

#[tokio::test]
async fn a_token_authenticates_its_machine_until_it_is_revoked() {
    let cluster = with_bootstrap_tokens().await;
    let name = unique("cli");
    let made = cluster.run(&format!("token create {name} --class phone-orchestrator --ttl 2h")).await;
    assert_eq!(made.code, 0, "{}", made.stderr);
    let file = parse(&made.stdout);
    assert_eq!((file.name.as_str(), file.class), (name.as_str(), Class::PhoneOrchestrator));
    assert_eq!(file.server, cluster.plane.url());
    let authority = CertificateDer::from_pem_slice(cluster.plane.ca_pem().as_bytes()).unwrap();
    assert_eq!(file.ca_hashes, [hash_text(digest(&SHA256, &authority).as_ref())]);
    let (id, secret) = file.token.split_once('.').unwrap();
    assert!(!made.stderr.contains(secret), "{}", made.stderr);
    assert!(
        made.stderr.starts_with(&format!("ok: created token {id} for {name} (phone-orchestrator), valid until ")),
        "{}",
        made.stderr
    );
    // The control plane of the tests is on loopback.
    assert!(made.stderr.contains("is a loopback address"), "{}", made.stderr);

    let user = is_accepted(&cluster, &file.token).await;
    assert_eq!(user.username.as_deref(), Some(format!("system:bootstrap:{id}").as_str()));
    for group in groups(&name, Class::PhoneOrchestrator) {
        assert!(user.groups.as_ref().unwrap().contains(&group), "{user:?}");
    }

    let list = cluster.run("token list -o json").await;
    assert!(!list.stdout.contains(secret));
    let list: Value = serde_json::from_str(&list.stdout).unwrap();
    assert_eq!(list["schema"], "hatrack.tokens/v1");
    let listed = list["tokens"].as_array().unwrap().iter().find(|token| token["id"] == id).unwrap();
    assert_eq!((&listed["node"], &listed["class"]), (&name.clone().into(), &"phone-orchestrator".into()));
    assert_eq!(listed["ended"], false);
    let table = cluster.run("token list").await.stdout;
    assert!(table.starts_with("NODE ") && table.contains(&name) && !table.contains(secret), "{table}");
    assert!(cluster.run("token list -o name").await.stdout.lines().any(|line| line == id));

    let revoked = cluster.run(&format!("token revoke {name}")).await;
    assert_eq!(revoked.stderr, format!("ok: token {id} is revoked: {name} can no longer enroll with it\n"));
    is_rejected(&cluster, &file.token).await;
    refused(
        &cluster.run(&format!("token revoke {name}")).await,
        1,
        &["there is no token", "hint: run `hatrack token list`"],
    );
}

#[tokio::test]
async fn a_second_token_for_a_machine_needs_replace() {
    let cluster = with_bootstrap_tokens().await;
    let name = unique("cli");
    let first = create(&cluster, &name, "--server https://10.0.0.1:6443/").await;
    assert_eq!(first.server, "https://10.0.0.1:6443");
    let again = cluster.run(&format!("token create {name} --class phone-orchestrator")).await;
    let id = first.token.split('.').next().unwrap();
    refused(&again, 1, &[&format!("error: there is already a token for {name} ({id})"), "hint: ", "--replace"]);
    is_accepted(&cluster, &first.token).await;

    let second = create(&cluster, &name, "--replace").await;
    is_accepted(&cluster, &second.token).await;
    is_rejected(&cluster, &first.token).await;
    let id = second.token.split('.').next().unwrap();
    assert_eq!(cluster.run(&format!("token revoke {id}")).await.code, 0);
    is_rejected(&cluster, &second.token).await;
}

#[tokio::test]
async fn an_expired_token_is_rejected_and_can_be_followed_by_another() {
    let cluster = with_bootstrap_tokens().await;
    let name = unique("cli");
    let short = create(&cluster, &name, "--ttl 1s").await;
    is_rejected(&cluster, &short.token).await;
    create(&cluster, &name, "").await;
}

#[tokio::test]
async fn a_token_file_is_private_and_never_overwritten() {
    let cluster = with_bootstrap_tokens().await;
    let (name, folder) = (unique("cli"), tempfile::tempdir().unwrap());
    let path = folder.path().join("token");
    let line = format!("token create {name} --class worker --output-file {}", path.display());
    let made = cluster.run(&line).await;
    assert_eq!((made.code, made.stdout.as_str()), (0, ""), "{}", made.stderr);
    let text = |path: &Path| std::fs::read_to_string(path).unwrap();
    let file = parse(&text(&path));
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);

    refused(
        &cluster.run(&format!("{line} --replace")).await,
        2,
        &["failed to create", "File exists", "delete that file"],
    );
    assert_eq!(parse(&text(&path)), file);
    is_accepted(&cluster, &file.token).await;
}

#[tokio::test]
async fn a_token_is_revoked_if_its_file_cannot_be_written() {
    let cluster = with_bootstrap_tokens().await;
    let name = unique("cli");
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut command = cluster.command(&format!("token create {name} --class worker"));
    let ended = command.stdout(writer).stderr(Stdio::piped()).spawn().unwrap().wait_with_output().await.unwrap();
    let said = String::from_utf8(ended.stderr).unwrap();
    assert_eq!(ended.status.code(), Some(2), "{said}");
    assert!(
        said.starts_with(&format!("error: failed to write the token file of {name}, and revoked the token")),
        "{said}"
    );
    assert!(said.contains("Broken pipe"), "{said}");
    assert!(!cluster.run("token list -o json").await.stdout.contains(&name), "the machine has no token");
}

#[tokio::test]
async fn creating_a_token_without_permission_is_refused_and_writes_no_file() {
    let cluster = with_bootstrap_tokens().await;
    let admin = person(&cluster, "hatrack:admin").await;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("token");
    let line = format!("token create {} --class worker --output-file {}", unique("cli"), path.display());
    for line in [line.as_str(), "token list", "token revoke phones-1"] {
        let said = [
            "error: the API server refused to list the tokens",
            "cannot list resource \"secrets\"",
            "hint: bootstrap tokens are Secrets in kube-system",
        ];
        refused(&run(&admin, line).await, 2, &said);
    }
    assert!(!path.exists());
}
