#!/usr/bin/env bash
# The second release stored five sites (3 of 5) with RSA keys in every state, an Ed25519 key, receipts, audit logs, and a
# clinic's agent with its state and token. Ports from 25703 on loopback must be free.
# shellcheck disable=SC2317 # `run` and `soon` call the functions that seem unreachable.
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "$0")/common.sh"

export WARIFU_API=https://127.0.0.1:25713

agent() { call -H "Authorization: Bearer $(cat q/agent/ehr.token)" "http://127.0.0.1:25715$1" "${@:2}"; }

unpack 49a755f
start_cluster
renews_crls
lists 'trial-doctor.*active.*imported' 'trial-pharmacist.*active.*generated' 'r-30 .*Kaimei.*certified.*dealt' \
    'r-31 .*suspended' 'r-32 .*revoked' 'r-33 .*destroyed' 'r-34 .*generated' 'r-35 .*active.*dealt'
soon "the note of r-30" prints 'Moved to another clinic' desk credential show r-30
soon "a CSR" csr r-34
# An RSA-3072 key.
signs q/doctor/card-35.json q/doctor/pin-35

# An RSA-2048 key, through the agent.
tie dr-1 e53f1c5ed4e82cfd8a9a8d070eea629a
serve agent "$warifu" terminal serve --config q/agent/agent.toml
soon "login at the agent" is .not_after agent /v1/sessions -d '{"holder":"dr-1"}'
soon "signing at the agent" sign_at agent dr-1 visit-new
verifies visit-new.xml q/signed/by-agent.xml q/signed/dispensing.xml
verifies_receipts r31 r32 r33
has_early_audit_log 2 340
refuses_a_key

if [ -n "${GENERATE:-}" ]; then
    stage "converting"
    restart_for_conversion
    converts
    generates_a_key
fi
conclude "the audit log of site 2 is whole"
