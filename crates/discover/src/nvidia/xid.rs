//! The effects of XID errors, from NVIDIA's XID catalogue (docs.nvidia.com, "GPU Deployment and Management: XID
//! Errors", analyzing-xid-catalog).

/// The effect of an XID error on its GPU.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// None: a program failed, or the error only accompanies another one (catalogue: RESTART_APP, IGNORE, or no
    /// action).
    None,
    /// The GPU works, but a person has to do something (catalogue: CHECK_MECHANICALS, UPDATE_SWFW, CONTACT_SUPPORT).
    Defect(&'static str),
    /// Running work may finish. Then the GPU must be reset.
    Drain,
    /// The GPU must be reset (catalogue: RESET_GPU).
    Reset,
    /// [`Effect::Drain`] or [`Effect::Reset`], depending on the driver's recovery action (catalogue: "Xid 154
    /// linkage").
    ResetOrDrain,
    /// The machine must be rebooted or power-cycled (catalogue: RESTART_BM).
    Reboot,
}

/// One row of the catalogue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Xid {
    /// The number of the error.
    pub number: u64,
    /// What happened.
    pub meaning: &'static str,
    /// The effect on the GPU.
    pub effect: Effect,
}

const fn row(number: u64, effect: Effect, meaning: &'static str) -> Xid {
    Xid { number, meaning, effect }
}

/// The catalogue has a procedure for each NVLink error, which ends with a reset if the link does not recover.
const LINK: &str = "if the link does not recover, stop hatrack-agent and all programs that use the GPU, and run \
                    `nvidia-smi --gpu-reset`";

/// For errors that are harmless unless they are frequent.
const SUPPORT: &str = "if it happens again, contact the card's vendor";

/// For errors without an action in the catalogue.
const LOOK_UP: &str = "look it up in NVIDIA's XID catalogue";

/// By number. Some errors have no effect here because the driver reports it otherwise: 63 (a pending remap) and 154
/// (the recovery action). 171 and 172 accompany 48 and tell the location (NVIDIA/open-gpu-kernel-modules, ECC events).
const CATALOGUE: &[Xid] = &[
    row(8, Effect::None, "a channel hung"),
    row(11, Effect::None, "invalid push buffer"),
    row(13, Effect::None, "graphics engine exception"),
    row(14, Effect::None, "error injected from user space"),
    row(25, Effect::None, "illegal push buffer"),
    row(31, Effect::None, "memory page fault"),
    row(32, Effect::None, "corrupted push buffer"),
    row(37, Effect::None, "unimplemented firmware method"),
    row(38, Effect::None, "watchdog of the context switch firmware"),
    row(39, Effect::None, "copy engine 0 exception"),
    row(40, Effect::None, "copy engine 1 exception"),
    row(41, Effect::None, "copy engine 2 exception"),
    row(43, Effect::None, "a program's fault stopped its channel"),
    row(44, Effect::None, "fault during a context switch"),
    row(45, Effect::None, "cleanup after a program ended"),
    row(46, Effect::Reset, "the GPU stopped processing"),
    row(48, Effect::ResetOrDrain, "uncorrectable ECC error"),
    row(54, Effect::Defect("connect the power cables of the card"), "auxiliary power is not connected"),
    row(60, Effect::None, "video processor exception"),
    row(62, Effect::ResetOrDrain, "the internal micro-controller halted"),
    row(63, Effect::None, "a row of memory was remapped or a page retired"),
    row(64, Effect::ResetOrDrain, "a row of memory could not be remapped"),
    row(66, Effect::None, "illegal register access"),
    row(67, Effect::None, "illegal access by the driver"),
    row(68, Effect::None, "video decoder exception"),
    row(69, Effect::None, "graphics engine class error"),
    row(70, Effect::None, "copy engine 3 error"),
    row(71, Effect::None, "copy engine 4 error"),
    row(72, Effect::None, "copy engine 5 error"),
    row(74, Effect::Defect(LINK), "NVLink error"),
    row(75, Effect::None, "copy engine 6 error"),
    row(76, Effect::None, "copy engine 7 error"),
    row(77, Effect::None, "copy engine 8 error"),
    row(78, Effect::Defect("update the drivers of host and guest to compatible versions"), "a vGPU could not start"),
    row(79, Effect::Reboot, "the GPU fell off the bus"),
    row(80, Effect::None, "corrupted data was sent to the GPU"),
    row(82, Effect::None, "JPEG engine error"),
    row(83, Effect::None, "video decoder 1 error"),
    row(84, Effect::None, "video decoder 2 error"),
    row(85, Effect::None, "copy engine 9 error"),
    row(86, Effect::None, "optical flow engine exception"),
    row(88, Effect::None, "video decoder 3 error"),
    row(89, Effect::None, "video decoder 4 error"),
    row(92, Effect::Defect(SUPPORT), "many corrected ECC errors"),
    row(93, Effect::Defect(SUPPORT), "the information ROM's wear limit is reached"),
    row(94, Effect::None, "contained memory error"),
    row(95, Effect::ResetOrDrain, "uncontained memory error"),
    row(96, Effect::None, "video decoder 5 error"),
    row(97, Effect::None, "video decoder 6 error"),
    row(98, Effect::None, "video decoder 7 error"),
    row(99, Effect::None, "JPEG engine 1 error"),
    row(100, Effect::None, "JPEG engine 2 error"),
    row(101, Effect::None, "JPEG engine 3 error"),
    row(102, Effect::None, "JPEG engine 4 error"),
    row(103, Effect::None, "JPEG engine 5 error"),
    row(104, Effect::None, "JPEG engine 6 error"),
    row(105, Effect::None, "JPEG engine 7 error"),
    row(106, Effect::None, "test message"),
    row(107, Effect::None, "silent test message"),
    row(108, Effect::None, "NVLink remote translation error"),
    row(109, Effect::ResetOrDrain, "context switch timeout"),
    row(110, Effect::ResetOrDrain, "security fault"),
    row(119, Effect::Reset, "the GPU's system processor did not answer"),
    row(120, Effect::ResetOrDrain, "error on the GPU's system processor"),
    row(121, Effect::None, "corrected errors on the link to the CPU"),
    row(126, Effect::None, "copy engine 10 error"),
    row(127, Effect::None, "copy engine 11 error"),
    row(128, Effect::None, "copy engine 12 error"),
    row(129, Effect::None, "copy engine 13 error"),
    row(130, Effect::None, "copy engine 14 error"),
    row(131, Effect::None, "copy engine 15 error"),
    row(132, Effect::None, "copy engine 16 error"),
    row(133, Effect::None, "copy engine 17 error"),
    row(134, Effect::None, "copy engine 18 error"),
    row(135, Effect::None, "copy engine 19 error"),
    row(136, Effect::ResetOrDrain, "link training failed"),
    row(137, Effect::None, "NVLink privilege error"),
    row(139, Effect::None, "optical flow engine 1 error"),
    row(140, Effect::Reset, "unrecovered ECC error"),
    row(141, Effect::None, "CUDA fast path error"),
    row(143, Effect::ResetOrDrain, "the GPU could not be initialised"),
    row(144, Effect::Defect(LINK), "NVLink error (SAW)"),
    row(145, Effect::Defect(LINK), "NVLink error (RLW)"),
    row(146, Effect::Defect(LINK), "NVLink error (TLW)"),
    row(147, Effect::Defect(LINK), "NVLink error (TREX)"),
    row(148, Effect::Defect(LINK), "NVLink error (NVLPW_CTRL)"),
    row(149, Effect::Defect(LINK), "NVLink error (NETIR)"),
    row(150, Effect::Defect(LINK), "NVLink error (MSE)"),
    row(151, Effect::Reboot, "key rotation error"),
    row(154, Effect::None, "the recovery action changed"),
    row(155, Effect::ResetOrDrain, "an NVLink went down"),
    row(156, Effect::ResetOrDrain, "a resource was retired"),
    row(157, Effect::Defect(SUPPORT), "a resource could not be retired"),
    row(158, Effect::Reset, "fatal timeout"),
    row(160, Effect::None, "a memory channel was retired"),
    row(161, Effect::Defect(SUPPORT), "a memory channel could not be retired"),
    row(162, Effect::None, "power smoothing is on again"),
    row(163, Effect::None, "power smoothing is off"),
    row(164, Effect::None, "the circuit for power smoothing is worn"),
    row(165, Effect::None, "the circuit for power smoothing is worn out"),
    row(166, Effect::Defect(LOOK_UP), "NVLink encryption error"),
    row(167, Effect::Defect(LOOK_UP), "fatal PCIe timeout"),
    row(168, Effect::Defect(LOOK_UP), "less memory than the card should have"),
    row(169, Effect::Defect(LOOK_UP), "the security processor halted"),
    row(170, Effect::Defect(LOOK_UP), "NVLink security error"),
    row(171, Effect::None, "location of an uncorrectable DRAM error"),
    row(172, Effect::None, "location of an uncorrectable SRAM error"),
];

/// The row of an XID error. An unknown error counts as a defect.
pub fn look_up(number: u64) -> Xid {
    let unknown = row(number, Effect::Defect(LOOK_UP), "unknown error");
    CATALOGUE.iter().find(|xid| xid.number == number).copied().unwrap_or(unknown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn catalogue_is_sorted_without_duplicates() {
        assert!(CATALOGUE.is_sorted_by(|a, b| a.number < b.number));
    }

    #[test]
    fn effects_match_the_catalogue() {
        for number in [13, 31, 43, 45, 63, 68, 94, 162, 163, 171] {
            assert_eq!(look_up(number).effect, Effect::None, "{number}");
        }
        for number in [48, 64, 95, 120] {
            assert_eq!(look_up(number).effect, Effect::ResetOrDrain, "{number}");
        }
        for number in [46, 119, 140] {
            assert_eq!(look_up(number).effect, Effect::Reset, "{number}");
        }
        for number in [54, 74, 157, 9999] {
            assert!(matches!(look_up(number).effect, Effect::Defect(_)), "{number}");
        }
        assert_eq!(look_up(79).effect, Effect::Reboot);
    }
}
