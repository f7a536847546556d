//! The size of a runner comes from the first source that answers: the request, `hatrack.toml`, earlier builds, the language.

use hatrack_api::build::Peaks;
use hatrack_api::run::{RunLimits, Size};

use crate::errors::CommandError;
use crate::view::{amount, runs};

/// Fewer builds say too little.
const ENOUGH_BUILDS: usize = 5;

pub struct Sources<'a> {
    pub option: Option<&'a str>,
    pub settings: Option<&'a str>,
    pub earlier: &'a Peaks,
    /// A file, and the language that it stands for.
    pub language: Option<(&'a str, &'a str)>,
}

/// The size, and the words that say where it is from.
pub fn choose<'a>(limits: &'a RunLimits, hat: &str, sources: &Sources) -> Result<(&'a Size, String), CommandError> {
    let refusal = |what: String| {
        CommandError::refused(
            format!("the hat {hat} has no size{what}"),
            format!("use one of: {}", runs::sizes(limits)),
        )
    };
    let named = [(sources.option, "`--size`"), (sources.settings, "hatrack.toml")];
    if let Some((name, source)) = named.into_iter().find_map(|(name, source)| Some((name?, source))) {
        let size = limits.sizes.iter().find(|size| size.name == name);
        return Ok((
            size.ok_or_else(|| refusal(format!(" named {name}, which {source} asks for")))?,
            format!("from {source}"),
        ));
    }
    let (size, why) = if let Some(peak) = p95(sources.earlier) {
        let largest = || limits.sizes.iter().max_by_key(|size| size.bytes());
        let count = sources.earlier.builds.len();
        let why = format!("from the last {count} builds, whose p95 is {}", amount::of_files(peak));
        (above(limits, peak.saturating_add(peak / 5)).or_else(largest), why)
    } else if let Some((file, language)) = sources.language {
        (limits.sizes.get(1).or(limits.sizes.first()), format!("from the language: {language}, by its {file}"))
    } else {
        (limits.sizes.first(), "from the language: no Rust, C++ or Java".to_owned())
    };
    Ok((size.ok_or_else(|| refusal(String::new()))?, why))
}

/// The smallest size with more memory than this.
pub fn above(limits: &RunLimits, bytes: u64) -> Option<&Size> {
    limits.sizes.iter().filter(|size| size.bytes() > bytes).min_by_key(|size| size.bytes())
}

/// By the nearest rank, so one of 20 builds can be an outlier.
fn p95(earlier: &Peaks) -> Option<u64> {
    let mut peaks: Vec<u64> = earlier.builds.iter().map(|(_, bytes)| *bytes).collect();
    peaks.sort_unstable();
    (peaks.len() >= ENOUGH_BUILDS).then(|| peaks[(peaks.len() * 95).div_ceil(100) - 1])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(option: Option<&str>, settings: Option<&str>, peaks: &[u64], is_rust: bool) -> String {
        let size =
            |(name, memory): (&str, &str)| Size { name: name.to_owned(), memory: memory.to_owned(), ..Size::default() };
        let limits = RunLimits {
            sizes: [("s", "120Mi"), ("m", "240Mi"), ("l", "1Gi")].map(size).to_vec(),
            ..RunLimits::default()
        };
        let earlier = Peaks {
            at: 0,
            lacked: None,
            builds: peaks.iter().map(|mebibytes| (String::new(), mebibytes << 20)).collect(),
        };
        let sources =
            Sources { option, settings, earlier: &earlier, language: is_rust.then_some(("Cargo.toml", "Rust")) };
        choose(&limits, "h", &sources)
            .map_or_else(|error| error.to_string(), |(size, why)| format!("{} {why}", size.name))
    }

    #[test]
    fn the_first_source_that_answers_gives_the_size() {
        assert_eq!(chosen(Some("s"), Some("l"), &[200; 5], true), "s from `--size`");
        assert_eq!(chosen(None, Some("s"), &[200; 5], true), "s from hatrack.toml");
        assert_eq!(chosen(None, None, &[99; 5], true), "s from the last 5 builds, whose p95 is 99 MiB");
        assert_eq!(chosen(None, None, &[99; 4], true), "m from the language: Rust, by its Cargo.toml");
        assert_eq!(chosen(None, None, &[], false), "s from the language: no Rust, C++ or Java");
        assert_eq!(chosen(None, Some("xl"), &[], false), "the hat h has no size named xl, which hatrack.toml asks for");
    }

    #[test]
    fn earlier_builds_leave_a_fifth_to_spare_and_one_of_twenty_is_an_outlier() {
        let size = |peaks: &[u64]| chosen(None, None, peaks, false).remove(0);
        assert_eq!([size(&[100; 5]), size(&[1, 1, 500, 1, 1]), size(&[5000; 5])], ['m', 'l', 'l']);
        assert_eq!([size(&[&[500], &[1; 19][..]].concat()), size(&[&[500; 2], &[1; 18][..]].concat())], ['s', 'l']);
    }
}
