# The first releases named an address on GitHub that the project does not own. Whoever registers it could become root on every machine
# that fetches from there.
{ lib }:
let
  name = "hatrack/hatrack";
  isUnowned =
    url: builtins.match ".*github(:|\\.com[:/])${name}(\\.git)?([/?#].*)?" (lib.toLower url) != null;
  risk = "which the project does not own, so that a stranger could become root on your machines";

  urlOf =
    input:
    if input.type or null == "github" then
      "github:${input.owner}/${input.repo}"
    else
      toString (input.url or "");

  # The nearest flake.nix in or above a folder. Nix gives no real path for an expression of the command line.
  flakeAbove =
    folder:
    if !lib.hasPrefix "/" folder || folder == "/" || folder == builtins.storeDir then
      null
    else if builtins.pathExists "${folder}/flake.nix" then
      "${folder}/flake.nix"
    else
      flakeAbove (dirOf folder);
in
{
  # Warnings about the flake in which this attribute of a set is written. A flake cannot ask for its own URL, or for its caller.
  ofCaller =
    attribute: set:
    let
      position = builtins.unsafeGetAttrPos attribute set;
      flake = if position == null then null else flakeAbove (dirOf position.file);
      inputs = if flake == null then { } else (import flake).inputs or { };
    in
    lib.mapAttrsToList (
      input: value:
      "inputs.${input}.url in flake.nix is ${urlOf value}, ${risk}: set it to your clone of hatrack (git+file:///PATH) or to a git URL that you trust, then run `nix flake update`."
    ) (lib.filterAttrs (_: input: isUnowned (urlOf input)) inputs);

  # Warnings about the value of hatrack.argocd.repository.
  ofArgoCd =
    url:
    lib.optional (url != null && isUnowned url)
      "hatrack.argocd.repository is ${url}, ${risk}: set it to a repository of your own, and write the manifests there with `hatrack manifests` (docs/argocd.md of hatrack).";
}
