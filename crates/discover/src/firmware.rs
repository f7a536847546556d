//! Texts from the firmware: SMBIOS and the device tree.

/// The device tree in sysfs.
pub(crate) const DEVICE_TREE: &str = "/sys/firmware/devicetree/base";

/// Placeholders that firmware has where the manufacturer set no text (from dmidecode dumps).
const FILLERS: [&str; 22] = [
    "0",
    "123456789",
    "0123456789",
    "1234567890",
    "base board serial number",
    "chassis serial number",
    "default",
    "default string",
    "empty",
    "n/a",
    "na",
    "no enclosure",
    "none",
    "not applicable",
    "not available",
    "not specified",
    "o.e.m.",
    "oem",
    "system manufacturer",
    "system product name",
    "system serial number",
    "unknown",
];

/// Whether a text from SMBIOS or the device tree is a placeholder.
pub(crate) fn is_filler(text: &str) -> bool {
    let text = text.trim().to_ascii_lowercase().replace('_', " ");
    let has_text = text.bytes().any(|byte| byte.is_ascii_alphanumeric());
    !has_text || text.starts_with("to be filled") || FILLERS.contains(&text.as_str())
}

/// Truncates a text to the schema's limit, in characters.
pub(crate) fn cut(text: &str, length: usize) -> String {
    text.chars().take(length).collect()
}
