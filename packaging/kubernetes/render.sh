#!/usr/bin/env bash
# Prints the contents of edgenode.yaml: a privileged namespace and the chart rendered with distribution=k3s.
set -euo pipefail
cat <<'NAMESPACE'
# For kubectl apply. Generated from the Helm chart by packaging/kubernetes/render.sh; use the chart to change settings.
apiVersion: v1
kind: Namespace
metadata:
  name: edgenode
  labels:
    # The pods use the host network and a hostPath volume.
    pod-security.kubernetes.io/enforce: privileged
NAMESPACE
"${HELM:-helm}" template edgenode "$(dirname "${BASH_SOURCE[0]}")/chart" --namespace edgenode \
    --set distribution=k3s | sed '/^# Source: /d'
