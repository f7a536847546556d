//! The health of a phone, by its USB mode, its state in adb and its own answers.

use hatrack_api::cluster_node::Health;

use super::adb::{Check, State, Transport, View};
use super::identify::Mode;

pub(super) const CHECKING: &str = "AdbChecking";
pub(super) const ZOMBIE: &str = "AdbZombie";

/// The reasons while the adb server's list is unknown.
pub(super) const WITHOUT_LIST: [&str; 2] = ["AdbPending", "AdbUnreachable"];

/// What determines the health of a phone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Situation<'a> {
    /// On USB, in a mode without adb.
    Mode(Mode),
    /// The kernel has not authorized the USB device.
    NotAuthorized,
    /// adb reports this state.
    Adb(&'a State),
    /// adb says `device`, and the phone is checked.
    Checked(&'a Check),
    /// It is on the network, and does not answer.
    Away,
    /// No name selects only this phone in adb.
    Ambiguous,
    /// adb lists it on USB, but it is not on the bus.
    Zombie,
    /// On USB with an adb interface, but not in this view.
    Unlisted(&'a View),
}

impl Situation<'_> {
    /// State, reason and message.
    pub(super) fn health(&self) -> Health {
        match self {
            Self::Mode(mode) => of_mode(*mode),
            Self::Adb(state) => of_state(state),
            Self::Checked(check) => of_check(check),
            Self::Unlisted(view) => of_view(view),
            Self::Away => Health::unusable(
                "AdbOffline",
                "it does not answer on the network: check its power, its cable, and that adb listens on its port",
            ),
            Self::Ambiguous => Health::unusable(
                "AdbAmbiguous",
                "no name selects only this phone in `adb -s`: update adb, or use `adb connect` with its IP address",
            ),
            Self::NotAuthorized => Health::unusable(
                "UsbNotAuthorized",
                "the kernel has not authorized it: write 1 to the file `authorized` of its USB device in sysfs",
            ),
            Self::Zombie => Health::unusable(
                ZOMBIE,
                "adb lists it, but it is not on the USB bus: replug it; if this persists, restart the adb server",
            ),
        }
    }
}

/// Whether a phone with this health runs something other than Android, such as its boot ROM or recovery system.
pub(crate) fn is_outside_android(health: &Health) -> bool {
    let modes = Mode::ALL.into_iter().filter(|mode| !mode.is_android()).map(of_mode);
    let states = [State::Bootloader, State::Recovery, State::Sideload, State::Rescue];
    modes.chain(states.iter().map(of_state)).any(|outside| outside.reason == health.reason)
}

fn of_mode(mode: Mode) -> Health {
    const SWITCH_ON: &str = "enable USB debugging in its developer options";
    const APPLE: &str = "hatrack supports only Android phones: unplug it, or leave it to charge";
    let (reason, message) = match mode {
        Mode::Adb | Mode::Mtp | Mode::Ptp | Mode::Tethering | Mode::Midi | Mode::Webcam => ("AdbOff", SWITCH_ON),
        Mode::Accessory => ("AccessoryMode", "an app has switched it to accessory mode: replug it"),
        Mode::Fastboot => ("FastbootMode", "it is in its boot loader: run `fastboot reboot`"),
        Mode::Edl => (
            "EdlMode",
            "Qualcomm's emergency download mode, or a crash dump: hold power for 20 s; if the mode returns, flash it",
        ),
        Mode::Preloader => {
            ("PreloaderMode", "MediaTek's preloader: hold power for 20 s; if the mode returns, flash it")
        }
        Mode::Download => {
            ("DownloadMode", "Unisoc's download mode: hold power for 20 s; if the mode returns, flash it")
        }
        Mode::Rockusb => ("RockusbMode", "Rockchip's loader: power it off and on; if the mode returns, flash it"),
        Mode::Odin => ("OdinMode", "Samsung's download mode: hold power and volume down for 10 s"),
        Mode::Apple => ("AppleDevice", APPLE),
        Mode::AppleDfu => ("AppleDfuMode", APPLE),
        Mode::AppleRecovery => ("AppleRecoveryMode", APPLE),
        Mode::AppleRestore => ("AppleRestoreMode", APPLE),
    };
    Health::unusable(reason, message)
}

fn of_check(check: &Check) -> Health {
    let (reason, message) = match check {
        Check::Running { findings, .. } => return of_findings(findings),
        Check::Pending => (CHECKING, "it has not answered its first command yet"),
        Check::Silent => ("AdbNotAnswering", "it does not answer commands: run `adb reboot`, or hold power for 20 s"),
        Check::Booting => {
            ("AndroidNotBooted", "Android has not finished its start: if this persists, see `adb logcat`")
        }
    };
    Health::unusable(reason, message)
}

/// The health of a phone that runs, by its worst finding.
pub(super) fn of_findings<'a>(findings: impl IntoIterator<Item = &'a Health>) -> Health {
    findings.into_iter().next().cloned().unwrap_or_else(|| of_state(&State::Device))
}

fn of_state(state: &State) -> Health {
    let (reason, message) = match state {
        State::Device => return Health::ready("AdbDevice"),
        State::Offline => ("AdbOffline", "the connection is broken: run `adb reconnect offline`, then replug it"),
        State::Unauthorized => {
            ("AdbUnauthorized", "accept the key on its screen, or give the adb server a key that it accepted before")
        }
        State::Authorizing => ("AdbAuthorizing", "its key is being checked: if this persists, look at its screen"),
        State::Connecting => ("AdbConnecting", "the connection is being established: if this persists, replug it"),
        State::NoPermissions(said) => {
            let message = format!("the adb server may not open it: add a udev rule for the server's user {said}");
            return Health::unusable(
                "AdbNoPermissions",
                message.trim_end().chars().take(MAX_MESSAGE).collect::<String>(),
            );
        }
        State::Bootloader => ("AdbBootloader", "it is in its boot loader: run `fastboot reboot`"),
        State::Recovery => ("AdbRecovery", "it is in its recovery system: run `adb reboot`"),
        State::Sideload => {
            ("AdbSideload", "its recovery system is waiting for a package: sideload one, or run `adb reboot`")
        }
        State::Rescue => ("AdbRescue", "it is in rescue mode: select reboot on its screen"),
        State::Host => ("AdbHost", "it is in USB host mode: plug the cable in the other way round"),
        State::Detached => ("AdbDetached", "it was detached from adb: run `adb attach`, or replug it"),
        State::Unknown => ("AdbUnknown", "adb does not know its state: replug it"),
        State::Other(word) => {
            let message = format!("adb reports the unknown state `{word}`: replug it");
            return Health::unusable("AdbUnknown", message.chars().take(MAX_MESSAGE).collect::<String>());
        }
    };
    Health::unusable(reason, message)
}

/// The health of a phone with an adb interface that adb does not list. Such a phone is never usable.
fn of_view(view: &View) -> Health {
    match view {
        View::NotAsked => Health::unusable(
            "AdbNotAsked",
            "no adb server is configured: set `adb.server` in the agent's configuration",
        ),
        View::Pending => Health::unusable("AdbPending", "the adb server has not answered yet"),
        View::Unreachable(why) => {
            let message = format!("the adb server cannot be reached: {why}");
            Health::unusable("AdbUnreachable", message.chars().take(MAX_MESSAGE).collect::<String>())
        }
        View::Listed(transports) if !transports.iter().any(Transport::is_wired) => Health::unusable(
            "AdbMissing",
            "the adb server lists no phone on USB: if this persists, stop other adb servers, and restart this one with \
             ADB_LIBUSB=0 in its environment",
        ),
        View::Listed(_) => Health::unusable(
            "AdbMissing",
            "the adb server does not list it: if this persists, replug it or restart the adb server",
        ),
    }
}

/// Every phone of a machine can have the same message, so it must be short.
const MAX_MESSAGE: usize = 200;

#[cfg(test)]
mod tests {
    use hatrack_api::cluster_node::HealthState;

    use super::*;

    /// The states of adb, with the expected reason and a part of the message.
    const BY_STATE: [(&str, &str, &str); 15] = [
        ("device", "AdbDevice", ""),
        ("offline", "AdbOffline", "`adb reconnect offline`, then replug it"),
        ("unauthorized", "AdbUnauthorized", "accept the key on its screen"),
        ("authorizing", "AdbAuthorizing", "its key is being checked"),
        ("connecting", "AdbConnecting", "the connection is being established"),
        ("no permissions (user in plugdev group?)", "AdbNoPermissions", "the server's user (user in plugdev group?)"),
        ("bootloader", "AdbBootloader", "`fastboot reboot`"),
        ("recovery", "AdbRecovery", "recovery system: run `adb reboot`"),
        ("sideload", "AdbSideload", "is waiting for a package: sideload one, or run `adb reboot`"),
        ("rescue", "AdbRescue", "rescue mode: select reboot on its screen"),
        ("host", "AdbHost", "plug the cable in the other way round"),
        ("detached", "AdbDetached", "`adb attach`, or replug it"),
        ("unknown", "AdbUnknown", "adb does not know its state: replug it"),
        ("levitating", "AdbUnknown", "adb reports the unknown state `levitating`"),
        ("", "AdbUnknown", "replug it"),
    ];

    /// The same for USB modes.
    const BY_MODE: [(Mode, &str, &str); Mode::ALL.len()] = [
        (Mode::Adb, "AdbOff", "enable USB debugging"),
        (Mode::Mtp, "AdbOff", "enable USB debugging"),
        (Mode::Ptp, "AdbOff", "enable USB debugging"),
        (Mode::Tethering, "AdbOff", "enable USB debugging"),
        (Mode::Midi, "AdbOff", "enable USB debugging"),
        (Mode::Webcam, "AdbOff", "enable USB debugging"),
        (Mode::Accessory, "AccessoryMode", "an app has switched it to accessory mode: replug it"),
        (Mode::Fastboot, "FastbootMode", "boot loader: run `fastboot reboot`"),
        (Mode::Edl, "EdlMode", "Qualcomm's emergency download mode, or a crash dump: hold power"),
        (Mode::Preloader, "PreloaderMode", "MediaTek's preloader: hold power"),
        (Mode::Download, "DownloadMode", "Unisoc's download mode: hold power"),
        (Mode::Rockusb, "RockusbMode", "Rockchip's loader: power it off and on"),
        (Mode::Odin, "OdinMode", "Samsung's download mode: hold power and volume down"),
        (Mode::Apple, "AppleDevice", "supports only Android phones"),
        (Mode::AppleDfu, "AppleDfuMode", "supports only Android phones"),
        (Mode::AppleRecovery, "AppleRecoveryMode", "supports only Android phones"),
        (Mode::AppleRestore, "AppleRestoreMode", "supports only Android phones"),
    ];

    fn assert_says(health: &Health, reason: &str, words: &str, of: &dyn std::fmt::Debug) {
        assert_eq!(health.reason, reason, "{of:?}");
        assert!(health.message.contains(words), "{of:?}: {}", health.message);
        let is_ready = reason == "AdbDevice";
        assert_eq!((health.state == HealthState::Ready, health.message.is_empty()), (is_ready, is_ready), "{of:?}");
    }

    #[test]
    fn every_state_has_a_reason_and_a_message() {
        for (word, reason, words) in BY_STATE {
            assert_says(&Situation::Adb(&State::from_text(word)).health(), reason, words, &word);
        }
        assert_eq!(BY_MODE.map(|(mode, ..)| mode), Mode::ALL, "each mode has a row");
        for (mode, reason, words) in BY_MODE {
            assert_says(&Situation::Mode(mode).health(), reason, words, &mode);
            assert_eq!(is_outside_android(&of_mode(mode)), !mode.is_android(), "{mode:?}");
        }
        let unreachable = View::Unreachable("connection refused".to_owned());
        for (view, reason, words) in [
            (&View::NotAsked, "AdbNotAsked", "set `adb.server` in the agent's configuration"),
            (&View::Pending, "AdbPending", "has not answered yet"),
            (&unreachable, "AdbUnreachable", "cannot be reached: connection refused"),
            (&View::Listed(vec![]), "AdbMissing", "with ADB_LIBUSB=0"),
            (&View::Listed(vec![Transport::default()]), "AdbMissing", "the adb server does not list it"),
        ] {
            assert_says(&Situation::Unlisted(view).health(), reason, words, view);
        }
        assert_says(
            &Situation::NotAuthorized.health(),
            "UsbNotAuthorized",
            "write 1 to the file `authorized`",
            &"held back",
        );
        assert_says(&Situation::Zombie.health(), "AdbZombie", "it is not on the USB bus: replug it", &"a zombie");
    }

    #[test]
    fn foreign_texts_in_messages_are_truncated() {
        let long = "\u{1F4A5}".repeat(600);
        let view = View::Unreachable(long.clone());
        for situation in [
            Situation::Adb(&State::NoPermissions(long.clone())),
            Situation::Adb(&State::Other(long)),
            Situation::Unlisted(&view),
        ] {
            assert_eq!(situation.health().message.chars().count(), MAX_MESSAGE, "{situation:?}");
        }
    }
}
