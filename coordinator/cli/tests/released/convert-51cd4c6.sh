#!/usr/bin/env bash
# The last release, RELEASED, runs the fourth release's legacy cluster and accepts an application. Today's programs make
# the cluster strict while a dentist signs, and finish that application. Then one site loses its disk, and at last all do.
# It has the needs of open-51cd4c6.sh.
# shellcheck disable=SC2317 # `run` and `soon` call the functions that seem unreachable.
# shellcheck source-path=SCRIPTDIR source=common-51cd4c6.sh
. "$(dirname "$0")/common-51cd4c6.sh"

released="${RELEASED:?the command of the last release}"

# The order for its key waits for a second approval, and the conversion outdates it.
accepts_an_application() {
    local warifu="$released"
    start_cluster
    can_sign
    starts_registrar
    run "accepting the open application" by security-1 registrar accept --all
    run "the open application's stage" prints 'b5ef4a04eaf2.*[|┆] key +[|┆]' desk registrar list
    stop_all
}

converts_under_load() {
    signatures=2000 soon "the load's login" log_in q/dentist/card.json q/dentist/pin load.json
    load documents sign ../load.json
    load_goes_on
    converts "${applicant_ca[@]}"
    load_has_not_failed
    verifies load-documents/0
}

continue_both() {
    by security-1 registrar continue && by security-2 registrar continue && continue_application physician-900004 &&
        prints 'b5ef4a04eaf2.*done' desk registrar list --all
}

# is_strict NAME: the nodes refuse one operator's revocation, which a legacy cluster would apply.
is_strict() {
    soon "the cluster is not strict" is .strict desk status --json
    run "a new Ed25519 key" prints 'rule.*ed25519' exits_with 1 \
        by operator-1 credential enrol --holder new --common-name New --serial-number 1 --suite ed25519
    run "writing a revocation" desk credential revoke r-imported --order-out "revoke-$1.json"
    run "approving it" with_key_of operator-1 officer approve --order "revoke-$1.json"
    run "one operator revokes" prints suspend exits_with 1 desk officer submit --order "revoke-$1.json" --no-wait
    signs new-card.json new.pin
    # A clinic has only the genesis.
    serve agent env -u WARIFU_ROSTER_PIN "$released" terminal serve --config q/agent/agent.toml
    soon "signing at the released agent" agent_signs "visit-$1"
    verifies "visit-$1.xml"
    signal TERM agent
}

# The released agent knows no waivers.
agent_signs() { agent /v1/sessions -d '{"holder":"dr-1","wait_seconds":0}' && waive_field='' sign_at agent dr-1 "$1"; }
has_new_point() { is '[., inputs | .. | .point? | numbers] | length == 5 and (unique | length == 1)' back_up; }

unpack_into stored
configure_for_conversion
accepts_an_application
stage "converting"
start_cluster
start_registrar
converts_under_load
stage "finishing the applications"
eventually "the accepted applications" continue_both
# shellcheck disable=SC2119 # The trial CA needs no option.
generates_a_key
is_strict converted
stage "losing a disk"
loses_a_disk 5
soon "a point with the new store" has_new_point
is_strict replaced
stage "recovering"
stop_all
recovers_stores
start_cluster
can_sign
is_strict recovered
conclude "strict after a lost disk and a recovery"
