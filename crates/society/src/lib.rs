//! The decisions about agents, memories, signals and proposals. No I/O and no clock: the time is an argument.
//!
//! | kind | modules |
//! |---|---|
//! | Agent | [`workload`]: its Deployment; [`health`]: whether it can think |
//! | Umwelt | [`umwelt`]: its status. The ceiling itself is a rule of `hatrack-hats` |
//! | Memory | [`memory`]: its claim, and how long that is kept |
//! | Pheromone | [`signals`]: intensity, and who senses it |
//! | Proposal | [`risk`]; [`gate`]: whether it is approved; [`change`]: the request that carries it out |

pub mod change;
pub mod gate;
pub mod health;
pub mod memory;
pub mod risk;
pub mod signals;
pub mod umwelt;
pub mod workload;

/// Label and value on every Deployment and claim of the workload controller. Its fence keeps it from all others.
pub const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", "hatrack-workloads");

/// Cuts a text to the length that the schemas allow for a message in a status.
pub fn status_message(text: &str) -> String {
    text.chars().take(1024).collect()
}
