//! Finds variables that do not exist. The interpreter notices them only when it evaluates them.

use kube_cel::cel::common::ast::{EntryExpr, Expr, IdedEntryExpr, IdedExpr};

/// Names that are no variables: the namespaces of functions, as in `sets.contains(…)`, and types.
const BUILT_IN: [&str; 18] = [
    "bool",
    "bytes",
    "cidr",
    "double",
    "google",
    "int",
    "ip",
    "list",
    "lists",
    "map",
    "math",
    "null_type",
    "optional",
    "sets",
    "string",
    "strings",
    "type",
    "uint",
];

/// The first variable that is neither declared nor bound by a macro.
pub fn undeclared<'a>(expr: &'a Expr, declared: &[&str]) -> Option<&'a str> {
    let within = |part: &'a IdedExpr| undeclared(&part.expr, declared);
    let in_entry = |entry: &'a IdedEntryExpr| match &entry.expr {
        EntryExpr::StructField(field) => within(&field.value),
        EntryExpr::MapEntry(entry) => within(&entry.key).or_else(|| within(&entry.value)),
    };
    match expr {
        Expr::Ident(name) => Some(name.as_str()).filter(|name| !declared.contains(name) && !BUILT_IN.contains(name)),
        Expr::Select(select) => within(&select.operand),
        Expr::Call(call) => call.target.iter().map(AsRef::as_ref).chain(&call.args).find_map(within),
        Expr::Comprehension(loop_) => {
            let bound = [&loop_.iter_var, &loop_.accu_var].into_iter().chain(&loop_.iter_var2).map(String::as_str);
            let inner: Vec<&str> = declared.iter().copied().chain(bound).collect();
            let body = [&loop_.loop_cond, &loop_.loop_step, &loop_.result];
            let in_body = || body.into_iter().find_map(|part| undeclared(&part.expr, &inner));
            within(&loop_.iter_range).or_else(|| within(&loop_.accu_init)).or_else(in_body)
        }
        Expr::List(list) => list.elements.iter().find_map(within),
        Expr::Map(map) => map.entries.iter().find_map(in_entry),
        Expr::Struct(structure) => structure.entries.iter().find_map(in_entry),
        Expr::Literal(_) | Expr::Unspecified => None,
    }
}
