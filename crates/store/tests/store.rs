//! A store with a real API server and real folders. The suite `pods` has it in its pod, with the commands that fill them.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a helper of a test fails the test")]

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use futures::future::join_all;
use hatrack_store::client::{Client, Error};
use hatrack_store::download::{Destination, Download, Existing, Summary};
use hatrack_store::id::{Id, sha256};
use hatrack_store::names;
use hatrack_store::path::WorkPath;
use hatrack_store::record::{Record, State};
use hatrack_store::server::{REQUESTS_OF_A_WEARER, Settings, Store, Sweeper};
use hatrack_store::wire::{Listing, Request, Route, Stamp, Start, Status, Wanted};
use hatrack_testbed::{ControlPlane, unique};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use kube::Api;
use kube::api::PostParams;
use serde_json::{from_value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::spawn_blocking;

const ARCHIVE: &[u8] = b"an archive";

struct Node {
    store: Arc<Store>,
    records: Api<ConfigMap>,
    address: std::net::SocketAddr,
    folder: TempDir,
    _plane: Arc<ControlPlane>,
}

impl Node {
    /// The wearers ada and bob have their names as keys.
    async fn start() -> Self {
        let plane = ControlPlane::shared().await.unwrap();
        let admin = plane.admin().await.unwrap();
        let namespace = unique("store");
        let object: Namespace = from_value(json!({"metadata": {"name": namespace}})).unwrap();
        Api::all(admin.clone()).create(&PostParams::default(), &object).await.unwrap();

        let records: Api<ConfigMap> = Api::namespaced(admin, &namespace);
        for wearer in ["ada", "bob"] {
            let key = json!({"metadata": {"name": names::of_wearer(&Id::of(wearer))}, "data": {"key": sha256(wearer.as_bytes())}});
            records.create(&PostParams::default(), &from_value(key).unwrap()).await.unwrap();
        }

        // A store refuses files on a disk that is nearly full, which that of this computer may be.
        let folder = TempDir::new_in("/dev/shm").unwrap();
        let settings = Settings { folder: folder.path().join("store"), node: "here".to_owned(), share: 100 };
        let store = Store::open(settings, records.clone()).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(Arc::clone(&store).serve(listener));
        Self { store, records, address, folder, _plane: plane }
    }

    /// A run of ada, with its folders.
    async fn add(&self, name: &str, change: impl FnOnce(&mut Record)) -> Route {
        let files = json!({"sha256": sha256(ARCHIVE), "bytes": ARCHIVE.len()});
        let run = json!({"image": "a", "size": "a", "files": files, "keep": true, "batch": {"member": {"name": name, "id": Id::of(name)}}});
        let metadata = json!({"name": name, "namespace": "a", "creationTimestamp": "2026-01-01T00:00:00Z"});
        let binding = json!({"metadata": metadata, "spec": {"hat": "a", "wearer": {"spiffeID": "ada"}, "run": run}});

        let mut record = Record::new(&from_value(binding).unwrap(), None).unwrap();
        change(&mut record);
        self.records.create(&PostParams::default(), &from_value(record.object()).unwrap()).await.unwrap();

        let route = Route { owner: record.owner(), run: record.id };
        fs::create_dir_all(self.work(&route)).unwrap();
        route
    }

    fn work(&self, route: &Route) -> PathBuf {
        self.folder.path().join("store/volume").join(names::run_folder(&route.owner, &route.run)).join(names::WORK)
    }

    fn here(&self) -> PathBuf {
        self.folder.path().join("here")
    }

    fn client(&self, key: &str) -> Client {
        Client::at(key.to_owned(), self.address)
    }

    /// A client of ada whose connections break after so many bytes of answers.
    async fn cut_after(&self, bytes: u64) -> Client {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = Client::at("ada".to_owned(), listener.local_addr().unwrap());
        let address = self.address;

        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let (mut requests, mut to_client) = near.into_split();
                let (answers, mut to_store) = TcpStream::connect(address).await.unwrap().into_split();
                tokio::spawn(async move { copy(&mut requests, &mut to_store).await });
                tokio::spawn(async move { copy(&mut answers.take(bytes), &mut to_client).await });
            }
        });
        client
    }

    /// Also returns the bytes of files that have arrived.
    async fn fetch(&self, client: Client, route: &Route, existing: Existing) -> (Result<Summary, Error>, u64) {
        let received = Arc::new(AtomicU64::new(0));
        let download = Download {
            client,
            route: route.clone(),
            path: WorkPath::default(),
            listing: Listing::Resolved,
            destination: Destination::computer(self.here(), existing),
            received: Arc::clone(&received),
        };

        let mut summary = Summary::default();
        let copied = spawn_blocking(move || download.run(&mut summary).map(|()| summary)).await.unwrap();
        (copied, received.load(Ordering::Relaxed))
    }

    async fn sweep(&self, now: Timestamp) {
        let mut sweeper = Sweeper::new(Arc::clone(&self.store));

        spawn_blocking(move || sweeper.sweep(now)).await.unwrap();
    }
}

fn names_in(folder: &Path) -> Vec<String> {
    let mut names: Vec<_> =
        fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().display().to_string()).collect();
    names.sort();
    names
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_opens_only_the_runs_of_its_wearer() {
    let node = Node::start().await;
    let route = node.add("a", |_| {}).await;
    let as_bob = Route { owner: Id::of("bob"), ..route.clone() };
    let status = async |key: &str, route: &Route| node.client(key).query::<Status>(route, &Request::Status).await;

    assert!(status("ada", &route).await.unwrap().exists);
    for key in ["bob", "", &sha256(b"ada")] {
        assert_eq!(status(key, &route).await.unwrap_err().to_string(), "the store does not accept this key");
    }
    assert!(status("bob", &as_bob).await.unwrap_err().is_absent());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wearer_with_many_requests_holds_up_no_other() {
    let node = Node::start().await;
    let route = node.add("a", |_| {}).await;
    let of_bob = node.add("b", |record| record.wearer = "bob".to_owned()).await;
    let big = File::create(node.work(&route).join("big")).unwrap();
    big.set_len(1 << 40).unwrap();

    let stamp = Stamp { bytes: 0, seconds: 0, nanoseconds: 0 };
    let read = Request::Read { files: vec![Wanted { path: WorkPath::new("big").unwrap(), offset: 0, stamp }] };
    let mut unread = Vec::new();
    for _ in 0..REQUESTS_OF_A_WEARER {
        unread.push(node.client("ada").ask(&route, &read).await.unwrap());
    }

    let ada = node.client("ada");
    assert!(ada.ask_once(&route, &Request::Status).await.is_err_and(|error| error.is_transient()));
    assert!(node.client("bob").query::<Status>(&of_bob, &Request::Status).await.unwrap().exists);

    // The store is still busy when the request is first sent.
    let others_end = async {
        assert!(node.client("ada").ask_once(&route, &Request::Status).await.is_err());
        unread.clear();
    };
    let (status, ()) = tokio::join!(ada.query::<Status>(&route, &Request::Status), others_end);
    assert!(status.unwrap().exists);
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_of_a_log_leave_room_for_a_stop() {
    let node = Node::start().await;
    let route = node.add("a", |_| {}).await;
    let [out, control] = [names::OUT, names::CONTROL].map(|name| node.work(&route).join("../..").join(name));
    for folder in [&out, &control] {
        fs::create_dir(folder).unwrap();
    }
    let running = File::open(out).unwrap();
    running.lock().unwrap();

    // The head of each answer comes at once, or after the pause of a reader that may not wait.
    let follow = Request::Log { start: Start::Offset(0), wait: true };
    let ask = async || node.client("ada").ask(&route, &follow).await.unwrap();
    let _followers = join_all((0..REQUESTS_OF_A_WEARER).map(|_| ask())).await;

    assert!(node.client("ada").ask_once(&route, &Request::Stop).await.is_ok());
    assert!(control.join("stop").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn no_link_leads_out_also_while_it_is_being_replaced() {
    let node = Node::start().await;
    let route = node.add("a", |_| {}).await;
    let work = node.work(&route);
    let outside = node.folder.path().join("outside");
    fs::create_dir(&outside).unwrap();
    fs::write(outside.join("file"), "secret").unwrap();

    fs::create_dir(work.join("real")).unwrap();
    fs::write(work.join("real/file"), "public").unwrap();
    for (target, link) in
        [(&*outside, "out"), (Path::new("../../../../../../../../outside"), "up"), (Path::new("."), "loop")]
    {
        symlink(target, work.join(link)).unwrap();
    }
    nix::unistd::mkfifo(&work.join("pipe"), nix::sys::stat::Mode::S_IRWXU).unwrap();

    let summary = node.fetch(node.client("ada"), &route, Existing::Stays).await.0.unwrap();
    assert_eq!((names_in(&node.here()), summary.links.len()), (vec!["real".to_owned()], 3));

    let is_done = Arc::new(AtomicBool::new(false));
    let swapper = std::thread::spawn({
        let is_done = Arc::clone(&is_done);
        move || {
            for name in ["real", "out"].iter().cycle().take_while(|_| !is_done.load(Ordering::Relaxed)) {
                fs::rename(work.join(name), work.join("both"))
                    .and_then(|()| fs::rename(work.join("both"), work.join(name)))
                    .unwrap();
            }
        }
    });

    let wanted = |path| Wanted {
        path: WorkPath::new(path).unwrap(),
        offset: 0,
        stamp: Stamp { bytes: 0, seconds: 0, nanoseconds: 0 },
    };
    let files: Vec<_> =
        ["both/file", "out/file", "up/file", "pipe"].into_iter().cycle().take(128).map(wanted).collect();
    for _ in 0..20 {
        let mut answer = node.client("ada").ask(&route, &Request::Read { files: files.clone() }).await.unwrap();
        let text = spawn_blocking(move || std::io::read_to_string(&mut answer)).await.unwrap().unwrap();
        assert!(!text.contains("secret") && text.lines().count() >= 128);
    }
    is_done.store(true, Ordering::Relaxed);
    swapper.join().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cut_download_goes_on_unless_the_file_has_changed() {
    const MIB: u64 = 1 << 20;
    let node = Node::start().await;
    let route = node.add("a", |_| {}).await;
    let model = node.work(&route).join("model");

    for changes in [false, true] {
        let content: Vec<u8> =
            (0..3 * MIB).map(|index| u8::try_from(index % 251).unwrap() + u8::from(changes)).collect();
        fs::write(&model, &content).unwrap();
        _ = fs::remove_dir_all(node.here());

        let (cut, first) = node.fetch(node.cut_after(MIB).await, &route, Existing::Stays).await;
        assert!(cut.unwrap_err().is_transient() && first > 0 && !node.here().join("model").exists());
        if changes {
            File::open(&model).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
        }

        let (_, second) = node.fetch(node.client("ada"), &route, Existing::Stays).await;
        assert_eq!(second, if changes { 3 * MIB } else { 3 * MIB - first });
        assert!(fs::read(node.here().join("model")).unwrap() == content);
        assert_eq!(names_in(&node.here()), ["model"]);
        assert_eq!(node.fetch(node.client("ada"), &route, Existing::Stays).await.1, 0, "it is here already");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_local_file_stays_or_is_kept_unless_it_may_be_replaced() {
    let node = Node::start().await;
    let route = node.add("a", |_| {}).await;
    let aside = node.folder.path().join("aside");
    let read = |path: PathBuf| fs::read_to_string(path).unwrap();
    fs::create_dir(node.here()).unwrap();
    fs::write(node.work(&route).join("a"), "new").unwrap();
    File::open(node.work(&route).join("a")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();

    let cases = [
        ("old", Existing::Stays, "old", 1),
        ("longer", Existing::Stays, "longer", 1),
        ("new", Existing::Stays, "new", 0),
        ("one", Existing::Kept(aside.clone()), "new", 0),
        ("two", Existing::Kept(aside.clone()), "new", 0),
        ("old", Existing::Replaced, "new", 0),
    ];
    for (before, existing, after, differing) in cases {
        fs::write(node.here().join("a"), before).unwrap();
        let summary = node.fetch(node.client("ada"), &route, existing).await.0.unwrap();
        assert_eq!((read(node.here().join("a")).as_str(), summary.differing.len()), (after, differing));
        assert_eq!(names_in(&node.here()), ["a"]);
    }
    assert_eq!([read(aside.join("a")), read(aside.join("a.1"))], ["one", "two"]);

    fs::create_dir(node.work(&route).join("sub")).unwrap();
    symlink(&aside, node.here().join("sub")).unwrap();
    let refused = node.fetch(node.client("ada"), &route, Existing::Replaced).await.0.unwrap_err();
    assert!(refused.to_string().contains("is a link or a file here"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_archive_of_the_record_is_taken_and_it_stays_while_it_is_needed() {
    let node = Node::start().await;
    let route = node.add("a", |_| {}).await;
    let client = node.client("ada");
    let has_it = async || client.query::<bool>(&route, &Request::Offer).await.unwrap();

    for other in [&b"an arcHive"[..], b"an", b"an archive, and more"] {
        assert!(client.upload(&route, other, &Arc::default()).await.is_err() && !has_it().await);
    }
    client.upload(&route, ARCHIVE, &Arc::default()).await.unwrap();

    node.sweep(Timestamp::MAX).await;
    assert!(has_it().await);

    node.records.delete(&names::of_record(&route.run), &kube::api::DeleteParams::default()).await.unwrap();
    node.sweep(Timestamp::MAX).await;
    assert_eq!(names_in(&node.work(&route).join("../../../../archives")), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_goes_when_it_has_expired_or_moved_and_no_sooner() {
    let day = |days: i64| Timestamp::UNIX_EPOCH + SignedDuration::from_hours(24 * days);
    let node = Node::start().await;
    let elsewhere = |state| {
        move |record: &mut Record| {
            record.attempt = 1;
            record.node = Some("there".to_owned());
            record.state = state;
        }
    };

    let ended = node.add("ended", |record| record.end_attempt(State::Failed, String::new(), day(0))).await;
    let moving = node.add("moving", elsewhere(State::Starting)).await;
    let moved = node.add("moved", elsewhere(State::Running)).await;
    let orphan = node.add("orphan", |_| {}).await;
    node.records.delete(&names::of_record(&orphan.run), &kube::api::DeleteParams::default()).await.unwrap();
    fs::create_dir_all(node.work(&ended).join("d/".repeat(300))).unwrap();

    for (days, expected) in
        [(6, [true, true, false, true]), (7, [false, true, false, true]), (13, [false, true, false, false])]
    {
        node.sweep(day(days)).await;
        assert_eq!([&ended, &moving, &moved, &orphan].map(|route| node.work(route).exists()), expected, "day {days}");
    }
    assert_eq!(names_in(&node.folder.path().join("store/trash")), [""; 0]);
}
