//! The processes that were started through adb. Those of an app end when it is uninstalled.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::phone::{Error, Phone};

/// Prints the id of the boot, that of the shell, and lines of /proc after the names of their files. Processes may end meanwhile.
const LIST: &str = "cat /proc/sys/kernel/random/boot_id || exit; echo $$; cd /proc; \
    grep -s . [0-9]*/stat [0-9]*/cgroup; grep -s ^Uid: [0-9]*/status; true";

/// A process may start another while it is killed.
const ROUNDS: usize = 10;

/// Time for killed processes to go.
const PAUSE: Duration = Duration::from_millis(100);

/// The parent of the kernel's threads.
const KTHREADD: u32 = 2;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Running {
    boot: String,
    /// Each id with the time of its start, because ids are used again.
    processes: BTreeSet<(u32, u64)>,
}

#[derive(Debug, Default)]
struct Process {
    name: String,
    parent: u32,
    /// `None` if it has ended.
    started: Option<u64>,
    user: String,
    cgroups: Vec<String>,
}

impl Process {
    /// Android gives each service and app a cgroup `uid_N/pid_N`. It tells what adbd has started, also after `adb root`.
    fn origin(&self) -> (&str, Vec<&String>) {
        let own: Vec<_> = self.cgroups.iter().filter(|line| line.contains("/pid_")).collect();

        (&self.user, if own.is_empty() { self.cgroups.iter().collect() } else { own })
    }
}

#[derive(Debug)]
struct Table {
    boot: String,
    shell: u32,
    processes: BTreeMap<u32, Process>,
}

impl Table {
    async fn read(phone: &Phone) -> Result<Self, Error> {
        Self::parse(&phone.text(LIST).await?).ok_or_else(|| Error("it does not list its processes".to_owned()))
    }

    /// `None` unless it has the shell that has made it.
    fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let boot = lines.next()?.to_owned();
        let shell = lines.next()?.parse().ok()?;

        let mut table = Self { boot, shell, processes: BTreeMap::new() };
        for line in lines {
            table.add(line);
        }

        let own = table.processes.get(&shell)?;
        (own.started.is_some() && !own.user.is_empty()).then_some(table)
    }

    /// The fields are those of proc_pid_stat(5). A name can have any characters.
    fn add(&mut self, line: &str) -> Option<()> {
        let (file, content) = line.split_once(':')?;
        let (id, file) = file.split_once('/')?;
        let process = self.processes.entry(id.parse().ok()?).or_default();

        match file {
            "cgroup" => process.cgroups.push(content.to_owned()),
            "status" => content.split_whitespace().nth(1)?.clone_into(&mut process.user),
            _ => {
                let (name, rest) = content.rsplit_once(')')?;
                let fields: Vec<&str> = rest.split_whitespace().collect();

                name.split_once('(').map_or(name, |(_, name)| name).clone_into(&mut process.name);
                process.parent = fields.get(1)?.parse().ok()?;
                process.started = fields.get(19)?.parse().ok().filter(|_| fields[0] != "Z");
            }
        }
        Some(())
    }

    /// A process, its parent, and so on.
    fn line_of(&self, id: u32) -> impl Iterator<Item = u32> {
        std::iter::successors(Some(id), |id| Some(self.processes.get(id)?.parent)).take(self.processes.len())
    }

    fn running(&self) -> impl Iterator<Item = (u32, u64)> {
        self.processes.iter().filter_map(|(id, process)| Some((*id, process.started?)))
    }

    /// What an earlier process has started is not the wearer's, unless that is adbd or init, which are also above this shell.
    fn added(&self, before: &Running) -> Vec<u32> {
        let above: Vec<u32> = self.line_of(self.shell).collect();
        let was_there = |process: &(u32, u64)| self.boot == before.boot && before.processes.contains(process);
        let earlier = self.running().filter(was_there).map(|(id, _)| id).filter(|id| !above.contains(id));
        let kernel = self.processes.get(&KTHREADD).filter(|process| process.parent == 0).map(|_| KTHREADD);
        let spared: BTreeSet<u32> = earlier.chain(kernel).chain([self.shell]).collect();

        let own = self.processes[&self.shell].origin();
        let is_added = |id: &u32| {
            !above.contains(id)
                && self.processes[id].origin() == own
                && !self.line_of(*id).any(|id| spared.contains(&id))
        };
        self.running().map(|(id, _)| id).filter(is_added).collect()
    }
}

pub async fn all(phone: &Phone) -> Result<Running, Error> {
    let table = Table::read(phone).await?;

    Ok(Running { processes: table.running().collect(), boot: table.boot })
}

pub async fn end_new(phone: &Phone, before: &Running) -> Result<(), Error> {
    let mut last = String::new();
    for _ in 0..ROUNDS {
        let table = Table::read(phone).await?;
        let added = table.added(before);
        let Some(first) = added.first() else { return Ok(()) };

        last = format!("{first} ({})", table.processes[first].name);
        phone.for_each(&added.iter().map(u32::to_string).collect::<Vec<_>>(), "kill -9 $it").await?;
        sleep(PAUSE).await;
    }

    Err(Error(format!("the process {last} does not end")))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADBD: &str = "/uid_0/pid_10";

    /// Each process is its id, that of its parent, its user, its cgroup and its state. The last is the shell.
    fn table(boot: &str, processes: &[(u32, u32, u32, &str, &str)]) -> Table {
        let lines = processes.iter().map(|(id, parent, user, cgroup, state)| {
            let stat = format!("{id}/stat:{id} (a) b) {state} {parent}{} 77 0", " 0".repeat(17));
            format!("{stat}\n{id}/cgroup:3:cpuset:/{id}\n{id}/cgroup:0::{cgroup}\n{id}/status:Uid:\t{user}\t{user}\n")
        });

        Table::parse(&format!("{boot}\n{}\n{}", processes.last().unwrap().0, lines.collect::<Vec<_>>().concat()))
            .unwrap()
    }

    #[test]
    fn only_what_was_started_through_adb_since_then_is_ended() {
        let earlier = [(1, 0, 0, "/", "S"), (10, 1, 2000, ADBD, "S"), (11, 1, 2000, ADBD, "S")];
        let before = Running { boot: "b".to_owned(), processes: table("b", &earlier).running().collect() };
        let later = [
            (20, 1, 2000, ADBD, "S"),
            (21, 10, 2000, ADBD, "R"),
            // Of an earlier process, of Android, of an app, and one that has ended.
            (22, 11, 2000, ADBD, "S"),
            (23, 1, 2000, "/uid_2000/pid_23", "S"),
            (24, 10, 10_123, ADBD, "S"),
            (25, 1, 2000, ADBD, "Z"),
            (31, 30, 2000, ADBD, "R"),
            (30, 10, 2000, ADBD, "S"),
        ];
        let all = [earlier.as_slice(), &later].concat();

        assert_eq!(table("b", &all).added(&before), [20, 21]);
        assert_eq!(table("after a reboot", &all).added(&before), [11, 20, 21, 22]);
    }

    #[test]
    fn a_list_without_its_own_shell_is_not_believed() {
        assert!(Table::parse("boot\n30\n").is_none());
    }
}
