#!/usr/bin/env bash
# Renders the chart with real Helm and checks the result. The first time, it installs Kubernetes' schemas into
# $YIN_CACHE/tools, with Helm: the installed one, else conda-forge's, else one that Go compiles.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"
chart=$YIN_ROOT/deploy/chart

helm=4.2.0
kubernetes_validate=1.37.0
tools=$YIN_CACHE/tools/chart-$helm-$kubernetes_validate
if [ ! -e "$tools/done" ]; then
    rm -rf "$tools"
    python3 -m venv "$tools"
    "$tools/bin/pip" install --quiet "kubernetes-validate==$kubernetes_validate"
    if command -v helm >/dev/null; then
        cp "$(command -v helm)" "$tools/bin/helm"
    elif command -v micromamba >/dev/null; then
        micromamba create --yes --quiet --prefix "$tools/conda" --override-channels --channel conda-forge \
            "kubernetes-helm=$helm"
        ln -s ../conda/bin/helm "$tools/bin/helm"
    else
        CGO_ENABLED=0 GOBIN=$tools/bin go install "helm.sh/helm/v4/cmd/helm@v$helm"
    fi
    touch "$tools/done"
fi
"$chart/check-start.sh"
"$tools/bin/python" -u "$chart/check.py" "$tools/bin/helm"
