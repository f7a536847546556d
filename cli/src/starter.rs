//! The default policy, the built-in hats, and two hats for `hatrack try`.

use hatrack_api::cluster_node::DeviceClass;
use hatrack_api::hat::{DeviceRequest, Requirements, Succession, SuccessionPolicy};
use hatrack_api::hat_policy::{PolicyThrottles, TickEmit, throttle};
use hatrack_api::{ClusterNode, Hat, HatPolicy, HatPolicySpec, HatSpec};

const POLICY: &str = include_str!("../../k8s/hats/policy.yaml");
const FIRST_HATS: [&str; 4] = [
    include_str!("../../k8s/hats/observer.yaml"),
    include_str!("../../k8s/hats/executor.yaml"),
    include_str!("../../k8s/hats/hat-designer.yaml"),
    include_str!("../../k8s/hats/policy-admin.yaml"),
];

/// Class of devices, name and description of the hats for `hatrack try`.
const HARDWARE: [(DeviceClass, &str, &str); 3] = [
    (DeviceClass::Gpu, "trainer", "Trains models on a GPU of its own."),
    (DeviceClass::Phone, "tester", "Tests apps on a phone of its own."),
    (DeviceClass::Accelerator, "lookout", "Watches a camera with an accelerator of its own."),
];

/// A working day of eight hours, and ten minutes for the handover.
const TERM: i64 = 8 * 3600 + 600;

/// The policy with its defaults written out: in a folder people edit the file, and nothing applies it again. Cooldown, warmup and the limit of
/// bindings stay absent, because written values would also hold a sweep.
pub fn policy() -> Result<HatPolicy, serde_saphyr::Error> {
    let shipped: HatPolicy = serde_saphyr::from_str(POLICY)?;
    let throttles = PolicyThrottles {
        sticky_attribution_seconds: Some(throttle::STICKY_ATTRIBUTION_SECONDS),
        max_new_hats_per_day: Some(throttle::MAX_NEW_HATS_PER_DAY),
        quorum_default_size: Some(throttle::QUORUM_DEFAULT_SIZE),
        ..PolicyThrottles::default()
    };
    let tick_emit = TickEmit {
        nats_subject: Some(throttle::NATS_SUBJECT.to_owned()),
        enable_loki_structured_logs: Some(true),
        enable_events: Some(true),
    };
    let spec = HatPolicySpec {
        throttles: Some(throttles),
        swap_retention_days: Some(throttle::SWAP_RETENTION_DAYS),
        tick_emit: Some(tick_emit),
        trust_domain: Some(throttle::TRUST_DOMAIN.to_owned()),
        node_grace_seconds: Some(throttle::NODE_GRACE_SECONDS),
        ..shipped.spec
    };
    Ok(HatPolicy { spec, ..shipped })
}

pub fn first_hats() -> Result<Vec<Hat>, serde_saphyr::Error> {
    FIRST_HATS.iter().map(|hat| serde_saphyr::from_str(hat)).collect()
}

/// A hat whose requirements this machine meets, and one whose requirements it does not.
pub fn hardware(node: &ClusterNode) -> [Hat; 2] {
    let devices = node.status.as_ref().and_then(|status| status.devices.as_deref()).unwrap_or_default();
    let usable = |class| devices.iter().filter(|device| device.class == class && device.health.is_usable()).count();
    let fits = HARDWARE.iter().find(|(class, ..)| usable(*class) > 0);
    let misses = HARDWARE.iter().find(|(class, ..)| usable(*class) == 0);
    let one = match fits {
        Some((class, name, what)) => of_devices(name, what, *class, 1),
        None => builder(),
    };
    let other = match misses {
        Some((class, name, what)) => of_devices(name, what, *class, 1),
        None => {
            of_devices("cluster-trainer", "Trains models on more GPUs than this machine has.", DeviceClass::Gpu, 64)
        }
    };
    [one, other]
}

/// A hat for a machine without special hardware.
fn builder() -> Hat {
    let node = vec!["node.cpu.threads >= 1".to_owned()];
    hat("builder", "Builds programs.", Requirements { node, devices: vec![] })
}

fn of_devices(name: &str, description: &str, class: DeviceClass, count: i64) -> Hat {
    let request =
        DeviceRequest { name: class.as_str().to_owned(), class, count: Some(count), selectors: vec![], share: None };
    hat(name, description, Requirements { node: vec![], devices: vec![request] })
}

fn hat(name: &str, description: &str, requirements: Requirements) -> Hat {
    let throttles = hatrack_api::hat::HatThrottles { warmup_seconds: Some(0), ..Default::default() };
    let spec = HatSpec {
        description: Some(description.to_owned()),
        throttles: Some(throttles),
        requirements: Some(requirements),
        max_wearers: Some(1),
        term_seconds: Some(TERM),
        succession: Some(Succession { policy: SuccessionPolicy::Queue }),
        ..HatSpec::default()
    };
    Hat::new(name, spec)
}
