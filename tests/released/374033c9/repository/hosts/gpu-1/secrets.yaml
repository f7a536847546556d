k3s-agent-token: ENC[AES256_GCM,data:8p2UyureTRFhNuY/XdOAZ1jJJpV7MIA4/i1ApdEZ/ml04Iq06Fq/Sea3SJXfQdsE+cJGdOIGU/ObiNteCOlbrg==,iv:GUNM2jPAdLhbXd0U7/6Yd+4Mc42G6aVXAmEMnucssEk=,tag:1ssOahvxGAnq22lw+M4KAg==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBvUEsxOXpVZ3NvUW8xWXlr
            cUdPL2hrMGZmZFpXUFRBUFBPTVBidjBrRHhnClVTYkRNQnk5YVY4Z3FNZDVFNnpm
            aGFUTkQzcjBGQ3hIRW9mZEpVZTF0RkEKLS0tIHBnaWJVcFhaM0tQdEpDMEJteE4w
            WVhXTGRScUFsdklReEtPZHE2d0VwSzAKasbzYQW16ZVONhoDp5qy0kIOpmzDJ54x
            rryi89DelaSES/+24hLoQguE9oTw7fET9haHsC4vqL5b9wBQxKK/zw==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1hds0u8e70ym7wruvvnem5p820v389yhyxt48mzap6e2tpscpldds2sg94j
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSArTlZaT3RlaEROdWRFWW9X
            Nmh4YVdVcUJUK1l2OHdENThJQU1sZjBxYmlVCmFRbmhrcWFkQ3RCSEhLano4MEZT
            U2I1dHFkQ0t0SXROQWx4OWNOTWFEM3MKLS0tIFQxcXphcnE0eHRVQU5xRjZQcnlo
            MGQwdFo0VVFKdUFaWThTRmVsMHBZNEkK1UiZrFo6tZJe3egtoj84ZgxOOQjCtmc2
            8FYPLGR1DJZYrp+zTkQoQLaiYC7IZubllO5hj+u0j1gZw+DKUB83ug==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1wjlx9f6egreytds9477v4pywxcht2gfhztnsgvhpzd4e5prstgnsaytgqk
    lastmodified: "2026-12-28T23:42:17Z"
    mac: ENC[AES256_GCM,data:FwmhanKfGe2f3K1XTp//HJdEqjIgyL8NOxGxVlkQ8Hl0+gP0TlPeidsFRNHHthAefuwoyMjAGw2sXpQ22RYHsgU2ObR5rkRHqaaRjcXZOxWVy4A3ognC1SSwBF3bEz1RZXSfUCFkG69gmULvlbdpL/OrhdUIuOLFtqoITKkaVug=,iv:HCB2jTjRf7Q+t1+5M84J5S5isLaUnokS/eStxyk+/0U=,tag:a8FEE/7Po1xwg5qPhttStg==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1
