#!/usr/bin/env bash
# The fifth release, 0.5.0, stored three legacy sites (2 of 3) without the consent rule, with an Ed25519 key and a dealt
# RSA key, and the same cluster after it had converted it. Ports 28201 to 28221 on loopback must be free, and libfaketime
# must be installed.
# shellcheck disable=SC2317 # `run` and `soon` call the functions that seem unreachable.
# shellcheck source-path=SCRIPTDIR source=common-6e432e56.sh
. "$(dirname "$0")/common-6e432e56.sh"

sites=(1 2 3)
holders=(dr-ed25519 dr-dealt)
anchors=(--trust q/trial-hpki/ca.crt --crl q/crls/hpki.crl)

loads_crls() {
    local kind
    rm q/crls/*
    for kind in hpki jpki; do
        run "a new CRL" "$warifu" trial-ca crl --kind "$kind" --dir "q/trial-$kind" --number "$1" --out "q/crls/$kind.crl"
    done
    soon "the CRLs of number $1" by crl-loader crl update q/crls
}

# has_evidence NAME [OPTION...]
has_evidence() {
    run "the stored evidence $1" as auditor-1 audit verify "q/signed/$1.evidence" --document "q/signed/$1.xml" "${@:2}"
}

# opens IS_STRICT POINT: both holders sign, in their stored sessions and in new ones.
opens() {
    local node holder
    start_cluster
    soon "the status" is ".strict == $1 and .signers_ready == 3" desk status --json
    for node in "${sites[@]}"; do
        soon "the backup point at site $node" is ".backups.recoverable_from == $2" admin "$node" backups
    done
    soon "the holders" is '[.holders[] | [.holder, .suite, .state]] | sort ==
        [["dr-dealt", "rsa-2048", "active"], ["dr-ed25519", "ed25519", "active"]]' desk credential find --json
    for holder in "${holders[@]}"; do
        soon "the evidence for $holder.xml" prove "q/signed/$holder.xml" 0
        soon "signing in the stored session of $holder" sign "q/clinic/$holder.json" signed.xml
        verifies "q/signed/$holder.xml" signed.xml
        signs_with "$holder"
    done
}

import() { by "$security" credential import --rsa-key q/import; }

imports_a_key() {
    soon "the import" import
    soon "her card" by "$operators" credential bind dr-new --kind mnc --card q/cards/dr-new.json --pin-file q/pin
    signs_with dr-new
    soon "the evidence for her signature" prove signed.xml 0
}

unpack_into 6e432e56-legacy legacy
for holder in "${holders[@]}"; do has_evidence "$holder"; done
opens false 1799103859989
loads_crls 901
soon "new backups beside the old" back_up
run "an import before the conversion" prints 'roster make-strict' exits_with 1 import

stage "converting"
restart_for_conversion
converts --administrator crl-loader --applicant-ca applicant-jpki:1.2.392.200149.8.5.1.1.20:q/trial-jpki-signature/ca.crt
run "the CRL key enrols a facility" exits_with 1 by crl-loader facility enrol 1310000002
loads_crls 902
imports_a_key
for holder in "${holders[@]}"; do signs_with "$holder"; done
[ -z "${GENERATE:-}" ] || generates_a_key --production

stage "opening the cluster that the release converted"
stop_all
unpack_into 6e432e56-converted converted
has_evidence converted
# The officers have the pin from after the conversion, so the evidence from before it needs the roster file.
for holder in "${holders[@]}"; do has_evidence "$holder" --roster q/roster.json; done
opens true 1799103887147
soon "the stored conversion is not done" is_converted
imports_a_key
[ -z "${GENERATE:-}" ] || generates_a_key --production
conclude "converted now, and as converted by the release"
