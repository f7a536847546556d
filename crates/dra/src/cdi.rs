//! Describes the devices of a run in a file of the Container Device Interface. Without that file, the runtime cannot create the container.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::{fs, io};

use anyhow::Context;
use hatrack_api::cluster_node::{Device, attribute};
use hatrack_api::environment::{self, Worn};
use hatrack_api::run::{self, DRIVER};
use serde_json::{Value, json};

use crate::hat_file::{HatFile, if_present};

/// Every user of the container may open its devices.
const NODE_MODE: u32 = 0o666;

pub struct Cdi {
    pub folder: PathBuf,
    /// The folder that has the machine's `dev`.
    pub root: PathBuf,
}

impl Cdi {
    /// Writes the file of a run. Returns the names of the CDI devices that its container gets.
    pub fn write(&self, hat: &HatFile) -> anyhow::Result<Vec<String>> {
        let (kind, name) = (format!("{DRIVER}/run"), run::name_of(&hat.binding));
        let mut ids = vec![format!("{kind}={name}")];
        for device in &hat.devices {
            ids.extend(of_toolkit(device)?);
        }
        let edits = json!({"deviceNodes": self.nodes(hat), "env": variables(hat)});
        let spec = json!({"cdiVersion": "0.6.0", "kind": kind, "devices": [{"name": name, "containerEdits": edits}]});
        let path = self.path(&hat.binding);
        // The runtime reads only files that end with .json or .yaml.
        let fresh = path.with_extension("new");
        let written = fs::create_dir_all(&self.folder)
            .and_then(|()| fs::write(&fresh, spec.to_string()))
            .and_then(|()| fs::rename(&fresh, &path));
        written.with_context(|| format!("failed to write {}", path.display()))?;
        Ok(ids)
    }

    pub fn remove(&self, binding: &str) -> io::Result<()> {
        if_present(fs::remove_file(self.path(binding))).map(drop)
    }

    fn path(&self, binding: &str) -> PathBuf {
        self.folder.join(format!("{DRIVER}-{}.json", run::name_of(binding)))
    }

    /// Several devices can share a node, such as `/dev/kfd`.
    fn nodes(&self, hat: &HatFile) -> Vec<Value> {
        let paths: BTreeSet<&String> = hat.devices.iter().flat_map(|device| &device.nodes).collect();
        let node = |path: &String| json!({"path": path, "hostPath": self.root.join(path.trim_start_matches('/')), "fileMode": NODE_MODE});
        paths.into_iter().map(node).collect()
    }
}

/// NVIDIA's container toolkit describes the libraries of the driver, without which a device node is of no use.
fn of_toolkit(device: &Device) -> anyhow::Result<Option<String>> {
    if !device.nodes.iter().any(|node| node == "/dev/nvidiactl") {
        return Ok(None);
    }
    let uuid = device.attributes.get(attribute::UUID);
    let uuid =
        uuid.with_context(|| format!("{} has no UUID, by which NVIDIA's container toolkit knows it", device.name))?;
    Ok(Some(format!("nvidia.com/gpu={uuid}")))
}

/// `NVIDIA_VISIBLE_DEVICES` is left out: NVIDIA's runtime would add the devices a second time. So is `CUDA_VISIBLE_DEVICES`: a container has only
/// its own GPUs, and programs such as DeepSpeed expect numbers there.
fn variables(hat: &HatFile) -> Vec<String> {
    let names: Vec<String> = hat.devices.iter().map(|device| device.name.clone()).collect();
    let worn = Worn {
        hat: &hat.hat,
        binding: &hat.binding,
        wearer: &hat.wearer,
        node: None,
        expires_at: None,
        devices: &names,
    };
    let variables =
        environment::of(worn, &hat.devices).into_iter().filter(|(name, _)| !name.ends_with("_VISIBLE_DEVICES"));
    variables.map(|(name, value)| format!("{name}={value}")).collect()
}
