//! GPU models by PCI id. `models.ids` describes its format.

use std::sync::LazyLock;

const TABLE: &str = include_str!("models.ids");

/// A model in the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Model {
    pub name: &'static str,
    mark: u8,
}

impl Model {
    /// Whether it is inside a processor or chipset.
    pub(super) fn is_integrated(self) -> bool {
        matches!(self.mark, INTEGRATED | FOR_COMPUTE)
    }
}

/// The model with these ids.
pub(super) fn of(vendor: u16, device: u16) -> Option<Model> {
    find(vendor, device).filter(|model| model.mark != DISPLAY)
}

/// Whether the ids are those of an old display chip without compute support.
pub(super) fn is_display_chip(vendor: u16, device: u16) -> bool {
    find(vendor, device).is_some_and(|model| model.mark == DISPLAY)
}

/// Whether the ids are those of a GPU inside a processor that is built for compute, with one memory for both.
pub(super) fn is_built_for_compute(vendor: u16, device: u16) -> bool {
    find(vendor, device).is_some_and(|model| model.mark == FOR_COMPUTE)
}

/// Whether the ids are those of a GPU whose data does not pass its PCIe link: it is inside the processor, or joined to
/// it by NVLink-C2C as in GH200, GB200 and GB300 (NVIDIA/open-gpu-kernel-modules, `detect-self-hosted.h`).
pub(crate) fn bypasses_pcie(vendor: u16, device: u16) -> bool {
    matches!((vendor, device), (0x10de, 0x2340..=0x237f | 0x2940..=0x297f | 0x31a1 | 0x31c0..=0x31ff))
        || find(vendor, device).is_some_and(Model::is_integrated)
}

const INTEGRATED: u8 = b'+';
const FOR_COMPUTE: u8 = b'*';
const DISPLAY: u8 = b'-';

/// A scan asks several times for each GPU, so the table is sorted by ids once.
fn find(vendor: u16, device: u16) -> Option<Model> {
    static SORTED: LazyLock<Vec<((u16, u16), Model)>> = LazyLock::new(|| {
        let mut models: Vec<_> = TABLE.lines().filter_map(Line::parse).flat_map(Line::models).collect();
        models.sort_by_key(|(ids, _)| *ids);
        models.shrink_to_fit();
        models
    });
    let index = SORTED.binary_search_by_key(&(vendor, device), |(ids, _)| *ids).ok()?;
    SORTED.get(index).map(|(_, model)| *model)
}

/// One line: `1002+9874 Radeon R5/R6/R7 Graphics`.
struct Line {
    vendor: &'static str,
    mark: u8,
    devices: &'static str,
    name: &'static str,
}

impl Line {
    fn parse(line: &'static str) -> Option<Self> {
        let (ids, name) = line.split_once(' ').unwrap_or((line, ""));
        let (vendor, rest) = ids.split_at_checked(4)?;
        let (mark, devices) = rest.split_at_checked(1)?;
        Some(Self { vendor, mark: *mark.as_bytes().first()?, devices, name })
    }

    fn models(self) -> impl Iterator<Item = ((u16, u16), Model)> {
        let id = |text: &str| u16::from_str_radix(text, 16).ok();
        let (vendor, model) = (id(self.vendor), Model { name: self.name, mark: self.mark });
        self.devices.split(',').filter_map(move |device| Some(((vendor?, id(device)?), model)))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_line_is_valid_and_every_id_is_unique() {
        let mut ids = BTreeSet::new();
        for text in TABLE.lines().filter(|line| !line.starts_with('#')) {
            let line = Line::parse(text).unwrap();
            let is_display = line.mark == DISPLAY;
            assert!([DISPLAY, INTEGRATED, FOR_COMPUTE, b':'].contains(&line.mark), "{text}");
            assert_eq!(line.name.is_empty(), is_display, "{text}");
            assert!(line.name.chars().count() <= 64, "{text}");
            for device in line.devices.split(',') {
                assert!(device.len() == 4 && u16::from_str_radix(device, 16).is_ok(), "{text}");
                assert!(ids.insert((line.vendor, device)), "{}:{device} is in two lines", line.vendor);
            }
        }
        assert!(ids.len() > 2000, "{}", ids.len());
    }
}
