k3s-agent-token: ENC[AES256_GCM,data:7V5e6j10lXR7l+HTlpahkJN067tV0Ijyw/uTsKSA8IYhImQB5FtvBJNk2f5sCMA+RKO8k5c0rNUqJ9N2KTUSeg==,iv:sNik1+B0fy07N5ZLLWrC9rDk0/jPxmOtiEU/dYmHld0=,tag:lGIrdnNBSj2oO+yWRweKNQ==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBNVFQ2MlNBbFVmQmdHMWZY
            dHFZQWZuTFlpeUltN2lBWVY4eHJ2T0ZSUmg0Cm9wRlRIZW9ML3N6VVkyMlQ0TnpR
            cytYTWU1YjJNbUgyNUgwVllCVlZuUVUKLS0tIGJEOEVhZEh4eCtVRUhLc1h4T2hC
            dXEvTHg3N2ZqaXI4SzhqdG9rcGFYVGsKGSqPBMz5ywDelav3XreNyK2sU0AuJlQD
            Rmq+sY5fCOKEIT4P9+4a44YsPGSublAM8BsvvAx2QeIRZHwtJPo00Q==
            -----END AGE ENCRYPTED FILE-----
          recipient: age19q8tjmw2u7yw24qje9lthcf6femw2qwvp3g0hl4h07ejuychje6sdjdfla
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBEZnA3OTU5OGRhN3lEeitu
            ckhuU3FHM3g5ZzVZWjJMMjJ1Ui9ISDhRbDJNCjJEUWN5NXo0UGJhU0pLQWZTclZ5
            ZDgwMHBUejZMVHBYMERXMWRkNUs3R0UKLS0tIDVOU29CUnVFZk5tRnZSS1dqMWhj
            Z1dwWWU2ejU3eDVYd2tBN0k3VjFybkUKMIgHXs/THPv1MGpqzGJMal/4guKnvGav
            Cc9X7rXxLZ5fl4sawCKIkvBr1/VPKZcsamedOo2dswkxz0YE+OBdvw==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1rtwy2537csjthp2ung9uqjzr4macpzkeu3dpnclwdf4m5u2gjczsattpxc
    lastmodified: "2026-12-26T08:41:13Z"
    mac: ENC[AES256_GCM,data:UXE/q5SYMFEdB8B+ajG7w7lANnctlKPbd/L60FAOkFLPhpQCIg05wD4q6qUodk7hx/vc2SzR34k/2YsxA62aVnoxdfcy8u8mjRdX02KdHQHapP5Db43ZZRkI1efuv5hyg96QzV59oj7emirit5dPPghtWdkfmSusHL+fCqgYm/o=,iv:pTerOxY5E/9Gk70mSMBRBGoukEZrfuZyAKokGNYWUd0=,tag:SgbFh7D3SD8kKcYjLfbZ7w==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1
