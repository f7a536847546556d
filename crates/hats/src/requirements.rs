//! Requirements of a hat: Kubernetes CEL over `node` and `device`.
//!
//! | variable | fields |
//! |---|---|
//! | `node` | `name`, `class`, `profile`, `labels`, `tunnel`, `runs`, `architecture`, `kernelVersion`, `osImage`, `memory` (quantity), `cpu` {`model`, `cores`, `threads`}, `board` {`vendor`, `model`}, `nixos` {`version`} |
//! | `device` | `name`, `class`, `health` {`state`, `reason`}, `attributes`, `capacity` |
//!
//! As in DRA, attributes and capacities can have a domain. `resource.kubernetes.io/pcieRoot` is also available as `pcieRoot` unless that name is
//! taken. A capacity is a `quantity`; an attribute of type `version` is a `semver`. Use `has()` for fields that can be absent.
//!
//! An expression is compiled once, and its [`cost`] is limited before it runs. Results are cached for nodes and devices with the same [`Signature`].
//! An expression that uses an identifying field (`name`, `labels`, a serial number) is evaluated for each node and device. All copies of a
//! [`World`](crate::World) share the cache.

pub mod cost;
mod facts;
mod variables;

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hatrack_api::cluster_node::{ClusterNode, Device};
use hatrack_api::hat::Requirements;
use kube_cel::KubeCelExt as _;
use kube_cel::cel::parser::{Expression, Parser};
use kube_cel::cel::{Context, Value};

pub use facts::Signature;

/// Why an expression has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExpressionError {
    /// The syntax is wrong.
    #[error("does not compile: {0}")]
    Syntax(String),
    /// It could take too much time or memory.
    #[error("is refused: {0}")]
    TooCostly(cost::TooCostly),
    /// It failed on this node or device.
    #[error("fails: {0}")]
    Evaluation(String),
    /// Its result is no boolean.
    #[error("returns {0} instead of true or false")]
    NoTruth(String),
}

/// An expression of a hat that cannot work on any node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the expression `{expression}` in {field} {error}")]
pub struct Flaw {
    /// Its place in the Hat: `spec.requirements.devices[0].selectors[1]`.
    pub field: String,
    /// The expression, cut to one short line.
    pub expression: String,
    pub error: ExpressionError,
}

/// The result of an expression for one node or device.
pub type EvalResult = Result<bool, ExpressionError>;

/// Old name of [`EvalResult`].
#[deprecated(note = "use `EvalResult`")]
pub type Verdict = EvalResult;

/// Old name of [`Signature`].
#[deprecated(note = "use `Signature`")]
pub type Kind = Signature;

/// Old name of [`Evaluator`].
#[deprecated(note = "use `Evaluator`")]
pub type Judge = Evaluator;

struct Compiled {
    program: Expression,
    /// Whether the result is the same for equal signatures.
    by_signature: bool,
    /// Capacity and minimum, if the expression only compares those.
    needs: Option<(String, String)>,
    results: Mutex<HashMap<(Signature, Option<Signature>), EvalResult>>,
}

#[derive(Default)]
struct Cache {
    compiled: HashMap<String, Arc<Result<Compiled, ExpressionError>>>,
    /// Number of cached results of all expressions.
    results: usize,
}

/// Compiles and evaluates expressions, with a cache.
#[derive(Clone)]
pub struct Evaluator {
    functions: Arc<Context<'static>>,
    signatures: Arc<facts::Signatures>,
    cache: Arc<Mutex<Cache>>,
}

/// The node expression that a request with a tunnel adds to those of its hat.
pub const HAS_TUNNEL: &str = "node.tunnel";

/// The same for a request with a run.
pub const TAKES_RUNS: &str = "node.runs";

/// Maximum number of cached expressions, and of cached results. A full cache is cleared.
const MAX_CACHED: usize = 1 << 18;

impl Default for Evaluator {
    fn default() -> Self {
        Self { functions: Arc::new(Context::default().with_all()), signatures: Arc::default(), cache: Arc::default() }
    }
}

impl fmt::Debug for Evaluator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Evaluator")
    }
}

impl Evaluator {
    pub fn node_signature(&self, node: &ClusterNode) -> Signature {
        self.signatures.of_node(node)
    }

    pub fn device_signature(&self, device: &Device) -> Signature {
        self.signatures.of_device(device)
    }

    /// Whether the result of an expression is the same for equal signatures. True for an expression that does not compile.
    pub fn is_by_signature(&self, expression: &str) -> bool {
        self.compiled(expression).as_ref().as_ref().map_or(true, |compiled| compiled.by_signature)
    }

    /// Capacity and minimum of a simple comparison, for messages: `("memory", "24Gi")` for
    /// `device.capacity.memory.compareTo(quantity('24Gi')) >= 0`.
    pub fn needed_capacity(&self, expression: &str) -> Option<(String, String)> {
        self.compiled(expression).as_ref().as_ref().ok()?.needs.clone()
    }

    /// The first expression that does not compile, costs too much, or uses a variable that does not exist.
    pub fn flaw(&self, requirements: &Requirements) -> Option<Flaw> {
        let first = |list: String, expressions: &[String], declared: &[&str]| {
            expressions.iter().enumerate().find_map(|(index, expression)| {
                let error = self.check(expression, declared).err()?;
                Some(Flaw { field: format!("spec.requirements.{list}[{index}]"), expression: short(expression), error })
            })
        };
        first("node".to_owned(), &requirements.node, &["node"]).or_else(|| {
            requirements.devices.iter().enumerate().find_map(|(index, request)| {
                first(format!("devices[{index}].selectors"), &request.selectors, &["device", "node"])
            })
        })
    }

    /// Whether two expressions compile to the same syntax tree. Spaces, comments, redundant parentheses and the kind of quotes do not count.
    pub fn is_same(&self, one: &str, other: &str) -> bool {
        let (one, other) = (self.compiled(one), self.compiled(other));
        matches!((&*one, &*other), (Ok(one), Ok(other)) if one.program == other.program)
    }

    fn check(&self, expression: &str, declared: &[&str]) -> Result<(), ExpressionError> {
        let compiled = self.compiled(expression);
        let compiled = compiled.as_ref().as_ref().map_err(Clone::clone)?;
        variables::undeclared(&compiled.program.expr, declared).map_or(Ok(()), |name| {
            let message = format!("there is no variable `{name}`, only `{}`", declared.join("` and `"));
            Err(ExpressionError::Syntax(short(&message)))
        })
    }

    /// Evaluates an expression for a node, or for one of its devices.
    pub fn evaluate(
        &self,
        expression: &str,
        node: (&ClusterNode, Signature),
        device: Option<(&Device, Signature)>,
    ) -> EvalResult {
        let compiled = self.compiled(expression);
        let compiled = compiled.as_ref().as_ref().map_err(Clone::clone)?;
        let signatures = (node.1, device.map(|device| device.1));
        if compiled.by_signature
            && let Some(known) = locked(&compiled.results).get(&signatures)
        {
            return known.clone();
        }
        let result = self.run(&compiled.program, node.0, device.map(|device| device.0));
        if compiled.by_signature {
            locked(&compiled.results).insert(signatures, result.clone());
            self.count_result();
        }
        result
    }

    fn count_result(&self) {
        let mut cache = locked(&self.cache);
        cache.results += 1;
        if cache.results >= MAX_CACHED {
            *cache = Cache::default();
        }
    }

    fn run(&self, program: &Expression, node: &ClusterNode, device: Option<&Device>) -> EvalResult {
        let mut scope = self.functions.new_inner_scope();
        scope.add_variable_from_value("node", facts::node(node, &self.functions));
        if let Some(device) = device {
            scope.add_variable_from_value("device", facts::device(device, &self.functions));
        }
        match scope.resolve(program) {
            Ok(Value::Bool(truth)) => Ok(truth),
            Ok(other) => Err(ExpressionError::NoTruth(other.type_of().to_string())),
            Err(error) => Err(ExpressionError::Evaluation(short(&error.to_string()))),
        }
    }

    fn compiled(&self, expression: &str) -> Arc<Result<Compiled, ExpressionError>> {
        if let Some(known) = locked(&self.cache).compiled.get(expression) {
            return Arc::clone(known);
        }
        let compiled = Arc::new(compile(expression));
        let mut cache = locked(&self.cache);
        if cache.compiled.len() >= MAX_CACHED {
            cache.compiled.clear();
        }
        cache.compiled.insert(expression.to_owned(), Arc::clone(&compiled));
        compiled
    }
}

/// Old names.
impl Evaluator {
    /// Old name of [`node_signature`](Self::node_signature).
    #[deprecated(note = "use `node_signature`")]
    pub fn node_kind(&self, node: &ClusterNode) -> Signature {
        self.node_signature(node)
    }

    /// Old name of [`device_signature`](Self::device_signature).
    #[deprecated(note = "use `device_signature`")]
    pub fn device_kind(&self, device: &Device) -> Signature {
        self.device_signature(device)
    }

    /// Old name of [`is_by_signature`](Self::is_by_signature).
    #[deprecated(note = "use `is_by_signature`")]
    pub fn is_by_kind(&self, expression: &str) -> bool {
        self.is_by_signature(expression)
    }

    /// Old name of [`evaluate`](Self::evaluate).
    #[deprecated(note = "use `evaluate`")]
    pub fn judge(
        &self,
        expression: &str,
        node: (&ClusterNode, Signature),
        device: Option<(&Device, Signature)>,
    ) -> EvalResult {
        self.evaluate(expression, node, device)
    }
}

/// A poisoned lock is usable: every insertion into these caches is atomic.
fn locked<T>(cache: &Mutex<T>) -> MutexGuard<'_, T> {
    cache.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Parses with the syntax for optional fields (`device.?attributes`), as Kubernetes does.
pub(crate) fn parse(expression: &str) -> Result<Expression, String> {
    Parser::default().enable_optional_syntax(true).parse(expression).map_err(|error| error.to_string())
}

fn compile(expression: &str) -> Result<Compiled, ExpressionError> {
    cost::check_text(expression).map_err(ExpressionError::TooCostly)?;
    let program = parse(expression).map_err(|error| ExpressionError::Syntax(short(&error)))?;
    cost::check(&program.expr).map_err(ExpressionError::TooCostly)?;
    let by_signature = !facts::uses_identity(&program.expr);
    let needs = facts::needed_capacity(&program.expr);
    Ok(Compiled { program, by_signature, needs, results: Mutex::default() })
}

/// One line of at most 160 characters: these messages end up in conditions and records.
fn short(message: &str) -> String {
    let line: String = message.split_whitespace().collect::<Vec<_>>().join(" ");
    if line.chars().count() <= 160 { line } else { line.chars().take(159).chain(['…']).collect() }
}

#[cfg(test)]
mod tests {
    use hatrack_api::cluster_node::{Attribute, Capacity, DeviceClass, Health};
    use hatrack_api::{ClusterNode, ClusterNodeSpec};
    use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

    use super::*;

    fn node(name: &str) -> ClusterNode {
        let spec = serde_json::from_value::<ClusterNodeSpec>(serde_json::json!({"class": "gpu-worker"})).unwrap();
        let mut node = ClusterNode::new(name, spec);
        node.status = serde_json::from_value(serde_json::json!({
            "system": {"architecture": "x86_64", "kernelVersion": "6.12.1", "memory": "128Gi", "cpu": {"threads": 32}}
        }))
        .unwrap();
        node
    }

    fn gpu(memory: &str, serial: &str) -> Device {
        Device {
            name: format!("gpu-{serial}"),
            class: DeviceClass::Gpu,
            attributes: [
                ("model".to_owned(), Attribute::string("NVIDIA L4")),
                ("serial".to_owned(), Attribute::string(serial)),
                ("driverVersion".to_owned(), Attribute::Version("580.1.0".to_owned())),
                ("resource.kubernetes.io/numaNode".to_owned(), Attribute::Int(1)),
            ]
            .into(),
            capacity: [("memory".to_owned(), Capacity { value: Quantity(memory.to_owned()) })].into(),
            nodes: vec![],
            health: Health::ready("NvmlReport"),
        }
    }

    fn eval(evaluator: &Evaluator, expression: &str, device: &Device) -> EvalResult {
        let node = node("gpu-1");
        evaluator.evaluate(
            expression,
            (&node, evaluator.node_signature(&node)),
            Some((device, evaluator.device_signature(device))),
        )
    }

    #[test]
    fn expressions_use_fields_of_node_and_device() {
        let evaluator = Evaluator::default();
        let device = gpu("24Gi", "1");
        for (expression, expected) in [
            ("node.class == 'gpu-worker'", true),
            ("node.name == 'gpu-1'", true),
            ("node.memory.compareTo(quantity('64Gi')) >= 0", true),
            ("node.memory.isGreaterThan(quantity('1Ti'))", false),
            ("node.cpu.threads >= 32", true),
            ("node.architecture in ['x86_64', 'aarch64']", true),
            ("has(node.profile)", false),
            ("device.class == 'gpu'", true),
            ("device.capacity.memory.compareTo(quantity('24Gi')) >= 0", true),
            ("device.capacity.memory.compareTo(quantity('25Gi')) >= 0", false),
            ("device.attributes.model.startsWith('NVIDIA')", true),
            ("device.attributes.driverVersion.isGreaterThan(semver('570.0.0'))", true),
            ("device.attributes['resource.kubernetes.io/numaNode'] == 1", true),
            ("device.attributes.numaNode == 1", true),
            ("device.health.state == 'Ready'", true),
            ("has(device.attributes.uuid) && device.attributes.uuid == 'x'", false),
            ("device.attributes.exists(key, key == 'model')", true),
            ("device.attributes.serial == '1'", true),
        ] {
            assert_eq!(eval(&evaluator, expression, &device), Ok(expected), "{expression}");
            assert_eq!(eval(&evaluator, expression, &device), Ok(expected), "{expression}, from the cache");
        }
    }

    #[test]
    fn errors_name_their_cause() {
        let evaluator = Evaluator::default();
        for (expression, part) in [
            ("node.memory >= quantity('24Gi')", "fails"),
            ("device.attributes.absent == 'x'", "absent"),
            ("device.capacity.memory", "instead of true or false"),
            ("node.class ==", "does not compile"),
            ("nothing == 1", "nothing"),
            ("node.frobnicate()", "frobnicate"),
        ] {
            let error = eval(&evaluator, expression, &gpu("24Gi", "1")).unwrap_err().to_string();
            assert!(error.contains(part), "{expression}: {error}");
        }
    }

    #[test]
    fn flaws_are_found_without_a_node() {
        let flaw = |node: &str, selector: &str| {
            let devices = serde_json::json!([{"name": "a", "class": "gpu", "selectors": ["true", selector]}]);
            let requirements = serde_json::from_value(serde_json::json!({"node": [node], "devices": devices})).unwrap();
            Evaluator::default().flaw(&requirements).map(|flaw| flaw.to_string())
        };
        for valid in [
            "device.attributes.exists(key, [1].all(n, key != '' && n > 0)) && node.cpu.threads > 1",
            "sets.contains([1], [1]) && math.greatest(1, 2) == 2",
            "device.?attributes.?model.orValue('') == ''",
        ] {
            assert_eq!(flaw("true", valid), None);
        }
        for (node, selector, part) in [
            ("true", "vendor = 'nvidia'", "in spec.requirements.devices[0].selectors[1] does not compile"),
            ("true", "vendor == 'nvidia'", "there is no variable `vendor`, only `device` and `node`"),
            ("true", "model.startsWith('H')", "there is no variable `model`"),
            ("true", "[1].all(n, n > 0) && n > 0", "there is no variable `n`"),
            ("device.class == 'gpu'", "true", "node[0] does not compile: there is no variable `device`, only `node`"),
        ] {
            let flaw = flaw(node, selector).unwrap();
            assert!(flaw.contains(part), "{flaw}");
        }
    }

    #[test]
    fn expressions_on_identifying_fields_are_not_cached_by_signature() {
        let evaluator = Evaluator::default();
        assert_eq!(evaluator.device_signature(&gpu("24Gi", "1")), evaluator.device_signature(&gpu("24Gi", "2")));
        assert_ne!(evaluator.device_signature(&gpu("24Gi", "1")), evaluator.device_signature(&gpu("16Gi", "1")));
        assert_eq!(evaluator.node_signature(&node("a")), evaluator.node_signature(&node("b")));
        assert!(evaluator.is_by_signature("device.capacity.memory.compareTo(quantity('24Gi')) >= 0"));
        for identifying in [
            "device.attributes.serial == '1'",
            "node.name == 'a'",
            "device.attributes['serial'] == '1'",
            "device.attributes.exists(k, k == 'serial')",
            "device == device",
            "node['name'] == 'a'",
            "[node].size() == 1",
        ] {
            assert!(!evaluator.is_by_signature(identifying), "{identifying}");
        }
        let expression = "device.attributes.serial == '1'";
        assert_eq!(eval(&evaluator, expression, &gpu("24Gi", "1")), Ok(true));
        assert_eq!(eval(&evaluator, expression, &gpu("24Gi", "2")), Ok(false));
    }
}
