//! Measures GPUs. A query that fails leaves its value out: MIG mode has no use, and a GB10 has no memory of its own.
//! Faults are found by the report.

use nvml_wrapper::enum_wrappers::device::TemperatureSensor;
use nvml_wrapper::structs::device::FieldId;
use nvml_wrapper::sys_exports::field_id;
use nvml_wrapper::{Device, Nvml};

use super::reading;
use crate::gauges::measurement::{DEVICE_MEMORY, Measurement, Measurements, Quantity};
use crate::nvidia::Report;
use crate::pci::power;
use crate::root::Root;

/// Measures the GPUs of a report that are not suspended, and their MIG instances.
pub(super) fn measure(nvml: &Nvml, root: &Root, report: &Report) -> Measurements {
    let mut measured = Measurements::new();
    for (index, gpu) in (0..).zip(&report.gpus) {
        let Some(address) = gpu.address.as_ref().filter(|address| !power::is_asleep(root, address)) else { continue };
        let Ok(device) = nvml.device_by_index(index) else { continue };
        measured.insert(address.clone(), sensors(&device).chain(memory(&device)).collect());
        let places = if gpu.instances.is_empty() { 0 } else { device.mig_device_count().unwrap_or(0) };
        for instance in (0..places).filter_map(|place| device.mig_device_by_index(place).ok()) {
            if let Ok((gpu_instance, compute_instance)) = reading::place(&instance) {
                measured.insert(format!("{address}/{gpu_instance}/{compute_instance}"), memory(&instance).collect());
            }
        }
    }
    measured
}

fn sensors(device: &Device<'_>) -> impl Iterator<Item = Measurement> {
    let values = [
        (Quantity::Use, "", device.utilization_rates().ok().map(|rates| f64::from(rates.gpu) / 100.0)),
        (Quantity::Power, "board", device.power_usage().ok().map(|milliwatts| f64::from(milliwatts) / 1e3)),
        (Quantity::Temperature, "gpu", device.temperature(TemperatureSensor::Gpu).ok().map(f64::from)),
        (Quantity::Temperature, "memory", memory_temperature(device).map(f64::from)),
    ];
    values.into_iter().filter_map(|(quantity, part, value)| Measurement::of(quantity, part, value))
}

fn memory_temperature(device: &Device<'_>) -> Option<u32> {
    let sample = device.field_values_for(&[FieldId(field_id::NVML_FI_DEV_MEMORY_TEMP)]).ok()?.pop()?.ok()?;
    reading::whole(&sample.value.ok()?)?.try_into().ok()
}

#[allow(clippy::cast_precision_loss, reason = "a gauge is a float; 8 PiB are exact to the byte")]
fn memory(device: &Device<'_>) -> impl Iterator<Item = Measurement> {
    let bytes = reading::memory(device).ok();
    let of = |quantity, bytes: Option<u64>| Measurement::of(quantity, DEVICE_MEMORY, bytes.map(|bytes| bytes as f64));
    let values =
        [of(Quantity::Memory, bytes.map(|bytes| bytes.total)), of(Quantity::MemoryUsed, bytes.map(|bytes| bytes.used))];
    values.into_iter().flatten()
}
