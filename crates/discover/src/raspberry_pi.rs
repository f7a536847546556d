//! Raspberry Pi boards, their HATs and cameras, from the device tree.

use hatrack_api::cluster_node::{AddOn, Board, DeviceClass, Health, attribute};

use crate::detected_device::{DetectedDevice, Key};
use crate::firmware::{DEVICE_TREE, cut};
use crate::root::{Root, Unreadable};

const I2C: &str = "/sys/bus/i2c/devices";
const VIDEO: &str = "/sys/class/video4linux";

/// Boards by bits 4 to 11 of the revision code (raspberrypi/documentation, `raspberry-pi/revision-codes.adoc`).
const MODELS: [(u32, &str); 26] = [
    (0x00, "Model A"),
    (0x01, "Model B"),
    (0x02, "Model A Plus"),
    (0x03, "Model B Plus"),
    (0x04, "2 Model B"),
    (0x06, "Compute Module 1"),
    (0x08, "3 Model B"),
    (0x09, "Zero"),
    (0x0a, "Compute Module 3"),
    (0x0c, "Zero W"),
    (0x0d, "3 Model B Plus"),
    (0x0e, "3 Model A Plus"),
    (0x10, "Compute Module 3 Plus"),
    (0x11, "4 Model B"),
    (0x12, "Zero 2 W"),
    (0x13, "400"),
    (0x14, "Compute Module 4"),
    (0x15, "Compute Module 4S"),
    (0x17, "5 Model B"),
    (0x18, "Compute Module 5"),
    (0x19, "500"),
    (0x1a, "Compute Module 5 Lite"),
    (0x1b, "Compute Module 0"),
    (0x05, "Alpha"),
    (0x0f, "internal use only (type f)"),
    (0x16, "internal use only (type 16)"),
];

/// A new-style revision code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Revision {
    /// Type of the board, bits 4 to 11.
    pub board: u32,
    /// Memory in MiB, bits 20 to 22.
    pub memory: u32,
}

impl Revision {
    /// Parses the device-tree property `linux,revision`, a big-endian revision code.
    pub fn parse(property: &[u8]) -> Option<Self> {
        Self::of(u32::from_be_bytes(property.try_into().ok()?))
    }

    /// Parses a revision code; `None` for an old-style code (bit 23 is 0).
    pub fn of(code: u32) -> Option<Self> {
        let is_new = code & (1 << 23) != 0;
        is_new.then_some(Self { board: (code >> 4) & 0xff, memory: 256 << ((code >> 20) & 0b111) })
    }

    /// Name of the board with its memory, `Raspberry Pi 5 Model B (8 GB)`; `None` for an unknown type.
    pub fn model(self) -> Option<String> {
        let (_, name) = MODELS.iter().find(|(board, _)| *board == self.board)?;
        let memory =
            if self.memory < 1024 { format!("{} MB", self.memory) } else { format!("{} GB", self.memory / 1024) };
        Some(format!("Raspberry Pi {name} ({memory})"))
    }
}

/// The board; `None` if this is not a Raspberry Pi.
pub fn board(root: &Root) -> Result<Option<Board>, Unreadable> {
    if !is_raspberry_pi(root)? {
        return Ok(None);
    }
    let code = root.bytes(format!("{DEVICE_TREE}/system/linux,revision"))?;
    let model = match code.as_deref().and_then(Revision::parse).and_then(Revision::model) {
        Some(model) => Some(model),
        // For boards that are newer than the table, and for old-style codes.
        None => root.text(format!("{DEVICE_TREE}/model"))?,
    };
    let Some(model) = model else { return Ok(None) };
    let vendor = Some("Raspberry Pi".to_owned());
    Ok(Some(Board { vendor, model: cut(&model, 128), add_ons: hats(root)? }))
}

fn is_raspberry_pi(root: &Root) -> Result<bool, Unreadable> {
    let compatible = root.text(format!("{DEVICE_TREE}/compatible"))?.unwrap_or_default();
    Ok(is_compatible(&compatible))
}

/// Whether the device-tree property `compatible`, a NUL-separated list, is that of a Raspberry Pi.
pub fn is_compatible(property: &str) -> bool {
    property.split('\0').any(|id| id.starts_with("raspberrypi,"))
}

/// The HATs on the board. The firmware names the first node `hat`; names of further ones vary. The EEPROM is only a
/// hint: accelerators on a HAT are detected by their PCI id.
pub(crate) fn hats(root: &Root) -> Result<Vec<AddOn>, Unreadable> {
    /// The schema's limit.
    const MOST: usize = 8;
    let names = root.entries(DEVICE_TREE)?.unwrap_or_default();
    let is_hat = |name: &&String| {
        name.strip_prefix("hat").is_some_and(|rest| !rest.starts_with(|c: char| c.is_ascii_alphabetic()))
    };
    let hats = names.iter().filter(is_hat).map(|name| hat(root, name));
    hats.filter_map(Result::transpose).take(MOST).collect()
}

/// One HAT; `None` if its EEPROM names no product.
fn hat(root: &Root, name: &str) -> Result<Option<AddOn>, Unreadable> {
    let read = |property| root.text(format!("{DEVICE_TREE}/{name}/{property}"));
    let Some(product) = read("product")? else { return Ok(None) };
    Ok(add_on(&product, &read("vendor")?.unwrap_or_default(), &read("uuid")?.unwrap_or_default()))
}

/// A HAT from the texts of its EEPROM; `None` without a product.
pub fn add_on(product: &str, vendor: &str, uuid: &str) -> Option<AddOn> {
    let is_told = uuid.bytes().any(|byte| byte.is_ascii_alphanumeric() && byte != b'0');
    let uuid = is_told.then(|| cut(uuid, 64));
    (!product.is_empty()).then(|| AddOn { vendor: cut(vendor, 64), product: cut(product, 64), uuid })
}

/// AI Cameras: IMX500 sensors with a neural processor, on the I2C bus.
pub fn cameras(root: &Root) -> Result<Vec<DetectedDevice>, Unreadable> {
    if !is_raspberry_pi(root)? {
        return Ok(Vec::new());
    }
    let names = root.entries(I2C)?.unwrap_or_default();
    names.iter().map(|name| camera(root, name)).filter_map(Result::transpose).collect()
}

fn camera(root: &Root, name: &str) -> Result<Option<DetectedDevice>, Unreadable> {
    let driver = root.link_name(format!("{I2C}/{name}/driver"))?;
    let node = root.link(format!("{I2C}/{name}/of_node"))?;
    let node = node.map(|path| path.to_string_lossy().into_owned()).unwrap_or_default();
    let is_imx500 = |text: &str| text == "imx500" || text.starts_with("imx500@");
    let last = node.rsplit('/').next().unwrap_or_default();
    if !is_imx500(last) && !driver.as_deref().is_some_and(is_imx500) {
        return Ok(None);
    }
    let key = Key { class: DeviceClass::Accelerator, slot: slot(&node, name), ids: "imx500".to_owned(), serial: None };
    let health = match &driver {
        Some(_) => Health::ready("DriverBound"),
        // The camera is in the device tree, so its overlay is loaded.
        None => Health::unusable(
            "NoDriver",
            "no driver is bound to the camera: check its cable, and see the kernel log for `imx500`",
        ),
    };
    let mut detected = DetectedDevice::new(key, health)
        .text(attribute::VENDOR, Some("sony"))
        .text(attribute::MODEL, Some("IMX500"))
        .text(attribute::FAMILY, Some("imx500"))
        .text(attribute::DRIVER, driver);
    detected.nodes = subdevices(root, name)?;
    Ok(Some(detected))
}

/// The location of the camera: the I2C bus in the device tree, because Linux may renumber buses.
/// `…/i2c@88000/imx500@1a` becomes `i2c@88000/1a`.
fn slot(node: &str, name: &str) -> String {
    let mut parts = node.rsplit('/');
    let address = parts.next().and_then(|last| last.split_once('@')).map(|(_, address)| address);
    match (parts.next(), address) {
        (Some(bus), Some(address)) => format!("{bus}/{address}"),
        _ => format!("i2c/{name}"),
    }
}

/// The video subdevices of the camera's driver, which are named after it: `imx500 10-001a`.
fn subdevices(root: &Root, name: &str) -> Result<Vec<String>, Unreadable> {
    let mut nodes = Vec::new();
    for video in root.entries(VIDEO)?.unwrap_or_default() {
        if video.starts_with("v4l-subdev")
            && root.text(format!("{VIDEO}/{video}/name"))?.is_some_and(|text| text.split(' ').any(|word| word == name))
        {
            nodes.push(format!("/dev/{video}"));
        }
    }
    Ok(nodes)
}

#[cfg(test)]
mod tests {
    use hatrack_fixtures::{machine, machine_copy};
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn type_bits_determine_the_model() {
        let cases = [
            (0x00d0_4170, Some("Raspberry Pi 5 Model B (8 GB)")),
            (0x02d0_4171, Some("Raspberry Pi 5 Model B (8 GB)")),
            (0x00c0_3111, Some("Raspberry Pi 4 Model B (4 GB)")),
            (0x0090_0092, Some("Raspberry Pi Zero (512 MB)")),
            (0x00d0_41a0, Some("Raspberry Pi Compute Module 5 Lite (8 GB)")),
            (0x00d0_4ff0, None),
            (0x0000_000e, None),
        ];
        for (code, expected) in cases {
            assert_eq!(Revision::of(code).and_then(Revision::model).as_deref(), expected, "{code:#x}");
        }
    }

    #[test]
    fn unknown_board_is_named_by_its_device_tree() {
        let copy = machine_copy("pi5-ai-hat-plus").unwrap();
        copy.write("sys/firmware/devicetree/base/system/linux,revision", [0x00, 0xd0, 0x4f, 0xf0]).unwrap();
        let model = |copy: &hatrack_fixtures::MachineCopy| board(&Root::at(copy.path())).unwrap().unwrap().model;
        assert_eq!(model(&copy), "Raspberry Pi 5 Model B Rev 1.0");
        copy.write("sys/firmware/devicetree/base/system/linux,revision", [0x00]).unwrap();
        assert_eq!(model(&copy), "Raspberry Pi 5 Model B Rev 1.0");
        copy.make_unreadable("sys/firmware/devicetree/base/hat/product").unwrap();
        assert!(board(&Root::at(copy.path())).is_err(), "the HAT could not be read");
    }

    #[test]
    fn hat_without_a_product_is_ignored() {
        let pi = machine("pi5-ai-hat-plus-2").unwrap();
        let board = board(&Root::at(pi.path())).unwrap().unwrap();
        let products: Vec<_> = board.add_ons.iter().map(|hat| hat.product.as_str()).collect();
        assert_eq!(products, ["AI HAT+ 2"]);
    }

    #[test]
    fn other_boards_are_not_raspberry_pis() {
        let jetson = machine("jetson-orin-nano").unwrap();
        assert_eq!(board(&Root::at(jetson.path())).unwrap(), None);
        assert!(cameras(&Root::at(jetson.path())).unwrap().is_empty());
    }

    #[test]
    fn ai_camera_is_an_accelerator_and_a_plain_camera_is_not() {
        let pi = machine("pi5-ai-camera").unwrap();
        let cameras = cameras(&Root::at(pi.path())).unwrap();
        assert_eq!(cameras.len(), 1);
        assert_eq!((cameras[0].key.slot.as_str(), cameras[0].key.ids.as_str()), ("i2c@88000/1a", "imx500"));
        assert_eq!(cameras[0].nodes, ["/dev/v4l-subdev2"]);
        assert_eq!(cameras[0].health, Health::ready("DriverBound"));
    }

    #[test]
    fn ai_camera_without_its_driver_is_unusable() {
        let copy = machine_copy("pi5-ai-camera").unwrap();
        copy.remove("sys/bus/i2c/devices/10-001a/driver").unwrap();
        copy.remove("sys/class/video4linux").unwrap();
        let cameras = cameras(&Root::at(copy.path())).unwrap();
        assert_eq!((cameras[0].key.slot.as_str(), cameras[0].health.reason.as_str()), ("i2c@88000/1a", "NoDriver"));
        assert!(!cameras[0].health.is_usable() && cameras[0].nodes.is_empty());
    }

    proptest! {
        #[test]
        fn arbitrary_revision_codes_do_not_panic(code in any::<u32>()) {
            prop_assert_eq!(Revision::parse(&code.to_be_bytes()), Revision::of(code));
            if let Some(revision) = Revision::of(code) {
                prop_assert!(revision.board <= 0xff && (256..=32768).contains(&revision.memory));
                let _ = revision.model();
            }
        }

        #[test]
        fn arbitrary_device_tree_texts_do_not_panic(text in prop::collection::vec(any::<u8>(), 0..80)) {
            let folder = tempfile::tempdir().unwrap();
            let base = folder.path().join("sys/firmware/devicetree/base/hat");
            std::fs::create_dir_all(&base).unwrap();
            std::fs::write(base.join("../compatible"), b"raspberrypi,5-model-b\0").unwrap();
            for name in ["product", "vendor", "uuid", "../model"] {
                std::fs::write(base.join(name), &text).unwrap();
            }
            let board = board(&Root::at(folder.path())).unwrap();
            for hat in board.iter().flat_map(|board| &board.add_ons) {
                prop_assert!(!hat.product.is_empty() && hat.product.chars().count() <= 64);
            }
        }
    }
}
