# Who reads which secret; made by `nix run .#init`.
creation_rules:
  - path_regex: ^hosts/[^/]+/host\.age$
    age: age19q8tjmw2u7yw24qje9lthcf6femw2qwvp3g0hl4h07ejuychje6sdjdfla
  - path_regex: ^hosts/secrets\.yaml$
    age: age19q8tjmw2u7yw24qje9lthcf6femw2qwvp3g0hl4h07ejuychje6sdjdfla
  - path_regex: ^hosts/control-1/secrets\.yaml$
    age: age19q8tjmw2u7yw24qje9lthcf6femw2qwvp3g0hl4h07ejuychje6sdjdfla,age1wkhszlk33gwa2mcatdat9t4kpu6xnx6jjlz3hwqe656umx0hdp2qynzk2k
  - path_regex: ^hosts/gpu-1/secrets\.yaml$
    age: age19q8tjmw2u7yw24qje9lthcf6femw2qwvp3g0hl4h07ejuychje6sdjdfla,age1rtwy2537csjthp2ung9uqjzr4macpzkeu3dpnclwdf4m5u2gjczsattpxc
