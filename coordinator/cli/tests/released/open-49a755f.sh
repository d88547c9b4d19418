#!/usr/bin/env bash
# The second release stored five sites (3 of 5) with RSA keys in every state, an Ed25519 key, receipts, audit logs, and a
# clinic's agent with its state and token. Ports from 25703 on loopback must be free.
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "$0")/common.sh"

unpack 49a755f
start 5 25713
lists 'trial-doctor.*active.*imported' 'trial-pharmacist.*active.*generated' 'r-30 .*Kaimei.*certified.*dealt' \
    'r-31 .*suspended' 'r-32 .*revoked' 'r-33 .*destroyed' 'r-34 .*generated' 'r-35 .*active.*dealt'
run "the history of r-30" as ca-desk credential show "$(credential_of r-30)"
grep -q 'Moved to another clinic' output || fail "the note of r-30 is gone"
run "a CSR" as ca-desk credential csr "$(credential_of r-34)" --out r-34.csr
# An RSA-3072 key.
signs r-35 q/doctor/card-35.json q/doctor/pin-35
run "dealing a new RSA key" as ca-desk credential enrol --suite rsa-2048 --holder r-40 --serial-number 40 --common-name Ishi \
    --genesis q/genesis.toml --passphrase-file q/officers/passphrase --yes --approve-with q/officers/security-{1,2}.key

# An RSA-2048 key, through the agent.
serve agent "$warifu" terminal serve --config q/agent/agent.toml
call=(curl -sS --fail-with-body --noproxy '*' --max-time 60 --retry 30 --retry-connrefused --retry-delay 1)
agent=("${call[@]}" -H "Authorization: Bearer $(cat q/agent/ehr.token)")
run "login at the agent" "${agent[@]}" http://127.0.0.1:25715/v1/sessions -d '{"holder":"dr-1"}'
run "signing at the agent" "${agent[@]}" http://127.0.0.1:25715/v1/sign \
    -d "{\"holder\":\"dr-1\",\"id\":\"visit-new\",\"csv\":\"$(base64 -w0 <q/agent/prescription.csv)\"}"
sed -n 's/.*"xml":"\([^"]*\)".*/\1/p' output | base64 -d >by-agent.xml
verifies by-agent.xml q/signed/by-agent.xml q/signed/dispensing.xml
verifies_receipts r31 r32 r33

run "metrics" "${call[@]}" http://127.0.0.1:25708/metrics http://127.0.0.1:25714/metrics
# Counters with labels appear when they first count.
while read -r metric; do
    [[ $metric == *_total ]] || grep -q "^# TYPE $metric " output || fail "the metric $metric is gone"
done <"$here/metrics-49a755f.txt"
finish 2 340
