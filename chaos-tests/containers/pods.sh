# shellcheck shell=bash
# Steps that the Kubernetes stories take. They run in the scratch directory, and in the namespace of `use_namespace`.

chart="${checkout:?}/deploy/helm/warifu"

use_namespace() { kubectl config set-context --current --namespace "$1" >/dev/null; }

# Helm warns of each symbolic link in the chart.
helm() { command helm "$@" 2> >(grep -v 'found symbolic link' >&2); }

admin() { kubectl exec "warifu-node-$1" -- warifu-node admin --socket /tmp/admin.sock "${@:2}"; }

set_maintenance() { helm upgrade warifu "$chart" --reuse-values --set "node.maintenance=$1" "${@:2}" >/dev/null; }

# ready COUNT: that many pods of the cluster's members exist in all namespaces, and each is ready.
ready() {
    local pods
    pods="$(kubectl get pods --all-namespaces --selector app.kubernetes.io/instance=warifu --no-headers)"
    echo "$pods"
    [ "$(wc -l <<<"$pods")" = "$1" ] && [ "$(grep -cE ' (1/1|2/2) +Running ' <<<"$pods")" = "$1" ]
}

# evict POD: asks whether a drain may evict the pod.
evict() {
    local namespace
    namespace="$(kubectl config view --minify --output 'jsonpath={..namespace}')"
    kubectl create --raw "/api/v1/namespaces/$namespace/pods/$1/eviction?dryRun=All" --filename - \
        <<<"{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"$1\"}}"
}

# lose_volumes ID CLAIM...: the node's pod comes back with empty volumes, and must refuse to start.
lose_volumes() {
    local pod="warifu-node-$1" claim
    for claim in "${@:2}"; do kubectl delete persistentvolumeclaim "$claim-$pod" --wait=false; done
    kubectl delete pod "$pod"
    eventually kubectl wait "pod/$pod" --for 'jsonpath={.status.containerStatuses[?(@.name=="node")].lastState.terminated.exitCode}=1'
    expect 'there is no store' kubectl get "pod/$pod" --output 'jsonpath={..lastState.terminated.message}'
    for claim in "${@:2}"; do
        claim="$(kubectl get persistentvolumeclaim "$claim-$pod" --output 'jsonpath={.spec.volumeName}')"
        [ -z "$(find "volumes/${claim#volume-}" -type f)" ] || fail "the node wrote to its new volume"
    done
}

clinic() { python3 -B "$checkout/chaos-tests/containers/clinic.py" "$@"; }
