//! The parts of Agents and Umwelts that limit hats. Keys are `namespace/name`.

use imbl::OrdMap;

use super::World;

#[derive(Clone, Debug, Default)]
pub(crate) struct Ceilings {
    /// The key of the Umwelt of each agent that names one.
    pub agents: OrdMap<String, String>,
    pub affordances: OrdMap<String, Vec<String>>,
    pub are_unknown: bool,
}

impl World {
    /// Sets the name of an agent's Umwelt: `None` if it names none, or was deleted. Returns whether a decision could change.
    pub fn observe_agent(&mut self, key: &str, umwelt: Option<&str>) -> bool {
        let (namespace, _) = key.split_once('/').unwrap_or_default();
        let news = set(&mut self.ceilings.agents, key, umwelt.map(|name| format!("{namespace}/{name}")));
        self.invalidate_if(news)
    }

    /// Sets the affordances of an Umwelt: `None` if it was deleted.
    pub fn observe_umwelt(&mut self, key: &str, affordances: Option<Vec<String>>) -> bool {
        let news = set(&mut self.ceilings.affordances, key, affordances);
        self.invalidate_if(news)
    }

    /// While Agents or Umwelts cannot be listed, the requests of all service accounts are held.
    pub fn set_ceilings_unknown(&mut self, are_unknown: bool) -> bool {
        let news = std::mem::replace(&mut self.ceilings.are_unknown, are_unknown) != are_unknown;
        self.invalidate_if(news)
    }

    /// The keys of the agents that name an Umwelt, each with the key of that Umwelt.
    pub fn agents(&self) -> impl Iterator<Item = (&str, &str)> {
        self.ceilings.agents.iter().map(|(agent, umwelt)| (agent.as_str(), umwelt.as_str()))
    }

    /// The keys of all Umwelts.
    pub fn umwelts(&self) -> impl Iterator<Item = &str> {
        self.ceilings.affordances.keys().map(String::as_str)
    }

    fn invalidate_if(&mut self, news: bool) -> bool {
        if news {
            self.work.add_everything();
        }
        news
    }
}

/// Returns whether the map has changed.
fn set<V: Clone + PartialEq>(map: &mut OrdMap<String, V>, key: &str, value: Option<V>) -> bool {
    let news = map.get(key) != value.as_ref();
    match value {
        Some(value) => map.insert(key.to_owned(), value),
        None => map.remove(key),
    };
    news
}
