# shellcheck shell=bash
# What the scripts for the fourth release's cluster share.
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "$0")/common.sh"

set_clock 1798717200

export WARIFU_API=https://127.0.0.1:27420 WARIFU_CA=q/https-ca.pem WARIFU_GENESIS=q/genesis.toml
export WARIFU_CERT=q/ca-desk/ca-desk.pem WARIFU_KEY=q/ca-desk/ca-desk.key
export WARIFU_REGISTRAR=https://127.0.0.1:27430 WARIFU_REGISTRAR_CA=q/registrar/https-ca.pem
export WARIFU_APPLICATION_ANCHORS=q/ca-desk/application-anchors.toml
# The desk's pin is older than the replacement of site 3's store, so all that follows needs the sites' stored consents.
export WARIFU_ROSTER=q/roster.json WARIFU_ROSTER_PIN=fdd3970b456f882e4e071711bf464bc9c8955d7a8b219c493f14be69cbbb88eb
crl_number=900
trust=q/trial-hpki/ca.crt
passphrase=(--passphrase-file q/passphrase)
clinic=(--cert q/clinic/clinic.pem --key q/clinic/clinic.key)

by() { "$warifu" "${@:2}" --approve-with "q/$1/$1.key" "${passphrase[@]}" --yes; }
with_key_of() { "$warifu" "${@:2}" --key "q/$1/$1.key" "${passphrase[@]}" --yes; }
admin() { "$bin/warifu-node" admin --socket "q/site-$1/data/admin.sock" "${@:2}"; }
call() { curl -sS --noproxy '*' --max-time 60 --cacert q/gateway/https-ca.pem "$@"; }
with_token() { call -H "Authorization: Bearer $(tail -n 1 "$1")" -H 'Warifu-Api-Version: 4' "${@:2}"; }
agent() { with_token q/agent/state/tokens/ehr.token "http://127.0.0.1:27440$1" "${@:2}"; }
gateway() { with_token q/gateway/ehr.tokens "https://127.0.0.1:27441$1" "${@:2}"; }
metrics_of() { call "http://127.0.0.1:2741$1/metrics"; }
compact() { "$@" | tr -d ' \n'; }
proved() { echo "\"name\":\"$1\",\"verdict\":\"proved\""; }

# prints_json PATTERN COMMAND...: as `prints`, without blanks and line ends.
prints_json() { prints "$1" compact "${@:2}"; }

exits_with() {
    "${@:2}"
    [ $? = "$1" ]
}

# recover SITE FILE STEP ARGUMENT...: a site's step of a recovery, whose result goes to that file.
recover() {
    "$bin/warifu-node" recover "${@:3}" --config "q/site-$1/node.toml" --from "q/backup/site-$1" \
        --keys-from "q/backup/site-$1-keys" >"$2"
}

unpack_into() {
    mkdir "$scratch/$1" && cd "$scratch/$1" || exit 2
    unpack 51cd4c6
    XDG_STATE_HOME="$PWD/q/ca-desk/state"
}

one_has_ended() { [ "$(jobs -rp | wc -l)" -lt 6 ]; }
have_started() { one_has_ended || [ "$("$warifu" status 2>&1 | grep -cE '[|┆] ready')" = 5 ]; }

starts_cluster() {
    local site kind
    # Fewer than t sites keep the setting, so the consent rule must come from what was stored.
    sed -i /^replacements_need_consent/d q/site-[345]/node.toml
    for site in 1 2 3 4 5; do serve "node-$site" "$bin/warifu-node" --config "q/site-$site/node.toml"; done
    serve coordinator "$bin/warifu-coordinator" --config q/coordinator-1/coordinator.toml
    soon "not all sites are ready" have_started
    ! one_has_ended || give_up "a daemon has ended: $(tail -n 2 ./*.log)"
    for kind in hpki jpki; do
        run "a new CRL" "$warifu" trial-ca crl --kind "$kind" --dir "q/trial-$kind" --number "$((crl_number++))" --out "$kind.crl"
    done
    soon "the new CRLs" by operator-1 crl update hpki.crl jpki.crl
    soon "the cluster cannot sign" all_are_ready
    for site in 1 2 3 4 5; do
        soon "the consent rule at site $site" prints '^warifu_node_replacements_need_consent 1$' metrics_of "$site"
    done
}

knows_credentials() {
    local pattern holder
    soon "the list of credentials" "$warifu" credential list
    for pattern in 'trial-doctor .*active.*generated.*rsa-2048' 'dentist-900003 .*active.*generated.*rsa-2048' \
        'physician-900004 .*generated.*generated' 'trial-pharmacist .*active.*dealt' 'r-imported .*certified.*imported' \
        'r-suspended .*suspended.*ed25519' 'r-stopped .*revoked' 'r-destroyed .*destroyed'; do
        grep -qE "$pattern" output || fail "not in the list of credentials: $pattern"
    done
    for holder in trial-doctor dentist-900003 physician-900004; do
        soon "the proof of origin of $holder" prints_json '"origin_proved":true' "$warifu" credential show "$holder" --json
    done
    for holder in physician-900004 r-imported trial-pharmacist; do soon "the CSR of $holder" csr "$holder"; done
    run "the revoked holder logs in" exits_with 1 log_in stopped stopped.json
}

# log_in HOLDER SESSION_FILE [SIGNATURES]
log_in() {
    "$warifu" terminal login --facility 1310000001 --terminal-key q/doctor/terminal.key --card "q/$1/card.json" \
        --pin-file "q/$1/pin" --max "${3:-10}" --out "$2" "${clinic[@]}"
}

# signs_in SESSION_FILE DOCUMENT
signs_in() {
    soon "signing $2" "$warifu" terminal sign q/unsigned-prescription.xml --session "$1" --kind prescription \
        --out "$2" "${clinic[@]}"
    run "verifying $2" "$warifu" verify "$2" --trust "$trust" --crl hpki.crl
}

signs_in_new_session() {
    soon "login ($1)" log_in dentist "$1.json"
    signs_in "$1.json" "$1.xml"
}

starts_registrar() {
    local pattern
    rm q/registrar/signature.crl
    run "a new CRL for the registrar" "$warifu" trial-ca crl --kind jpki-signature --dir q/trial-jpki-signature \
        --number 900 --out q/registrar/signature.crl
    # The registrar's CA is the `warifu` in PATH.
    mkdir path && ln -s "$warifu" path/warifu
    PATH="$PWD/path:$PATH" serve registrar "$warifu" registrar serve --config q/registrar/registrar.toml
    for pattern in 'ba1b89f06827.*試験 花子.*done' '13bebc03e68b.*試験 次郎.*installation' 'b5ef4a04eaf2.*試験 三津.*review'; do
        soon "the application $pattern" prints "$pattern" "$warifu" registrar list --all
    done
}

continue_application() {
    by operator-1 registrar continue && by operator-2 registrar continue &&
        prints 'physician-900004 .*active' "$warifu" credential list
}

stops_cluster() {
    kill "${daemons[@]}"
    wait
    daemons=()
}

count_state_roots() { grep -h state_root applied-?.json | uniq -c; }

# applies_a_plan [PLAN_OPTION...]: makes new stores from the backups and journals, and writes roster.json.
# shellcheck disable=SC2120 # Most callers have no options.
applies_a_plan() {
    local site officer
    for site in 1 2 3 4 5; do run "the offer of site $site" recover "$site" "offer-$site.json" offer; done
    run "the plan" "$warifu" recover plan offer-?.json --out plan.json "$@"
    for officer in security-1 security-2; do run "approving the plan" with_key_of "$officer" recover approve plan.json; done
    for site in 1 2 3 4 5; do
        run "the consent of site $site" recover "$site" "consent-$site.json" consent --plan plan.json --yes
    done
    run "the final plan" "$warifu" recover finish consent-?.json --out final.json --roster-out roster.json
    for site in 1 2 3 4 5; do
        run "the new store of site $site" recover "$site" "applied-$site.json" apply --plan final.json
    done
    run "the sites' states differ" prints '^ *5 ' count_state_roots
    sed -i 's|^genesis = .*|&\nroster = "../../roster.json"|' q/coordinator-1/coordinator.toml
}
