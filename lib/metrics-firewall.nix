# Commands of the firewall that open a port to some addresses, and close it to all others.
# These rules must precede those of NixOS, which accept the interfaces of pods. -I inserts each rule above the previous one.
{ lib }:
port: addresses: ''
  ip46tables -I nixos-fw -p tcp ! -i lo --dport ${toString port} -j nixos-fw-log-refuse
  ${lib.concatMapStrings (address: ''
    ${
      if lib.hasInfix ":" address then "ip6tables" else "iptables"
    } -I nixos-fw -p tcp -s ${address} --dport ${toString port} -j nixos-fw-accept
  '') addresses}''
