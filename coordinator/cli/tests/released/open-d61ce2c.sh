#!/usr/bin/env bash
# The first release stored three sites (2 of 3) with seven Ed25519 credentials, sessions, receipts and audit logs.
# Ports from 27800 on loopback must be free.
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "$0")/common.sh"

sites=(1 2 3)
export WARIFU_API=https://127.0.0.1:27806

unpack d61ce2c
start_cluster
renews_crls
lists 'trial-doctor.*active.*generated' 'trial-pharmacist.*active' 'h-10 .*suspended' 'h-11 .*revoked' 'h-12 .*generated' \
    'h-13 .*destroyed' 'h-20 .*imported'
doctor="$(grep ' trial-doctor ' output | grep -oE '[0-9a-f]{32}' | head -n 1)"
signs q/doctor/card.json q/doctor/pin --credential "$doctor"
verifies q/signed/dispensing.xml
verifies_receipts r10 r11 r13
has_early_audit_log 1 370

stage "converting"
restart_for_conversion
converts
stage "losing a disk"
loses_a_disk 3
signal TERM node-1
signs q/doctor/card.json q/doctor/pin --credential "$doctor"
if [ -n "${GENERATE:-}" ]; then
    start_nodes 1
    generates_a_key
fi
conclude "converted, and signed with a new store"
