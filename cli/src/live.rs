//! Follows a cluster: one watch for each kind fills one view.

mod runs;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hatrack_api::{Agent, ClusterNode, Hat, HatBinding, HatPolicy, HatSwap, Pheromone, Proposal, Umwelt};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::clock;
use crate::cluster::Cluster;
use crate::cluster::copies::Copies;
use crate::cluster::kind::Namespaced;
use crate::cluster::kubernetes::{self, Kubernetes};
use crate::cluster::watch::{Change, Watch};
use crate::ops::held_here;
use crate::view::cluster_view::{ClusterView, Source, ViewKind};

/// How often the view is saved.
const SAVE_INTERVAL: Duration = Duration::from_secs(30);

/// How often the API server is asked whether it is there. A watch is silent while nothing changes, and also while the connection is lost.
const CONTACT_INTERVAL: Duration = Duration::from_secs(5);

/// The pauses before a failed watch is opened again. All watches are opened at once when the API server is back.
const RETRY_PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(16));

/// Number of changes that wait to be applied.
const BACKLOG: usize = 1024;

enum Message {
    Change(Box<dyn FnOnce(&mut ClusterView) + Send>),
    /// The API server answers again, or the access of the user has changed.
    Reopen,
}

pub struct Live {
    cluster: Arc<Cluster>,
    view: Arc<Mutex<ClusterView>>,
    sender: mpsc::Sender<Message>,
    receiver: mpsc::Receiver<Message>,
    /// The watches. They end with this value.
    watches: JoinSet<()>,
    /// Asks the API server whether it is there, and this machine for its held requests.
    _contact: JoinSet<()>,
    copies: Copies,
    save_at: Instant,
}

impl Live {
    /// Starts with the last known state. `option` selects the cluster in commands.
    pub fn open(cluster: Cluster, option: String) -> anyhow::Result<Self> {
        let (sender, receiver) = mpsc::channel(BACKLOG);
        let mut view = ClusterView::of(cluster.name(), option);
        view.is_folder = cluster.is_folder();
        let mut contact = JoinSet::new();
        let copies = match &cluster {
            Cluster::Folder(_) => Copies::default(),
            Cluster::Kubernetes(kubernetes) => {
                contact.spawn(keep_contact(kubernetes.impatient()?, sender.clone()));
                contact.spawn(follow_held(sender.clone()));
                recall(&mut view, &kubernetes.copies);
                kubernetes.copies.clone()
            }
        };
        let view = Arc::new(Mutex::new(view));
        let (watches, save_at) = (JoinSet::new(), Instant::now() + SAVE_INTERVAL);
        let cluster = Arc::new(cluster);
        let mut live = Self { cluster, view, sender, receiver, watches, _contact: contact, copies, save_at };
        live.watch();
        Ok(live)
    }

    /// Opens all watches anew.
    fn watch(&mut self) {
        self.watches = JoinSet::new();
        self.follow(Cluster::watch::<ClusterNode>);
        self.follow(Cluster::watch::<Hat>);
        self.follow_optional::<HatBinding>();
        self.follow(Cluster::watch::<HatPolicy>);
        self.follow::<HatSwap>(Cluster::watch_records);
        self.follow_optional::<Agent>();
        self.follow_optional::<Umwelt>();
        self.follow_optional::<Pheromone>();
        if self.cluster.is_folder() {
            self.view().lack::<Proposal>();
            self.view().set_runs(&[], Source::NotServed);
        } else {
            self.watches.spawn(runs::follow(self.cluster(), self.sender.clone()));
            self.follow_optional::<Proposal>();
        }
    }

    fn follow_optional<K: ViewKind + Namespaced>(&mut self) {
        self.watches.spawn(follow_optional::<K>(self.cluster(), self.sender.clone(), self.copies.clone()));
    }

    fn follow<K: ViewKind>(&mut self, open: fn(&Cluster) -> anyhow::Result<Watch<K>>) {
        let cluster = Arc::clone(&self.cluster);
        self.watches.spawn(follow(move || open(&cluster), self.sender.clone(), self.copies.clone()));
    }

    pub fn view(&self) -> MutexGuard<'_, ClusterView> {
        lock(&self.view)
    }

    pub fn cluster(&self) -> Arc<Cluster> {
        Arc::clone(&self.cluster)
    }

    /// The view, for other tasks.
    pub fn shared(&self) -> Arc<Mutex<ClusterView>> {
        Arc::clone(&self.view)
    }

    /// Waits until the view changes.
    pub async fn changed(&mut self) -> anyhow::Result<()> {
        loop {
            tokio::select! {
                message = self.receiver.recv() => match message {
                    Some(Message::Change(change)) => {
                        change(&mut lock(&self.view));
                        return Ok(());
                    }
                    Some(Message::Reopen) => self.watch(),
                    // This value has a sender itself.
                    None => anyhow::bail!("the watches have ended"),
                },
                () = sleep_until(self.save_at) => self.save(),
            }
        }
    }

    /// Saves the view for the time when the API server is away.
    pub fn save(&mut self) {
        lock(&self.view).save(&self.copies, clock::now());
        self.save_at = Instant::now() + SAVE_INTERVAL;
    }
}

pub fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

fn recall(view: &mut ClusterView, copies: &Copies) {
    fn one<K: ViewKind>(view: &mut ClusterView, copies: &Copies) {
        if let Some(known) = copies.recall::<K>(clock::now()) {
            view.recall(known);
        }
    }
    one::<ClusterNode>(view, copies);
    one::<Hat>(view, copies);
    one::<HatBinding>(view, copies);
    one::<HatPolicy>(view, copies);
    one::<HatSwap>(view, copies);
}

/// Passes the changes of a kind on. A watch that has failed is opened anew, so that it begins with a list.
async fn follow<K: ViewKind>(
    open: impl Fn() -> anyhow::Result<Watch<K>>,
    changes: mpsc::Sender<Message>,
    copies: Copies,
) {
    let (shortest, longest) = RETRY_PAUSES;
    let mut pause = shortest;
    loop {
        let Some(error) = forward(open(), None, &changes, &mut pause).await else { return };
        let is_denied = error.downcast_ref().is_some_and(kubernetes::Error::is_denied);
        if is_denied {
            copies.forget::<K>();
        }
        let fail = move |view: &mut ClusterView| view.fail::<K>(&error, is_denied, clock::now());
        if changes.send(Message::Change(Box::new(fail))).await.is_err() {
            return;
        }
        sleep(pause).await;
        pause = longest.min(2 * pause);
    }
}

/// The same for a kind that the cluster may lack, and that the user may be able to list only in its own namespace.
async fn follow_optional<K: ViewKind + Namespaced>(
    cluster: Arc<Cluster>,
    changes: mpsc::Sender<Message>,
    copies: Copies,
) {
    let (mut pause, longest) = RETRY_PAUSES;
    let mut only = None;
    while let Some(error) = forward(cluster.watch_in::<K>(only), only, &changes, &mut pause).await {
        let is = |test: fn(&kubernetes::Error) -> bool| error.downcast_ref().is_some_and(test);
        let (is_denied, is_missing) = (is(kubernetes::Error::is_denied), is(kubernetes::Error::is_not_found));
        if is_denied {
            copies.forget::<K>();
        }
        only = (is_denied && only.is_none()).then(|| cluster.namespace());
        if only.is_some() {
            continue;
        }
        let fail = move |view: &mut ClusterView| {
            if is_missing {
                view.lack::<K>();
            } else {
                view.fail::<K>(&error, is_denied, clock::now());
            }
        };
        if changes.send(Message::Change(Box::new(fail))).await.is_err() {
            return;
        }
        sleep(pause).await;
        pause = longest.min(2 * pause);
    }
}

/// Passes the changes of a watch on, each of which resets the pause. Returns its error; `None` if nobody listens any more.
async fn forward<K: ViewKind>(
    watch: anyhow::Result<Watch<K>>,
    only: Option<&str>,
    changes: &mpsc::Sender<Message>,
    pause: &mut Duration,
) -> Option<anyhow::Error> {
    let mut watch = match watch {
        Ok(watch) => watch,
        Err(error) => return Some(error),
    };
    loop {
        let change = match watch.next().await {
            Ok(Change::Error(error)) | Err(error) => return Some(error),
            Ok(change) => change,
        };
        *pause = RETRY_PAUSES.0;
        let (only, unreadable) = (only.map(str::to_owned), watch.unreadable());
        let apply = |view: &mut ClusterView| {
            view.limit::<K>(only);
            view.set_unreadable::<K>(unreadable, clock::now());
            view.apply(change, clock::now());
        };
        changes.send(Message::Change(Box::new(apply))).await.ok()?;
    }
}

/// Passes on the held requests of this machine, if it takes orders.
async fn follow_held(messages: mpsc::Sender<Message>) {
    while let Some(held) = held_here().await.transpose() {
        let show =
            |view: &mut ClusterView| (view.is_held_unknown, view.held) = (held.is_err(), held.unwrap_or_default());
        if messages.send(Message::Change(Box::new(show))).await.is_err() {
            return;
        }
        sleep(CONTACT_INTERVAL).await;
    }
}

/// What the answer to a ping tells about the user. One who may not read the policy can still lose its credentials.
#[derive(PartialEq)]
enum Access {
    Granted,
    Forbidden,
    Unauthorized,
}

impl Access {
    fn of(answer: &Result<(), kubernetes::Error>) -> Self {
        match answer {
            Err(error) if error.is_forbidden() => Self::Forbidden,
            Err(error) if error.is_denied() => Self::Unauthorized,
            _ => Self::Granted,
        }
    }
}

/// Reports when the API server no longer answers, and when it is back. Kubernetes does not end the watches of a user who has lost its access,
/// so they are opened anew then too.
async fn keep_contact(kubernetes: Kubernetes, messages: mpsc::Sender<Message>) {
    let mut last = clock::now();
    let mut is_away = false;
    let mut access = Access::Granted;

    loop {
        sleep(CONTACT_INTERVAL).await;
        let message = match kubernetes.ping().await {
            Err(error) if error.is_away() => {
                is_away = true;
                let error = anyhow::Error::from(error);
                Message::Change(Box::new(move |view: &mut ClusterView| view.lose(last, &error)))
            }
            answer => {
                last = clock::now();
                let before = std::mem::replace(&mut access, Access::of(&answer));
                if !std::mem::take(&mut is_away) && before == access {
                    continue;
                }
                Message::Reopen
            }
        };
        if messages.send(message).await.is_err() {
            return;
        }
    }
}
