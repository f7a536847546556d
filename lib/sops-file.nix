# Reads the names in a file of sops, which encrypts only the values.
{ lib }:
let
  indentOf = line: lib.stringLength (lib.head (builtins.match "( *).*" line));
  # The name, its quotes, and what follows the colon. It matches the keys of a block mapping, as sops writes them.
  entryOf = builtins.match " *[\"']?([-A-Za-z0-9_.@+]+)[\"']?:( +(.*))?";

  # The lines after the one at `index` that are indented further.
  below =
    lines: index:
    let
      rest = lib.drop (index + 1) lines;
      isOutside = line: indentOf line <= indentOf (lib.elemAt lines index);
    in
    lib.take (lib.lists.findFirstIndex isOutside (lib.length rest) rest) rest;

  yamlLacks =
    path: lines:
    let
      isEntry = line: indentOf line == indentOf (lib.head lines) && !lib.hasPrefix "- " (lib.trim line);
      isWanted = line: isEntry line && lib.head (entryOf line) == lib.head path;
      index = lib.lists.findFirstIndex isWanted null lines;
      value = lib.last (entryOf (lib.elemAt lines index));
    in
    if lib.any (line: isEntry line && entryOf line == null) lines then
      false
    else if index == null then
      true
    else
      lib.tail path != [ ] && value == null && yamlLacks (lib.tail path) (below lines index);

  # Only the start of a line matters, and a long one would exhaust the stack of the regular expressions.
  linesOf =
    text:
    lib.filter (line: builtins.match " *(#.*)?" line == null) (
      map (line: lib.removeSuffix "\r" (lib.substring 0 500 line)) (lib.splitString "\n" text)
    );
in
{
  # Whether this YAML or JSON certainly has no `key`, which may be nested as `a/b`. It is false for YAML that is not understood.
  lacks =
    key: text:
    let
      path = lib.splitString "/" key;
    in
    if builtins.match "[{][[:space:]]*\".*" (lib.substring 0 100 text) != null then
      !lib.hasAttrByPath path (builtins.fromJSON text)
    else
      yamlLacks path (linesOf text);
}
