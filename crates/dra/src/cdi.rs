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

/// The file in which NixOS describes NVIDIA's GPUs, and the start of their names.
const TOOLKIT_FILE: &str = "nvidia-container-toolkit.json";
const TOOLKIT_KIND: &str = "nvidia.com/gpu=";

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
            let Some(id) = of_toolkit(device)? else { continue };
            self.check_described(device, &id)?;
            ids.push(id);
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
        let paths = nodes_of(&hat.devices);
        let node = |path: &&str| {
            let on_host = self.root.join(behind_link(path, &paths).trim_start_matches('/'));
            json!({"path": in_container(path, &paths), "hostPath": on_host, "fileMode": NODE_MODE})
        };

        paths.iter().map(node).collect()
    }

    /// The runtime would only call the device unresolvable. Without the file of NixOS, the GPUs may be described elsewhere.
    fn check_described(&self, device: &Device, id: &str) -> anyhow::Result<()> {
        let path = self.folder.join(TOOLKIT_FILE);
        let Ok(text) = fs::read(&path) else { return Ok(()) };

        let spec: Value = serde_json::from_slice(&text).unwrap_or_default();
        let mut names = spec["devices"].as_array().into_iter().flatten().filter_map(|device| device["name"].as_str());
        anyhow::ensure!(
            names.any(|name| id.strip_prefix(TOOLKIT_KIND) == Some(name)),
            "{} does not describe {} as {id}: see `journalctl -u nvidia-container-toolkit-cdi-generator` on this machine",
            path.display(),
            device.name,
        );
        Ok(())
    }
}

fn nodes_of(devices: &[Device]) -> BTreeSet<&str> {
    devices.iter().flat_map(|device| &device.nodes).map(String::as_str).collect()
}

/// DEEPX's library tries `/dev/dxrt0`, `/dev/dxrt1` and so on, and stops at the first that is missing (DEEPX-AI/dx_rt,
/// `DevicePool::InitCores_once`). `all` are the nodes of the container.
fn in_container(node: &str, all: &BTreeSet<&str>) -> String {
    let number = |node: &str| node.strip_prefix("/dev/dxrt")?.parse::<u32>().ok();
    let Some(own) = number(node) else { return node.to_owned() };

    format!("/dev/dxrt{}", all.iter().filter(|other| number(other).is_some_and(|other| other < own)).count())
}

/// udev links Axelera's `/dev/metis-0:1:0` to `/dev/metis-0-1-0`, and the runtime follows no link. The name has to tell,
/// because the plugin's service has a `/dev` of its own.
fn behind_link<'a>(node: &'a str, all: &BTreeSet<&'a str>) -> &'a str {
    all.get(node.replace(':', "-").as_str()).copied().unwrap_or(node)
}

/// NVIDIA's container toolkit describes the libraries of the driver, without which a device node is of no use.
fn of_toolkit(device: &Device) -> anyhow::Result<Option<String>> {
    if !device.nodes.iter().any(|node| node == "/dev/nvidiactl") {
        return Ok(None);
    }
    let uuid = device.attributes.get(attribute::UUID);
    let uuid =
        uuid.with_context(|| format!("{} has no UUID, by which NVIDIA's container toolkit knows it", device.name))?;
    Ok(Some(format!("{TOOLKIT_KIND}{uuid}")))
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

    let all = nodes_of(&hat.devices);
    let as_seen = |device: &Device| Device {
        nodes: device.nodes.iter().map(|node| in_container(node, &all)).collect(),
        ..device.clone()
    };
    let devices: Vec<Device> = hat.devices.iter().map(as_seen).collect();

    let variables = environment::of(worn, &devices).into_iter().filter(|(name, _)| !name.ends_with("_VISIBLE_DEVICES"));
    variables.chain(environment::of_share(hat.share)).map(|(name, value)| format!("{name}={value}")).collect()
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    fn machine() -> (TempDir, Cdi) {
        let folder = TempDir::new().unwrap();
        let cdi = Cdi { folder: folder.path().to_owned(), root: PathBuf::from("/") };
        (folder, cdi)
    }

    /// A hat with one device for each list of nodes.
    fn hat(nodes: &[&[&str]]) -> HatFile {
        let device = |(index, nodes): (usize, &&[&str])| {
            json!({"name": format!("card-{index}"), "class": "accelerator", "nodes": nodes, "attributes": {"uuid": {"string": "GPU-a"}},
                "health": {"state": "Ready", "reason": "Ok"}})
        };
        let devices: Vec<Value> = nodes.iter().enumerate().map(device).collect();
        let hat = json!({"hat": "h", "binding": "u", "wearer": "spiffe://a/b", "phase": "Active", "devices": devices});

        serde_json::from_value(hat).unwrap()
    }

    fn mapped(hat: &HatFile) -> Vec<String> {
        let line = |node: &Value| format!("{} is {}", node["path"], node["hostPath"]).replace('"', "");
        machine().1.nodes(hat).iter().map(line).collect()
    }

    #[test]
    fn nodes_of_deepx_are_numbered_from_zero() {
        let deepx = hat(&[&["/dev/dxrt2"], &["/dev/dxrt10"], &["/dev/hailo1"]]);

        assert_eq!(
            mapped(&deepx),
            ["/dev/dxrt1 is /dev/dxrt10", "/dev/dxrt0 is /dev/dxrt2", "/dev/hailo1 is /dev/hailo1"]
        );
        assert!(variables(&deepx).contains(&"HATRACK_DEVICE_NODES=/dev/dxrt0 /dev/dxrt1 /dev/hailo1".to_owned()));
    }

    #[test]
    fn link_of_axelera_becomes_a_node() {
        let linked = hat(&[&["/dev/metis-0:1:0", "/dev/metis-0-1-0"]]);

        assert_eq!(mapped(&linked), ["/dev/metis-0-1-0 is /dev/metis-0-1-0", "/dev/metis-0:1:0 is /dev/metis-0-1-0"]);
        assert_eq!(mapped(&hat(&[&["/dev/metis-0:1:0"]])), ["/dev/metis-0:1:0 is /dev/metis-0:1:0"]);
    }

    #[test]
    fn gpu_that_the_file_of_the_toolkit_lacks_is_refused() {
        let (folder, cdi) = machine();
        let gpu = hat(&[&["/dev/nvidia0", "/dev/nvidiactl"]]);
        let with_file = |text: &str| {
            fs::write(folder.path().join(TOOLKIT_FILE), text).unwrap();
            cdi.write(&gpu)
        };

        for text in ["", r#"{"devices": [{"name": "GPU-a""#, r#"{"devices": [{"name": "0"}]}"#, "[]"] {
            let error = with_file(text).unwrap_err().to_string();
            assert!(error.contains("does not describe card-0 as nvidia.com/gpu=GPU-a: see `journalctl"), "{error}");
            assert!(!cdi.path("u").exists());
        }
        assert_eq!(with_file(r#"{"devices": [{"name": "GPU-a"}]}"#).unwrap()[1], "nvidia.com/gpu=GPU-a");
    }
}
