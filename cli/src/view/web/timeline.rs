//! The terms on each device: those of the records, those that the nodes wear, and those of the forecast.

use std::collections::HashMap;

use hatrack_api::batch::Batch;
use hatrack_api::cluster_node::Device;
use hatrack_api::{ClusterNode, Hat, HatBinding};
use hatrack_web::Selection;
use hatrack_web::model::{Certainty, DeviceRow, Request, Schedule, State, Term, Text, Timeline, Tone};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

use super::past::{Past, existing};
use super::{MACHINES, Pages, state_of, words_of};
use crate::cluster::kind::Kind;
use crate::forecast::start::{self, Outlook, Place, Start};
use crate::history;
use crate::view::inventory::{self, counts_in};
use crate::view::wearer::Labels;
use crate::view::{bindings, devices, order, runs, wearer};

/// Most requests that are listed.
const REQUESTS: usize = 25;

/// The row for a reservation whose devices the forecast does not know.
const RESERVED: &str = "(reserved)";

/// A term before it is formatted.
struct Span<'a> {
    certainty: Certainty,
    binding: &'a str,
    hat: &'a str,
    wearer: &'a str,
    place: Place,
    /// That of a request.
    start: Option<Start>,
}

/// A request, or the one of an array that starts first.
struct Waiting<'a> {
    binding: &'a HatBinding,
    start: Option<Start>,
    /// The other runs of its array that wait.
    more: usize,
}

impl Pages<'_> {
    pub fn timeline(&self, past: &Past, selection: &Selection, period: SignedDuration) -> Timeline {
        let view = self.view;
        let outlook = view.outlook(self.now);
        let since = self.now.saturating_sub(period).unwrap_or(self.now);

        let (mut spans, unknown) = self.recorded(past, since);
        self.add_worn(&mut spans);
        spans.extend(self.waiting().filter_map(|binding| self.expected(binding, &outlook)));

        let mut by_node: HashMap<&str, Vec<&Span<'_>>> = HashMap::new();
        spans.sort_by_key(|span| (span.place.from, span.binding));
        for span in spans.iter().filter(|span| !span.place.devices.is_empty()) {
            by_node.entry(&span.place.node).or_default().push(span);
        }
        let spans_on = |node: &ClusterNode| by_node.get(node.name_any().as_str()).map_or(&[][..], Vec::as_slice);

        let labels = Labels::of(spans.iter().map(|span| span.wearer));

        let mut found = order::sorted(&view.nodes.all, |node| ((), node.name_any()));
        found.retain(|node| {
            let of_terms = || spans_on(node).iter().flat_map(|span| [span.hat.to_owned(), wearer::short(span.wearer)]);
            let has_rows = !devices::reported(node).unwrap_or_default().is_empty() || !spans_on(node).is_empty();
            has_rows && selection.matches(|| words_of(node, self.now).chain(of_terms()))
        });

        found.sort_by_key(|node| !selection.is_exactly(&node.name_any()));

        let unknown = (unknown > 0)
            .then(|| format!("Terms that are left out, because the record of their end is missing: {unknown}."));
        let notes = past.note(view).into_iter().chain(unknown).chain(self.end_of_forecast(&outlook));

        Timeline {
            notes: self.gaps().into_iter().chain(notes.map(Text::from)).collect(),
            now: self.now,
            zone: self.zone.clone(),
            queue: Selection::default()
                .page_of(self.queue(selection, &outlook), REQUESTS)
                .map(|waiting| self.request(waiting)),
            machines: selection.page_of(found, MACHINES).map(|node| self.schedule(node, spans_on(node), &labels)),
        }
    }

    /// The chart is empty from there on, but the devices will not be idle.
    fn end_of_forecast(&self, outlook: &Outlook) -> Option<String> {
        let beyond: Vec<&Start> = outlook.starts.values().filter(|start| matches!(start, Start::After(_))).collect();
        let end = start::clock(beyond.first()?.time()?, self.now, &self.zone);

        Some(format!("The forecast ends at {end}. Requests that start later, and have no bar: {}.", beyond.len()))
    }

    /// The terms of the records, up to the time that is known, and the number of those whose end is unknown.
    fn recorded<'a>(&self, past: &'a Past, since: Timestamp) -> (Vec<Span<'a>>, usize) {
        let existing = existing(self.view, self.now);
        let terms = history::terms(&past.records, &existing).into_iter();
        let recent = terms.filter(|term| term.until.is_none_or(|until| until > since) && !term.worn.devices.is_empty());
        let (known, unknown): (Vec<_>, Vec<_>) = recent.partition(|term| term.is_end_known);

        let span = |history::Term { record, worn, until, .. }: history::Term<'a>| {
            let place = Place {
                node: worn.node.clone()?,
                devices: worn.devices.clone(),
                share: worn.share,
                from: record.time,
                until: until.into_iter().chain([existing.at]).min(),
            };
            let history::Record { binding, hat, wearer, .. } = record;
            Some(Span { certainty: Certainty::Past, binding: &binding.uid, hat, wearer, place, start: None })
        };
        (known.into_iter().filter_map(span).collect(), unknown.len())
    }

    /// The nodes say who holds a device, as on the page of the rack. A term of the records that still lasts tells since when.
    fn add_worn<'a>(&'a self, spans: &mut Vec<Span<'a>>) {
        let known_until = existing(self.view, self.now).at;
        let lasting = spans.iter().enumerate().filter(|(_, span)| span.place.until == Some(known_until));
        let lasting: HashMap<&str, usize> = lasting.map(|(position, span)| (span.binding, position)).collect();
        let bound_at = |uid: &str| {
            let binding = self.view.bindings.all.iter().find(|binding| binding.metadata.uid.as_deref() == Some(uid))?;
            Some(binding.status.as_ref()?.bound_at.as_ref()?.0)
        };

        for node in &self.view.nodes.all {
            let hats = node.status.iter().flat_map(|status| status.hats.iter().flatten());
            for hat in hats.filter(|hat| hat.is_worn() && !hat.devices.is_empty()) {
                let name = node.name_any();
                let recorded = lasting.get(hat.binding.as_str()).copied();
                let recorded = recorded.filter(|position| spans[*position].place.node == name);
                let from = recorded.map(|position| spans[position].place.from).or_else(|| bound_at(&hat.binding));

                let place = Place {
                    node: name,
                    devices: hat.devices.clone(),
                    share: hat.share,
                    from: from.unwrap_or(known_until),
                    until: hat.expires_at.as_ref().map(|end| end.0),
                };
                let span = Span {
                    certainty: Certainty::Present,
                    binding: &hat.binding,
                    hat: &hat.name,
                    wearer: &hat.wearer,
                    place,
                    start: None,
                };
                match recorded {
                    Some(position) => spans[position] = span,
                    None => spans.push(span),
                }
            }
        }
    }

    /// The reservation comes first, because the forecast may be some seconds old.
    fn start(&self, binding: &HatBinding, outlook: &Outlook) -> Option<Start> {
        Start::promised(binding, self.now).or_else(|| outlook.starts.get(binding.metadata.uid.as_ref()?).cloned())
    }

    fn expected<'a>(&self, binding: &'a HatBinding, outlook: &Outlook) -> Option<Span<'a>> {
        let uid = binding.metadata.uid.as_deref()?;
        let start = self.start(binding, outlook)?;
        let predicted = outlook.places.get(uid).cloned();

        let place = match &start {
            Start::By(_, node) => {
                predicted.filter(|place| place.node == *node).or_else(|| reserved(binding, &self.view.hats.all))?
            }
            _ => predicted?,
        };
        let spec = &binding.spec;
        Some(Span {
            certainty: certainty(&start)?,
            binding: uid,
            hat: &spec.hat,
            wearer: &spec.wearer.spiffe_id,
            place,
            start: Some(start),
        })
    }

    fn schedule(&self, node: &ClusterNode, spans: &[&Span<'_>], labels: &Labels<'_>) -> Schedule {
        let present = inventory::sorted(devices::reported(node).unwrap_or_default());
        let present = present.into_iter().filter(|found| counts_in(found, found.class));
        let state = |found: &Device| {
            let stopping =
                devices::is_being_stopped(node, &found.name).then(|| State::new(Tone::Waiting, "Being stopped"));
            (!found.health.is_usable()).then(|| State::new(Tone::Bad, "Unusable")).or(stopping)
        };
        let mut rows: Vec<(&str, Option<State>)> = present.map(|found| (found.name.as_str(), state(found))).collect();

        for name in spans.iter().flat_map(|span| &span.place.devices) {
            if rows.iter().all(|(known, _)| known != name) {
                rows.push((name, (name != RESERVED).then(|| State::new(Tone::Off, "Not reported"))));
            }
        }

        let row = |(name, state): (&str, Option<State>)| {
            let has_device = |position: &usize| spans[*position].place.devices.iter().any(|used| used == name);
            DeviceRow { name: name.into(), state, terms: (0..spans.len()).filter(has_device).collect() }
        };
        Schedule {
            name: node.name_any().into(),
            state: state_of(node),
            devices: rows.into_iter().map(row).collect(),
            terms: spans.iter().map(|span| self.term(span, labels)).collect(),
        }
    }

    fn term(&self, span: &Span<'_>, labels: &Labels<'_>) -> Term {
        let Place { devices, share, from, until, .. } = &span.place;
        let clock = |time| start::clock(time, self.now, &self.zone);
        let times = match (&span.start, until) {
            (Some(start), _) => start.short(self.now, &self.zone),
            (None, Some(until)) => format!("{} to {}", clock(*from), clock(*until)),
            (None, None) => format!("since {}", clock(*from)),
        };
        let share = share.map(|share| format!(" {}", share.amount())).unwrap_or_default();

        Term {
            certainty: span.certainty,
            wearer: (wearer::short(span.wearer) + &share).into(),
            label: (labels.get(span.wearer) + &share).into(),
            hat: span.hat.into(),
            devices: if *devices == [RESERVED] {
                "devices that are not chosen yet".into()
            } else {
                runs::some(devices).into()
            },
            is_own: self.is_me(span.wearer),
            from: *from,
            until: *until,
            times: times.into(),
        }
    }

    fn queue(&self, selection: &Selection, outlook: &Outlook) -> Vec<Waiting<'_>> {
        let words = |binding: &HatBinding| {
            let node =
                binding.metadata.uid.as_ref().and_then(|uid| outlook.places.get(uid)).map(|place| place.node.clone());
            [
                binding.key(),
                binding.spec.hat.clone(),
                wearer::short(&binding.spec.wearer.spiffe_id),
                node.unwrap_or_default(),
            ]
        };
        let found = self.waiting().filter(|binding| selection.matches(|| words(binding)));
        let mut queue: Vec<_> =
            found.map(|binding| Waiting { binding, start: self.start(binding, outlook), more: 0 }).collect();

        queue.sort_by_cached_key(|waiting| Batch::of(waiting.binding).map(|batch| batch.member.index));
        queue.sort_by_key(|Waiting { binding, start, .. }| {
            let time = start.as_ref().and_then(|start| start.time().or((*start == Start::Now).then_some(self.now)));
            (!self.is_me(&binding.spec.wearer.spiffe_id), time.unwrap_or(Timestamp::MAX))
        });

        let mut folded: Vec<Waiting<'_>> = Vec::new();
        let mut positions = HashMap::new();
        for waiting in queue {
            let array =
                Batch::of(waiting.binding).map(|batch| (&waiting.binding.spec.wearer.spiffe_id, &batch.member.id));
            let position = array.map_or(folded.len(), |array| *positions.entry(array).or_insert(folded.len()));
            match folded.get_mut(position) {
                Some(first) => first.more += 1,
                None => folded.push(waiting),
            }
        }
        folded
    }

    fn request(&self, Waiting { binding, start, more }: Waiting<'_>) -> Request {
        let asked = binding.spec.devices.iter().map(|asked| format!("{}={}", asked.name, asked.count));
        let more = (more > 0).then(|| format!("and {more} more of its runs"));
        let is_own = self.is_me(&binding.spec.wearer.spiffe_id);
        let commands = [("Explain", "why"), ("Withdraw", "release")].into_iter().take(if is_own { 2 } else { 0 });
        let certainty = start.as_ref().and_then(certainty);
        let phrase = start.map(|start| format!("Starts {}.", start.phrase(self.now, &self.zone)));

        Request {
            name: binding.key().into(),
            details: asked.chain(more).collect::<Vec<_>>().join(", ").into(),
            hat: binding.spec.hat.as_str().into(),
            wearer: wearer::short(&binding.spec.wearer.spiffe_id).into(),
            is_own,
            certainty,
            start: phrase.as_deref().unwrap_or("Its start is not known.").into(),
            why: bindings::why(binding, self.now).into(),
            commands: commands.map(|(purpose, verb)| self.command_for(purpose, verb, binding)).collect(),
        }
    }
}

/// The place of a reservation. The term includes the warmup, so it begins before the promised time.
fn reserved(binding: &HatBinding, hats: &[Hat]) -> Option<Place> {
    let reservation = binding.status.as_ref()?.reservation.as_ref()?;
    let hat = hats.iter().find(|hat| hat.name_any() == binding.spec.hat);
    let term = binding.spec.term_seconds.or_else(|| hat?.spec.term_seconds).filter(|seconds| *seconds > 0);

    let from = reservation.starts_by.0;
    let until = term.and_then(|seconds| from.checked_add(SignedDuration::from_secs(seconds)).ok());
    Some(Place { node: reservation.node_name.clone(), devices: vec![RESERVED.to_owned()], share: None, from, until })
}

const fn certainty(start: &Start) -> Option<Certainty> {
    match start {
        Start::By(..) => Some(Certainty::Promised),
        Start::Now | Start::About(_) | Start::Behind(..) => Some(Certainty::Estimated),
        Start::After(_) | Start::Open | Start::Never(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use jiff::tz::TimeZone;
    use serde_json::{from_value, json};

    use super::*;
    use crate::view::cluster_view::ClusterView;

    #[test]
    fn a_note_says_where_the_forecast_ends_if_requests_start_later() {
        let view = ClusterView::default();
        let pages = Pages { view: &view, me: None, now: Timestamp::UNIX_EPOCH, zone: TimeZone::UTC };
        let note = |starts: [Start; 2]| {
            let starts = ["a", "b"].map(str::to_owned).into_iter().zip(starts).collect();
            pages.end_of_forecast(&Outlook { starts, ..Outlook::default() })
        };
        let after = Start::After(Timestamp::from_second(7200).unwrap());

        assert_eq!(note([Start::Now, Start::Open]), None);
        assert_eq!(
            note([Start::Open, after]).unwrap(),
            "The forecast ends at 02:00. Requests that start later, and have no bar: 1."
        );
    }

    #[test]
    fn the_warmup_of_a_reservation_does_not_prolong_its_term() {
        let spec = json!({"hat": "a", "wearer": {"spiffeID": "spiffe://x/ada"}, "termSeconds": 3600});
        let reservation = json!({"nodeName": "gpu-1", "startsBy": "2026-01-31T12:00:00Z", "warmupSeconds": 900});
        let binding = json!({"metadata": {}, "spec": spec, "status": {"phase": "Pending", "reservation": reservation}});

        let place = reserved(&from_value(binding).unwrap(), &[]).unwrap();

        assert_eq!(format!("{} {}", place.from, place.until.unwrap()), "2026-01-31T12:00:00Z 2026-01-31T13:00:00Z");
    }
}
