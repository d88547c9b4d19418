# shellcheck shell=bash
# Each member in a release and namespace of its own, at a Service with a fixed address, as deploy/helm/README.md does
# it. Site 4 has its KEK in a token.

# install_member NAME ADDRESS FILES ROLE HELM-OPTION...
install_member() {
    kubectl create namespace "$1"
    kubectl label namespace "$1" pod-security.kubernetes.io/enforce=restricted >/dev/null
    use_namespace "$1"
    kubectl create secret generic "$1" --from-file "$3"
    helm install warifu "${chart:?}" --set image=warifu.test/warifu:1 --set-file genesis=real/genesis.toml \
        --set-file "$4s.$1.config=real/$1/$4.toml" --set "$4s.$1.service.clusterIP=$2" "${@:5}" >/dev/null
}

use_token() {
    printf '[kek]\nprovider = "pkcs11"\nmodule = "/usr/lib/softhsm/libsofthsm2.so"\ntoken = "warifu"\npin_file = "kek.pin"\n' \
        >>real/site-4/node.toml
    echo 123456 >real/site-4/keys/kek.pin
    cat >token.yaml <<END
node:
  container:
    env: [{ name: SOFTHSM2_CONF, value: /data/softhsm.conf }]
END
}

found_store() {
    kubectl exec "warifu-node-$1" -- warifu-node found --config "/etc/warifu/node-$1.toml" --to /backup --keys-to /backup-keys
}

# install_site ID HELM-OPTION...
install_site() {
    local pod="warifu-node-$1" options=(--set node.maintenance=true --wait "${@:2}")
    [ "$1" != 4 ] || options+=(--values token.yaml --set image=warifu.test/softhsm:1)
    install_member "site-$1" "10.78.0.1$1" "real/site-$1/keys" node "${options[@]}"
    if [ "$1" = 4 ]; then
        refused NotFound kubectl get persistentvolumeclaim "kek-$pod"
        kubectl exec "$pod" -- sh -c 'mkdir /data/tokens && echo directories.tokendir = /data/tokens >/data/softhsm.conf &&
            softhsm2-util --module /usr/lib/softhsm/libsofthsm2.so --init-token --free --label warifu \
                --pin 123456 --so-pin 654321'
    fi
    "${found:-found_store}" "$1"
    set_maintenance false
}

desk() { warifu --connection real/ca-desk/connection.toml "$@"; }

replace_store() {
    local officer site
    use_namespace site-3
    lose_volumes 3 data
    set_maintenance true --wait
    refused 'has run' kubectl exec warifu-node-3 -- warifu-node found --config /etc/warifu/node-3.toml
    kubectl exec warifu-node-3 -- warifu-node init --replace /data/store --genesis /etc/warifu/genesis.toml \
        --dir /tmp/keys --id 3 --address 10.78.0.13:7400 >replacement-3.toml
    kubectl exec warifu-node-3 -- sh -c 'rm -rf /kek/keys && mv /tmp/keys/kek /kek/keys'
    kubectl cp warifu-node-3:/tmp/keys keys >/dev/null
    kubectl create secret generic site-3-new --from-file keys
    desk roster replace-store replacement-3.toml --order-out replace.json >/dev/null
    for officer in so-1 so-2; do
        desk officer approve --order replace.json --key "real/$officer/$officer.key" --passphrase-file real/passphrase --yes
    done
    for site in 1 2 4; do
        kubectl --namespace "site-$site" exec --stdin "warifu-node-$site" -- sh -c 'cat >/tmp/replace.json &&
            warifu-node admin --socket /tmp/admin.sock consent --order /tmp/replace.json --yes' <replace.json
    done
    desk officer submit --order replace.json | tail -n 3
    desk roster export --out roster.json
    set_maintenance false --wait --set nodes.site-3.secret=site-3-new --set-file roster=roster.json
    eventually expect '"shares.missing": 0' admin 3 work
    eventually expect '^warifu_node_shares_stored 1$' kubectl get --raw /api/v1/namespaces/site-3/pods/warifu-node-3:7500/proxy/metrics
}

gateway() {
    local agent
    mkdir -p real/gateway/files
    warifu trial-ca https 10.78.0.31 --dir real/gateway/https >/dev/null
    cp real/gateway/https/https.{crt,key} real/https-ca.pem real/clinic/clinic.{pem,key} real/doctor/terminal.key real/gateway/files
    cat >real/gateway/gateway.toml <<END
url = "https://10.78.0.31:8445"
state = "state"
genesis = "genesis.toml"
https = { listen = "0.0.0.0:8445", certificate = "files/https.crt", key = "files/https.key" }
[coordinators]
urls = ["https://10.78.0.21:8443"]
ca = "files/https-ca.pem"
certificate = "files/clinic.pem"
key = "files/clinic.key"
[[facilities]]
id = "1310000001"
terminal_key = "files/terminal.key"
holders = [{ name = "dr-1", credential = $(cat real/doctor/credential.json) }]
[[applications]]
name = "ehr"
desktop = true
facilities = ["1310000001"]
END
    cat >real/gateway/agent.toml <<END
listen = "127.0.0.1:18750"
genesis = "../genesis.toml"
cards = ["../doctor/card.json"]
gateways = [{ url = "https://10.78.0.31:8445", ca = "https/https-ca.pem", facilities = ["1310000001"] }]
END
    install_member gateway 10.78.0.31 real/gateway/files gateway --wait
    kubectl exec gateway-0 -- cat /state/gateway/tokens/ehr.token >real/gateway/files/ehr.token
    daemon warifu terminal serve --config real/gateway/agent.toml
    agent=$!
    eventually curl --silent --output /dev/null http://127.0.0.1:18750
    clinic log-in real/gateway real/doctor
    kill "$agent"
    clinic sign real/gateway real/doctor before >before.xml
    kubectl delete pod gateway-0
    eventually ready 7 >/dev/null
    # The session and its answers are on the volume.
    clinic sign real/gateway real/doctor before | cmp - before.xml
    clinic sign real/gateway real/doctor after >after.xml
    expect RSA warifu verify --trust real/trial-hpki/ca.crt --policy 1.2.392.100495.1.5.1.1.0.1 --waive revocation after.xml
}

alone() {
    local site
    step "install each member alone, and sign"
    rm -rf real
    sed -E '/^coordinator-2/d; s/"site-/"10.78.0.1/g; s/"coordinator-/"10.78.0.2/g' "${checkout:?}/deploy/compose/setup.toml" >setup.toml
    warifu setup --trial setup.toml --out real >/dev/null
    use_token
    for site in 1 2 3 4 5; do install_site "$site" --set node.backup.storageClassName=remote; done
    install_member coordinator-1 10.78.0.21 real/coordinator-1 coordinator
    warifu setup sign-sample real --wait 300
    eventually ready 6

    step "a token's KEK rotates, and a drain does not evict a site's only node"
    use_namespace site-4
    expect '"proves.destruction": true' admin 4 rotate-kek
    refused 'disruption budget' evict warifu-node-4

    step "a gateway keeps its sessions when its pod is replaced"
    gateway

    step "a site loses its stores, cannot be founded again, and is replaced by order"
    replace_store
    warifu setup sign-sample real

    step "uninstalling keeps the volumes"
    helm uninstall warifu --wait
    kubectl get persistentvolumeclaim data-warifu-node-3 kek-warifu-node-3
    kubectl delete namespace site-{1..5} coordinator-1 gateway
}
