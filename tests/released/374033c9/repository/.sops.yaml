# Who reads which secret; made by `nix run .#init`.
creation_rules:
  - path_regex: ^hosts/[^/]+/host\.age$
    age: age1hds0u8e70ym7wruvvnem5p820v389yhyxt48mzap6e2tpscpldds2sg94j
  - path_regex: ^hosts/secrets\.yaml$
    age: age1hds0u8e70ym7wruvvnem5p820v389yhyxt48mzap6e2tpscpldds2sg94j
  - path_regex: ^hosts/control-1/secrets\.yaml$
    age: age1hds0u8e70ym7wruvvnem5p820v389yhyxt48mzap6e2tpscpldds2sg94j,age1vy0zxsf007wd8ljhlea258un8pymlkd72qmcjv9en9n87gewaujsxac0qh
  - path_regex: ^hosts/gpu-1/secrets\.yaml$
    age: age1hds0u8e70ym7wruvvnem5p820v389yhyxt48mzap6e2tpscpldds2sg94j,age1wjlx9f6egreytds9477v4pywxcht2gfhztnsgvhpzd4e5prstgnsaytgqk
