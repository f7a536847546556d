#!/usr/bin/env bash
# A persona without a model: when the API server is away, it asks for a restart of k3s.
set -euo pipefail

if finding=$(grep --max-count=1 '^api-away:' "$HATRACK_READS/findings.txt"); then
  echo "$finding"
  # Status 1 is an answer, such as a limit: it belongs in the report.
  hatrack op ask restart:k3s.service --why "$finding" 2>&1 || [ $? = 1 ]
else
  echo "The API server is not away: there is nothing for first aid to do."
fi
