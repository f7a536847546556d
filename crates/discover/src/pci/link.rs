//! PCIe links: their width and speed.
//!
//! Reading a link wakes both of its ends, so links of suspended cards are not read, and their last known values are
//! kept.

use std::collections::BTreeMap;

use hatrack_api::cluster_node::Health;

use super::power::Power;
use super::sysfs::{DEVICES, optional};
use super::{Function, FunctionIds, Place, parse_speed, speed_in_words};
use crate::detected_device::DetectedDevice;
use crate::root::Root;

/// Possible link widths (PCI Express Base Specification, Link Capabilities). Virtual machines show 0 and 255.
const WIDTHS: [u8; 7] = [1, 2, 4, 8, 12, 16, 32];

/// Vendors of emulated ports, QEMU and VMware. The lanes of such a port are not those of the real slot.
const EMULATORS: [u16; 2] = [0x1b36, 0x15ad];

/// The health reason of a device whose link has fewer lanes than possible.
pub(super) const NARROW: &str = "PcieLinkNarrow";

/// The attributes that are read from a link.
pub(super) const ATTRIBUTES: [&str; 3] = [WIDTH, MAX_WIDTH, MAX_SPEED];

const WIDTH: &str = "pcieWidth";
const MAX_WIDTH: &str = "pcieMaxWidth";
const MAX_SPEED: &str = "pcieMaxSpeed";

/// The PCIe link between a card and its slot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    /// Address of the card's end: the function itself, or the upstream port of a switch on the card.
    pub end: String,
    /// Lanes in use.
    pub width: u8,
    /// Lanes of the card.
    pub max_width: u8,
    /// Lanes of the port above the card, if known.
    pub slot_width: Option<u8>,
    /// Whether the link is slower than both ends support, as that of an idle card. Its width is then meaningless,
    /// because cards may reduce both while idle (nvidia-smi, "Link Width"; Linux, amdgpu, `pp_dpm_pcie`).
    pub is_idle: bool,
    /// The highest speed of the card, in tenths of GT/s (25, 50, 80, 160, 320, 640).
    pub max_speed: Option<u16>,
}

/// A link with its current speed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkNow {
    /// Address of the function.
    pub address: String,
    /// The link.
    pub link: Link,
    /// Current speed, in tenths of GT/s.
    pub speed: Option<u16>,
}

/// The links of all functions that are not suspended, with their current speeds. [`kept_asleep`] adds the others.
pub fn links_now(root: &Root, functions: &[Function]) -> Vec<LinkNow> {
    let now = |function: &Function| {
        let link = function.link.clone()?;
        let speed = speed(root, &link.end, "current_link_speed");
        Some(LinkNow { address: function.address.clone(), speed, link })
    };
    functions.iter().filter_map(now).collect()
}

/// Adds the links of suspended and switched-off cards from `last`, without a speed.
pub fn kept_asleep(mut now: Vec<LinkNow>, functions: &[Function], last: &[LinkNow]) -> Vec<LinkNow> {
    let is_hidden = |link: &&LinkNow| {
        functions.iter().any(|function| function.address == link.address && function.power != Power::On)
    };
    now.extend(last.iter().filter(is_hidden).map(|link| LinkNow { speed: None, ..link.clone() }));
    now
}

impl Function {
    /// Adds the attributes of the link.
    pub(super) fn describe_link(&self, detected: DetectedDevice) -> DetectedDevice {
        let link = self.link.as_ref();
        detected
            .number(WIDTH, link.map(|link| link.width))
            .number(MAX_WIDTH, link.map(|link| link.max_width))
            .text(MAX_SPEED, link.and_then(|link| link.max_speed).map(speed_in_words))
    }

    /// The health if the link is narrower than possible.
    pub fn link_trouble(&self) -> Option<Health> {
        let link = self.link.as_ref().filter(|link| link.is_narrow() && !link.is_idle)?;
        let (width, possible) = (link.width, link.possible_width());
        Some(Health::degraded(
            NARROW,
            format!(
                "the PCIe link has {width} of {possible} lanes: reseat the card and its riser, and check the slot's \
                 setting in the firmware; if it is meant, declare it under `intended` in the agent's configuration"
            ),
        ))
    }

    /// Whether the full width of the link cannot be determined now.
    pub(super) fn hides_its_link(&self) -> bool {
        let is_reduced = |link: &Link| link.is_idle && link.is_narrow();
        self.power != Power::On || !self.answers || self.link.as_ref().is_some_and(is_reduced)
    }
}

impl Link {
    /// Lanes that both ends support.
    pub fn possible_width(&self) -> u8 {
        self.slot_width.map_or(self.max_width, |slot| slot.min(self.max_width))
    }

    /// Whether the link has fewer lanes than both ends support. If the slot's width is unknown, half of the card's
    /// lanes may be all that the slot has, but less indicates a bad contact, a riser or the wrong slot.
    pub fn is_narrow(&self) -> bool {
        match self.slot_width {
            Some(_) => self.width < self.possible_width(),
            None => self.width * 2 < self.max_width,
        }
    }
}

/// The card's end of the link, and the port at the other end.
pub(super) struct End<'a> {
    pub address: &'a str,
    port: Option<&'a str>,
}

impl<'a> End<'a> {
    /// AMD's GPUs (since Vega) and Intel's (Arc) are behind a switch on the card, whose internal links are irrelevant.
    /// It consists of two bridges by the card's vendor directly above the function.
    pub(super) fn find(
        address: &'a str,
        identity: &FunctionIds,
        place: &'a Place,
        known: &BTreeMap<String, FunctionIds>,
    ) -> Self {
        let own = |bridge: &String| known.get(bridge).is_some_and(|bridge| bridge.ids.0 == identity.ids.0);
        let (address, port) = match place.bridges.as_slice() {
            [.., port, upstream, downstream] if own(upstream) && own(downstream) => (upstream.as_str(), Some(port)),
            bridges => (address, bridges.last()),
        };
        let is_real = |port: &&String| !known.get(*port).is_some_and(|port| EMULATORS.contains(&port.ids.0));
        Self { address, port: port.filter(is_real).map(String::as_str) }
    }
}

/// The link of a function, if the card's end uses `width` lanes.
pub(super) fn read(root: &Root, end: &End<'_>, width: u8) -> Option<Link> {
    let widest = |of: &str| {
        let width = optional(root.value::<u8>(format!("{DEVICES}/{of}/max_link_width")));
        width.filter(|width| WIDTHS.contains(width))
    };
    let max_width = widest(end.address)?;
    let mut link = WIDTHS.contains(&width).then(|| Link {
        end: end.address.to_owned(),
        width,
        max_width,
        slot_width: end.port.and_then(widest),
        is_idle: false,
        max_speed: speed(root, end.address, "max_link_speed"),
    })?;
    // Only relevant for a link that does not use all lanes.
    link.is_idle = link.is_narrow() && is_idle(root, end, link.max_speed);
    Some(link)
}

/// Whether the link is slower than both ends support. If the speed of the port is unknown, only the lowest speed counts
/// as idle.
fn is_idle(root: &Root, end: &End<'_>, max_speed: Option<u16>) -> bool {
    const LOWEST: u16 = 25;
    let (Some(now), Some(max_speed)) = (speed(root, end.address, "current_link_speed"), max_speed) else {
        return false;
    };
    let of_slot = end.port.and_then(|port| speed(root, port, "max_link_speed"));
    now < max_speed && of_slot.map_or(now == LOWEST, |of_slot| now < of_slot)
}

fn speed(root: &Root, of: &str, name: &str) -> Option<u16> {
    optional(root.text(format!("{DEVICES}/{of}/{name}"))).as_deref().and_then(parse_speed)
}
