//! `hatrack-lend queue`: configures a nats-server, starts it, and creates the work queue in it.

mod accounts;

use std::fs;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use async_nats::ConnectOptions;
use async_nats::jetstream::consumer::pull;
use async_nats::jetstream::{self, stream};
use clap::ValueEnum;
use hatrack_service::error::WithHint;
use hatrack_service::systemd;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use nkeys::KeyPair;
use sd_notify::NotifyState;
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::timeout;

use self::accounts::Config;
use crate::account::TIMEOUT;
use crate::arguments::Queue;
use crate::config::create_private_folder;
use crate::protocol::{Platform, STREAM};

const MAX_JOBS: i64 = 10_000;

const START_TIME: Duration = Duration::from_mins(1);

pub async fn serve(options: &Queue) -> Result<()> {
    options.log.init();
    let config: Config = hatrack_service::config::read(Some(&options.file), "")?;
    config.check().with_context(|| format!("`{}` is invalid", options.file.display()))?;
    // The only key that can change the queue is never stored.
    let (own, file) = (KeyPair::new_user(), options.state_directory.join("nats.json"));
    create_private_folder(&options.state_directory)?;
    fs::write(&file, format!("{:#}\n", config.for_nats(&own.public_key())))
        .with_context(|| format!("failed to write {}", file.display()))?;

    let mut terminated = signal(SignalKind::terminate()).context("failed to listen for signals")?;
    let mut command = Command::new("nats-server");
    command.args(["--config", "nats.json"]).current_dir(&options.state_directory).kill_on_drop(true);
    let server = command.spawn().context("failed to start nats-server");
    let mut server = server.hint("install nats-server 2.9 or later; Debian has it in /usr/sbin")?;
    let serving = async {
        let created = timeout(START_TIME, Box::pin(create(config.listen, &own))).await;
        created.context("nats-server does not answer")?.context("failed to create the queue")?;
        systemd::notify(&[NotifyState::Ready]);
        tracing::info!(address = %config.listen, "the queue is ready");
        std::future::pending().await
    };
    tokio::select! {
        biased;
        _ = terminated.recv() => {}
        status = server.wait() => bail!("nats-server has ended with {}; its log is above", status?),
        failed = serving => return failed,
    }
    if let Some(id) = server.id() {
        _ = kill(Pid::from_raw(id.cast_signed()), Signal::SIGINT);
    }
    _ = timeout(TIMEOUT, server.wait()).await;
    Ok(())
}

async fn create(mut address: SocketAddr, key: &KeyPair) -> Result<()> {
    if address.ip().is_unspecified() {
        address.set_ip(if address.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
    }
    let options = ConnectOptions::with_nkey(key.seed()?).retry_on_initial_connect().request_timeout(Some(START_TIME));
    let mut jetstream = jetstream::new(options.connect(format!("nats://{address}")).await?);
    jetstream.set_timeout(START_TIME);
    let jobs = stream::Config {
        name: STREAM.to_owned(),
        subjects: vec!["job.*.*.*".to_owned()],
        retention: stream::RetentionPolicy::WorkQueue,
        max_messages: MAX_JOBS,
        max_message_size: 256,
        // A job that is queued again keeps its place.
        max_messages_per_subject: 1,
        discard: stream::DiscardPolicy::New,
        discard_new_per_subject: true,
        // For the names of jobs whose senders are gone.
        max_age: Duration::from_hours(24),
        ..stream::Config::default()
    };
    let jobs = jetstream.get_or_create_stream(jobs).await?;
    for name in Platform::value_variants().iter().map(|platform| platform.name()) {
        let lenders = pull::Config {
            durable_name: Some(name.to_owned()),
            filter_subject: format!("job.*.{name}.*"),
            ack_wait: TIMEOUT,
            max_batch: 1,
            max_expires: 2 * TIMEOUT,
            ..pull::Config::default()
        };
        jobs.get_or_create_consumer(name, lenders).await?;
    }
    Ok(())
}
