//! The waiting requests in the order of their [turns](crate::turns), which each admission changes.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, VecDeque};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use hatrack_api::HatBinding;
use hatrack_api::batch::Batch;
use hatrack_api::rank::Rank;
use jiff::Timestamp;

use crate::gangs;
use crate::objects::status_of;
use crate::turns::{Class, Standing, Turn};
use crate::world::{Id, QueueKey, World};

/// A request that takes turns.
#[derive(Clone)]
pub(super) struct Waiting {
    pub key: QueueKey,
    pub binding: Arc<HatBinding>,
    pub class: Class,
}

impl Waiting {
    /// `None` if the binding does not wait, takes no turns, or cannot be written.
    pub fn of(world: &World, key: &QueueKey) -> Option<Self> {
        let binding =
            world.bindings.get(&key.1).filter(|_| world.waiting.contains(key) && !world.is_set_aside(&key.1))?;

        Some(Self { key: key.clone(), class: Class::of(world, binding)?, binding: Arc::clone(binding) })
    }

    pub fn id(&self) -> &Id {
        &self.key.1
    }

    pub fn shape(&self) -> Shape {
        Shape(Arc::clone(&self.binding))
    }
}

/// What a request asks of a node. If one request of a shape finds no place, none does.
pub(super) struct Shape(Arc<HatBinding>);

impl Shape {
    fn parts(&self) -> impl Eq + Hash {
        let (spec, status) = (&self.0.spec, status_of(&self.0));
        let run = spec.run.as_ref().map(|run| (&run.size, &run.image, run.build.is_some()));

        // Nodes treat a request differently that they have worn, or are reserved for. A rank also depends on the others of its job.
        let is_special = status.bound_at.is_some() || status.reservation.is_some() || Rank::of(&self.0).is_some();
        let own = self.0.metadata.uid.as_ref().filter(|_| is_special);
        (&spec.hat, &spec.devices, &spec.node_name, spec.term_seconds, spec.tunnel_key.is_some(), run, own)
    }
}

impl PartialEq for Shape {
    fn eq(&self, other: &Self) -> bool {
        self.parts() == other.parts()
    }
}

impl Eq for Shape {}

impl Hash for Shape {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.parts().hash(state);
    }
}

/// The requests of one wearer in one class, by age.
struct Line {
    requests: VecDeque<Waiting>,
    standing: Standing,
}

pub(super) struct Queue {
    lines: Vec<Line>,
    /// The turn of the first request in each line, except in that which was served last.
    heads: BinaryHeap<Reverse<(Turn, usize)>>,
    last: Option<usize>,
    now: Timestamp,
}

impl Queue {
    /// `keys` may have bindings that take no turns, and the same one twice.
    pub fn new<'a>(world: &World, keys: impl Iterator<Item = &'a QueueKey>, now: Timestamp) -> Self {
        let mut keys: Vec<&QueueKey> = keys.collect();
        keys.sort();
        keys.dedup();

        // The first rank stands for its job.
        let mut requests: Vec<Waiting> = keys.into_iter().filter_map(|key| Waiting::of(world, key)).collect();
        requests.retain(|request| gangs::number(&request.binding) == 0);

        // An array is made within a second, and starts in the order of its indexes.
        requests.sort_by_key(|request| (request.key.0, Batch::of(&request.binding).map(|batch| batch.member.index)));

        let mut queue = Self { lines: vec![], heads: BinaryHeap::new(), last: None, now };
        let mut positions: HashMap<(&str, Class), usize> = HashMap::new();
        for request in &requests {
            let wearer = request.binding.spec.wearer.spiffe_id.as_str();
            let position = *positions.entry((wearer, request.class)).or_insert_with(|| {
                let standing = Standing::of(world, wearer, request.class, now);
                queue.lines.push(Line { requests: VecDeque::with_capacity(1), standing });
                queue.lines.len() - 1
            });
            queue.lines[position].requests.push_back(request.clone());
        }

        (0..queue.lines.len()).for_each(|position| queue.push_head(position));
        queue
    }

    /// Takes note that the request which came last was admitted.
    pub fn admitted(&mut self, world: &World) {
        let Some(line) = self.last.and_then(|position| self.lines.get_mut(position)) else { return };

        if let Some(next) = line.requests.front() {
            line.standing = Standing::of(world, &next.binding.spec.wearer.spiffe_id, next.class, self.now);
        }
    }

    fn push_head(&mut self, position: usize) {
        let line = &self.lines[position];
        let turn = line.requests.front().map(|first| line.standing.turn(first.key.clone(), self.now));

        self.heads.extend(turn.map(|turn| Reverse((turn, position))));
    }
}

impl Iterator for Queue {
    type Item = Waiting;

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(position) = self.last.take() {
            self.push_head(position);
        }

        let Reverse((_, position)) = self.heads.pop()?;
        self.last = Some(position);
        self.lines[position].requests.pop_front()
    }
}
