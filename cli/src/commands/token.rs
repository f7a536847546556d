//! `hatrack token`.

mod file;

use hatrack_api::cluster_node::Class;
use hatrack_api::enrollment::{TokenFile, hash_text};
use hatrack_api::hat_policy::EnrollmentToken;
use ring::digest::{SHA256, digest};
use serde::Serialize;

use self::file::Destination;
use crate::args::{ClusterOptions, CreateToken, Format, ListTokens, RevokeToken, TokenVerb};
use crate::clock;
use crate::cluster::kubernetes::{Address, Kubernetes};
use crate::cluster::token::{NewToken, Token};
use crate::cluster::{Cluster, NotFound};
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::output::{Printer, lines, style};
use crate::view::tokens;

const SCHEMA: &str = "hatrack.tokens/v1";

pub async fn run(options: &crate::args::Token, printer: &Printer) -> anyhow::Result<Exit> {
    match &options.verb {
        TokenVerb::Create(options) => create(options, printer).await,
        TokenVerb::List(options) => list(options, printer).await,
        TokenVerb::Revoke(options) => revoke(options, printer).await,
    }
}

async fn open(options: &ClusterOptions) -> anyhow::Result<Kubernetes> {
    match Cluster::open(options).await? {
        Cluster::Folder(_) => {
            let hint = "omit `--cluster` and HATRACK_CLUSTER to use the cluster of the kubeconfig";
            Err(CommandError::failed("a folder-based cluster has no tokens").with_hint(hint).into())
        }
        Cluster::Kubernetes(kubernetes) => Ok(*kubernetes),
    }
}

async fn create(options: &CreateToken, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = open(&options.cluster).await?;
    let now = clock::now();
    let ca_hashes = ca_hashes(&cluster.address)?;
    let mut new = NewToken::random(cluster.token_kind().await?, &options.name, options.class, options.ttl, now)?;
    let server = options.server.clone().unwrap_or_else(|| cluster.address.server.clone());
    let mut file =
        TokenFile { name: options.name.clone(), class: options.class, server, ca_hashes, token: new.credential() };
    file.check()?;

    let mut existing = cluster.tokens().await?;
    existing.retain(|token| token.node == options.name);
    if let Some(valid) = existing.iter().find(|token| !token.has_expired(now)).filter(|_| !options.replace) {
        return Err(already_exists(valid).into());
    }
    // Opened first, so that no token is created if the file cannot be written.
    let destination = Destination::open(options.output_file.as_deref())?;
    file.token = match cluster.create_token(&mut new, options.ttl).await {
        Ok(token) => token,
        Err(error) => {
            destination.discard();
            return Err(error);
        }
    };
    if let Err(error) = destination.write(&toml::to_string(&file)?, printer) {
        cluster.delete_token(&new.token).await?;
        let message = format!("failed to write the token file of {}, and revoked the token", file.name);
        return Err(CommandError::failed(message).caused_by(error).into());
    }
    // Kubernetes deletes an expired bootstrap token by itself.
    for token in existing.iter().filter(|token| options.replace || token.account.is_some()) {
        cluster.delete_token(token).await?;
    }
    report(&new.token, &file, printer);
    if cluster.withholds_ca().await {
        let warning = format!("{} cannot enroll yet: the cluster does not publish its CA certificate", file.name);
        printer.labelled(style::WARNING.bold(), "warning:", &warning);
        printer.hint("publish `cluster-info` in kube-public as kubeadm does: docs/enrollment.md has the commands");
    }
    Ok(Exit::Success)
}

fn already_exists(token: &Token) -> CommandError {
    let Token { id, node, expires, .. } = token;
    CommandError::refused(
        format!("there is already a token for {node} ({id}), valid {}", tokens::until(*expires)),
        format!(
            "use its token file, or use `--replace` to revoke it and create a new one; run `hatrack token revoke {node}` to revoke it only"
        ),
    )
}

fn ca_hashes(address: &Address) -> anyhow::Result<Vec<String>> {
    if address.ca_certificates.is_empty() {
        let message = "the kubeconfig has no CA certificate, which the machine needs to verify the API server";
        let hint = "run `kubectl config set-cluster NAME --embed-certs --certificate-authority FILE` to add it; \
            k3s has it in `/etc/rancher/k3s/k3s.yaml`";
        return Err(CommandError::failed(message).with_hint(hint).into());
    }
    let hash = |certificate: &Vec<u8>| hash_text(digest(&SHA256, certificate).as_ref());
    Ok(address.ca_certificates.iter().map(hash).collect())
}

fn report(token: &Token, file: &TokenFile, printer: &Printer) {
    let (id, name, until) = (&token.id, &token.node, tokens::until(token.expires));
    printer.ok(&format!("created token {id} for {name} ({}), valid {until}; keep the token file secret", file.class));
    if token.kind() == EnrollmentToken::Bootstrap {
        let warning =
            format!("this is a bootstrap token: until {name} has enrolled, its holder can also join k3s as a Node");
        printer.labelled(style::WARNING.bold(), "warning:", &warning);
        printer.hint(
            "once your agents have version 0.2.0, switch to tokens that cannot: \
             `kubectl patch hatpolicy default --type merge --patch '{\"spec\": {\"enrollmentToken\": \"ServiceAccount\"}}'`",
        );
    }
    if tokens::is_loopback(&file.server) {
        printer.note(&format!(
            "{} is a loopback address: use `--server` to set an address that {name} can reach",
            file.server
        ));
    }
}

/// The output for programs.
#[derive(Serialize)]
struct Document {
    schema: &'static str,
    tokens: Vec<TokenOutput>,
}

#[derive(Serialize)]
struct TokenOutput {
    id: String,
    node: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    class: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    made: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expires: Option<String>,
    ended: bool,
    kind: EnrollmentToken,
}

async fn list(options: &ListTokens, printer: &Printer) -> anyhow::Result<Exit> {
    let found = open(&options.cluster).await?.tokens().await?;
    let now = clock::now();
    let output_of = |token: &Token| TokenOutput {
        id: token.id.clone(),
        node: token.node.clone(),
        class: token.class.map(Class::as_str),
        made: token.created.map(|time| time.to_string()),
        expires: token.expires.map(|time| time.to_string()),
        ended: token.has_expired(now),
        kind: token.kind(),
    };
    let output = &options.output;
    let document = Document { schema: SCHEMA, tokens: found.iter().map(output_of).collect() };
    if printer.structured(output.output, &document)? {
        return Ok(Exit::Success);
    }
    let text = match output.output {
        Format::Name => lines(found.iter().map(|token| &token.id)),
        format => {
            tokens::table(&found, now).render(printer.width.filter(|_| format != Format::Wide), !output.no_headers, 0)
        }
    };
    printer.data(&text)?;
    printer.message(&tokens::summary(&found, now));
    Ok(Exit::Success)
}

async fn revoke(options: &RevokeToken, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = open(&options.cluster).await?;
    let name_or_id = &options.name_or_id;
    let mut found = cluster.tokens().await?;
    found.retain(|token| token.node == *name_or_id || token.id == *name_or_id);
    if found.is_empty() {
        // Scripts revoke a token after the enrollment, when the operator may have done so already.
        if cluster.has_enrolled(name_or_id).await {
            // A user who may not see both kinds cannot tell that.
            cluster.tokens_of_accounts().await?;
            printer.ok(&format!("{name_or_id}: the machine has enrolled, and has no token any more"));
            return Ok(Exit::Success);
        }
        return Err(NotFound { noun: "token", name: name_or_id.clone(), folder: None }.into());
    }
    for token in &found {
        cluster.delete_token(token).await?;
        printer.ok(&format!("token {} is revoked: {} can no longer enroll with it", token.id, token.node));
    }
    Ok(Exit::Success)
}
