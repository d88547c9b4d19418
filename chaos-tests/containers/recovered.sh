# shellcheck shell=bash
# One site is installed with backups, and two add them to a released chart. Two then lose everything else, and all
# recover as deploy/helm/README.md does it.

BACKUP_OPTIONS=(--set node.backup.storageClassName=remote)

# Makes a store as the last release did, which asked for neither a journal nor separate devices.
found_without_journal() {
    kubectl exec "warifu-node-$1" -- sh -c "sed -e '/^.node.\$/a journal = \"/tmp/journal\"' \\
        -e '/^.node.\$/a allow_backups_on_data_disk = true' /etc/warifu/node-$1.toml >/tmp/node.toml &&
        warifu-node found --config /tmp/node.toml"
}

# install_released ID: installs a site with the last release's chart, and upgrades it without new values.
install_released() {
    mkdir -p released
    git -C "${checkout:?}" archive "${RELEASE:?}" deploy/helm deploy/observability | tar -x -C released
    chart="released/deploy/helm/warifu" found=found_without_journal install_site "$1"
    expect 'WARNING: .* no backups' helm upgrade warifu "${chart:?}" --reuse-values
}

at_sites() {
    local site
    for site in "${@:2}"; do
        use_namespace "site-$site"
        "$1" "$site"
    done
}

add_backups() { helm upgrade warifu "$chart" --reset-then-reuse-values --wait "${BACKUP_OPTIONS[@]}" >/dev/null; }

# A point that opened before a site had its journal does not count there, and the nodes pause before the next.
ask_for_backup() { kubectl exec "warifu-node-$1" --container backup -- touch /data/store/backup-due; }

has_point() {
    eventually expect '^warifu_node_recovery_point_stored 1$' kubectl get --raw "/api/v1/namespaces/site-$1/pods/warifu-node-$1:7500/proxy/metrics"
}

move_to_spare() {
    helm uninstall warifu --wait >/dev/null
    kubectl delete "secret/site-$1" persistentvolumeclaim/{data,kek}-"warifu-node-$1"
    helm install warifu "$chart" --wait --set image=warifu.test/warifu:1 --set-file genesis=real/genesis.toml \
        --set-file "nodes.site-$1.config=real/site-$1/node.toml" --set "nodes.site-$1.service.clusterIP=10.78.0.1$1" \
        --set node.maintenance=true \
        --set node.backup.journalVolume.persistentVolumeClaim.claimName=warifu-journal \
        --set node.backup.dataVolume.persistentVolumeClaim.claimName=warifu-backup \
        --set node.backup.keysVolume.persistentVolumeClaim.claimName=warifu-backup-keys >/dev/null
}

recover() {
    local config="node-$1.toml"
    [ "$2" != apply ] || config="recover-$config"
    kubectl exec "warifu-node-$1" -- warifu-node recover "${@:2}" \
        --config "/etc/warifu/$config" --from "/backup/node-$1" --keys-from "/backup-keys/node-$1"
}

offer() { recover "$1" offer >"offer-$1.json"; }

consent() {
    kubectl cp plan.json "warifu-node-$1:/tmp/plan.json"
    recover "$1" consent --plan /tmp/plan.json --yes >"consent-$1.json" 2>"consent-$1.log" || fail "$(<"consent-$1.log")"
}

apply_plan() {
    kubectl cp final.json "warifu-node-$1:/tmp/final.json"
    recover "$1" apply --plan /tmp/final.json
    kubectl cp "warifu-node-$1:/data/new-keys" "keys-$1" >/dev/null
    kubectl create secret generic "site-$1-recovered" --from-file "keys-$1"
    kubectl exec "warifu-node-$1" -- rm -r /data/new-keys
    set_maintenance false --set "nodes.site-$1.secret=site-$1-recovered" --set-file roster=roster.json
}

recovered() {
    local officer
    step "install three sites, and sign"
    rm -rf real
    sed -E '/^(coordinator-2|4|5) /d; s/^threshold = 3/threshold = 2/; s/"site-/"10.78.0.1/g; s/"coordinator-/"10.78.0.2/g' \
        "${checkout:?}/deploy/compose/setup.toml" >setup.toml
    warifu setup --trial setup.toml --out real >/dev/null
    sed -i /^allow_backups_on_data_disk/d real/site-?/node.toml
    install_site 1 "${BACKUP_OPTIONS[@]}" --set node.kekVolume.storageClassName=remote
    install_released 2
    install_released 3
    install_member coordinator-1 10.78.0.21 real/coordinator-1 coordinator
    warifu setup sign-sample real --wait 300

    step "an upgrade adds backups that count"
    at_sites add_backups 2 3
    at_sites ask_for_backup 1 2 3
    at_sites has_point 1 2 3
    expect '"yes"' admin 3 backups

    step "the sidecar replaces lost saved keys"
    kubectl exec warifu-node-3 --container backup -- sh -c 'rm /backup-keys/node-3/site-*/identity.key'
    eventually kubectl exec warifu-node-3 --container backup -- sh -c 'ls /backup-keys/node-3/site-*/identity.key /backup/node-3.done'

    step "two sites keep only their backup volumes, and the cluster recovers"
    at_sites move_to_spare 2 3
    use_namespace site-1
    set_maintenance true --wait
    at_sites offer 1 2 3
    desk recover plan offer-?.json --out plan.json
    for officer in so-1 so-2; do
        desk recover approve plan.json --key "real/$officer/$officer.key" --passphrase-file real/passphrase --yes >/dev/null
    done
    at_sites consent 1 2 3
    expect 'old store is not here' cat consent-2.log
    ! grep 'old store is not here' consent-1.log || fail "the surviving site did not recognize its store"
    desk recover finish consent-?.json --out final.json
    at_sites apply_plan 1 2 3
    kubectl --namespace coordinator-1 delete deployment coordinator-1 --cascade=foreground
    helm --namespace coordinator-1 upgrade warifu "$chart" --reuse-values --set-file roster=roster.json >/dev/null
    eventually warifu setup sign-sample real
    eventually ready 4
    at_sites has_point 1 2 3

    step "a site runs without its backup volumes, and gets them back"
    use_namespace site-1
    helm upgrade warifu "$chart" --reuse-values --wait --set node.backup.enabled=false >/dev/null
    eventually expect ' 1/1 +Running ' kubectl get pod warifu-node-1
    helm upgrade warifu "$chart" --reuse-values --wait --set node.backup.enabled=true >/dev/null
    eventually kubectl exec warifu-node-1 --container backup -- sh -c 'ls /backup/node-1/point-*'
    kubectl delete namespace site-{1..3} coordinator-1
}
