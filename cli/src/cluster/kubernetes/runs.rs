//! Reaches the Job and the pod of a run.

use futures::{AsyncBufRead, SinkExt, StreamExt};
use hatrack_api::run::{self, Kind, container};
use jiff::Timestamp;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Namespace, Pod};
use kube::api::{AttachParams, AttachedProcess, LogParams, Portforwarder};
use kube::core::Request;
use kube::{Api, Resource};

use super::{Error, Kubernetes, failed};

/// Ends its connection when it is dropped.
pub struct Forwarding(pub Portforwarder);

impl Drop for Forwarding {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Kubernetes {
    /// Streams are silent for as long as the command is.
    fn streams(&self, kind: Kind) -> Api<Pod> {
        Api::namespaced(self.watch_client.clone(), kind.namespace())
    }

    /// Whether the component for runs is installed. It lets everybody read its namespace.
    pub async fn has_runs(&self) -> Result<bool, Error> {
        let found = Api::<Namespace>::all(self.client.clone()).get_opt(run::NAMESPACE).await;
        match found.map_err(failed("look for the component for runs")) {
            Err(error) if error.lacks_role() => Ok(false),
            found => Ok(found?.is_some()),
        }
    }

    pub async fn job_of_run(&self, kind: Kind, binding: &str) -> Result<Option<Job>, Error> {
        let jobs = Api::namespaced(self.client.clone(), kind.namespace());
        jobs.get_opt(&run::name_of(binding)).await.map_err(failed("read the Job of the run"))
    }

    /// `None` if it is gone. A missing permission is an error.
    pub async fn pod_of_run(&self, kind: Kind, name: &str) -> Result<Option<Pod>, Error> {
        Api::namespaced(self.client.clone(), kind.namespace())
            .get_opt(name)
            .await
            .map_err(failed("read the pod of the run"))
    }

    /// The output of the command. Each line begins with its time.
    pub async fn log(
        &self,
        kind: Kind,
        pod: &str,
        since: Option<Timestamp>,
        tail: Option<u32>,
        follow: bool,
    ) -> Result<impl AsyncBufRead + use<>, Error> {
        let container = Some(container::COMMAND.to_owned());
        let params = LogParams {
            container,
            follow,
            since_time: since,
            tail_lines: tail.map(i64::from),
            timestamps: true,
            ..LogParams::default()
        };
        self.streams(kind).log_stream(pod, &params).await.map_err(failed("read the output"))
    }

    pub async fn terminal(&self, pod: &str) -> Result<AttachedProcess, Error> {
        let params = AttachParams::interactive_tty().container(container::COMMAND).max_stdout_buf_size(1 << 16);
        self.streams(Kind::Command).attach(pod, &params).await.map_err(failed("attach the terminal"))
    }

    pub async fn exec(&self, pod: &str, command: &[String], tty: bool) -> Result<AttachedProcess, Error> {
        let params = if tty { AttachParams::interactive_tty() } else { AttachParams::default() };
        let params = params.container(container::COMMAND).max_stdout_buf_size(1 << 16).max_stderr_buf_size(1 << 16);

        self.streams(Kind::Command).exec(pod, command, &params).await.map_err(failed("start the command"))
    }

    pub async fn forward(&self, pod: &str, port: u16) -> Result<Portforwarder, Error> {
        self.streams(Kind::Command).portforward(pod, &[port]).await.map_err(failed("forward the port"))
    }

    /// Writes chunks to the container that receives the files, and waits until that has ended. kube's own writer sends 4 KiB at a time.
    ///
    /// The outer error is that of the connection, after which another attempt is possible. After the inner one, the pod says what is wrong.
    pub async fn send_files(
        &self,
        kind: Kind,
        pod: &str,
        chunks: impl Iterator<Item = Vec<u8>>,
    ) -> Result<anyhow::Result<()>, Error> {
        const STDIN: u8 = 0;
        let params = AttachParams::default().container(container::FILES).stdin(true).stderr(false);
        let connected = async {
            let request = Request::new(Pod::url_path(&(), Some(kind.namespace()))).attach(pod, &params);
            self.watch_client.connect(request.map_err(kube::Error::BuildRequest)?).await
        };
        let mut socket = connected.await.map_err(failed("send the files"))?.into_stream();
        let sent = async {
            for chunk in chunks {
                socket.send([&[STDIN], &chunk[..]].concat().into()).await?;
            }
            while socket.next().await.transpose()?.is_some() {}
            Ok(())
        };
        Ok(sent.await)
    }
}
