use hatrack_api::HatPolicySpec;
use serde_json::{Value, json};

use super::*;

/// Specs by name, as YAML.
fn export(hats: &str) -> Export {
    let hats: BTreeMap<String, Value> = serde_saphyr::from_str(hats).unwrap();
    Export::of(hats.into_iter().map(|(name, spec)| (name, Ok(json!({"spec": spec})))), &HatPolicySpec::default())
}

fn lines(first: &str, second: &str, given: &[(&str, &str)]) -> Vec<String> {
    let line = |found: &Comparison| {
        let other = found.other_name.as_ref().map(|name| format!("={name}")).unwrap_or_default();
        format!("{}{other} {:?} {}", found.hat, found.relation, found.differences.join("; ")).trim().to_owned()
    };
    compare((&export(first), "here"), (&export(second), "there"), given).iter().map(line).collect()
}

/// Of two specs without their braces.
fn relation(first: &str, second: &str) -> String {
    lines(&format!("a: {{{first}}}"), &format!("a: {{{second}}}"), &[]).concat()[2..].to_owned()
}

fn may(verbs: &str, resources: &str, rest: &str) -> String {
    format!("authority: {{rules: [{{verbs: [{verbs}], resources: [{resources}]}}], {rest}}}")
}

fn gpu(selectors: &str) -> String {
    format!("requirements: {{devices: [{{name: a, class: gpu, selectors: [{selectors}]}}]}}")
}

#[test]
fn permissions_count_as_they_are_granted() {
    let pods = |rest| may("get", "pods", rest);
    let gated = |authority: String| authority + ", throttles: {quorumGated: true}";
    let foreign =
        |name| format!("authority: {{rules: [{{verbs: [get], apiGroups: [x.test], resources: ['{name}']}}]}}");
    for (first, second, expected) in [
        (pods(""), may("get, delete", "pods", ""), "Wider can also delete pods"),
        (may("get", "pods, services", ""), pods(""), "Narrower cannot get services"),
        (pods(""), may("list", "pods", ""), "Different can also list pods; cannot get pods"),
        (pods(""), may("get, impersonate", "pods, serviceaccounts/token", ""), "Same"),
        (may("'*'", "pods", ""), may("get, list, watch, create, update, patch, delete", "pods", ""), "Same"),
        (may("'*'", "'*'", ""), may("get, list, watch", "'*'", ""), "Same"),
        (foreign("things"), foreign("*"), "Wider can also get *.x.test"),
        (pods("namespaces: [a]"), pods("namespaces: [b, a, kube-system]"), "Wider can also act in b"),
        (pods(""), pods("namespaces: [a]"), "Different can also act in a; cannot act in the namespace of its binding"),
        (gated(pods("namespaces: [a]")), gated(pods("")), "Wider can also act in the whole cluster"),
        (pods("namespaces: [kube-system]"), String::new(), "Same"),
        (String::new(), "supervises: [b]".to_owned(), "Wider also supervises b"),
    ] {
        assert_eq!(relation(&first, &second), expected, "{second}");
    }
    assert!(relation(&may("get", "secrets", ""), &may("get", "'*'", "")).ends_with("cannot get secrets"));
}

#[test]
fn each_setting_counts_and_its_default_does_not() {
    let run = |size, rest| format!("run: {{images: [a], sizes: [{{name: s, {size}}}], {rest}}}");
    let small = run("cpu: 2, memory: 1Gi", "");
    for (first, second, expected) in [
        ("termSeconds: 28800", "termSeconds: 7200", "term 2h instead of 8h"),
        ("", "maxWearers: 2", "wearers 2 instead of unlimited"),
        ("", "throttles: {quorumGated: true}", "co-signers 3 instead of none"),
        ("", "throttles: {cooldownSeconds: 1}", "cooldown 1s instead of 5m"),
        ("", "throttles: {warmupSeconds: 0}", "warmup 0s instead of 3m"),
        ("", "throttles: {stickyAttributionSeconds: 60}", "attribution 1m instead of 10m"),
        ("", "throttles: {conflictsWith: [b]}", "also conflicts with b"),
        ("", "requirements: {}", "needs a node instead of no node"),
        ("", "tunnel: true", "tunnel on instead of off"),
        ("", "cleanPhones: true", "clean-up of phones on instead of off"),
        ("", "deviceLoss: {continueWithRest: true}", "ends without all devices instead of one device"),
        ("", "port: 8080", "port 8080 instead of none"),
        ("termSeconds: 1", "termSeconds: 1, succession: {policy: Renew}", "succession Renew instead of Queue"),
        ("", &small, "runs commands instead of nothing"),
        (&small, &run("cpu: 2, memory: 1Gi", "volume: none"), "volume `none` instead of none"),
        (&small, &run("cpu: 2, memory: 1Gi", "secrets: [b, a]"), "secrets a, b instead of none"),
    ] {
        assert_eq!(relation(first, second), format!("Different {expected}"));
    }
    let idle = "description: x, skills: [{name: x}], tunnel: false, termSeconds: 0, succession: {policy: Renew}, \
        throttles: {cooldownSeconds: 300, quorumSize: 9}";
    assert_eq!(relation("", idle), "Same");
    assert_eq!(relation(&small, &run("cpu: 2000m, memory: 1024Mi", "startSeconds: 600")), "Same");
    assert!(relation(&small, &run("cpu: 2, memory: 1G", "")).starts_with("Different sizes"));
}

#[test]
fn expressions_are_the_same_only_if_they_parse_alike() {
    let own = gpu(r#""device.name == 'a b'", "true""#);
    assert_eq!(relation(&own, &gpu(r#"'( device.name=="a b" ) // x', "true""#)), "Same");
    for other in [r#""device.name == 'ab'", "true""#, r#""true", "device.name == 'a b'""#, ""] {
        assert_eq!(relation(&own, &gpu(other)), "Different other selectors");
    }
    let two = "requirements: {devices: [{name: a, class: gpu, count: 2}]}";
    assert_eq!(relation(two, "requirements: {devices: [{name: b, class: gpu}, {name: c, class: gpu}]}"), "Same");
    assert_eq!(relation(&gpu(""), two), "Different needs 2 gpu instead of 1 gpu");
    assert_eq!(
        relation("requirements: {}", "requirements: {node: ['true']}"),
        "Different other expressions for the node"
    );
}

#[test]
fn what_cannot_be_read_is_not_even_the_same_as_itself() {
    let words = |count| (0..count).map(|number| format!("w{number}")).collect::<Vec<_>>().join(", ");
    let huge = format!("authority: {{rules: [{{verbs: [{0}], resources: [{0}], apiGroups: [{0}]}}]}}", words(17));
    for (spec, cause) in [
        ("budget: 1", "spec.budget: unknown field"),
        ("authority: {rules: [{verbs: [get], resources: [pods], resourceNames: [a]}]}", "resourceNames: unknown field"),
        ("termSeconds: 8h", "must be an integer"),
        (&gpu("'device.name =='"), "does not compile"),
        (&huge, "more than 4096 combinations"),
    ] {
        let found = relation(spec, spec);
        assert!(found.starts_with("Unknown here: ") && found.contains(cause), "{found}");
        assert!(relation("", spec).starts_with("Unknown there: "));
    }
}

#[test]
fn a_small_file_cannot_expand_without_a_limit() {
    let resources: Vec<_> = (0..64).map(|number| format!("r{number}")).collect();
    let rules = vec![json!({"apiGroups": ["*"], "verbs": ["*"], "resources": resources}); 64];
    let spec = json!({"authority": {"rules": rules}});
    let found = lines("{}", &json!({"a": spec, "b": spec}).to_string(), &[]);
    assert_eq!(found, ["a Added", "b Unknown there: the hats have more than 200000 permissions in all"]);
}

#[test]
fn renamed_hats_are_found_with_their_links() {
    let (reads, writes) = (may("get", "pods", ""), may("get, patch", "pods", ""));
    let first =
        format!("lead: {{supervises: [work]}}\nidle: {{}}\nwork: {{{reads}, throttles: {{conflictsWith: [lead]}}}}");
    let second =
        |work| format!("boss: {{supervises: [job], throttles: {{conflictsWith: [job]}}}}\nnap: {{}}\njob: {{{work}}}");
    assert_eq!(lines(&first, &second(&reads), &[]), ["idle=nap Same", "lead=boss Same", "work=job Same"]);
    assert_eq!(lines(&first, &second(&writes), &[])[2], "work=job Wider can also patch pods");
    assert!(lines(&first, &second(&writes), &[])[1].starts_with("lead=boss Different also supervises job"));
    let teams =
        |one, other| format!("k: {{supervises: [{one}]}}\nl: {{supervises: [{other}]}}\n{one}: {{}}\n{other}: {{}}");
    assert_eq!(lines(&teams("a", "b"), &teams("z", "x"), &[]), ["a=z Same", "b=x Same", "k Same", "l Same"]);
    // The closest wins, and an empty hat is no narrower form of another.
    let both = format!("b: {{{writes}}}\nc: {{{reads}}}");
    assert_eq!(lines(&format!("a: {{{reads}}}\nd: {{}}"), &both, &[]), ["a=c Same", "b Added", "d Missing"]);
}

#[test]
fn a_link_to_a_namesake_differs_if_the_user_pairs_it_otherwise() {
    let found = lines("a: {supervises: [b]}\nb: {}", "a: {supervises: [b]}\nb: {}\nc: {}", &[("b", "c")]);
    assert_eq!(found, ["a Different also supervises b; does not supervise b", "b=c Same", "b Added"]);
}

#[test]
fn rules_can_be_split_and_reordered_but_not_dropped() {
    for seed in 0..200 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut some = |all: &[&'static str]| {
            let count = random.usize(1..=2);
            random.choose_multiple(all.iter().copied(), count)
        };
        let (mut whole, mut split) = (Vec::new(), BTreeSet::new());
        for _ in 0..4 {
            let (groups, resources) = (some(&["", "apps", "x.test"]), some(&["pods", "jobs", "pods/log"]));
            let verbs = some(&["get", "list", "patch", "delete"]);
            for (group, resource) in groups.iter().flat_map(|group| resources.iter().map(|name| (*group, *name))) {
                split.extend(verbs.iter().map(|verb| (group, resource, *verb)));
            }
            whole.push(json!({"apiGroups": groups, "resources": resources, "verbs": verbs}));
        }
        let rule = |(group, resource, verb)| json!({"apiGroups": [group], "resources": [resource], "verbs": [verb]});
        let mut split: Vec<_> = split.into_iter().map(rule).collect();
        random.shuffle(&mut split);
        let spec = |rules: &[Value]| format!("authority: {}", json!({"rules": rules}));
        assert_eq!(relation(&spec(&whole), &spec(&split)), "Same", "seed {seed}");
        assert!(relation(&spec(&whole), &spec(&split[1..])).starts_with("Narrower"), "seed {seed}");
        assert!(relation(&spec(&split[1..]), &spec(&whole)).starts_with("Wider"), "seed {seed}");
    }
}

#[test]
fn the_order_of_images_and_sizes_counts() {
    let run = |images: &str, sizes: [&str; 3]| {
        let sizes = sizes.map(|name| format!("{{name: {name}, cpu: 1, memory: 1Gi}}")).join(", ");
        format!("run: {{images: [{images}], sizes: [{sizes}]}}")
    };
    let first = run("a.test/ml/*, b.test/x/*", ["s", "m", "l"]);

    assert_eq!(relation(&first, &first), "Same");
    assert!(relation(&first, &run("b.test/x/*, a.test/ml/*", ["s", "m", "l"])).starts_with("Different images"));
    assert!(relation(&first, &run("a.test/ml/*, b.test/x/*", ["s", "l", "m"])).starts_with("Different sizes"));
}
