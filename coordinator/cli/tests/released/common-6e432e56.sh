# shellcheck shell=bash
# What the scripts for the fifth release's clusters share.
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "$0")/common.sh"

set_clock 1799104500

operators=op-1,op-2
security=so-1,so-2
passphrase=(--passphrase-file q/passphrase)
auditor=(--officer q/auditor-1/auditor-1.key "${passphrase[@]}")
coordinator_config=q/coordinator-1/coordinator.toml
terminal_key=q/clinic/terminal.key
anchors=(--trust q/hpki-cas --crl q/crls --timestamp-trust q/trial-timestamp/ca.crt)
site() { echo "q/site-$1"; }
config_of() { echo "q/site-$1/node.toml"; }
key_of() { echo "q/$1/$1.key"; }
as() { WARIFU_CONNECTION="q/$1/connection.toml" "$warifu" "${@:2}"; }

with_token() {
    call --cacert q/clinic/https-ca.pem -H "Authorization: Bearer $(cat "q/$1/state/tokens/ehr.token")" \
        -H 'Warifu-Api-Version: 5' "${@:2}"
}
agent() { with_token agent "http://127.0.0.1:28140$1" "${@:2}"; }
gateway() { with_token gateway "https://127.0.0.1:28141$1" "${@:2}"; }

# unpack_into CLUSTER DIRECTORY
unpack_into() {
    unpack "$@"
    unset WARIFU_GENESIS WARIFU_ROSTER_PIN
    XDG_STATE_HOME="$PWD/q/desk-state"
    # A node remembers its backup directories by their absolute paths, which the archives give as /stored.
    sed -i "s|\"/stored/|\"$PWD/|g" q/site-?/data/backup-check.json
}

# verify DOCUMENT [FILTER]
verify() {
    is "(${2:-true}) and .valid and all(.signatures[].checks | .signature, .chain, .role, .revocation; . == \"passed\")" \
        "$warifu" verify "$1" "${anchors[@]}" "${policies[@]}" --json
}

verifies() {
    local file
    for file in "$@"; do run "verifying $file" verify "$file"; done
}

# signs_with CARD [FILTER]
signs_with() {
    signs "q/cards/$1.json" q/pin
    [ $# = 1 ] || run "the signature with the card $1" verify signed.xml "$2"
}

# prove DOCUMENT CODE: its new evidence verifies with that exit code.
prove() {
    rm -f new.evidence
    as auditor-1 audit prove "$1" --out new.evidence "${auditor[@]}"
    exits_with "$2" as auditor-1 audit verify new.evidence --document "$1"
}
