//! The addresses of a node, and the configuration of the programs around it.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::Path;

use serde_json::{Value, json};

use super::downloads::Downloads;

/// The Service `kubernetes`: the first address of the API server's `--service-cluster-ip-range`.
pub(super) const API_SERVICE: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 1), 443);

pub(super) const SANDBOX_IMAGE: &str = "localhost/busybox:testbed";

/// The node's folder for configuration.
pub(super) const FOLDER: &str = "/run/testbed";

/// Nodes are numbered from 1.
pub(super) fn node_address(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 1, 0, number)
}

pub(super) fn pod_network(number: u8) -> String {
    format!("10.2.{}.0/24", number - 1)
}

/// The API server reaches nodes, pods and Services through this socket.
pub(super) fn egress(socket: &Path) -> Value {
    json!({
        "apiVersion": "apiserver.k8s.io/v1beta1",
        "kind": "EgressSelectorConfiguration",
        "egressSelections": [{
            "name": "cluster",
            "connection": {"proxyProtocol": "HTTPConnect", "transport": {"uds": {"udsName": socket}}},
        }],
    })
}

pub(super) fn containerd(downloads: &Downloads) -> String {
    // A string of JSON is one of TOML.
    let plugins = json!(downloads.path("conda/lib/cni"));
    format!(
        r#"version = 2
# These create folders in /opt and /etc.
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.nri.v1.nri"]

[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{SANDBOX_IMAGE}"
enable_cdi = true
cdi_spec_dirs = ["/run/cdi"]
# A profile would stay in the host's kernel.
disable_apparmor = true
# A lower score needs CAP_SYS_RESOURCE.
restrict_oom_score_adj = true
registry = {{ config_path = "{FOLDER}/registries" }}
cni = {{ bin_dir = {plugins}, conf_dir = "{FOLDER}/cni" }}
"#
    )
}

/// The node is the gateway of its pods, and has no route to anywhere but the other node.
pub(super) fn cni(number: u8) -> Value {
    let addresses = json!({"type": "host-local", "subnet": pod_network(number), "routes": [{"dst": "0.0.0.0/0"}]});
    json!({
        "cniVersion": "1.0.0",
        "name": "pods",
        "plugins": [{"type": "bridge", "bridge": "pods", "isGateway": true, "ipam": addresses}],
    })
}

pub(super) fn kubelet() -> Value {
    json!({
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "authentication": {"x509": {"clientCAFile": format!("{FOLDER}/ca.pem")}},
        "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
        "cgroupDriver": "cgroupfs",
        "failCgroupV1": false,
        "failSwapOn": false,
        // The kubelet leaves the host alone.
        "protectKernelDefaults": true,
        "oomScoreAdj": 0,
        "makeIPTablesUtilChains": false,
        "hairpinMode": "none",
        "volumePluginDir": "/var/lib/kubelet/volume-plugins",
        "resolvConf": "",
        "clusterDNS": [node_address(1)],
        "clusterDomain": "cluster.local",
        // A full disk or memory of the host evicts no pod and deletes no image.
        "evictionHard": {"memory.available": "0%", "nodefs.available": "0%", "imagefs.available": "0%"},
        "imageGCHighThresholdPercent": 100,
        "localStorageCapacityIsolation": false,
    })
}
