# The configuration of zot.
apiVersion: v1
kind: ConfigMap
metadata:
  name: registry
  namespace: society-registry
  annotations:
    argocd.argoproj.io/sync-wave: "1"
data:
  # zot's own timeouts are too short for a large layer. `gcDelay` spares the layers of a push that has not ended.
  # The first entry of `keepTags` that matches counts, and one without rules keeps for ever. For `pulledWithin`, a push is a pull.
  config.json: |
    {
      "distSpecVersion": "1.1.1",
      "http": {
        "address": "0.0.0.0",
        "port": "5000",
        "readTimeout": "2h",
        "writeTimeout": "2h",
        "auth": {
          "bearer": {
            "realm": "http://registry.society-registry.svc:5001/token",
            "service": "registry.society-registry.svc:5000",
            "cert": "/run/public/key.pem"
          }
        }
      },
      "storage": {
        "rootDirectory": "/var/lib/registry",
        "commit": true,
        "dedupe": true,
        "gc": true,
        "gcDelay": "6h",
        "gcInterval": "6h",
        "retention": {
          "delay": "6h",
          "policies": [
            {
              "repositories": ["cache/**"],
              "deleteUntagged": true,
              "keepTags": [{"patterns": [".*"], "pushedWithin": "336h"}]
            },
            {
              "repositories": ["**"],
              "deleteUntagged": true,
              "keepTags": [
                {"patterns": ["^latest$", "^v?[0-9]+[.][0-9.]+$"]},
                {"patterns": [".*"], "mostRecentlyPushedCount": 10, "pulledWithin": "720h"}
              ],
              "keepUntagged": {"pulledWithin": "720h"}
            }
          ]
        }
      },
      "log": {"level": "warn"}
    }
---
# The context of the weekly build of the runner's image.
apiVersion: v1
kind: ConfigMap
metadata:
  name: golden
  namespace: society-registry
  annotations:
    argocd.argoproj.io/sync-wave: "1"
data:
  Dockerfile: |
    FROM docker.io/moby/buildkit:v0.31.1
    RUN apk upgrade --no-cache
