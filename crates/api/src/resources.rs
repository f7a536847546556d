//! Cores and memory: what a run takes of its node, and what a node keeps for itself.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{patterns, quantity};

/// An amount of cores and memory.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Resources {
    /// Thousandths of a core.
    #[schemars(range(min = 0))]
    pub millicores: i64,
    /// Memory in bytes.
    #[schemars(range(min = 0))]
    pub memory_bytes: i64,
}

impl Resources {
    /// So many thousandths of a core, and so many bytes.
    pub const fn new(millicores: i64, memory_bytes: i64) -> Self {
        Self { millicores, memory_bytes }
    }

    /// The sum of two amounts.
    #[must_use]
    pub const fn plus(self, other: Self) -> Self {
        Self::new(
            self.millicores.saturating_add(other.millicores),
            self.memory_bytes.saturating_add(other.memory_bytes),
        )
    }

    /// What is left without another amount. It is negative if that is the larger one.
    #[must_use]
    pub const fn minus(self, other: Self) -> Self {
        Self::new(
            self.millicores.saturating_sub(other.millicores),
            self.memory_bytes.saturating_sub(other.memory_bytes),
        )
    }
}

/// The part of a machine that runs do not get.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Reserved {
    /// Number of cores, such as `2` or `500m`. Defaults to `500m`. The part that `status.reservedCpuPercent` names is added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("pattern" = "^(0|[1-9][0-9]{0,5}m?)$", "minimum" = 0))]
    pub cpu: Option<Quantity>,
    /// Memory, such as `4Gi`. Defaults to `512Mi`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = patterns::BYTES))]
    pub memory: Option<String>,
}

impl Reserved {
    /// The amounts, with the defaults for those that are absent. `known` are the thousandths of a core that pods are known to take.
    pub fn resources(&self, known: i64) -> Resources {
        let millicores = self.cpu.as_ref().map_or(500, millicores).saturating_add(known);
        let memory_bytes = self.memory.as_deref().map_or(512 << 20, bytes);

        Resources::new(millicores, memory_bytes)
    }
}

/// A number of cores in thousandths. What cannot be read counts as more than any machine has.
pub(crate) fn millicores(cores: &Quantity) -> i64 {
    let (number, factor) = cores.0.strip_suffix('m').map_or((&*cores.0, 1000), |thousandths| (thousandths, 1));

    number.parse::<u32>().map_or(i64::MAX, |number| i64::from(number) * factor)
}

/// The same for an amount of memory.
pub(crate) fn bytes(memory: &str) -> i64 {
    let bytes = quantity::to_whole(&Quantity(memory.to_owned()));

    bytes.and_then(|bytes| bytes.try_into().ok()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_absent_amount_has_its_default() {
        let amounts = |written| serde_json::from_value::<Reserved>(written).unwrap().resources(1000);

        assert_eq!(amounts(json!({})), Resources::new(1500, 512 << 20));
        assert_eq!(amounts(json!({"cpu": 2})), Resources::new(3000, 512 << 20));
        assert_eq!(amounts(json!({"cpu": "0", "memory": "4Gi"})), Resources::new(1000, 4 << 30));
        assert_eq!(amounts(json!({"cpu": "1500m", "memory": "lots"})), Resources::new(2500, i64::MAX));
    }
}
