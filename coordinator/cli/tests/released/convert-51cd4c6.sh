#!/usr/bin/env bash
# Makes the fourth release's cluster strict while a dentist signs with her RSA key. Then one site loses its disk, and at
# last all do. It has the needs of open-51cd4c6.sh. RELEASED may name that release's command, which must still sign.
# shellcheck disable=SC2317 # `run` and `soon` call the functions that seem unreachable.
# shellcheck source-path=SCRIPTDIR source=common-51cd4c6.sh
. "$(dirname "$0")/common-51cd4c6.sh"

# Each stage needs those before it.
stage() {
    [ "$failures" = 0 ] || exit 1
    echo "$SECONDS s: $1"
}

# Signs without a pause and without a second try, until the file `enough` exists.
load() {
    while [ ! -e enough ]; do
        if "$warifu" terminal sign q/unsigned-prescription.xml --session load.json --kind prescription \
            --out "load-$(wc -l <signed).xml" "${clinic[@]}" >document 2>&1; then
            echo >>signed
        else
            echo "exit code $?: $(cat document)" >>failed
        fi
    done
}

wait_for_last() {
    wait "${daemons[-1]}"
    unset 'daemons[-1]'
}

has_signed() { [ "$(wc -l <signed)" -ge "$1" ]; }
signs_on() { soon "the load has stopped" has_signed "$(($(wc -l <signed) + 10))"; }

back_up() {
    local site
    for site in 1 2 3 4 5; do
        "$bin/warifu-node" backup --config "q/site-$site/node.toml" --to "q/backup/site-$site" \
            --keys-to "q/backup/site-$site-keys" || return
    done
}

approves() {
    local officer
    for officer in security-1 security-2; do run "approving $1" with_key_of "$officer" officer approve --order "$1"; done
}

consents() {
    local site
    for site in 1 2 3; do soon "the consent of site $site to $1" admin "$site" consent --order "$1" --yes; done
}

is_converted() { back_up && prints 'done: the cluster is strict' "$warifu" roster make-strict; }

converts_under_load() {
    soon "the load's login" log_in dentist load.json 2000
    touch signed failed
    serve load load
    signs_on
    run "the notice about a legacy cluster" prints 'legacy cluster' "$warifu" status
    soon "the order" "$warifu" roster make-strict --order-out strict.json \
        --applicant-ca applicant-jpki:1.2.392.200149.8.5.1.1.20:q/trial-jpki-signature/ca.crt
    approves strict.json
    run "a conversion without consents" prints consent exits_with 1 "$warifu" officer submit --order strict.json
    consents strict.json
    run "a conversion that is in no backup" prints 'NOT DONE' exits_with 3 "$warifu" officer submit --order strict.json
    soon "the conversion is not done" is_converted
    signs_on
    touch enough
    wait_for_last
    [ ! -s failed ] || fail "documents have failed: $(head failed)"
    verifies load-0.xml "load-$(($(wc -l <signed) - 1)).xml"
    echo "$(wc -l <signed) documents were signed"

    # From now on the desk has only the pin, and no site has a setting.
    run "the new pin" admin 1 roster-pin
    WARIFU_ROSTER_PIN="$(grep -oE '[0-9a-f]{64}' output | head -n 1)"
    unset WARIFU_ROSTER WARIFU_APPLICATION_ANCHORS
    sed -i /^replacements_need_consent/d q/site-?/node.toml
}

# is_strict NAME: the nodes refuse one operator's revocation, which a legacy cluster would apply.
is_strict() {
    soon "the cluster is not strict" prints '^strict cluster' "$warifu" status
    run "a new Ed25519 key" prints 'rule.*ed25519' exits_with 1 \
        by operator-1 credential enrol --holder new --common-name New --serial-number 1 --suite ed25519
    run "writing a revocation" "$warifu" credential revoke r-imported --order-out "revoke-$1.json"
    run "approving it" with_key_of operator-1 officer approve --order "revoke-$1.json"
    run "one operator revokes" prints suspend exits_with 1 "$warifu" officer submit --order "revoke-$1.json" --no-wait
    signs_in_new_session "$1"
    [ -z "${RELEASED:-}" ] || warifu=released signs_in_new_session "released-$1"
    serve "agent-$1" "${RELEASED:-$warifu}" terminal serve --config q/agent/agent.toml
    soon "signing at the agent" agent_signs "visit-$1"
    verifies "visit-$1.xml"
    kill "${daemons[-1]}"
    wait_for_last
}

agent_signs() { agent /v1/sessions -d '{"holder":"dr-1","wait_seconds":0}' && sign_at agent dr-1 "$1"; }

# A clinic has only the genesis.
released() { env -u WARIFU_ROSTER_PIN "$RELEASED" "$@"; }

new_store() {
    "$bin/warifu-node" init --replace q/site-5/data --genesis q/genesis.toml --dir q/site-5/keys --id 5 \
        --address 127.0.0.1:27405 --journal q/backup/site-5-journal >entry.toml
}

has_new_point() { back_up >points && [ "$(grep -o '"point": *[0-9][0-9]*' points | uniq -c | awk '{ print $1 }')" = 5 ]; }

loses_a_disk() {
    kill -KILL "${daemons[4]}"
    wait "${daemons[4]}" 2>/dev/null
    unset 'daemons[4]'
    rm -r q/site-5/{data,keys}
    run "the new store" new_store
    soon "the order" "$warifu" roster replace-store entry.toml --order-out replace.json
    approves replace.json
    run "a replacement without consents" prints consent exits_with 1 "$warifu" officer submit --order replace.json
    consents replace.json
    soon "the replacement" "$warifu" officer submit --order replace.json
    soon "the roster" "$warifu" roster export --out q/site-5/roster.json
    sed -i 's|^genesis = .*|&\nroster = "roster.json"|' q/site-5/node.toml
    serve new-node-5 "$bin/warifu-node" --config q/site-5/node.toml
    soon "site 5 is not ready" all_are_ready
    soon "site 5 is not repaired" prints_json '"shares_missing":0\b' admin 5 work
    soon "the keys are not refreshed" prints_json '"refreshes_due":0\b' admin 5 work
    soon "a point with the new store" has_new_point
}

unpack_into stored
sed -i 's/^journal = .*/&\nallow_backups_on_data_disk = true/' q/site-?/node.toml
starts_cluster
stage "converting"
converts_under_load
is_strict converted
stage "losing a disk"
loses_a_disk
is_strict replaced
stage "recovering"
stops_cluster
rm -r q/site-?/{data,keys} ./*.crl
applies_a_plan
starts_cluster
knows_credentials
is_strict recovered
conclude "strict after a lost disk and a recovery"
