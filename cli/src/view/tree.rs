//! Formats the hats of a cluster as a tree: a hat stands below the hats that supervise it.

use std::collections::BTreeSet;
use std::fmt::Write;

use hatrack_api::hat_binding::Phase;
use hatrack_api::{Hat, HatBinding};
use hatrack_service::untrusted::clean;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;

use super::{bindings, hats, wearer};
use crate::cluster::snapshot::Snapshot;
use crate::output::style::{self, paint};

pub fn text(snapshot: &Snapshot, now: Timestamp) -> String {
    let mut sorted = snapshot.hats.clone();
    hats::sort(&mut sorted);
    let supervised: BTreeSet<&String> = sorted.iter().flat_map(|hat| &hat.spec.supervises).collect();
    let mut tree = Tree { hats: &sorted, snapshot, now, drawn: BTreeSet::new(), text: String::new() };
    sorted.iter().filter(|hat| !supervised.contains(&hat.name_any())).for_each(|hat| tree.draw(hat, "", ""));
    // What is left supervises itself in a circle.
    for hat in &sorted {
        if !tree.drawn.contains(&hat.name_any()) {
            tree.draw(hat, "", "");
        }
    }
    tree.text
}

struct Tree<'a> {
    hats: &'a [Hat],
    snapshot: &'a Snapshot,
    now: Timestamp,
    drawn: BTreeSet<String>,
    text: String,
}

impl Tree<'_> {
    /// Draws a hat and those below it. `first` begins the line of the hat, and `rest` the lines below.
    fn draw(&mut self, hat: &Hat, first: &str, rest: &str) {
        let name = hat.name_any();
        if !self.drawn.insert(name.clone()) {
            _ = writeln!(self.text, "{first}{name} (see above)");
            return;
        }
        let wearers: Vec<String> = self.wearers(&name);
        let wearers = if wearers.is_empty() { String::new() } else { format!("  {}", clean(&wearers.join("; "))) };
        _ = writeln!(self.text, "{first}{}{wearers}", paint(style::HEADING, &name));
        let below: Vec<&Hat> =
            self.hats.iter().filter(|other| hat.spec.supervises.contains(&other.name_any())).collect();
        for (number, other) in below.iter().enumerate() {
            let (branch, line) = if number + 1 == below.len() { ("└─ ", "   ") } else { ("├─ ", "│  ") };
            self.draw(other, &format!("{rest}{branch}"), &format!("{rest}{line}"));
        }
    }

    /// `farm/ci on phones-1, in 3h`, and how many requests wait.
    fn wearers(&self, hat: &str) -> Vec<String> {
        let of_hat = || self.snapshot.bindings.iter().filter(|binding| binding.spec.hat == hat);
        let worn = of_hat().filter(|binding| bindings::phase(binding).is_worn());
        let mut words: Vec<String> = worn.map(|binding| self.wearer(binding)).collect();
        let waiting = of_hat().filter(|binding| bindings::phase(binding) == Phase::Pending).count();
        match waiting {
            0 => {}
            1 => words.push("1 request waits".to_owned()),
            waiting => words.push(format!("{waiting} requests wait")),
        }
        words
    }

    fn wearer(&self, binding: &HatBinding) -> String {
        let status = binding.status.clone().unwrap_or_default();
        let who = wearer::short(&binding.spec.wearer.spiffe_id);
        let place = status.node_name.as_ref().map(|node| format!(" on {node}")).unwrap_or_default();
        let until = Some(bindings::until(&status, self.now)).filter(|_| status.expires_at.is_some());
        format!("{who}{place}{}", until.map(|until| format!(", ends {until}")).unwrap_or_default())
    }
}
