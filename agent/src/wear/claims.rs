//! Which phones are in use, or about to be.

use hatrack_api::cluster_node::HatAssignment;

use super::record::{RecordFile, Stage};
use crate::cleanup::{Claim, Claims, States};

/// A hat that the agent has stopped by itself keeps its claim while it is assigned, because it may start again. A hat that still runs goes before
/// the next.
pub fn of(assigned: &[HatAssignment], records: &RecordFile) -> Claims {
    let coming = assigned.iter().filter(|hat| hat.is_worn() && hat.clean_phones == Some(true));
    let live = records.records.values().filter(|record| record.stage != Stage::Ended).map(|record| &record.assignment);

    let mut claims = Claims::new();
    for hat in coming.chain(live) {
        let claim = if hat.clean_phones == Some(true) { Claim::Cleaning(hat.binding.clone()) } else { Claim::Plain };
        claims.extend(States::phones(hat).map(|phone| (phone.clone(), claim.clone())));
    }
    claims
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::record::Record;
    use super::*;

    #[test]
    fn a_phone_belongs_to_its_last_wearer_until_that_has_stopped() {
        let hat = |binding: &str, phase: &str, cleans: bool| -> HatAssignment {
            let hat = json!({"binding": binding, "name": "h", "wearer": "w", "phase": phase, "devices": ["phone-a"], "cleanPhones": cleans});
            serde_json::from_value(hat).unwrap()
        };
        let claim = |cleans, stage| {
            let mut records = RecordFile::default();
            records.records.insert("ada".to_owned(), Record::new(hat("ada", "Released", cleans), None, 0, stage));
            of(&[hat("ada", "Released", cleans), hat("bob", "Active", true)], &records).remove("phone-a").unwrap()
        };

        assert_eq!(claim(true, Stage::Ending), Claim::Cleaning("ada".to_owned()));
        assert_eq!(claim(false, Stage::Ending), Claim::Plain);
        assert_eq!(claim(true, Stage::Ended), Claim::Cleaning("bob".to_owned()));
    }
}
