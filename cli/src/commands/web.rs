//! `hatrack web`: follows the cluster as `top` does, and answers the questions of `hatrack-web` from memory.

mod logs;

use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use hatrack_api::ClusterNode;
use hatrack_web::model::{Rack, Run, Runs, Status, Timeline, Usage};
use hatrack_web::{Selection, Server, Source};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use tokio::time::sleep;

use self::logs::Logs;
use super::wear::process::Signals;
use crate::args::Web;
use crate::cluster::Cluster;
use crate::errors::{self, CommandError};
use crate::exit::Exit;
use crate::hints::cluster_options;
use crate::live::{Live, lock};
use crate::output::{Printer, lines};
use crate::view::cluster_view::ClusterView;
use crate::view::web::{Pages, Past};
use crate::{clock, history, identity};

/// Time between two looks at what the watches do not bring: the name of the user, and older records.
const PAUSE: Duration = Duration::from_millis(500);

/// Time before a request for them that has failed is repeated.
const RETRY: Duration = Duration::from_secs(10);

/// An operator that leads renews its Lease several times within this.
const LEASE: Duration = Duration::from_secs(20);

/// Time between two looks at the Lease while no operator leads.
const PAUSE_WITHOUT_OPERATOR: Duration = Duration::from_secs(3);

pub async fn run(options: &Web, printer: &Printer) -> anyhow::Result<Exit> {
    let mut signals = Signals::open()?;
    let cluster = Cluster::open(&options.cluster).await?;
    if let Cluster::Folder(folder) = &cluster {
        // A folder that cannot be read is an error, and not a cluster that may come back.
        folder.list::<ClusterNode>()?;
    }

    let server = listen(options.port).await?;
    let mut live = Live::open(cluster, cluster_options(&options.cluster))?;
    printer.data(&lines([server.url()]))?;
    printer.hint("open this address in a browser on this computer; Ctrl-C ends the page");

    tokio::select! {
        error = serve(server, &mut live) => return Err(error),
        _ = signals.next() => live.save(),
    }
    Ok(Exit::Success)
}

pub async fn listen(port: Option<u16>) -> Result<Server, CommandError> {
    let port = port.unwrap_or_default();

    Server::bind(port).await.map_err(|error| {
        let failure = CommandError::failed(format!("failed to listen on port {port} of 127.0.0.1"));
        failure.caused_by(error).with_hint("without `--port`, hatrack takes any free port")
    })
}

/// Ends only with an error.
pub async fn serve(server: Server, live: &mut Live) -> anyhow::Error {
    let cluster = live.cluster();
    let site = Arc::new(Site {
        view: live.shared(),
        user: Mutex::default(),
        lacks_operator: AtomicBool::new(false),
        past: Mutex::default(),
        logs: Logs::default(),
    });
    let follow = async {
        loop {
            if let Err(error) = live.changed().await {
                return error;
            }
        }
    };

    tokio::select! {
        error = follow => error,
        () = server.serve(Arc::clone(&site)) => anyhow::anyhow!("the server has ended"),
        never = site.learn_user(&cluster) => match never {},
        never = site.watch_operator(&cluster) => match never {},
        never = site.complete_past(&cluster) => match never {},
        never = site.logs.follow(&cluster, &site.view) => match never {},
    }
}

struct Site {
    view: Arc<Mutex<ClusterView>>,
    /// The name by which the cluster knows the user.
    user: Mutex<Option<String>>,
    lacks_operator: AtomicBool,
    past: Mutex<Past>,
    logs: Logs,
}

impl Site {
    fn with_pages<T>(&self, answer: impl FnOnce(&Pages<'_>) -> T) -> T {
        let view = lock(&self.view);
        let me = lock(&self.user).as_deref().and_then(|user| view.spiffe_id_of(user));

        answer(&Pages { view: &view, me, now: clock::now(), zone: TimeZone::system() })
    }

    fn past(&self, view: &ClusterView) -> MutexGuard<'_, Past> {
        let mut past = lock(&self.past);
        past.follow(view);
        past
    }

    async fn learn_user(&self, cluster: &Cluster) -> Infallible {
        loop {
            if let Ok(user) = identity::user(cluster).await {
                *lock(&self.user) = Some(user);
                return std::future::pending().await;
            }
            sleep(RETRY).await;
        }
    }

    async fn watch_operator(&self, cluster: &Cluster) -> Infallible {
        let Cluster::Kubernetes(kubernetes) = cluster else { return std::future::pending().await };
        let mut last = None;

        loop {
            let renewed = kubernetes.leader_renewed_at().await;
            let is_missing = renewed.as_ref().is_ok_and(|renewed| lacks_leader(*renewed, last));
            self.lacks_operator.store(is_missing, Ordering::Relaxed);

            last = renewed.ok().flatten();
            sleep(if is_missing { PAUSE_WITHOUT_OPERATOR } else { LEASE }).await;
        }
    }

    async fn complete_past(&self, cluster: &Cluster) -> Infallible {
        loop {
            let gap = self.with_pages(|pages| self.past(pages.view).gap(pages.view));
            let mut pause = PAUSE;

            if let Some(gap) = gap {
                let read = history::all_records(cluster).await.inspect_err(|_| pause = RETRY);
                lock(&self.past).fill(gap, read.map(|(records, _)| records).map_err(|error| errors::text(&error)));
            }
            sleep(pause).await;
        }
    }
}

/// Clocks can differ, so only a Lease that stays the same shows that its holder has stopped.
fn lacks_leader(renewed: Option<Timestamp>, before: Option<Timestamp>) -> bool {
    renewed.is_none() || renewed == before
}

impl Source for Site {
    fn status(&self) -> Status {
        self.with_pages(|pages| pages.status(self.lacks_operator.load(Ordering::Relaxed)))
    }

    fn rack(&self, selection: &Selection) -> Rack {
        self.with_pages(|pages| pages.rack(selection))
    }

    fn timeline(&self, selection: &Selection, past: SignedDuration) -> Timeline {
        self.with_pages(|pages| pages.timeline(&self.past(pages.view), selection, past))
    }

    fn runs(&self, selection: &Selection) -> Runs {
        self.with_pages(|pages| pages.runs(selection))
    }

    fn run(&self, id: &str) -> Option<Run> {
        let id = id.parse().ok()?;

        self.with_pages(|pages| Some(pages.run(pages.view.run(&id)?, || self.logs.read(&id))))
    }

    fn usage(&self, past: SignedDuration) -> Usage {
        self.with_pages(|pages| pages.usage(&self.past(pages.view), past))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operator_leads_while_its_lease_changes_whatever_its_clock_says() {
        let [first, second] = [1, 2].map(|second| Timestamp::from_second(second).ok());

        assert!(!lacks_leader(first, None));
        assert!(!lacks_leader(second, first));
        assert!(lacks_leader(second, second));
        assert!(lacks_leader(None, second));
    }
}
