use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::{Registry, Unit};

fn render(help: &str, has_sample: bool) -> String {
    let (mut registry, mut text) = (Registry::with_prefix("app"), String::new());
    let requests = Family::<[(&str, &str); 2], Counter>::default();
    if has_sample {
        requests.get_or_create(&[("verb", "a=b, c"), ("outcome", "ok")]).inc();
    }
    registry.register("requests", help, requests);
    registry.register_with_unit("age", "Its age", Unit::Seconds, ConstGauge::new(1_i64));
    prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
    hatrack_reference::metrics::render(&registry, &text)
}

#[test]
fn metrics_have_the_names_of_their_samples() {
    let expected = "\
| metric | type | labels | description |
|---|---|---|---|
| `app_age_seconds` | gauge |  | Its age. |
| `app_requests_total` | counter | `verb`, `outcome` | Requests by verb. |";
    assert_eq!(render("Requests by verb", true), expected);
}

#[test]
#[should_panic = "without one: [\"requests\"]"]
fn metric_without_sample_is_refused() {
    render("Requests by verb", false);
}

#[test]
#[should_panic = "app_requests needs a help text"]
fn metric_without_help_is_refused() {
    render("", true);
}
