//! Parsers of option values. An error completes the sentence "invalid value 'x' for '--option'".

use std::time::Duration;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use hatrack_api::cluster_node::{Class, Expects, Profile, check_name};
use hatrack_api::hat::{Level, MAX_DEVICES};
use hatrack_api::hat_binding::{DeviceCount, ServiceAccountRef};
use hatrack_api::{GROUP, HatBinding};
use jiff::Timestamp;
use jiff::civil::DateTime;
use kube::Resource as _;
use reqwest::Url;

use crate::clock;

/// The name of a node.
pub fn node_name(text: &str) -> Result<String, String> {
    check_name(text).map(|()| text.to_owned()).map_err(|error| error.to_string())
}

/// An `https://` address without a path.
pub fn https_address(text: &str) -> Result<String, String> {
    let address = text.parse::<http::Uri>().ok().filter(|address| address.scheme_str() == Some("https"));
    let is_bare = |address: &http::Uri| matches!(address.path(), "" | "/") && address.query().is_none();
    address
        .filter(|address| address.host().is_some_and(|host| !host.is_empty()) && is_bare(address))
        .map(|_| text.trim_end_matches('/').to_owned())
        .ok_or_else(|| "must be an address such as `https://10.0.0.1:6443`".to_owned())
}

/// A class of nodes.
pub fn class() -> impl TypedValueParser<Value = Class> {
    one_of(Class::ALL, Class::as_str)
}

/// A profile of sites. Its first word is enough.
pub fn profile() -> impl TypedValueParser<Value = Profile> {
    use Profile::{CloudHub, Community, Edge, HomeBusiness, Leaf};
    let all = [CloudHub, Community, HomeBusiness, Edge, Leaf];
    let names = all.map(Profile::as_str).map(|name| PossibleValue::new(name).aliases(name.split('-').next()));
    let find = move |text: String| all.into_iter().find(|profile| profile.as_str().starts_with(&text));
    PossibleValuesParser::new(names).try_map(move |text| find(text).ok_or("unknown name"))
}

/// One of the values, by its name in manifests. Shells complete these names.
fn one_of<T, const N: usize>(values: [T; N], name: fn(T) -> &'static str) -> impl TypedValueParser<Value = T>
where
    T: Copy + Send + Sync + 'static,
{
    let find = move |text: String| values.into_iter().find(|value| name(*value) == text);
    PossibleValuesParser::new(values.map(name)).try_map(move |text| find(text).ok_or("unknown name"))
}

/// Expected numbers of devices: `gpus=N,phones=N`.
pub fn expects(text: &str) -> Result<Expects, String> {
    let mut expects = Expects::default();
    for part in text.split(',') {
        let (kind, number) = part.split_once('=').ok_or_else(|| format!("`{part}` must be KIND=N"))?;
        let number = number.parse().ok().filter(|number| (0..=Expects::MAX).contains(number));
        let number = Some(number.ok_or_else(|| format!("`{part}` must have a number between 0 and {}", Expects::MAX))?);
        match kind {
            "gpus" => expects.gpus = number,
            "phones" => expects.phones = number,
            "accelerators" => expects.accelerators = number,
            _ => return Err(format!("`{kind}` must be one of gpus, phones, accelerators")),
        }
    }
    Ok(expects)
}

/// A number of devices: `phones=5`.
pub fn device_count(text: &str) -> Result<DeviceCount, String> {
    let (name, count) = text.split_once('=').ok_or("must be NAME=COUNT, such as `phones=5`")?;
    let count = count.parse().ok().filter(|count| (1..=MAX_DEVICES).contains(count));
    Ok(DeviceCount {
        name: name.to_owned(),
        count: count.ok_or(format!("the count must be between 1 and {MAX_DEVICES}"))?,
    })
}

/// A skill that a hat must have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SkillFilter {
    pub name: String,
    /// Minimum level. If absent, the skill needs no level.
    pub level: Option<Level>,
}

/// A skill: `NAME` or `NAME=LEVEL`.
pub fn skill(text: &str) -> Result<SkillFilter, String> {
    let (name, level) = text.split_once('=').map_or((text, None), |(name, level)| (name, Some(level)));
    if name.is_empty() {
        return Err("must be NAME or NAME=LEVEL".to_owned());
    }
    let known = |level: &str| Level::ALL.into_iter().find(|known| known.as_str() == level);
    let level = match level {
        Some(level) => Some(
            known(level)
                .ok_or_else(|| format!("`{level}` must be one of {}", Level::ALL.map(Level::as_str).join(", ")))?,
        ),
        None => None,
    };
    Ok(SkillFilter { name: name.to_owned(), level })
}

/// A number of seconds.
pub fn seconds(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    seconds.filter(|wait| !wait.is_zero()).ok_or_else(|| "must be a number of seconds greater than 0".to_owned())
}

/// The name of an object (RFC 1123). It is also a safe file name.
pub fn object_name(text: &str) -> Result<String, String> {
    let allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let inside = |byte: u8| allowed(byte) || byte == b'-' || byte == b'.';
    let ends = [text.bytes().next(), text.bytes().last()];
    if text.len() <= 253 && ends.iter().all(|end| end.is_some_and(allowed)) && text.bytes().all(inside) {
        return Ok(text.to_owned());
    }
    Err("must consist of lower-case letters, digits, `-` and `.`, and begin and end with a letter or digit".to_owned())
}

/// The name of a hat or a peer: a DNS label.
pub fn label(text: &str) -> Result<String, String> {
    object_name(text).ok().filter(|name| name.len() <= 63 && !name.contains('.')).ok_or_else(|| {
        "must have at most 63 lower-case letters, digits and `-`, and begin and end with a letter or digit".to_owned()
    })
}

/// `NAMESPACE/NAME`, or a name alone.
pub fn object_key(text: &str) -> Result<(Option<String>, String), String> {
    let (namespace, name) = text.split_once('/').map_or((None, text), |(namespace, name)| (Some(namespace), name));
    let parts = namespace.map(object_name).transpose().and_then(|namespace| Ok((namespace, object_name(name)?)));
    parts.map_err(|rule| format!("must be NAMESPACE/NAME or NAME, and each {rule}"))
}

/// The name of a binding, alone or as `-o name` prints it.
pub fn binding_name(text: &str) -> Result<String, String> {
    let kind = HatBinding::kind(&()).to_ascii_lowercase();
    let name = text.strip_prefix(&*kind).and_then(|rest| rest.strip_prefix(&format!(".{GROUP}/")));
    object_name(name.unwrap_or(text))
}

/// The name of a proposal, alone or as `-o name` prints it.
pub fn proposal_name(text: &str) -> Result<String, String> {
    object_name(text.strip_prefix(&format!("proposal.{GROUP}/")).unwrap_or(text))
}

/// The type of a signal.
pub fn signal_type(text: &str) -> Result<String, String> {
    let is_word = text.starts_with(|c: char| c.is_ascii_uppercase())
        && text.chars().all(|c| matches!(c, 'A'..='Z' | '0'..='9' | '_'));
    (is_word && text.len() <= 32)
        .then(|| text.to_owned())
        .ok_or_else(|| "must be a word of at most 32 capitals, such as `WARNING`".to_owned())
}

/// The intensity of a signal that has not faded.
pub fn intensity(text: &str) -> Result<f64, String> {
    text.parse()
        .ok()
        .filter(|number| (0.01..=1.0).contains(number))
        .ok_or_else(|| "must be between 0.01 and 1".to_owned())
}

/// The base address of an HTTP API.
pub fn api_address(text: &str) -> Result<Url, String> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let url = url.ok_or("must be an address such as `http://127.0.0.1:8000/v1`")?;
    if url.username().is_empty() && url.password().is_none() {
        Ok(url)
    } else {
        Err("must have no user name or password: use `--key-file`".to_owned())
    }
}

/// A service account: `NAMESPACE/NAME`.
pub fn service_account(text: &str) -> Result<ServiceAccountRef, String> {
    let (namespace, name) = text.split_once('/').ok_or("must be NAMESPACE/NAME")?;
    Ok(ServiceAccountRef { namespace: object_name(namespace)?, name: object_name(name)? })
}

/// A time in RFC 3339, or in the time zone of this machine with or without a date.
pub fn time(text: &str) -> Result<Timestamp, String> {
    if let Ok(time) = text.parse() {
        return Ok(time);
    }
    let zone = jiff::tz::TimeZone::system();
    let today = || zone.to_datetime(clock::now()).date();
    let civil = text.parse::<DateTime>().ok();
    let civil = civil.or_else(|| Some(today().to_datetime(text.parse::<jiff::civil::Time>().ok()?)));
    let zoned = civil.and_then(|civil| civil.to_zoned(zone).ok());
    let help = "must be a time such as `2026-01-31T14:03:00Z`, `2026-01-31 14:03` or `14:03`";
    zoned.map(|zoned| zoned.timestamp()).ok_or_else(|| help.to_owned())
}

/// A time, or how long ago it was. A day has 24 hours.
pub fn past_time(text: &str) -> Result<Timestamp, String> {
    let ago = || {
        let span = text.parse::<jiff::Span>().ok()?.abs();
        clock::now().checked_sub(span.to_duration(jiff::SpanRelativeTo::days_are_24_hours()).ok()?).ok()
    };
    // A bare number would be read as an hour of today.
    let named = time(text).ok().filter(|_| text.contains(['-', ':']));
    named
        .or_else(ago)
        .ok_or_else(|| "must be a time such as `2026-01-31` or `14:03`, or an age such as `2h` or `7d`".to_owned())
}

/// A duration such as `90s` or `8h`.
pub fn duration(text: &str) -> Result<Duration, String> {
    let with_days = || text.parse::<jiff::Span>().ok()?.to_duration(jiff::SpanRelativeTo::days_are_24_hours()).ok();
    let span = text.parse().ok().or_else(with_days).and_then(|span| Duration::try_from(span).ok());
    span.filter(|span| !span.is_zero()).ok_or_else(|| "must be a duration such as `90s`, `10m` or `8h`".to_owned())
}

/// A duration within limits.
pub fn duration_between(min: &'static str, max: &'static str) -> impl TypedValueParser<Value = Duration> {
    move |text: &str| {
        let span = duration(text)?;
        if (duration(min)?..=duration(max)?).contains(&span) {
            Ok(span)
        } else {
            Err(format!("must be between {min} and {max}"))
        }
    }
}

/// The end of a period that begins now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Until {
    At(Timestamp),
    After(Duration),
}

impl Until {
    pub fn time(self, now: Timestamp) -> Timestamp {
        match self {
            Self::At(time) => time,
            Self::After(duration) => now.checked_add(duration).unwrap_or(Timestamp::MAX),
        }
    }
}

/// A time in the future, or the duration until then.
pub fn time_or_duration(text: &str) -> Result<Until, String> {
    if let Ok(duration) = duration(text) {
        return clock::now().checked_add(duration).map(|_| Until::After(duration)).map_err(|error| error.to_string());
    }
    let time = time(text).map_err(|_| "must be a time such as `14:03` or a duration such as `8h`".to_owned())?;
    if time > clock::now() { Ok(Until::At(time)) } else { Err("must be in the future".to_owned()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_not_accepted_as_names() {
        for good in ["a", "repair-x7k2p", "a.b", "0"] {
            assert_eq!(object_name(good).as_deref(), Ok(good));
        }
        for bad in ["", "-a", "a-", "A", "a/b", "..", "../a", "a b", &"x".repeat(254)] {
            assert!(object_name(bad).is_err(), "{bad}");
        }
        assert_eq!(binding_name("hatbinding.society.zeta.io/repair-x7k2p").as_deref(), Ok("repair-x7k2p"));
        assert_eq!(binding_name("repair-x7k2p").as_deref(), Ok("repair-x7k2p"));
        assert!(binding_name("hat.society.zeta.io/repair").is_err());
        assert_eq!(service_account("farm/ci").unwrap().namespace, "farm");
        assert!(service_account("ci").is_err() && service_account("farm/../ci").is_err());
    }

    #[test]
    fn the_level_of_a_skill_is_optional() {
        let filter = |name: &str, level| SkillFilter { name: name.to_owned(), level };
        assert_eq!(skill("python"), Ok(filter("python", None)));
        assert_eq!(skill("python=expert"), Ok(filter("python", Some(Level::Expert))));
        for level in Level::ALL {
            assert_eq!(serde_json::to_value(level).unwrap(), level.as_str());
        }
        for bad in ["", "=expert", "python=", "python=Expert", "python=guru"] {
            assert!(skill(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn times_and_durations_are_parsed() {
        assert_eq!(time("2026-01-31T14:03:00Z").unwrap().as_second(), 1_769_868_180);
        for good in ["14:03", "14:03:20", "2026-01-31 14:03", "2026-01-31"] {
            assert!(time(good).is_ok(), "{good}");
        }
        for bad in ["", "25:00", "yesterday", "2026-13-01"] {
            assert!(time(bad).is_err(), "{bad}");
        }
        assert_eq!(duration("90s"), Ok(Duration::from_secs(90)));
        assert_eq!(duration("1h30m"), Ok(Duration::from_mins(90)));
        assert!(duration("0s").is_err() && duration("-1s").is_err() && duration("soon").is_err());
        assert_eq!(time_or_duration("8h"), Ok(Until::After(Duration::from_hours(8))));
        assert!(time_or_duration("2020-01-01T00:00:00Z").is_err() && time_or_duration("100000000h").is_err());
    }
}
