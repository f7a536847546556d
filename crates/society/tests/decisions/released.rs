//! The objects of the releases are read whole, and lead to the same decisions at the time of their record.

use hatrack_api::proposal::ProposalPhase;
use hatrack_api::{Agent, ClusterNode, Hat, HatBinding, HatPolicy, HatSwap, Memory, Pheromone, Proposal, Umwelt};
use hatrack_fixtures::released::{self, Release, is_whole};
use hatrack_society::gate::{Action, Gate, ProposalSummary};
use hatrack_society::memory::{self, Existing};
use hatrack_society::{umwelt, workload};
use jiff::Timestamp;
use kube::{Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

const OBJECTS: &str = "agents/objects.json";

/// The objects of a kind in a file. Each must keep all its fields.
fn whole<K: Resource<DynamicType = ()> + Serialize + DeserializeOwned>(release: Release, file: &str) -> Vec<K> {
    let stored = release.objects(file).into_iter().filter(|object| object["kind"] == *K::kind(&()));
    let read = |stored: Value| {
        let object: K = serde_json::from_value(stored.clone()).unwrap();
        is_whole(&stored, &json!(object));
        object
    };
    let objects: Vec<_> = stored.map(read).collect();
    assert!(!objects.is_empty(), "{file} of {release:?} has no {}", K::kind(&()));
    objects
}

/// The other kinds of the same cluster are in its last known state.
fn last_known<K: Resource<DynamicType = ()> + Serialize + DeserializeOwned>(release: Release) -> Vec<K> {
    let folder = std::fs::read_dir(release.file("last-known/hatrack")).unwrap().next().unwrap().unwrap().file_name();
    whole(release, &format!("last-known/hatrack/{}/{}.json", folder.display(), K::plural(&())))
}

fn now(release: Release) -> Timestamp {
    release.text("agents/time").trim().parse().unwrap()
}

#[test]
fn objects_of_both_releases_are_read_whole() {
    for release in released::with("objects.json") {
        whole::<ClusterNode>(release, "objects.json");
        whole::<Hat>(release, "objects.json");
        whole::<HatBinding>(release, "objects.json");
        whole::<HatPolicy>(release, "objects.json");
        whole::<HatSwap>(release, "objects.json");
    }
    for release in released::with(OBJECTS) {
        last_known::<ClusterNode>(release);
        last_known::<HatBinding>(release);
        last_known::<HatSwap>(release);
        whole::<Pheromone>(release, OBJECTS);
    }
}

#[test]
fn released_proposals_keep_their_phases_and_risks() {
    for release in released::with(OBJECTS) {
        let (proposals, policy) = (whole::<Proposal>(release, OBJECTS), last_known::<HatPolicy>(release).remove(0));
        let gate = Gate { policy: &policy.spec, has_admission: true, now: now(release), without: None };
        let summaries: Vec<ProposalSummary> = proposals.iter().cloned().map(ProposalSummary::from).collect();
        let mut statuses: Vec<_> = proposals.iter().map(|proposal| proposal.status.clone().unwrap()).collect();
        for (index, action) in gate.decide(&summaries.iter().collect::<Vec<_>>()) {
            let Action::SetStatus(status) = action else { unreachable!("nothing is old enough to be deleted") };
            // The words may change.
            statuses[index].message.clone_from(&status.message);
            is_whole(&json!(statuses[index]), &json!(status));
        }
        for phase in ["Pending", "Approved", "Applied", "Failed", "Rejected", "Expired"] {
            assert!(statuses.iter().any(|status| status.phase.to_string() == phase), "none is {phase}");
        }

        // The reviews count as they did: without its status, each open or rejected proposal gets its phase again.
        for proposal in proposals {
            let phase = proposal.status.as_ref().unwrap().phase;
            if phase.is_open() || phase == ProposalPhase::Rejected {
                let actions = gate.decide(&[&ProposalSummary::from(Proposal { status: None, ..proposal })]);
                assert!(matches!(&actions[..], [(_, Action::SetStatus(new))] if new.phase == phase), "{actions:?}");
            }
        }
    }
}

#[test]
fn released_umwelts_and_memories_keep_their_statuses() {
    for release in released::with(OBJECTS) {
        let agents = whole::<Agent>(release, OBJECTS);
        let hats: Vec<_> = last_known::<Hat>(release).iter().map(ResourceExt::name_any).collect();
        let hats: Vec<_> = hats.iter().map(String::as_str).collect();
        for umwelt in whole::<Umwelt>(release, OBJECTS) {
            let users = agents.iter().filter(|agent| agent.spec.umwelt == umwelt.metadata.name).count();
            is_whole(&json!(umwelt.status), &json!(umwelt::status(&umwelt, users, &hats)));
        }
        for memory in whole::<Memory>(release, OBJECTS) {
            let owner = agents.iter().any(|agent| agent.name_any() == memory.spec.owner);
            let existing = Existing { owner, claim: true };
            is_whole(&json!(memory.status), &json!(memory::decide(&memory, existing, now(release))));
        }
    }
}

/// An object that the workload controller of a release has created.
fn created(release: Release, kind: &str, name: &str) -> Option<Value> {
    let is_it = |object: &Value| object["kind"] == kind && object["metadata"]["name"] == name;
    release.objects("agents/workloads.json").into_iter().find(is_it)
}

/// A selector and the class of a claim are immutable, and the controller touches nothing without its label.
#[test]
fn workloads_of_a_release_are_taken_over() {
    for release in released::with(OBJECTS) {
        let memories = whole::<Memory>(release, OBJECTS);
        let agent = whole::<Agent>(release, OBJECTS).into_iter().find(|agent| agent.spec.template.is_some()).unwrap();
        let memory = memories.iter().find(|memory| memory.metadata.name == agent.spec.memory);
        let today = workload::deployment(&agent, memory, "registry.example/hatrack:0.1.0").unwrap().unwrap();
        let then = created(release, "Deployment", &agent.name_any()).unwrap();
        assert_eq!(today["spec"]["selector"], then["spec"]["selector"]);
        for place in [
            "/metadata/labels",
            "/metadata/ownerReferences",
            "/spec/template/spec/serviceAccountName",
            "/spec/template/spec/volumes/0",
            "/spec/template/spec/containers/0/volumeMounts",
            "/spec/template/spec/containers/1/args",
        ] {
            is_whole(then.pointer(place).unwrap(), today.pointer(place).unwrap());
        }
        for memory in &memories {
            let Some(then) = created(release, "PersistentVolumeClaim", &memory.name_any()) else { continue };
            let today = memory::claim(memory);
            is_whole(&today["spec"], &then["spec"]);
            is_whole(&then["metadata"]["labels"], &today["metadata"]["labels"]);
            assert_eq!(today["metadata"]["ownerReferences"], then["metadata"]["ownerReferences"]);
        }
    }
}
