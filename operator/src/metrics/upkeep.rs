//! The gauges of what runs out over months. One whose value is unknown has no sample.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;

use jiff::Timestamp;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};

type Labels = Vec<(&'static str, String)>;

#[derive(Debug, Default)]
pub struct UpkeepGauges {
    datastore: Family<Labels, Gauge<f64, AtomicU64>>,
    certificates: Family<Labels, Gauge>,
    people: Family<Labels, Gauge>,
}

impl UpkeepGauges {
    pub(super) fn register(&self, registry: &mut Registry) {
        let help = "Size of the database of etcd, as the API server reports it";
        registry.register_with_unit("datastore_size", help, Unit::Bytes, self.datastore.clone());

        let help = "When the first certificate of a service expires: operator or k3s";
        registry.register_with_unit("certificate_expiry_timestamp", help, Unit::Seconds, self.certificates.clone());

        let help = "When the last certificate of a person expires";
        registry.register_with_unit("person_expiry_timestamp", help, Unit::Seconds, self.people.clone());
    }

    pub fn set_datastore(&self, bytes: Option<f64>) {
        if let Some(bytes) = bytes {
            self.datastore.get_or_create(&Labels::new()).set(bytes);
        }
    }

    pub fn set_certificate(&self, holder: &str, expires: Option<Timestamp>) {
        if let Some(expires) = expires {
            self.certificates.get_or_create(&vec![("holder", holder.to_owned())]).set(expires.as_second());
        }
    }

    pub fn set_people(&self, expiries: &BTreeMap<String, Timestamp>) {
        self.people.clear();

        for (user, expires) in expiries {
            let user = user.replace(|c: char| !c.is_ascii_alphanumeric() && !"._-@:+".contains(c), "_");
            self.people.get_or_create(&vec![("user", user)]).set(expires.as_second());
        }
    }
}
