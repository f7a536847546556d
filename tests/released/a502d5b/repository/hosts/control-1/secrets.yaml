k3s-token: ENC[AES256_GCM,data:j8451pZ1YqmrBkJ2CyV/ovKKx1POnbGigVeltmIsg8/wmoKpwAc9G4OqhqlkhuiPxWGvPdwEcxWXGhJoKY4GHg==,iv:o4Jb4sLoeb12/KM7bGhju48iWGnzonwtxBEIWgvdYno=,tag:II8JviHPCsm2JytG48YhKA==,type:str]
k3s-agent-token: ENC[AES256_GCM,data:fDGupWpCbkBOBZjMYop1HldlJhYgQ8sBFT0E0ew+DWaCHzZEWi0dCazCb2bQDZOb76NK9G1laolOin8TvLd1gw==,iv:jpH1TUpCd6dwYoLQNYQ4YYF7fYgiGaD3aRZBjftY43k=,tag:sjwYdZjeqpqa3eIgB7hz3w==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBscHh4cEhyc3p1UW9pZ3Vu
            VDhxMlowNlgwWXE5aEdoODhrZUtNMm1qM1VBCmFVSVZleVZ6TE1aSmlyV3QxUUpW
            WWdDTDZLdEtteHJTTHVhcXZScXgxV1UKLS0tIDR2Y00vNEhFdnJnZHBZdzcyalpD
            emx6dU45OEpTdjFUdU54V0VaK3cxRkEK+SuXMxI2AaEMUM+PInbv8vb9wh8HwgN7
            3tcFDmyKMpgbpdseVObqVvyjiMcmGzAA8rArL25c73nep4qjjSpVoQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: age19q8tjmw2u7yw24qje9lthcf6femw2qwvp3g0hl4h07ejuychje6sdjdfla
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBvcStVS2lmMnlmR2RZTTBO
            Nmo4dlZORGxnMG1EYkZVTzhZMkEwQjhxc0dRCjJLclkxeTRNb0xrK3FPYmY0WFRh
            YmpGL3U5bUpYR3dGNStiM1A1cUhaNEUKLS0tIFFvMUw3b1hkRy92cGc3YThCVjZj
            dW5MMUVqWWtIMmU4b1FsQU9sV1NRUzAKV6LCpxHhDV0PDyR0VS/Ls6n2Awbe1TtJ
            54PNgMnM65j3LGxche+G+4JXTHamlZWLdo2epmiWdU0DaYY/DWCNnw==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1wkhszlk33gwa2mcatdat9t4kpu6xnx6jjlz3hwqe656umx0hdp2qynzk2k
    lastmodified: "2026-12-26T08:41:13Z"
    mac: ENC[AES256_GCM,data:F5iICFOsRr/o2/vDJVV42IsWITekfh5i162eDEB/saNBXkLG1a1NwQJxe88bQUhf9ILPwATI8BDJd4rHTT/WwytV9mxt0NyZ0GBtAhrnq4uRFg2ydKEMyyGFnTClqp8Nh3iQPlImUtNoKzoyNwVfWHytTr0N+S4dsWwUylqVCjI=,iv:be6T0AiXpnEe9UJXQY+dzqUsdU4kyC45UzrMVlOinvU=,tag:eipmG+EKsZpnBFvWcIPvyQ==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1
