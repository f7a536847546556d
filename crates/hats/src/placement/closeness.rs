//! Prefers devices that are close to each other: behind one PCIe root, else on one NUMA node.

use std::collections::BTreeMap;

use hatrack_api::cluster_node::{Attribute, Device, attribute};

/// How far the chosen devices are from each other. The lowest is the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Distance {
    OneRoot,
    OneNumaNode,
    Unknown,
}

/// The sets of devices that are close to each other, as indexes into `devices`, the best first. Of equally close sets that is the one with the
/// fewest free neighbours, so that a single card does not break up a pair.
pub(super) fn neighbourhoods<'a>(devices: impl Iterator<Item = (usize, &'a Device)>) -> Vec<(Distance, Vec<usize>)> {
    let mut numa_nodes: BTreeMap<Option<i64>, Vec<usize>> = BTreeMap::new();
    let mut roots: BTreeMap<(Option<i64>, &str), Vec<usize>> = BTreeMap::new();
    for (index, device) in devices {
        let numa_node = match device.attributes.get(attribute::NUMA_NODE) {
            Some(Attribute::Int(number)) => Some(*number),
            _ => None,
        };
        numa_nodes.entry(numa_node).or_default().push(index);

        if let Some(Attribute::String(root)) = device.attributes.get(attribute::PCIE_ROOT) {
            roots.entry((numa_node, root)).or_default().push(index);
        }
    }

    let by_root = roots.into_iter().map(|((numa_node, _), set)| (Distance::OneRoot, numa_nodes[&numa_node].len(), set));
    let known = numa_nodes.iter().filter(|(numa_node, _)| numa_node.is_some());
    let by_numa_node = known.map(|(_, set)| (Distance::OneNumaNode, set.len(), set.clone()));

    let mut sets: Vec<_> = by_root.chain(by_numa_node).collect();
    sets.sort_by_key(|(distance, neighbours, set)| (*distance, *neighbours, set.len(), set.first().copied()));
    sets.into_iter().map(|(distance, _, set)| (distance, set)).collect()
}
