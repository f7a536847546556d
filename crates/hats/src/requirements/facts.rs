//! The values of `node` and `device` in expressions, and the signatures that group equal ones.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use hatrack_api::cluster_node::{Attribute, ClusterNode, Device, attribute};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube_cel::cel::common::ast::{CallExpr, EntryExpr, Expr, LiteralValue};
use kube_cel::cel::objects::{Key, Map};
use kube_cel::cel::{Context, Program, Value};

/// Identifies a set of facts. Nodes or devices with the same signature differ only in identifying fields, such as names, labels and serial numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Signature(u64);

/// Identifying fields: they differ between otherwise equal nodes or devices.
const IDENTIFYING: [&str; 8] = [
    "name",
    "labels",
    "pciBusID",
    attribute::PCI_BUS_ID,
    attribute::UUID,
    attribute::SERIAL,
    attribute::ADB_SERIAL,
    attribute::USB_PATH,
];

/// The signatures assigned so far.
#[derive(Default)]
pub struct Signatures(Mutex<Seen>);

#[derive(Default)]
struct Seen {
    /// By the text of the facts.
    signatures: HashMap<String, Signature>,
    /// The next number. Numbers are never reused: nodes and devices keep a signature after it was dropped here.
    next: u64,
}

/// Maximum number of signatures; then the map is cleared. Facts that keep changing would otherwise fill the memory.
const MAX_SIGNATURES: usize = 1 << 16;

impl Signatures {
    pub fn of_node(&self, node: &ClusterNode) -> Signature {
        let system = node.status.as_ref().and_then(|status| status.system.as_ref());
        let offers = (has_tunnel(node), takes_runs(node));
        self.assign(format!("{:?}|{:?}|{offers:?}|{system:?}", node.spec.class, node.spec.profile))
    }

    pub fn of_device(&self, device: &Device) -> Signature {
        use std::fmt::Write as _;
        let mut facts = format!("{:?}|{:?}|{}|", device.class, device.health.state, device.health.reason);
        for (name, value) in device.attributes.iter().filter(|(name, _)| !IDENTIFYING.contains(&name.as_str())) {
            let _ = write!(facts, "{name}={value:?};");
        }
        for (name, capacity) in &device.capacity {
            let _ = write!(facts, "{name}:{};", capacity.value.0);
        }
        self.assign(facts)
    }

    fn assign(&self, facts: String) -> Signature {
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(signature) = seen.signatures.get(&facts) {
            return *signature;
        }
        if seen.signatures.len() >= MAX_SIGNATURES {
            seen.signatures.clear();
        }
        let signature = Signature(seen.next);
        seen.next += 1;
        seen.signatures.insert(facts, signature);
        signature
    }
}

/// Whether the result can differ between nodes or devices with the same signature. It cannot if `node` and `device` are only used to select
/// fields that are not identifying.
pub fn uses_identity(expr: &Expr) -> bool {
    match expr {
        Expr::Ident(name) => name == "node" || name == "device",
        Expr::Select(select) => match field_path(expr) {
            Some(path) => is_identifying(&path),
            None => uses_identity(&select.operand.expr),
        },
        Expr::Call(call) => match field_path(expr) {
            Some(path) => is_identifying(&path),
            None => call.target.iter().map(AsRef::as_ref).chain(&call.args).any(|part| uses_identity(&part.expr)),
        },
        Expr::Comprehension(loop_) => {
            [&loop_.iter_range, &loop_.accu_init, &loop_.loop_cond, &loop_.loop_step, &loop_.result]
                .into_iter()
                .any(|part| uses_identity(&part.expr))
        }
        Expr::List(list) => list.elements.iter().any(|element| uses_identity(&element.expr)),
        Expr::Map(map) => map.entries.iter().any(|entry| entry_uses_identity(&entry.expr)),
        Expr::Struct(structure) => structure.entries.iter().any(|entry| entry_uses_identity(&entry.expr)),
        Expr::Literal(_) | Expr::Unspecified => false,
    }
}

fn entry_uses_identity(entry: &EntryExpr) -> bool {
    match entry {
        EntryExpr::StructField(field) => uses_identity(&field.value.expr),
        EntryExpr::MapEntry(entry) => uses_identity(&entry.key.expr) || uses_identity(&entry.value.expr),
    }
}

/// The path of `device.attributes.model`, `device.attributes['model']` or `device.?attributes`; `None` for other expressions.
fn field_path(expr: &Expr) -> Option<Vec<String>> {
    match expr {
        Expr::Ident(name) => (name == "node" || name == "device").then(|| vec![name.clone()]),
        Expr::Select(select) => {
            let mut path = field_path(&select.operand.expr)?;
            path.push(select.field.clone());
            Some(path)
        }
        Expr::Call(CallExpr { func_name, target: None, args })
            if func_name == "_[_]" || func_name == "_?._" || func_name == "_[?_]" =>
        {
            let [operand, Expr::Literal(LiteralValue::String(field))] = [&args.first()?.expr, &args.get(1)?.expr]
            else {
                return None;
            };
            let mut path = field_path(operand)?;
            path.push(field.inner().to_owned());
            Some(path)
        }
        _ => None,
    }
}

fn is_identifying(path: &[String]) -> bool {
    let names_a_field = match path.first().map(String::as_str) {
        Some("device") if matches!(path.get(1).map(String::as_str), Some("attributes" | "capacity")) => path.len() > 2,
        _ => path.len() > 1,
    };
    !names_a_field || path.iter().any(|field| IDENTIFYING.contains(&field.as_str()))
}

/// Name and amount in `device.capacity.NAME.compareTo(quantity('AMOUNT')) >= 0` and in `….isGreaterThan(…)`.
pub fn needed_capacity(expr: &Expr) -> Option<(String, String)> {
    let Expr::Call(call) = expr else { return None };
    if call.func_name == "_>=_" {
        let [compared, Expr::Literal(LiteralValue::Int(_))] = [&call.args.first()?.expr, &call.args.get(1)?.expr]
        else {
            return None;
        };
        return needed_capacity(compared);
    }
    if !matches!(call.func_name.as_str(), "compareTo" | "isGreaterThan") {
        return None;
    }
    let path = field_path(&call.target.as_ref()?.expr)?;
    let [device, capacity, name] = path.as_slice() else { return None };
    let Expr::Call(made) = &call.args.first()?.expr else { return None };
    let Expr::Literal(LiteralValue::String(amount)) = &made.args.first()?.expr else { return None };
    let fits = device == "device" && capacity == "capacity" && made.func_name == "quantity";
    fits.then(|| (name.clone(), amount.inner().to_owned()))
}

/// The value of `node` in expressions.
pub fn node(node: &ClusterNode, functions: &Context<'_>) -> Value {
    let mut fields = Fields::default();
    fields.text("name", node.metadata.name.as_deref());
    fields.text("class", Some(node.spec.class.as_str()));
    fields.text("profile", node.spec.profile.map(hatrack_api::cluster_node::Profile::as_str));
    fields.set("tunnel", Value::Bool(has_tunnel(node)));
    fields.set("runs", Value::Bool(takes_runs(node)));
    // `cost::INPUT` relies on this limit.
    let labels = node.metadata.labels.iter().flatten().take(64);
    fields.set("labels", map(labels.map(|(key, value)| (key.clone(), string(value))).collect()));
    if let Some(system) = node.status.as_ref().and_then(|status| status.system.as_ref()) {
        fields.text("architecture", Some(&system.architecture));
        fields.text("kernelVersion", Some(&system.kernel_version));
        fields.text("osImage", system.os_image.as_deref());
        fields.some("memory", system.memory.as_ref().and_then(|memory| quantity(memory, functions)));
        let mut cpu = Fields::default();
        cpu.text("model", system.cpu.model.as_deref());
        cpu.some("cores", system.cpu.cores.map(|cores| Value::Int(i64::from(cores))));
        cpu.set("threads", Value::Int(i64::from(system.cpu.threads)));
        fields.set("cpu", map(cpu.0));
        if let Some(board) = &system.board {
            let mut shown = Fields::default();
            shown.text("vendor", board.vendor.as_deref());
            shown.text("model", Some(&board.model));
            fields.set("board", map(shown.0));
        }
        if let Some(nixos) = &system.nixos {
            fields.set("nixos", map([("version".to_owned(), string(&nixos.version))].into()));
        }
    }
    map(fields.0)
}

fn has_tunnel(node: &ClusterNode) -> bool {
    node.status.as_ref().is_some_and(|status| status.tunnel.is_some())
}

fn takes_runs(node: &ClusterNode) -> bool {
    node.status.as_ref().is_some_and(|status| status.runs == Some(true))
}

/// The value of `device` in expressions.
pub fn device(device: &Device, functions: &Context<'_>) -> Value {
    let attributes =
        with_short_names(device.attributes.iter().map(|(name, value)| (name, attribute_value(value, functions))));
    let capacities = device.capacity.iter();
    let capacities = with_short_names(
        capacities.filter_map(|(name, amount)| quantity(&amount.value, functions).map(|amount| (name, amount))),
    );
    let mut health = Fields::default();
    health.text("state", Some(device.health.state.as_str()));
    health.text("reason", Some(&device.health.reason));
    let mut fields = Fields::default();
    fields.text("name", Some(&device.name));
    fields.text("class", Some(device.class.as_str()));
    fields.set("health", map(health.0));
    fields.set("attributes", map(attributes));
    fields.set("capacity", map(capacities));
    map(fields.0)
}

#[derive(Default)]
struct Fields(HashMap<String, Value>);

impl Fields {
    fn set(&mut self, name: &str, value: Value) {
        self.0.insert(name.to_owned(), value);
    }

    fn some(&mut self, name: &str, value: Option<Value>) {
        if let Some(value) = value {
            self.set(name, value);
        }
    }

    fn text(&mut self, name: &str, value: Option<&str>) {
        self.some(name, value.map(string));
    }
}

/// Adds the short name of each name with a domain, unless it is taken.
fn with_short_names<'a>(named: impl Iterator<Item = (&'a String, Value)>) -> HashMap<String, Value> {
    let mut fields: HashMap<String, Value> = named.map(|(name, value)| (name.clone(), value)).collect();
    let short: Vec<(String, Value)> = fields
        .iter()
        .filter_map(|(name, value)| name.rsplit_once('/').map(|(_, short)| (short.to_owned(), value.clone())))
        .collect();
    for (name, value) in short {
        fields.entry(name).or_insert(value);
    }
    fields
}

fn attribute_value(attribute: &Attribute, functions: &Context<'_>) -> Value {
    match attribute {
        Attribute::String(text) => string(text),
        Attribute::Int(number) => Value::Int(*number),
        Attribute::Bool(truth) => Value::Bool(*truth),
        Attribute::Version(text) => call("semver(text)", text, functions).unwrap_or_else(|| string(text)),
    }
}

fn quantity(quantity: &Quantity, functions: &Context<'_>) -> Option<Value> {
    call("quantity(text)", &quantity.0, functions)
}

/// The result of a CEL function for a text. kube-cel has no constructor for these values.
fn call(function: &str, text: &str, functions: &Context<'_>) -> Option<Value> {
    let mut scope = functions.new_inner_scope();
    scope.add_variable_from_value("text", string(text));
    Program::compile(function).ok()?.execute(&scope).ok()
}

fn string(text: impl AsRef<str>) -> Value {
    Value::String(Arc::new(text.as_ref().to_owned()))
}

fn map(fields: HashMap<String, Value>) -> Value {
    let fields = fields.into_iter().map(|(name, value)| (Key::String(Arc::new(name)), value)).collect();
    Value::Map(Map { map: Arc::new(fields) })
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn signatures_are_limited_and_never_reused() {
        let signatures = Signatures::default();
        let mut given = HashSet::new();
        for number in 0..MAX_SIGNATURES + 10 {
            assert!(given.insert(signatures.assign(number.to_string())), "{number} has the signature of another");
        }
        assert_eq!(signatures.0.lock().unwrap().signatures.len(), 10);
        assert!(given.insert(signatures.assign("0".to_owned())), "it was dropped, and its old signature is not reused");
        assert_eq!(signatures.assign("0".to_owned()), signatures.assign("0".to_owned()));
    }
}
