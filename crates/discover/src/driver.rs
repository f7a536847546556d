//! Kernel modules: their names, and why one has not taken a device.

use hatrack_api::cluster_node::Health;

use crate::root::Root;

/// The health reason of a device without a driver.
pub(crate) const NO_DRIVER: &str = "NoDriver";

/// Modules that take no device without kernel mode setting.
const MODE_SETTING: [&str; 3] = ["amdgpu", "i915", "xe"];

/// Modules for messages: `` `i915` or `xe` ``, or `of its vendor` if none is known.
pub(crate) fn in_words(modules: &[&str]) -> String {
    if modules.is_empty() {
        return "of its vendor".to_owned();
    }
    modules.iter().map(|module| format!("`{module}`")).collect::<Vec<_>>().join(" or ")
}

/// The health of a device that is bound to a driver which does not support it. `module` is the one to load, in words.
pub(crate) fn unsupported(driver: &str, module: &str) -> Health {
    let message = format!(
        "it is bound to the driver `{driver}`, which does not support it: unbind it and load the kernel module {module}"
    );
    Health::unusable("OtherDriver", message)
}

/// The kernel writes every `-` in the name of a module as `_`.
fn canonical(module: &str) -> String {
    module.replace('-', "_")
}

/// The sysfs folder of a module, which exists while it is loaded.
pub(crate) fn folder(module: &str) -> String {
    format!("sys/module/{}", canonical(module))
}

/// The message for a device without a driver, if the kernel's command line keeps one of `modules` from working.
///
/// Here and in [`refused`], a file that cannot be read leaves the general advice.
pub(crate) fn blocked(root: &Root, modules: &[&str]) -> Option<String> {
    let command_line = root.text("proc/cmdline").ok()??;
    let parameter = blocking_parameter(&command_line, modules)?;
    Some(format!("no driver is bound: remove `{parameter}` from the kernel's command line and reboot"))
}

/// The message for a device without a driver, if one of `modules` is loaded already.
pub(crate) fn refused(root: &Root, modules: &[&str]) -> Option<String> {
    let (loaded, others): (Vec<&str>, Vec<&str>) =
        modules.iter().partition(|module| root.exists(folder(module)).unwrap_or(false));
    let module = loaded.first()?;
    let other = if others.is_empty() { String::new() } else { format!(", or load {}", in_words(&others)) };
    Some(format!(
        "the kernel module `{module}` is loaded, but has not taken the device: see the kernel log for the reason{other}"
    ))
}

/// The kernel parameter that keeps one of `modules` from working. `modprobe.blacklist` is none, because a module on
/// that list can be loaded by its name.
fn blocking_parameter<'a>(command_line: &'a str, modules: &[&str]) -> Option<&'a str> {
    let blocks = |parameter: &str, module: &str| {
        let listed = parameter.strip_prefix("module_blacklist=");
        let stops_mode_setting = parameter == "nomodeset" || parameter.strip_suffix(".modeset=0") == Some(module);
        listed.is_some_and(|listed| listed.split(',').any(|name| name == canonical(module)))
            || (stops_mode_setting && MODE_SETTING.contains(&module))
    };
    command_line.split_whitespace().find(|parameter| modules.iter().any(|module| blocks(parameter, module)))
}
