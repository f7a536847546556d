//! The hardware id, which identifies the machine whatever is installed on it.
//!
//! The first usable source is taken:
//!
//! 1. the SMBIOS UUID. Only root can read it, so systemd passes it to the agent as the credential [`CREDENTIAL`]. An
//!    empty credential means that the machine has none.
//! 2. the device tree's serial number.
//! 3. the lowest globally unique MAC address, of a built-in interface if there is one, else of a USB interface.
//!
//! If a source cannot be read, the search ends with an error. Otherwise, an agent that lost its credential would use
//! its MAC address and count as another machine.
//!
//! A configured id ([`Given`]) takes precedence over all of them, so that a new network card does not change the
//! machine's id.

use std::io;

use hatrack_api::enrollment::MACHINE_ID_PREFIX;
use ring::hmac;

use crate::firmware::{DEVICE_TREE, is_filler};
use crate::given_id::has_form;
pub use crate::given_id::{Given, InvalidId};
use crate::network;
use crate::root::{Root, Unreadable};

/// Name of the credential with the SMBIOS UUID.
pub const CREDENTIAL: &str = "product_uuid";

/// UUIDs that many machines share. Not listed are UUIDs of one repeated byte and those that end in
/// `ffff-ffff-ffff-ffffffffffff`, which are always rejected. UUIDs that the firmware derives from a MAC address or
/// service tag are unique.
const SHARED: [&str; 16] = [
    // AMI's default, in both byte orders (OSHI issue 2417; FreeBSD, `libexec/rc/rc.d/hostid`).
    "03000200-0400-0500-0006-000700080009",
    "00020003-0004-0005-0006-000700080009",
    // Others from FreeBSD's list.
    "07090201-0103-0301-0807-060504030201",
    "11111111-2222-3333-4444-555555555555",
    "890e2d14-cacd-45d1-ae66-bc80e8bfeb0f",
    "8e275844-178f-44a8-aceb-a7d7e5178c63",
    "dc698397-fa54-4cf2-82c8-b1b5307a6a7f",
    // Dell's for an unset service tag (seven spaces), in both byte orders.
    "4c4c4544-0000-2010-8020-80c04f202020",
    "44454c4c-0000-1020-8020-80c04f202020",
    // Placeholders of boards that are sold alone (FOG project, `Host` class; Insyde).
    "12345678-1234-5678-90ab-cddeefaabbcc",
    "12345678-1234-5678-1234-567812345678",
    "00010203-0405-0607-0809-0a0b0c0d0e0f",
    "01020304-0506-0708-090a-0b0c0d0e0f10",
    "01234567-89ab-cdef-0123-456789abcdef",
    "deadbeef-dead-beef-dead-beefdeadbeef",
    // EDK II's example (SolidRun/lx2160a_uefi issue 4).
    "8a95d198-7f46-11e5-bf8b-08002704d48e",
];

/// See machine-id(5).
const MACHINE_ID: &str = "/etc/machine-id";

/// The application id for hashing the machine id, which machine-id(5) asks to keep confidential. `systemd-id128
/// machine-id --app-specific=6f5929afdfa14bfb8c2d55afb85dc13f` prints the same hash.
const APPLICATION: [u8; 16] = 0x6f59_29af_dfa1_4bfb_8c2d_55af_b85d_c13f_u128.to_be_bytes();

/// The hardware id for `hardware-id = "machine-id"`. Without a machine id this is an error; other sources are not
/// tried.
fn of_machine_id(root: &Root) -> Result<String, Unreadable> {
    let text = root.text(MACHINE_ID)?.unwrap_or_default();
    let id = u128::from_str_radix(&text, 16).ok().filter(|_| is_machine_id(&text));
    let id = id.ok_or_else(|| Unreadable {
        path: MACHINE_ID.into(),
        source: io::Error::new(
            io::ErrorKind::InvalidData,
            "it contains no machine id: create one with `systemd-machine-id-setup`",
        ),
    })?;
    Ok(format!("{MACHINE_ID_PREFIX}{:032x}", application_specific(id)))
}

/// machine-id(5): 32 lower-case hex digits. During the first boot it is `uninitialized`.
pub(super) fn is_machine_id(text: &str) -> bool {
    text.len() == 32 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// Like `sd_id128_get_machine_app_specific`: a version 4 UUID from the first half of an HMAC-SHA256 (systemd,
/// `src/libsystemd/sd-id128/sd-id128.c`).
fn application_specific(machine_id: u128) -> u128 {
    const VERSION: u128 = 0xf << 76;
    const VARIANT: u128 = 0b11 << 62;
    let key = hmac::Key::new(hmac::HMAC_SHA256, &machine_id.to_be_bytes());
    let half =
        hmac::sign(&key, &APPLICATION).as_ref().iter().take(16).fold(0, |id, byte| (id << 8) | u128::from(*byte));
    (half & !VERSION & !VARIANT) | (4 << 76) | (0b10 << 62)
}

/// Reads the hardware id. UUIDs and addresses are in lower case.
pub(super) fn read(root: &Root) -> Result<Option<String>, Unreadable> {
    if let Some(given) = root.given_id() {
        return match given {
            Given::Id(id) => Ok(Some(id.clone())),
            Given::MachineId => of_machine_id(root).map(Some),
        };
    }
    if let Some(uuid) = smbios(root)? {
        return Ok(Some(uuid));
    }
    let serial = root.text(format!("{DEVICE_TREE}/serial-number"))?;
    if let Some(serial) = serial.filter(|serial| is_serial(serial)) {
        return Ok(Some(serial));
    }
    Ok(lowest_address(&network::ports(root)?))
}

fn smbios(root: &Root) -> Result<Option<String>, Unreadable> {
    let handed = root.credential(CREDENTIAL)?;
    let text = match handed {
        Some(text) => Some(text),
        None => root.text("/sys/class/dmi/id/product_uuid")?,
    };
    Ok(text.as_deref().and_then(trusted_uuid))
}

/// The UUID in lower case; `None` if it is invalid or shared by many machines.
pub fn trusted_uuid(text: &str) -> Option<String> {
    let uuid = text.trim().to_ascii_lowercase();
    let groups: Vec<_> = uuid.split('-').collect();
    let shape = groups.iter().map(|group| group.len()).eq([8, 4, 4, 4, 12]);
    let is_hex = groups.iter().all(|group| group.bytes().all(|byte| byte.is_ascii_hexdigit()));
    if !shape || !is_hex {
        return None;
    }
    let digits = groups.concat();
    let one_byte = digits.as_bytes().chunks(2).all(|byte| byte == &digits.as_bytes()[..2]);
    let unset = digits.ends_with("ffffffffffffffffffffffff");
    let shared = SHARED.contains(&uuid.as_str());
    (!one_byte && !unset && !shared).then_some(uuid)
}

/// Whether a device-tree serial number can be unique and has the format of an id.
pub fn is_serial(text: &str) -> bool {
    let mut digits: Vec<u8> = text.bytes().filter(u8::is_ascii_alphanumeric).collect();
    let counted = digits.windows(2).all(|pair| pair[1] == pair[0] + 1 || (pair[0], pair[1]) == (b'9', b'0'));
    digits.sort_unstable();
    digits.dedup();
    has_form(text) && text.len() >= 4 && digits.len() > 1 && !counted && !is_filler(text)
}

/// The lowest globally unique address of the built-in interfaces, or else of the USB interfaces.
fn lowest_address(ports: &[network::Port]) -> Option<String> {
    let lowest = |on_usb| {
        let addresses =
            ports.iter().filter(|port| port.on_usb == on_usb).filter_map(|port| port.interface.mac.as_deref());
        addresses.filter(|address| is_of_a_maker(address)).min().map(str::to_owned)
    };
    lowest(false).or_else(|| lowest(true))
}

/// Whether an Ethernet address is globally unique: it has six bytes, and the two lowest bits of the first one (group
/// and local) are 0 (IEEE 802, 8.2).
fn is_of_a_maker(address: &str) -> bool {
    let bytes: Option<Vec<u8>> = address.split(':').map(|byte| u8::from_str_radix(byte, 16).ok()).collect();
    let Some([first, rest @ ..]) = bytes.as_deref() else { return false };
    rest.len() == 5 && first.trailing_zeros() >= 2 && rest.iter().any(|byte| byte != first)
}

#[cfg(test)]
mod tests {
    use hatrack_fixtures::{MachineCopy, machine_copy};
    use proptest::prelude::*;

    use super::*;
    use crate::given_id::MAX_LENGTH;

    const UUID: &str = "4c4c4544-0044-3510-8052-b4c04f4b3032";
    const FILE: &str = "sys/class/dmi/id/product_uuid";

    /// A machine with the Ethernet address `70:85:c2:1d:3e:5f` and this UUID.
    fn machine(uuid: &str) -> MachineCopy {
        let copy = machine_copy("vm-empty").unwrap();
        copy.write("sys/class/net/enp1s0/address", "70:85:c2:1d:3e:5f\n").unwrap();
        copy.write(FILE, uuid).unwrap();
        copy
    }

    fn id(copy: &MachineCopy) -> Option<String> {
        read(&Root::at(copy.path())).unwrap()
    }

    #[test]
    fn shared_uuids_are_rejected() {
        for good in [UUID, "03aa02fc-0414-05d0-c606-a80700080009", "00000000-0000-0000-0000-ac1f6b0e5045"] {
            assert_eq!(trusted_uuid(good).as_deref(), Some(good));
        }
        assert_eq!(trusted_uuid(&format!(" {} \n", UUID.to_uppercase())).as_deref(), Some(UUID));
        let bad = [
            "",
            "none",
            "Not Settable",
            "00000000-0000-0000-0000-000000000000",
            "FFFFFFFF-FFFF-FFFF-FFFF-FFFFFFFFFFFF",
            "ffffff00-ffff-ffff-ffff-ffffffffffff",
            "11111111-1111-1111-1111-111111111111",
            "03000200-0400-0500-0006-000700080009",
            "4C4C4544-0000-2010-8020-80C04F202020",
            "4c4c4544-0044-3510-8052-b4c04f4b303",
            "4c4c4544-0044-3510-8052-b4c04f4b303g",
            "4c4c4544004435108052b4c04f4b3032",
            "4c4c-45440044-3510-8052-b4c04f4b3032",
        ];
        for uuid in bad.into_iter().chain(SHARED) {
            assert_eq!(trusted_uuid(uuid), None, "{uuid}");
        }
    }

    #[test]
    fn uuid_takes_precedence_unless_it_is_invalid() {
        assert_eq!(id(&machine(UUID)).as_deref(), Some(UUID));
        assert_eq!(id(&machine("03000200-0400-0500-0006-000700080009")).as_deref(), Some("70:85:c2:1d:3e:5f"));
        let absent = machine(UUID);
        absent.remove(FILE).unwrap();
        assert_eq!(id(&absent).as_deref(), Some("70:85:c2:1d:3e:5f"));
    }

    #[test]
    fn unreadable_uuid_is_an_error() {
        let copy = machine(UUID);
        copy.make_unreadable(FILE).unwrap();
        let error = read(&Root::at(copy.path())).unwrap_err();
        assert_eq!(error.path.to_string_lossy(), "/sys/class/dmi/id/product_uuid");
        let host = crate::host::collect(&Root::at(copy.path()));
        assert_eq!((host.hardware_id, host.unreadable.len()), (None, 1));
    }

    #[test]
    fn credential_replaces_the_file_that_only_root_can_read() {
        let copy = machine(UUID);
        copy.make_unreadable(FILE).unwrap();
        let credentials = tempfile::tempdir().unwrap();
        let with = || Root::at(copy.path()).with_credentials(credentials.path());
        assert!(read(&with()).is_err(), "there is no credential");
        std::fs::write(credentials.path().join(CREDENTIAL), format!("{UUID}\n")).unwrap();
        assert_eq!(read(&with()).unwrap().as_deref(), Some(UUID));
        std::fs::write(credentials.path().join(CREDENTIAL), "").unwrap();
        assert_eq!(
            read(&with()).unwrap().as_deref(),
            Some("70:85:c2:1d:3e:5f"),
            "an empty credential means that there is no UUID"
        );
    }

    #[test]
    fn configured_id_takes_precedence_over_the_hardware() {
        let given = |copy: &MachineCopy, text: &str| {
            read(&Root::at(copy.path()).with_hardware_id(Some(text.parse().unwrap()))).map(Option::unwrap)
        };
        let copy = machine(UUID);
        assert_eq!(given(&copy, "rack3-slot7").unwrap(), "rack3-slot7");
        copy.make_unreadable(FILE).unwrap();
        assert_eq!(given(&copy, "rack3-slot7").unwrap(), "rack3-slot7", "the hardware is not read");

        copy.write("etc/machine-id", "2d9c84a1f0e34b7c9a5d6e7f80112233\n").unwrap();
        let by_systemd = "machine-id:9c54f010f07646b59d9fe0a5785d1036";
        assert_eq!(given(&copy, "machine-id").unwrap(), by_systemd, "the output of systemd-id128");
        for none in ["", "uninitialized\n", "2D9C84A1F0E34B7C9A5D6E7F80112233\n", "2d9c84a1"] {
            copy.write("etc/machine-id", none).unwrap();
            let error = given(&copy, "machine-id").unwrap_err().sentence();
            assert!(error.contains("/etc/machine-id") && error.contains("systemd-machine-id-setup"), "{error}");
        }
        copy.remove("etc/machine-id").unwrap();
        assert!(given(&copy, "machine-id").is_err(), "no other source is used");
    }

    #[test]
    fn invalid_configured_ids_are_refused() {
        for good in ["a", "rack3-slot7", "i-0abc1234def567890", "vm_12.example", UUID, "machine-id"] {
            assert_eq!(String::from(good.parse::<Given>().unwrap()), good);
        }
        for bad in ["", " ", "two words", "-a", "a-", "ü", &"a".repeat(65)] {
            assert!(matches!(bad.parse::<Given>(), Err(InvalidId::Form(_))), "{bad}");
        }
        for bad in ["none", "unknown", "Default", "0", "123456789"] {
            assert!(matches!(bad.parse::<Given>(), Err(InvalidId::Filler(_))), "{bad}");
        }
    }

    #[test]
    fn only_unique_serial_numbers_are_ids() {
        for good in ["10000000a3b1c2d4", "1424524012345", "SN-12.34:5_6"] {
            assert!(is_serial(good), "{good}");
        }
        let bad = ["", "0", "0000000000000000", "0123456789", "1234567890", "abcdef", "Default string"];
        for serial in bad.into_iter().chain(["unknown", "a b c d", "-123x", "12€34", "To be filled by O.E.M.", "a1b"])
        {
            assert!(!is_serial(serial), "{serial}");
        }
        assert!(!is_serial(&"ab".repeat(40)));
    }

    #[test]
    fn lowest_global_address_of_a_built_in_interface_is_used() {
        let port = |mac: &str, on_usb| {
            let name = mac.to_owned();
            let interface =
                hatrack_api::cluster_node::Interface { name, mac: Some(mac.to_owned()), speed: None, carrier: None };
            network::Port { interface, on_usb }
        };
        let dongle = port("00:e0:4c:00:00:01", true);
        let cases = [
            (
                "the lowest",
                vec![port("70:85:c2:1d:3e:5f", false), port("3c:ec:ef:44:a1:b0", false)],
                Some("3c:ec:ef:44:a1:b0"),
            ),
            ("no dongle beside it", vec![port("70:85:c2:1d:3e:5f", false), dongle.clone()], Some("70:85:c2:1d:3e:5f")),
            ("a dongle alone", vec![dongle], Some("00:e0:4c:00:00:01")),
            ("locally administered", vec![port("52:54:00:8a:1c:3e", false)], None),
            ("multicast", vec![port("01:00:5e:00:00:01", false)], None),
            ("zeros", vec![port("00:00:00:00:00:00", false)], None),
            ("InfiniBand", vec![port("a0:88:c2:03:00:60:1b:a9", false)], None),
            ("nothing", vec![], None),
        ];
        for (name, ports, expected) in cases {
            assert_eq!(lowest_address(&ports).as_deref(), expected, "{name}");
        }
    }

    proptest! {
        #[test]
        fn accepted_uuids_are_valid_and_not_shared(text in "[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}|\\PC{0,40}") {
            if let Some(uuid) = trusted_uuid(&text) {
                prop_assert!(uuid.len() == 36 && !SHARED.contains(&uuid.as_str()));
                prop_assert_eq!(uuid.as_str(), text.trim().to_ascii_lowercase());
                prop_assert_eq!(trusted_uuid(&uuid), Some(uuid));
            }
        }

        #[test]
        fn accepted_serial_numbers_fit_the_schema(text in "\\PC{0,80}|[0-9a-zA-Z.:_-]{0,80}") {
            if is_serial(&text) {
                prop_assert!(text.len() <= MAX_LENGTH && text.is_ascii());
                let ends = text.bytes().next().into_iter().chain(text.bytes().last());
                prop_assert!(ends.into_iter().all(|end| end.is_ascii_alphanumeric()), "{}", text);
            }
        }
    }
}
