# shellcheck shell=bash
# What the scripts for the fourth release's cluster share.
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "$0")/common.sh"

set_clock 1798717200

export WARIFU_API=https://127.0.0.1:27420
export WARIFU_REGISTRAR=https://127.0.0.1:27430 WARIFU_REGISTRAR_CA=q/registrar/https-ca.pem
passphrase=(--passphrase-file q/passphrase)
coordinator_config=q/coordinator-1/coordinator.toml
# shellcheck disable=SC2034 # The scripts that convert use it.
applicant_ca=(--applicant-ca applicant-jpki:1.2.392.200149.8.5.1.1.20:q/trial-jpki-signature/ca.crt)
site() { echo "q/site-$1"; }
config_of() { echo "q/site-$1/node.toml"; }
key_of() { echo "q/$1/$1.key"; }

as() {
    local client=ca-desk
    [ "$1" != clinic ] || client=clinic
    WARIFU_CA=q/https-ca.pem WARIFU_CERT="q/$client/$client.pem" WARIFU_KEY="q/$client/$client.key" "$warifu" "${@:2}"
}

with_token() { call --cacert q/gateway/https-ca.pem -H "Authorization: Bearer $(tail -n 1 "$1")" -H 'Warifu-Api-Version: 4' "${@:2}"; }
agent() { with_token q/agent/state/tokens/ehr.token "http://127.0.0.1:27440$1" "${@:2}"; }
gateway() { with_token q/gateway/ehr.tokens "https://127.0.0.1:27441$1" "${@:2}"; }

unpack_into() {
    unpack 51cd4c6 "$1"
    XDG_STATE_HOME="$PWD/q/ca-desk/state"
    # The desk's pin is older than the replacement of site 3's store, so all that follows needs the sites' stored consents.
    export WARIFU_ROSTER=q/roster.json WARIFU_ROSTER_PIN=fdd3970b456f882e4e071711bf464bc9c8955d7a8b219c493f14be69cbbb88eb
}

can_sign() {
    renews_crls
    soon "the cluster cannot sign" all_are_ready
}

verifies() {
    local file
    for file in "$@"; do run "verifying $file" "$warifu" verify "$file" --trust "$trust" --crl hpki.crl "${policies[@]}"; done
}

knows_credentials() {
    local holder
    lists 'trial-doctor .*active.*generated.*rsa-2048' 'dentist-900003 .*active.*generated.*rsa-2048' \
        'physician-900004 .*generated.*generated' 'trial-pharmacist .*active.*dealt' 'r-imported .*certified.*imported' \
        'r-suspended .*suspended.*ed25519' 'r-stopped .*revoked' 'r-destroyed .*destroyed'
    for holder in trial-doctor dentist-900003 physician-900004; do
        soon "the proof of origin of $holder" is .origin_proved desk credential show "$holder" --json
    done
    for holder in physician-900004 r-imported trial-pharmacist; do soon "the CSR of $holder" csr "$holder"; done
    run "the revoked holder logs in" exits_with 1 log_in q/stopped/card.json q/stopped/pin stopped.json
}

starts_registrar() {
    local pattern
    rm q/registrar/signature.crl
    run "a new CRL for the registrar" "$warifu" trial-ca crl --kind jpki-signature --dir q/trial-jpki-signature \
        --number 900 --out q/registrar/signature.crl
    start_registrar
    for pattern in 'ba1b89f06827.*試験 花子.*done' '13bebc03e68b.*試験 次郎.*installation' 'b5ef4a04eaf2.*試験 三津.*review'; do
        soon "the application $pattern" prints "$pattern" desk registrar list --all
    done
}

# continue_application HOLDER
continue_application() {
    by operator-1 registrar continue && by operator-2 registrar continue && prints "$1 .*active" desk credential list
}
