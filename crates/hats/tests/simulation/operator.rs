//! An operator that crashes, with late and repeated events and interrupted plans.

use fastrand::Rng;
use hatrack_api::hat_swap::SwapEvent;
use hatrack_hats::batches::batches;
use hatrack_hats::record_cache::RecordCache;
use hatrack_hats::throttles::Rules;
use hatrack_hats::{Action, Listed, Moment, Plan, World, decide_at_most, decide_by};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::cluster::{AGENT, Ceiling, Cluster, Event, GRANTS, Refused, STREAMS};

pub struct Operator {
    rules: Rules,
    /// `None` between a crash and the next start.
    world: Option<World>,
    seen: [usize; STREAMS],
    /// Where the watches began. Older events are not delivered.
    began: [usize; STREAMS],
}

impl Operator {
    pub fn new(rules: Rules) -> Self {
        Self { rules, world: None, seen: [0; STREAMS], began: [0; STREAMS] }
    }

    pub fn world(&self) -> &World {
        self.world.as_ref().expect("the operator runs")
    }

    fn start(&mut self, cluster: &Cluster) {
        if self.world.is_some() {
            return;
        }
        let mut world = World::default();
        for event in cluster.listed() {
            observe(&mut world, event, cluster);
        }
        self.world = Some(world);
        self.began = std::array::from_fn(|stream| cluster.streams[stream].len());
        self.seen = self.began;
    }

    /// Takes some new events of each watch, and sometimes old ones again. Returns whether all were taken.
    fn listen(&mut self, cluster: &Cluster, rng: &mut Rng) -> bool {
        let Some(world) = &mut self.world else { return false };
        let mut is_all = true;
        for (stream, seen) in self.seen.iter_mut().enumerate() {
            let events = &cluster.streams[stream];
            // Hats, policy and Umwelts are always current, because the invariants compare with their present state.
            let until = if stream == 0 || rng.u32(0..4) > 0 { events.len() } else { rng.usize(*seen..=events.len()) };
            for event in &events[*seen..until] {
                observe(world, event.clone(), cluster);
            }
            *seen = until;
            is_all &= until == events.len();
            let oldest = self.began[stream].max(until.saturating_sub(20));
            if oldest < until && rng.u32(0..8) == 0 {
                let again = rng.usize(oldest..until);
                // Grants have no version, so old ones are repeated with everything that followed, as by a new watch.
                let repeated = if stream == GRANTS { &events[again..until] } else { &events[again..=again] };
                for old in repeated.iter().filter(|_| stream != 0) {
                    observe(world, old.clone(), cluster);
                }
            }
        }
        is_all
    }

    /// Takes all renewals of Leases, so that no machine looks silent.
    pub fn hear_leases(&mut self, cluster: &Cluster) {
        let Some(world) = &mut self.world else { return };

        for lease in cluster.leases.values() {
            world.observe_lease(lease, cluster.now.steady);
        }
    }

    /// Retries the nodes that were set aside.
    pub fn retry(&mut self) {
        let Some(world) = &mut self.world else { return };
        let aside = world.nodes().filter(|(_, node)| node.is_set_aside()).map(|(name, _)| name.to_owned());
        for name in aside.collect::<Vec<_>>() {
            world.retry_node(&name);
        }
    }

    /// Observes, decides and acts, with faults. Returns whether the operator is up to date and nothing is left to do.
    pub fn work(&mut self, cluster: &mut Cluster, rng: &mut Rng) -> bool {
        if rng.u32(0..12) == 0 {
            // The operator is down.
            return false;
        }
        self.start(cluster);
        if rng.u32(0..4) == 0 {
            self.retry();
        }
        let is_all = self.listen(cluster, rng);
        let plan = if rng.u32(0..4) == 0 {
            decide_at_most(self.world(), cluster.now, self.rules, std::num::NonZeroUsize::MIN)
        } else {
            self.decide(cluster.now)
        };
        for action in &interleaved(&plan, rng) {
            match rng.u32(0..100) {
                // A crash before the write, a rejected write, and a crash after the write.
                0 => {
                    self.world = None;
                    return false;
                }
                1 | 2 => return false,
                3 => {
                    let _ = self.write(cluster, action);
                    self.world = None;
                    return false;
                }
                _ => {}
            }
            if self.write(cluster, action).is_err() {
                return false;
            }
        }
        self.conclude(plan);
        is_all && decide_by(self.world(), cluster.now, self.rules).actions.is_empty()
    }

    /// Observes everything and acts, but dies after the first admission of a rank. Returns whether it has died.
    pub fn die_within_a_job(&mut self, cluster: &mut Cluster) -> bool {
        self.catch_up(cluster);
        let plan = self.decide(cluster.now);

        for action in &plan.actions {
            if self.write(cluster, action).is_err() {
                return false;
            }
            if matches!(action, Action::Record(swap) if swap.spec.hat == "spread" && swap.spec.event == SwapEvent::SwapOn)
            {
                self.world = None;
                return true;
            }
        }
        self.conclude(plan);
        false
    }

    fn catch_up(&mut self, cluster: &mut Cluster) {
        self.start(cluster);
        let world = self.world.as_mut().expect("the operator runs");

        for (stream, seen) in self.seen.iter_mut().enumerate() {
            for event in &cluster.streams[stream][*seen..] {
                observe(world, event.clone(), cluster);
            }
            *seen = cluster.streams[stream].len();
        }
    }

    /// Checks that the work queue and the indexes do not change the decision, unless a rule is disabled.
    fn decide(&self, now: Moment) -> Plan {
        let plan = decide_by(self.world(), now, self.rules);
        if self.rules != Rules::default() {
            return plan;
        }
        let afresh = decide_by(&self.world().rebuilt(), now, self.rules);
        assert_eq!(plan.actions, afresh.actions, "the actions depend on earlier decisions");
        assert_eq!(plan.wake_at, afresh.wake_at, "the time of the next decision depends on earlier ones");
        plan
    }

    /// Checks that the records which the operator would evict do not change the decision.
    fn decide_with_evictions(&self, plan: &Plan, now: Moment) {
        let deletes = plan.actions.iter().any(|action| matches!(action, Action::Collect { .. }));
        if self.rules != Rules::default() {
            return;
        }

        let mut world = self.world().rebuilt();
        let mut cache = RecordCache::keeping(1);
        for (_, swap) in self.world().swaps() {
            cache.arrives(&mut world, swap, Listed { bindings: true, hats: true, ..Listed::default() }, now);
        }

        // Such a world has an index, and leaves the deletion of records, and so the change of their counts, to others.
        let comparable = |mut actions: Vec<Action>| {
            actions.retain(|action| match action {
                Action::Collect { .. } | Action::SetPolicyStatus { .. } => false,
                Action::SetHatStatus { .. } => !deletes,
                _ => true,
            });
            actions
        };
        let actions = decide_by(&world, now, self.rules).actions;
        assert_eq!(comparable(actions), comparable(plan.actions.clone()), "an evicted record is needed");
    }

    fn conclude(&mut self, plan: Plan) {
        self.world.as_mut().expect("the operator runs").conclude(plan.outlook);
    }

    /// Observes everything and carries out a decision. Returns whether there was anything to do.
    pub fn settle(&mut self, cluster: &mut Cluster) -> bool {
        self.catch_up(cluster);
        let plan = self.decide(cluster.now);
        self.decide_with_evictions(&plan, cluster.now);
        for action in &plan.actions {
            let refused = self.write(cluster, action);
            assert!(
                matches!(refused, Ok(()) | Err(Refused::AlreadyExists | Refused::Forbidden)),
                "{action:?} was rejected without a fault: {refused:?}"
            );
            if refused.is_err() {
                return true;
            }
        }
        let has_acted = !plan.actions.is_empty();
        self.conclude(plan);
        let again = self.decide(cluster.now);
        assert!(again.actions.is_empty(), "deciding again asks for more: {:?}", again.actions);
        has_acted
    }

    /// Writes to the API server, and applies the action to the world.
    fn write(&mut self, cluster: &mut Cluster, action: &Action) -> Result<(), Refused> {
        let steady = cluster.now.steady;
        let world = self.world.as_mut().expect("the operator runs");
        match action {
            Action::Fence { node, .. } | Action::Assign { node, .. } if cluster.guarded.contains(node) => {
                world.set_aside_node(node);
                return Err(Refused::Forbidden);
            }
            Action::Record(swap) => {
                let outcome = cluster.create_swap((**swap).clone());
                let stored = cluster.swaps[swap.metadata.name.as_ref().unwrap()].clone();
                world.observe_swap(stored);
                return outcome;
            }
            Action::SetStatus { binding, status } => {
                let seen = world.binding(binding).ok_or(Refused::NotFound)?.clone();
                let stored = cluster.set_status(&seen, (**status).clone())?;
                world.apply(action, steady);
                world.observe_binding(stored, steady);
                return Ok(());
            }
            Action::Finalize { binding } | Action::Unfinalize { binding } | Action::Delete { binding } => {
                let now = Time(cluster.now.wall);
                let mut object = cluster.bindings.get(binding).ok_or(Refused::NotFound)?.clone();
                let seen = world.binding(binding).and_then(|seen| seen.metadata.resource_version.as_ref());
                if matches!(action, Action::Unfinalize { .. }) && seen != object.metadata.resource_version.as_ref() {
                    return Err(Refused::Conflict);
                }
                let finalizers = object.metadata.finalizers.get_or_insert_default();
                match action {
                    Action::Finalize { .. } => finalizers.push(hatrack_api::hat_binding::FINALIZER.to_owned()),
                    Action::Unfinalize { .. } => finalizers.clear(),
                    _ => object.metadata.deletion_timestamp = Some(now),
                }
                let stored = cluster.put_binding(binding, object);
                world.apply(action, steady);
                world.observe_binding(stored, steady);
                return Ok(());
            }
            Action::Fence { node, transitions } => {
                let lease = cluster.change_lease(node, |lease| {
                    lease.spec.get_or_insert_default().lease_transitions = Some(*transitions);
                });
                world.observe_lease(&lease, steady);
            }
            Action::Assign { node, hats } => {
                let stored = cluster.change_node(node, |object| {
                    object.status.get_or_insert_default().hats = Some(hats.to_vec());
                });
                world.observe_node(stored, steady);
            }
            Action::Grant(grant) => cluster.put_grant((**grant).clone()),
            Action::Withdraw { binding, scope } => cluster.drop_grant(binding, scope),
            Action::SetHatStatus { hat, status } => {
                let mut object = cluster.hats.get(hat).ok_or(Refused::NotFound)?.clone();
                object.status = Some((**status).clone());
                cluster.put_hat(object);
            }
            Action::SetPolicyStatus { status } => {
                let mut object = cluster.policy.clone().ok_or(Refused::NotFound)?;
                object.status = Some((**status).clone());
                cluster.put_policy(object);
            }
            Action::Collect { swap } => cluster.collect_swap(swap),
        }
        world.apply(action, steady);
        Ok(())
    }
}

/// The actions in an order in which they can reach the API server, when the lanes of each batch run side by side.
fn interleaved(plan: &Plan, rng: &mut Rng) -> Vec<Action> {
    let mut actions = vec![];
    for mut lanes in batches(plan.actions.clone()) {
        while !lanes.is_empty() {
            let lane = rng.usize(..lanes.len());
            actions.push(lanes[lane].remove(0));
            lanes.retain(|lane| !lane.is_empty());
        }
    }
    actions
}

fn observe(world: &mut World, event: Event, cluster: &Cluster) {
    let steady = cluster.now.steady;
    match event {
        Event::Hat(hat) => world.observe_hat(*hat),
        Event::HatGone(name) => world.forget_hat(&name),
        Event::Policy(policy) => world.observe_policy(*policy),
        Event::Ceiling(ceiling) => {
            let affordances =
                if let Ceiling::Prefix(prefix) = ceiling { Some(vec![format!("{prefix}*")]) } else { None };
            world.observe_umwelt("default/narrow", affordances);
            world.observe_agent(&format!("default/{AGENT}"), (!matches!(ceiling, Ceiling::None)).then_some("narrow"))
        }
        Event::PolicyGone => world.forget_policy(),
        Event::Binding(binding) => world.observe_binding(*binding, steady),
        Event::BindingGone(uid) => world.forget_binding(&uid),
        Event::Swap(swap) => world.observe_swap(*swap),
        Event::SwapGone(name) => world.forget_swap(&name),
        Event::Node(node) => world.observe_node(*node, steady),
        Event::Lease(lease) => world.observe_lease(&lease, steady),
        Event::Grant(grant) => world.observe_grant(*grant),
        Event::GrantGone(binding, scope) => world.forget_grant(&binding, &scope),
    };
}
