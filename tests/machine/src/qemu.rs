//! One QEMU process: its command line, and its monitor (QMP).

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::Mutex;
use tokio::time::sleep;

use crate::accelerator::Accelerator;
use crate::image::Image;

/// Slots for disks that come later.
pub(crate) const SLOTS: usize = 4;

/// Names of files in the folder of a machine.
pub(crate) const SYSTEM: &str = "system.qcow2";
pub(crate) const PAYLOAD: &str = "payload.tar";
pub(crate) const CONSOLE: &str = "console";
pub(crate) const JOURNAL: &str = "journal";
pub(crate) const CONTROL: &str = "control";
pub(crate) const BOOT_PARTITION: &str = "boot.raw";
const ERRORS: &str = "qemu.log";
const TPM: &str = "tpm";

/// What the kernel is told. A panic ends the machine, nothing waits for a person, and a start that is slow because the host is
/// busy is no failure. Emulated, the kernel's tests of its own ciphers take from ten seconds to minutes, and udev waits for them.
/// With random addresses, QEMU translates each program again at each start, which takes three times as long.
/// With exact timers, `dummy_hcd` interrupts the machine 8,000 times a second for each phone.
/// The last line turns off hardening and accounting that no test looks at.
pub(crate) const KERNEL: &str = "console=ttyS0 panic=-1 quiet net.ifnames=0 mitigations=off systemd.show_status=0 \
                      systemd.default_timeout_start_sec=900 cryptomgr.notests norandmaps highres=off \
                      init_on_alloc=0 hardened_usercopy=off rodata=off cgroup.memory=nokmem psi=0 audit=0 apparmor=0";

/// UEFI for virtual machines.
pub(crate) const UEFI: &str = "/usr/share/ovmf/OVMF.fd";

/// What a machine is made of beside its disks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Board {
    /// QEMU's own firmware, which is no UEFI, and 1 GiB of memory.
    Legacy,
    /// The same with a TPM 2.0.
    Tpm,
    /// UEFI, and 2 GiB of memory.
    Uefi,
    /// UEFI that starts the boot loader of a third disk.
    Disk,
    /// UEFI that starts by PXE from `tap0` in the network namespace of this process.
    Network(u32),
}

/// How a machine starts.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Start<'a> {
    /// Power on.
    Cold(Board),
    /// From the state that [`Qemu::save`] left in a folder.
    Saved(&'a Path),
}

/// A running machine's process. It is killed with its value, and with the thread that started it.
pub(crate) struct Qemu {
    process: Child,
    monitor: Mutex<Monitor>,
}

struct Monitor {
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Qemu {
    /// Starts a machine whose files are in `folder` and whose board has this UUID.
    pub(crate) async fn start(
        image: &Image,
        accelerator: Accelerator,
        folder: &Path,
        uuid: &str,
        start: Start<'_>,
    ) -> Result<Self> {
        // Tests are killed as well, and nobody would end the machine then.
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL"]);
        let (network, boot) = if let Start::Cold(Board::Network(process)) = start {
            command.args(["nsenter", "--net", "--target", &process.to_string()]);
            // Without QEMU's own iPXE, which a real card does not have.
            ("tap,id=net,ifname=tap0,script=no,downscript=no", ",romfile=,bootindex=0")
        } else {
            ("user,id=net", "")
        };
        command.arg("qemu-system-x86_64");
        command.args(["-M", "q35", "-accel", accelerator.option(), "-cpu", accelerator.model()]);
        command.args(["-smp", accelerator.processors()]);
        match start {
            // In flash, so that its variables outlast a reset.
            Start::Cold(Board::Disk) => {
                command.args(["-m", "1024", "-drive", &format!("if=pflash,format=raw,snapshot=on,file={UEFI}")])
            }
            Start::Cold(Board::Uefi | Board::Network(_)) => command.args(["-m", "2048", "-bios", UEFI]),
            Start::Cold(Board::Legacy | Board::Tpm) | Start::Saved(_) => command.args(["-m", "1024"]),
        };
        let kernel = match start {
            Start::Cold(Board::Legacy) | Start::Saved(_) => Some(image.kernel()),
            // UEFI starts no other. Beside a TPM, the unpacked one sees no disk that comes later.
            Start::Cold(Board::Uefi | Board::Tpm) => Some(image.packed_kernel()),
            Start::Cold(Board::Disk | Board::Network(_)) => None,
        };
        if let Start::Cold(Board::Tpm) = start {
            let socket = software_tpm(folder).await?.display().to_string().replace(',', ",,");
            command.arg("-chardev").arg(format!("socket,id=tpm,path={socket}"));
            command.args(["-tpmdev", "emulator,id=tpm,chardev=tpm", "-device", "tpm-crb,tpmdev=tpm"]);
        }
        command.args(["-nodefaults", "-display", "none", "-qmp", "stdio"]);
        if let Some(kernel) = kernel {
            command.arg("-kernel").arg(kernel).arg("-initrd").arg(image.initrd()).args(["-append", KERNEL]);
        }
        command.arg("-smbios").arg(format!("type=1,manufacturer=hatrack,product=test,serial=test,uuid={uuid}"));
        let console = folder.join(CONSOLE).display().to_string().replace(',', ",,");
        command
            .arg("-chardev")
            .arg(format!("file,id=console,path={console},append=on"))
            .args(["-serial", "chardev:console"]);
        // What a machine loses with its power is what the guest had not flushed; the host need not write anything at once.
        let partition = matches!(start, Start::Cold(Board::Disk)).then_some((BOOT_PARTITION, "raw", ",bootindex=0"));
        for (file, format, boot) in [(SYSTEM, "qcow2", ""), (PAYLOAD, "raw", "")].into_iter().chain(partition) {
            let path = folder.join(file).display().to_string().replace(',', ",,");
            command.arg("-drive").arg(format!("if=none,id={file},file={path},format={format},cache=unsafe"));
            command.arg("-device").arg(format!("virtio-blk-pci,drive={file}{boot}"));
        }
        let control = folder.join(CONTROL).display().to_string().replace(',', ",,");
        command.arg("-chardev").arg(format!("socket,id=control,path={control},server=on,wait=off"));
        command.args(["-device", "virtio-serial-pci", "-device", "virtserialport,chardev=control,name=control"]);
        let journal = folder.join(JOURNAL).display().to_string().replace(',', ",,");
        command.arg("-chardev").arg(format!("file,id=journal,path={journal},append=on"));
        command.args(["-device", "virtconsole,chardev=journal"]);
        command.args(["-netdev", network, "-device", &format!("virtio-net-pci,id=nic,netdev=net{boot}")]);
        command.args(["-device", "virtio-rng-pci"]);
        for slot in 0..SLOTS {
            command.arg("-device").arg(format!("pcie-root-port,id=slot{slot},chassis={slot},slot={slot}"));
        }
        if let Start::Saved(from) = start {
            command.current_dir(from).args(["-incoming", &format!("exec:cat {STATE}")]);
        }
        let errors = std::fs::File::create(folder.join(ERRORS)).context("cannot make QEMU's log")?;
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(errors).kill_on_drop(true);
        let mut process = command.spawn().context("cannot start QEMU")?;
        let input = process.stdin.take().context("QEMU has no standard input")?;
        let output = BufReader::new(process.stdout.take().context("QEMU has no standard output")?);
        let qemu = Self { process, monitor: Mutex::new(Monitor { input, output }) };
        let greeted = async {
            qemu.monitor.lock().await.line().await?;
            qemu.execute("qmp_capabilities", json!({})).await
        };
        greeted.await.with_context(|| std::fs::read_to_string(folder.join(ERRORS)).unwrap_or_default())?;
        Ok(qemu)
    }

    /// Gives a command to the monitor and returns its answer.
    pub(crate) async fn execute(&self, command: &str, arguments: Value) -> Result<Value> {
        let mut monitor = self.monitor.lock().await;
        let request = json!({"execute": command, "arguments": arguments});
        monitor.input.write_all(format!("{request}\n").as_bytes()).await.context("QEMU has ended")?;
        loop {
            let mut answer = monitor.line().await?;
            if let Some(error) = answer.get("error") {
                bail!("QEMU refused {command}: {error}");
            }
            // Everything else is an event.
            if let Some(value) = answer.get_mut("return") {
                return Ok(value.take());
            }
        }
    }

    /// Gives a command to the monitor for people, which knows some more, and returns what it prints.
    pub(crate) async fn tell(&self, command: &str) -> Result<String> {
        let said = self.execute("human-monitor-command", json!({"command-line": command})).await?;
        Ok(said.as_str().unwrap_or_default().to_owned())
    }

    /// Stops the machine and writes its state into the folder where it was started with; then it is gone. The state goes with the
    /// disks as they are now.
    pub(crate) async fn save(mut self, folder: &Path) -> Result<()> {
        self.execute("stop", json!({})).await?;
        self.execute("migrate-set-parameters", json!({"max-bandwidth": 10_000_000_000_u64})).await?;
        let path = folder.join(STATE).display().to_string().replace('\'', "'\\''");
        self.execute("migrate", json!({"uri": format!("exec:cat >'{path}'")})).await?;
        loop {
            let answer = self.execute("query-migrate", json!({})).await?;
            match answer["status"].as_str() {
                Some("completed") => break,
                Some("failed") => bail!("the state cannot be saved: {answer}"),
                _ => sleep(Duration::from_millis(50)).await,
            }
        }
        self.execute("quit", json!({})).await?;
        self.process.wait().await.context("QEMU does not end")?;
        Ok(())
    }

    /// Waits until a saved state is loaded and lets the machine go on: it was stopped when it was saved, and remembers that.
    pub(crate) async fn go_on(&self) -> Result<()> {
        while self.execute("query-status", json!({})).await?["status"] == "inmigrate" {
            sleep(Duration::from_millis(20)).await;
        }
        self.execute("cont", json!({})).await.map(drop)
    }

    /// Takes the power away.
    pub(crate) async fn kill(&mut self) -> Result<()> {
        self.process.kill().await.context("cannot kill QEMU")
    }
}

/// Starts a TPM whose state is in `folder` and returns its socket. It ends with the machine that connects to it.
async fn software_tpm(folder: &Path) -> Result<PathBuf> {
    let state = folder.join(TPM);
    tokio::fs::create_dir_all(&state).await.context("cannot make a folder for the TPM")?;
    let socket = state.join("socket");
    let option = |name: &str, path: &Path| format!("{name}={}", path.display());
    let output = Command::new("swtpm")
        .args(["socket", "--tpm2", "--daemon", "--terminate"])
        .args(["--tpmstate", &option("dir", &state), "--ctrl", &option("type=unixio,path", &socket)])
        .output()
        .await
        .context("cannot start swtpm")?;
    if !output.status.success() {
        bail!("swtpm does not start: {}", String::from_utf8_lossy(&output.stderr));
    }
    Ok(socket)
}

/// The file with a saved state.
const STATE: &str = "state";

impl Monitor {
    async fn line(&mut self) -> Result<Value> {
        let mut line = String::new();
        if self.output.read_line(&mut line).await.context("cannot read from QEMU")? == 0 {
            bail!("QEMU has ended");
        }
        serde_json::from_str(&line).with_context(|| format!("QEMU said `{line}`"))
    }
}
