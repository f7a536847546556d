//! A real adbd in namespaces of its own (`android.sh`), with scripts in the place of Android's programs. It needs root.

#![allow(clippy::unwrap_used, clippy::missing_panics_doc, reason = "a helper of a test fails the test")]

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::chown;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, LazyLock};

use tempfile::TempDir;
use tokio::io::{AsyncReadExt, copy_bidirectional};
use tokio::net::TcpListener;
use tokio::process::Child;
use tokio::task::JoinSet;

use crate::cluster::socket_in;
use crate::ports::Reservation;
use crate::soon;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/android.sh");
const SETUP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../phones/setup");

/// Android's user for adb.
const SHELL: u32 = 2000;

const ADBD_PORT: u16 = 5555;

static TOOLS: LazyLock<PathBuf> = LazyLock::new(|| {
    let output = Command::new(SETUP).stderr(Stdio::inherit()).output().unwrap();
    assert!(output.status.success(), "tests/phones/setup has failed");

    String::from_utf8(output.stdout).unwrap().trim_end().into()
});

/// It ends with this value.
pub struct Android {
    // Fields are dropped in this order.
    cable: JoinSet<()>,
    _keeper: Child,
    network: Arc<File>,
    port: Reservation,
    folder: TempDir,
}

impl Android {
    /// A folder with `adb` of version 34. The first call downloads it.
    pub fn programs() -> PathBuf {
        TOOLS.join("bin")
    }

    /// It is plugged in, and has no apps or files.
    pub async fn start(serial: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        for path in ["data", "data/app", "data/local", "data/local/tmp"].map(|path| folder.path().join(path)) {
            fs::create_dir(&path).unwrap();
            chown(&path, Some(SHELL), Some(SHELL)).unwrap();
        }
        fs::write(folder.path().join("data/serial"), serial).unwrap();
        fs::write(folder.path().join("boot_id"), fs::read("/proc/sys/kernel/random/uuid").unwrap()).unwrap();

        let mut unshare = tokio::process::Command::new("unshare");
        unshare.args(["--mount", "--pid", "--net", "--ipc", "--fork", "--kill-child", "sh", SCRIPT]);
        unshare.arg(&*TOOLS).arg(folder.path()).stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut keeper = unshare.spawn().unwrap();
        soon("adbd", keeper.stdout.as_mut().unwrap().read_u8()).await.unwrap();

        let network = Arc::new(File::open(format!("/proc/{}/ns/net", keeper.id().unwrap())).unwrap());
        let mut phone =
            Self { cable: JoinSet::new(), _keeper: keeper, network, port: Reservation::new().unwrap(), folder };
        phone.plug_in();
        phone
    }

    /// What `adb connect` takes, on the loopback of the host.
    pub fn address(&self) -> SocketAddr {
        self.port.address()
    }

    /// Where the test finds a file below the phone's `/data`.
    pub fn data(&self, path: impl AsRef<Path>) -> PathBuf {
        self.folder.path().join("data").join(path)
    }

    pub fn plug_in(&mut self) {
        self.cable.spawn(relay(self.port.listen().unwrap(), Arc::clone(&self.network)));
    }

    /// Ends its connections, and refuses new ones.
    pub async fn unplug(&mut self) {
        self.cable.shutdown().await;
    }
}

async fn relay(listener: TcpListener, network: Arc<File>) {
    let mut connections = JoinSet::new();
    while let Ok((mut server, _)) = listener.accept().await {
        let socket = socket_in(&network).unwrap();

        connections.spawn(async move {
            let mut adbd = socket.connect((Ipv4Addr::LOCALHOST, ADBD_PORT).into()).await?;
            server.set_nodelay(true).and_then(|()| adbd.set_nodelay(true))?;
            copy_bidirectional(&mut server, &mut adbd).await
        });
    }
}
