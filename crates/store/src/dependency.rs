//! Whether a run may start that was submitted with `--after`.

use hatrack_api::batch::Member;

use crate::record::{Record, State};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Met,
    Waits,
    /// Nothing has failed, but a record does not exist: it is about to be made, or the run is gone.
    Missing,
    /// With the reason.
    Never(String),
}

/// `records` are those of the wearer, or of the submission that it waits for.
pub fn verdict<'a>(awaited: &Member, records: impl Iterator<Item = &'a Record>) -> Verdict {
    let is_awaited = |record: &&Record| {
        record.member.id == awaited.id && (awaited.index.is_none() || record.member.index == awaited.index)
    };
    let found: Vec<&Record> = records.filter(is_awaited).collect();
    let expected = awaited.count.filter(|_| awaited.index.is_none()).unwrap_or(1);

    if let Some(failed) = found.iter().find(|record| record.state.is_ended() && record.state != State::Succeeded) {
        Verdict::Never(format!("{} has not succeeded ({})", failed.name, failed.state))
    } else if found.iter().any(|record| !record.state.is_ended()) {
        Verdict::Waits
    } else if found.len() < expected as usize {
        Verdict::Missing
    } else {
        Verdict::Met
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::tests::binding;

    #[test]
    fn a_whole_array_has_to_succeed() {
        use State::{Failed, Running, Succeeded};

        let judge = |index, states: &[State]| {
            let first = Record::new(&binding(|_| {}), None).unwrap();
            let mut records = vec![first.clone(); states.len()];
            for ((index, record), state) in (0..).zip(&mut records).zip(states) {
                record.member.index = Some(index);
                record.state = *state;
            }

            let mut awaited = first.member;
            awaited.index = index;
            verdict(&awaited, records.iter())
        };

        assert_eq!(judge(None, &[Succeeded; 4]), Verdict::Met);
        assert_eq!(judge(None, &[Succeeded; 3]), Verdict::Missing);
        assert_eq!(judge(None, &[Succeeded, Running]), Verdict::Waits);
        assert!(matches!(judge(None, &[Running, Failed]), Verdict::Never(_)));
        assert_eq!(judge(Some(0), &[Succeeded, Failed]), Verdict::Met);
    }
}
