//! The memory windows (BARs) of a function, from its file `resource`. Reading it does not wake the function.

use super::Function;
use crate::root::{Root, Unreadable};

/// The first lines are the BARs; the ROM, the BARs of virtual functions and bridge windows follow.
const BARS: usize = 6;

/// Flags of a resource (Linux, `include/linux/ioport.h`).
const MEMORY: u64 = 0x200;
const UNSET: u64 = 0x2000_0000;

/// One line of `resource`: `0x6000000000 0x600fffffff 0x14220c`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Bar {
    /// Its size in bytes.
    pub size: u64,
    /// Whether it has an address.
    pub is_assigned: bool,
}

impl Bar {
    /// `None` for an unused BAR, and for I/O ports, which many machines lack and no supported driver needs.
    fn parse(line: &str) -> Option<Self> {
        let mut numbers = line.split_whitespace().map(|word| u64::from_str_radix(word.strip_prefix("0x")?, 16).ok());
        let (start, end, flags) = (numbers.next()??, numbers.next()??, numbers.next()??);
        let size = end.checked_sub(start)?.checked_add(1)?;
        (flags & MEMORY != 0 && end != 0).then_some(Self { size, is_assigned: start != 0 && flags & UNSET == 0 })
    }
}

impl Function {
    /// The memory BARs by their numbers.
    pub(crate) fn bars(&self, root: &Root) -> Result<[Option<Bar>; BARS], Unreadable> {
        let resource = root.text(self.path("resource"))?.unwrap_or_default();
        let mut lines = resource.lines();
        Ok(std::array::from_fn(|_| lines.next().and_then(Bar::parse)))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_memory_with_an_address_is_assigned() {
        let bar = |is_assigned| Some(Bar { size: 256 << 20, is_assigned });
        for (line, expected) in [
            ("0x0000006000000000 0x000000600fffffff 0x000000000014220c", bar(true)),
            ("0x0000006000000000 0x000000600fffffff 0x000000002014220c", bar(false)),
            ("0x0000000000000000 0x000000000fffffff 0x000000000014220c", bar(false)),
            ("0x0000000000000000 0x000000000000007f 0x0000000020040101", None),
            ("0x0000000000000000 0x0000000000000000 0x0000000000000000", None),
            ("0x2 0x1 0x200", None),
            ("0x0 0xffffffffffffffff 0x200", None),
        ] {
            assert_eq!(Bar::parse(line), expected, "{line}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_lines_do_not_panic(line in "((0x)?[0-9a-f]{0,17} ?){0,4}") {
            let _ = Bar::parse(&line);
        }
    }
}
