//! What the pages show.

use std::fmt;

use hatrack_service::untrusted::clean_to;
use jiff::Timestamp;
use jiff::tz::TimeZone;

/// Most characters of a [`Text`].
const MAX_TEXT: usize = 4096;

/// A line that others may have written. The templates escape its markup, and this type the characters that are invisible or turn text around.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Text(String);

impl<T: AsRef<str>> From<T> for Text {
    fn from(text: T) -> Self {
        Self(clean_to(text.as_ref(), MAX_TEXT))
    }
}

impl Text {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl maud::Render for Text {
    fn render_to(&self, buffer: &mut String) {
        self.0.render_to(buffer);
    }
}

/// How a state is marked, with a symbol and a colour.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tone {
    Good,
    Busy,
    Waiting,
    Bad,
    Off,
}

#[derive(Debug, Clone)]
pub struct State {
    pub tone: Tone,
    pub words: Text,
}

impl State {
    pub fn new(tone: Tone, words: impl Into<Text>) -> Self {
        Self { tone, words: words.into() }
    }
}

/// Something that the user can type.
#[derive(Debug, Clone)]
pub struct Command {
    pub purpose: &'static str,
    pub line: Text,
}

#[derive(Debug)]
pub struct Status {
    pub cluster: Text,
    pub is_simulated: bool,
    pub freshness: Freshness,
    /// Whether it is known that no operator leads.
    pub lacks_operator: bool,
    /// Why the last request has failed, or which object cannot be read.
    pub problem: Text,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Freshness {
    Connecting,
    Live,
    /// With the age, such as `4m ago`.
    LastKnown(String),
    NoAccess,
}

/// One page of a list.
#[derive(Debug)]
pub struct Listed<T> {
    pub items: Vec<T>,
    /// From 0.
    pub page: usize,
    /// The number of items on the pages before.
    pub skipped: usize,
    pub total: usize,
}

impl<T> Listed<T> {
    pub fn map<U>(self, convert: impl FnMut(T) -> U) -> Listed<U> {
        let Self { items, page, skipped, total } = self;

        Listed { items: items.into_iter().map(convert).collect(), page, skipped, total }
    }
}

#[derive(Debug)]
pub struct Rack {
    /// What the user must know to read the page, such as a list that is forbidden.
    pub notes: Vec<Text>,
    pub supplies: Vec<Supply>,
    pub machines: Listed<Machine>,
}

/// The devices of one class in the whole cluster.
#[derive(Debug)]
pub struct Supply {
    /// `GPUs`.
    pub noun: &'static str,
    pub free: usize,
    pub in_use: usize,
    pub total: usize,
    /// Those that are held or expected, but not reported. They are not in the total.
    pub missing: usize,
    pub commands: Vec<Command>,
}

#[derive(Debug)]
pub struct Machine {
    pub name: Text,
    pub class: &'static str,
    pub state: State,
    pub trouble: Text,
    pub groups: Vec<DeviceGroup>,
    pub problems: Vec<Problem>,
    /// The hats that it wears, and the requests for which it is reserved.
    pub hats: Vec<Text>,
    pub commands: Vec<Command>,
}

/// The devices of a class, or the phones at one USB controller.
#[derive(Debug)]
pub struct DeviceGroup {
    pub title: Text,
    pub devices: Vec<Device>,
}

#[derive(Debug)]
pub struct Device {
    /// Empty for a port without a phone.
    pub name: Text,
    /// That of a phone.
    pub port: Text,
    pub model: Text,
    pub state: State,
}

/// What is wrong with some devices.
#[derive(Debug)]
pub struct Problem {
    pub state: State,
    pub devices: Text,
    pub remedy: Text,
}

#[derive(Debug)]
pub struct Timeline {
    pub notes: Vec<Text>,
    pub now: Timestamp,
    pub zone: TimeZone,
    /// The user's own requests first, then in the order of their starts.
    pub queue: Listed<Request>,
    pub machines: Listed<Schedule>,
}

#[derive(Debug)]
pub struct Request {
    /// With its namespace.
    pub name: Text,
    /// The devices that it asks for, and how many more of its array wait.
    pub details: Text,
    pub hat: Text,
    pub wearer: Text,
    pub is_own: bool,
    /// `None` if no time is known.
    pub certainty: Option<Certainty>,
    pub start: Text,
    pub why: Text,
    pub commands: Vec<Command>,
}

/// The terms on one machine.
#[derive(Debug)]
pub struct Schedule {
    pub name: Text,
    pub state: State,
    pub devices: Vec<DeviceRow>,
    /// The earliest first.
    pub terms: Vec<Term>,
}

#[derive(Debug)]
pub struct DeviceRow {
    pub name: Text,
    /// Present if the device cannot be used now.
    pub state: Option<State>,
    /// Positions in [`Schedule::terms`], in their order.
    pub terms: Vec<usize>,
}

/// The time for which a wearer has some devices.
#[derive(Debug, Clone)]
pub struct Term {
    pub certainty: Certainty,
    /// With the size of a share.
    pub wearer: Text,
    /// The same without the namespace, unless another wearer has that name.
    pub label: Text,
    pub hat: Text,
    pub devices: Text,
    pub is_own: bool,
    pub from: Timestamp,
    /// `None` without a time limit.
    pub until: Option<Timestamp>,
    /// `14:03 to 16:00`, `by 14:01` or `about 14:20`.
    pub times: Text,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Certainty {
    Past,
    Present,
    /// It has a reservation.
    Promised,
    Estimated,
}

#[derive(Debug)]
pub struct Runs {
    pub notes: Vec<Text>,
    /// Whether the user has runs of its own to select, which an administrator without a SPIFFE id has not.
    pub is_user_known: bool,
    pub summary: Text,
    /// The newest first.
    pub rows: Listed<RunRow>,
}

/// A run, an array, or a job on several machines.
#[derive(Debug)]
pub struct RunRow {
    pub id: Text,
    pub name: Text,
    pub wearer: Text,
    pub hat: Text,
    pub state: State,
    pub node: Text,
    pub time: Text,
    pub submitted: Text,
    /// When it starts, why it waits, or why it has ended.
    pub why: Text,
    /// Those of an array or a job.
    pub members: Option<Listed<RunRow>>,
}

#[derive(Debug)]
pub struct Run {
    pub row: RunRow,
    pub facts: Vec<(&'static str, Text)>,
    pub commands: Vec<Command>,
    pub log: Log,
}

/// The end of a log.
#[derive(Debug, Default)]
pub struct Log {
    /// Why there is none, or why it may be incomplete.
    pub notes: Vec<Text>,
    /// Each with a number that stays while others come and go.
    pub lines: Vec<(u64, Text)>,
}

#[derive(Debug)]
pub struct Usage {
    pub notes: Vec<Text>,
    pub charts: Vec<Chart>,
    pub command: Command,
}

#[derive(Debug)]
pub struct Chart {
    /// `GPU hours`.
    pub title: &'static str,
    /// The largest first.
    pub bars: Vec<Bar>,
}

#[derive(Debug)]
pub struct Bar {
    pub wearer: Text,
    pub is_own: bool,
    pub seconds: i64,
    /// As `hatrack history --usage` prints them.
    pub hours: String,
}
