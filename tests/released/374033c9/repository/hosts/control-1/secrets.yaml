k3s-token: ENC[AES256_GCM,data:eyBbx57DM+PBBMKBBsVhpBpGxZLtHESTLlz1C8958FlUYaoG1s3UuMM75v9uq1qie8Rzl4OoKMSb/cTngoGAAg==,iv:NqdMnk97SWpPlh6xboJSgzQlEdpsaVYCmmwIpy5a1zU=,tag:f3n60aQ9DJvLojQewM9scw==,type:str]
k3s-agent-token: ENC[AES256_GCM,data:iqxanhxfl9ULFmleUIKjUabvZPCAur+rWKb0pcR/hjCShMyTKFU80Tkp1E9g0G/PV3JyUVXKg4diTC3J+rYUjA==,iv:n1vlvrvzWroe0/SevXmLx+pB+be5gMHH+djfnn4ezSA=,tag:9OQenxqFV9pmDd8phxAeLA==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBqWFhSZERNczUyd2RwK3Zs
            ZTBzay8zb1pVMjc4TitIODV5ZUd4MXdsRGtvCk9DcWh4YjlEazdZTG1sUFZ2QUVu
            cjF2eE9rZ3haWjVybFJzTmxocUxYeU0KLS0tIGdtSkczdkswWnoyRGNFY28rSUhK
            VEpaTkdMUGJMaEhnMjN0ZW9hOG5idzAKR4FKrnbQXIkleZDwCgJkGEnM0kMu01VG
            33gzCKnVmWpDKqeD9gJ7c1HVOfdITq+HqupqbKQuH0pr6K99/S+OZw==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1hds0u8e70ym7wruvvnem5p820v389yhyxt48mzap6e2tpscpldds2sg94j
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBRTWRMOHc4UVBPTGlwdVNJ
            R0R6dVMzeXdKMWhhMzhrVjNWK0xRSzljMms0CnhKUEZTU0UrQ0RzQWNEOFlxRUx5
            aENEUCtSb1Q1MkcwZmNONWhub2pwUzgKLS0tIDR6NDNqUW5UbzFOWVh3eXB5S2VC
            KzVUQlBWdUlWeFBJNmhZcWNvMjRadUkKvzmO6VXYCNBj+43XASdqyHZFcH4EqF+d
            sulmIx1lx5lW+EWqUbfSkqzxPdL5oB4jRioFjcbKt+0AFeoEcmoOdA==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1vy0zxsf007wd8ljhlea258un8pymlkd72qmcjv9en9n87gewaujsxac0qh
    lastmodified: "2026-12-28T23:42:15Z"
    mac: ENC[AES256_GCM,data:ZqLPBpg2icpLgzmQebh+xY0OdE+DmcA+qqawC6FvW+Wkv5rQnJt7w2/dwsUGTFXICJPZqG0j+0orU2UtjZDi6kWv6k8LHBhmclyAd6+I1iDSbaCsbqfBfOr5U5qdRcF2airTYwqVwOTUCJc3PbRH3J7Vs/cBoF1tSqQ2iM92CZU=,iv:iADoqjM/u6Yakkx7C96sGYBVuDaBvnvCO4nBLrZUVqs=,tag:QHGP7Of9ORKHNTIK7wKCoA==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1
