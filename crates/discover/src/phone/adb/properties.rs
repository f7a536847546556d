//! Reads the properties of a phone with one shell command.

use super::Properties;

/// Prints each property with its name, and `/proc/meminfo`. Every Android has these programs.
pub(super) const COMMAND: &str = "for p in ro.serialno ro.product.manufacturer ro.product.model \
    ro.build.version.release ro.product.cpu.abi ro.build.characteristics; do echo \"$p=$(getprop $p)\"; done; cat /proc/meminfo";

impl Properties {
    /// Parses the output of the command. Other lines, such as linker warnings or a login banner, are ignored.
    pub fn parse(output: &str) -> Self {
        let mut properties = Self::default();
        for line in output.lines().map(str::trim) {
            if let Some((name, value)) = line.split_once('=') {
                properties.set(name, value.trim());
            } else if let Some(amount) = line.strip_prefix("MemTotal:") {
                properties.memory = kibibytes(amount).or(properties.memory);
            }
        }
        properties
    }

    /// Whether the device is not a phone: a Linux without Android's properties (modems and boards with adb), or a
    /// watch.
    pub(crate) fn is_of_other(&self) -> bool {
        let of_android = [&self.serial, &self.model, &self.manufacturer, &self.android_version, &self.abi];
        let is_plain_linux = self.memory.is_some() && of_android.into_iter().all(Option::is_none);
        let is_watch = |characteristics: &String| characteristics.split(',').any(|word| word == "watch");
        is_plain_linux || self.characteristics.as_ref().is_some_and(is_watch)
    }

    fn set(&mut self, name: &str, value: &str) {
        let field = match name {
            "ro.serialno" => &mut self.serial,
            "ro.product.manufacturer" => &mut self.manufacturer,
            "ro.product.model" => &mut self.model,
            "ro.build.version.release" => &mut self.android_version,
            "ro.product.cpu.abi" => &mut self.abi,
            "ro.build.characteristics" => &mut self.characteristics,
            _ => return,
        };
        if !value.is_empty() {
            *field = Some(value.chars().filter(|c| !c.is_control()).collect());
        }
    }
}

/// `   7654321 kB` in bytes.
fn kibibytes(amount: &str) -> Option<u64> {
    amount.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn properties_of_a_phone_are_parsed() {
        let output = "WARNING: linker: something=else\r\nro.serialno=R58M123ABC\r\nro.product.manufacturer=samsung\r\n\
            ro.product.model=SM-F721U\r\nro.build.version.release=14\r\nro.product.cpu.abi=\r\n\
            ro.build.characteristics=nosdcard\r\n\
            MemTotal:        7654321 kB\r\nMemFree:          1234 kB\r\n";
        let text = |text: &str| Some(text.to_owned());
        let expected = Properties {
            serial: text("R58M123ABC"),
            model: text("SM-F721U"),
            manufacturer: text("samsung"),
            android_version: text("14"),
            abi: None,
            characteristics: text("nosdcard"),
            memory: Some(7_654_321 * 1024),
        };
        assert_eq!(Properties::parse(output), expected);
    }

    #[test]
    fn boards_modems_and_watches_are_not_phones() {
        let cases = [
            ("ro.serialno=\nro.product.model=\nMemTotal: 512000 kB\n", true, "Linux without getprop"),
            ("ro.build.version.release=14\nro.build.characteristics=nosdcard,watch\n", true, "a watch"),
            ("ro.build.version.release=14\nro.build.characteristics=tablet\nMemTotal: 512000 kB\n", false, "a tablet"),
            ("ro.product.model=SM-F721U\nMemTotal: 512000 kB\n", false, "a phone that says little"),
            ("", false, "nothing was said"),
        ];
        for (output, is_of_other, who) in cases {
            assert_eq!(Properties::parse(output).is_of_other(), is_of_other, "{who}");
        }
    }

    #[test]
    fn invalid_memory_size_is_ignored() {
        for line in ["MemTotal: kB", "MemTotal: -1 kB", "MemTotal: 18446744073709551615 kB", "MemTotal: 12"] {
            assert_eq!(Properties::parse(line), Properties::default(), "{line}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_output_does_not_panic(output in "(\\PC|[\r\n=]|ro.serialno=|MemTotal:| kB){0,60}") {
            _ = Properties::parse(&output);
        }
    }
}
