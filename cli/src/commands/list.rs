//! Shared by the commands that list objects.

use hatrack_api::GROUP;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::core::{ListMeta, ObjectList, TypeMeta};
use serde::Serialize;
use serde_json::{Value, json};

use crate::args::{Format, NamespaceOptions, OutputOptions};
use crate::clock;
use crate::cluster::kind::{Kind, Namespaced};
use crate::cluster::{Cluster, kubernetes};
use crate::errors::{self, CommandError};
use crate::exit::Exit;
use crate::output::{Printer, lines, structured};
use crate::reading::NotLive;
use crate::view::age;
use crate::view::last_known::LastKnown;
use crate::view::table::Table;

/// The objects in the selected namespaces, and the namespace if it is only one. An agent can usually read only its own.
pub async fn readable<'a, K: Namespaced>(
    cluster: &'a Cluster,
    options: &'a NamespaceOptions,
    printer: &Printer,
) -> anyhow::Result<(Vec<K>, Option<&'a str>)> {
    let selected = options.namespace.as_deref().filter(|_| !options.all_namespaces);
    let is_default = selected.is_none() && !options.all_namespaces;
    match cluster.list_in(selected).await {
        Err(error) if is_default && error.downcast_ref().is_some_and(kubernetes::Error::is_forbidden) => {
            let own = cluster.namespace();
            let found = cluster.list_in(Some(own)).await?;
            printer.note(&format!("you may not {} in all namespaces: looking in `{own}`", K::LIST));
            Ok((found, Some(own)))
        }
        found => Ok((found?, selected)),
    }
}

/// The only one of these objects that has a name.
pub async fn one<K: Namespaced>(
    cluster: &Cluster,
    options: &NamespaceOptions,
    name: &str,
    printer: &Printer,
) -> anyhow::Result<K> {
    let (mut found, _) = readable::<K>(cluster, options, printer).await?;
    found.retain(|object| object.name_any() == name);
    if found.len() > 1 {
        let keys: Vec<_> = found.iter().map(Kind::key).collect();
        let message = format!("more than one {} has this name: {}", K::NOUN, keys.join(", "));
        return Err(CommandError::failed(message).with_hint("use `-n NAMESPACE` to select one").into());
    }
    Ok(found.pop().ok_or_else(|| cluster.not_found::<K>(name))?)
}

/// As [`print()`]. In JSON and YAML, each object gets a field that readers compute.
pub fn print_with<K: Kind>(
    objects: &[K],
    computed: impl Fn(&K) -> (&'static str, Value),
    output: &OutputOptions,
    printer: &Printer,
    table: impl FnOnce(bool) -> Table,
) -> anyhow::Result<()> {
    if !matches!(output.output, Format::Json | Format::Yaml) {
        return print(objects, output, printer, table);
    }
    let mut data = json!(list(objects));
    for (index, (field, value)) in objects.iter().map(computed).enumerate() {
        data["items"][index][field] = value;
    }
    printer.structured(output.output, &data).map(drop)
}

/// Prints objects as a Kubernetes `List`, as names, or as the table that `table(wide)` returns.
pub fn print<K: Kind>(
    objects: &[K],
    output: &OutputOptions,
    printer: &Printer,
    table: impl FnOnce(bool) -> Table,
) -> anyhow::Result<()> {
    Ok(printer.data(&text(objects, None, output, printer.width, table)?)?)
}

/// Objects as `print` prints them. With `seen_at`, they are marked as the state of this time.
pub fn text<K: Kind>(
    objects: &[K],
    seen_at: Option<Timestamp>,
    output: &OutputOptions,
    width: Option<usize>,
    table: impl FnOnce(bool) -> Table,
) -> anyhow::Result<String> {
    let data = match seen_at {
        Some(seen_at) => structured(output.output, &SeenList { list: list(objects), seen_at })?,
        None => structured(output.output, &list(objects))?,
    };
    Ok(match (data, output.output) {
        (Some(data), _) => data,
        (None, Format::Name) => lines(objects.iter().map(full_name)),
        (None, format) => {
            let wide = format == Format::Wide;
            let table = match seen_at {
                Some(seen_at) => table(wide).with_first("SEEN", &age::ago(seen_at, clock::now())),
                None => table(wide),
            };
            table.render(width.filter(|_| !wide), !output.no_headers, 0)
        }
    })
}

/// A `List` of the last known objects.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SeenList<K: Clone> {
    #[serde(flatten)]
    list: ObjectList<K>,
    seen_at: Timestamp,
}

/// The name as kubectl prints and accepts it: `clusternode.society.zeta.io/gpu-1`.
pub fn full_name<K: Kind>(object: &K) -> String {
    format!("{}.{GROUP}/{}", K::kind(&()).to_ascii_lowercase(), object.name_any())
}

fn list<K: Kind>(objects: &[K]) -> ObjectList<K> {
    let types = TypeMeta { api_version: "v1".to_owned(), kind: "List".to_owned() };
    ObjectList { types, metadata: ListMeta::default(), items: objects.to_vec() }
}

/// Reports the names for which no object was found.
pub fn report_not_found<K: Kind>(cluster: &Cluster, names: &[String], found: &[K], printer: &Printer) -> Exit {
    let mut exit = Exit::Success;
    for name in names.iter().filter(|name| found.iter().all(|object| object.name_any() != **name)) {
        printer.no(&cluster.not_found::<K>(name.clone()).to_string());
        exit = Exit::No;
    }
    exit
}

/// Ends a command that has printed the last known state: reports the names that this state does not have, and why it is not up to date.
pub fn end_with_last_known<K: Kind>(
    cluster: &Cluster,
    names: &[String],
    found: &LastKnown<Vec<K>>,
    reason: Option<NotLive>,
    printer: &Printer,
) -> anyhow::Result<Exit> {
    let known = found.text(|objects, _| anyhow::Ok(lines(objects.iter().map(ResourceExt::name_any))))?;
    let mut exit = Exit::Success;
    for name in names.iter().filter(|name| known.lines().all(|known| known != **name)) {
        printer.no(&format!("{} in the last known state", cluster.not_found::<K>(name.clone())));
        exit = Exit::No;
    }
    Ok(reason.map_or(exit, |reason| errors::report(&reason.into(), printer)))
}

/// Reports manifests in a folder-based cluster that are ignored because they are in the wrong place.
pub fn report_ignored<K: Kind>(cluster: &Cluster, printer: &Printer) -> anyhow::Result<()> {
    let Cluster::Folder(folder) = cluster else { return Ok(()) };
    let ignored = match folder.ignored::<K>()?.as_slice() {
        [] => return Ok(()),
        [path] => format!("`{}` is ignored", path.display()),
        paths => format!("{} manifests are ignored", paths.len()),
    };
    let path = folder.file_of::<K>(Some("NAMESPACE"), "NAME");
    printer.note(&format!("{ignored}: the path of a {} must be `{}`", K::NOUN, path.display()));
    Ok(())
}
