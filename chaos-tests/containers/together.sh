# shellcheck shell=bash
# All members in one release, found by their DNS names, while a clinic signs with an RSA key.

# under_load COMMAND...: no document may fail from before the command until all pods are ready again.
under_load() {
    local load
    rm -f signed.xml stop
    clinic load trial/doctor signed.xml stop &
    load=$!
    eventually test -e signed.xml
    "$@"
    touch stop
    wait "$load" || fail "documents failed: $(grep -v ' signed' warifu.log | tail -n 20)"
    expect RSA warifu verify --trust trial/trial-hpki/ca.crt --policy 1.2.392.100495.1.5.1.1.0.1 --waive revocation signed.xml
}

delete_leader() {
    local leader
    leader="$(admin 1 status | jq -e '.. | .leader? // empty')"
    kubectl get pod "warifu-node-$leader" --output 'jsonpath=The leader {.metadata.name} is at {.status.podIP}.{"\n"}'
    kubectl delete pod "warifu-node-$leader" "$@"
    eventually ready 7 >/dev/null
    kubectl get pod "warifu-node-$leader" --output 'jsonpath=Its new pod is at {.status.podIP}.{"\n"}'
}

upgrade() {
    helm upgrade warifu "${chart:?}" --reuse-values --set image=warifu.test/warifu:2 >/dev/null
    kubectl rollout status statefulset/warifu-node deployment/coordinator-1 deployment/coordinator-2 --timeout 10m | tail -n 3
    eventually ready 7
    expect '^(warifu.test/warifu:2 ?){12}$' kubectl get pods --selector app.kubernetes.io/instance=warifu \
        --output 'jsonpath={.items[*].spec.containers[*].image}'
}

rotate() {
    admin 2 rotate-kek >/dev/null
    expect '^kek-00000002$' kubectl exec warifu-node-2 -- ls /kek/keys
    eventually expect '^kek-00000002$' kubectl exec warifu-node-2 --container backup -- sh -c 'ls /backup-keys/node-2/site-*/kek'
    eventually expect '"recoverable_from": [0-9]' admin 2 backups
}

together() {
    local agent
    step "install all together, and sign"
    "${checkout:?}/deploy/helm/trial" warifu.test/warifu:1 2>&1 | grep -v 'found symbolic link'
    use_namespace warifu-trial
    eventually ready 7
    kubectl exec desk-0 -- warifu status
    refused 'needs a new namespace' "$checkout/deploy/helm/trial" warifu.test/warifu:1
    expect '^10001$' kubectl exec warifu-node-1 -- id -u
    refused 'Read-only file system' kubectl exec warifu-node-1 -- touch /var/lib/warifu/file
    expect Success evict warifu-node-1
    mkdir trial
    kubectl exec desk-0 -- tar -c --exclude lost+found . | tar -x --no-same-owner -C trial
    daemon warifu terminal serve --config trial/doctor/agent.toml
    agent=$!
    eventually curl --silent --output /dev/null http://127.0.0.1:18750

    step "delete the leader's pod under load"
    under_load delete_leader
    step "delete the leader's pod without time to stop, under load"
    under_load delete_leader --grace-period 1
    step "upgrade all pods under load"
    under_load upgrade
    step "rotate a KEK under load"
    under_load rotate

    step "a cold start"
    kubectl scale statefulset/warifu-node deployment/coordinator-1 deployment/coordinator-2 --replicas 0
    kubectl wait pods --selector app.kubernetes.io/instance=warifu --for delete --timeout 5m >/dev/null
    kubectl scale deployment/coordinator-1 deployment/coordinator-2 statefulset/warifu-node --replicas 1
    # One node of five is alive but not ready, and so are the coordinators.
    eventually kubectl exec warifu-node-1 -- warifu-node probe --live --config /etc/warifu/node-1.toml
    refused 'status 503' kubectl exec warifu-node-1 -- warifu-node probe --config /etc/warifu/node-1.toml
    expect ' 1/2  *Running  *0 ' kubectl get pod warifu-node-1
    kubectl scale statefulset/warifu-node --replicas 5
    eventually ready 7
    expect '^(0 ?){12}$' kubectl get pods --selector app.kubernetes.io/instance=warifu \
        --output 'jsonpath={.items[*].status.containerStatuses[*].restartCount}'
    expect '"unlocked": true' admin 2 kek
    kubectl exec desk-0 -- warifu setup sign-sample .

    step "a pod comes back without its volumes, under load"
    under_load lose_volumes 3 data kek
    refused 'disruption budget' evict warifu-node-1

    kill "$agent"
    kubectl delete namespace warifu-trial
}
