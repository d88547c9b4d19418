#!/usr/bin/env bash
# The third release, 0.3.0, stored five sites (3 of 5) with RSA keys in every state, an Ed25519 key, archives, two waiting
# orders, a backup, a registrar with two applications, an agent and a gateway with open sessions, a set-up file, evidence
# and a signed report. Ports 24678 to 24694 on loopback must be free, and libfaketime must be installed.
# shellcheck disable=SC2317 # `run` and `soon` call the functions that seem unreachable.
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "$0")/common.sh"

set_clock 1798361860

export WARIFU_API=https://127.0.0.1:24688
export WARIFU_REGISTRAR=https://127.0.0.1:24694 WARIFU_REGISTRAR_CA=q/registrar/https-ca.pem
auditor=(--officer q/officers/auditor.key "${passphrase[@]}")

agent() { call -H "Authorization: Bearer $(cat q/agent/ehr.token)" "http://127.0.0.1:24690$1" "${@:2}"; }
gateway() {
    call --cacert q/gateway/ca.pem -H "Authorization: Bearer $(cat q/gateway/ehr.token)" "https://127.0.0.1:24691$1" "${@:2}"
}

reads_files() {
    local site
    run "the stored evidence" "$warifu" audit verify q/signed/prescription.evidence --document q/signed/prescription.xml
    run "the stored report" prints 'security-2.*Trial CA' "$warifu" audit verify q/signed/report.html
    verifies_receipts r41 r42 r43
    verifies q/signed/*.xml
    run "the set-up file" prints 7198e9a150b9483e61cbf20d7130675f "$warifu" setup q/setup/setup.toml --out q/setup/cluster
    for site in 1 2 3 4 5; do
        run "the archive of site $site" prints ' 38 verified' \
            "$warifu" audit check "q/node-$site/data/archive" --keys "q/node-$site/data/archive-keys"
    done
    run "the archive's backup" prints ' 38 verified' "$warifu" audit check q/backup/site-2/archive --keys q/backup/site-2-keys
}

restores_backup() {
    local spare=q/spare-node-2
    mkdir "$spare" && cp q/node-2/config.toml "$spare"
    run "a spare store" "$warifu" __node init --replace "$spare/data" --genesis q/genesis.toml --dir "$spare/keys" \
        --id 2 --address 127.0.0.1:24679
    rm -rf "$spare/keys/kek" && cp -a q/node-2/keys/kek "$spare/keys"
    run "the shares' backup" prints '"shares": *9\b' \
        "$warifu" __node restore --config "$spare/config.toml" --from q/backup/site-2/shares-*.warifu
}

# A rotation of the KEK opens each of a site's nine shares.
opens_shares() {
    local site
    for site in 1 2 3 4 5; do run "rotating the KEK of site $site" admin "$site" rotate-kek; done
    for site in 1 2 3 4 5; do soon "the shares of site $site" prints '"resealed": *9\b' admin "$site" kek; done
}

knows_credentials() {
    lists 'trial-doctor.*active.*imported' 'trial-pharmacist.*active.*ed25519' 'dentist-900003.*active.*dealt' \
        'r-34 .*generated.*dealt' 'r-35 .*active.*dealt.*rsa-3072' 'r-40 .*certified.*imported' 'r-41 .*suspended' \
        'r-42 .*revoked' 'r-43 .*destroyed' 'r-44 .*certified'
    soon "the search by name" prints r-40 desk credential find たかはし
    soon "the note of r-40" prints 'Moved to another clinic' desk credential show r-40
}

# Closed segments have 455 signatures, and one follows them.
count_signatures() {
    desk audit search "${auditor[@]}" --kind signature --from 2026-12-27 --to 2026-12-27 --csv >rows &&
        echo "found $(grep -c ,signature, rows)"
}

prove() {
    rm -f new.evidence
    desk audit prove "$1" --out new.evidence "${auditor[@]}" && "$warifu" audit verify new.evidence --document "$1"
}

log_in_by_browser() {
    local browse=(call --cacert q/gateway/ca.pem --cookie jar --cookie-jar jar --location) url fields
    gateway /v1/sessions/trial-doctor -X DELETE
    url="$(gateway /v1/sessions -d '{"holder":"trial-doctor"}' | jq -r '.. | .login_url? | strings')"
    "${browse[@]}" --referer http://127.0.0.1:24693/ "$url" | grep -o 'action="/gateway/pin" auto.*' >form
    mapfile -t fields < <(grep -o '"hidden" name="[^"]*" value="[^"]*"' form |
        sed 's/.*name="\(.*\)" value="\(.*\)"/--data-urlencode\n\1=\2/')
    "${browse[@]}" -H 'Origin: http://127.0.0.1:24690' -d "pin=$(cat q/doctor/pin)" "${fields[@]}" \
        http://127.0.0.1:24690/gateway/pin >page
    "${browse[@]}" --fail "$(grep -o 'url=https[^"]*' page | cut -c5- | sed 's/&amp;/\&/g')"
}

logs_in_again() {
    run "logout at the agent" agent /v1/sessions/dr-1 -X DELETE --fail-with-body
    soon "login at the agent" prints not_after agent /v1/sessions -d '{"holder":"dr-1"}'
    soon "signing after the login at the agent" sign_at agent dr-1 visit-agent
    soon "login at the gateway" log_in_by_browser
    soon "signing after the login at the gateway" sign_at gateway trial-doctor visit-gateway
    verifies visit-agent.xml visit-gateway.xml
}

# One of the two orders has its first approval.
approves_waiting_orders() {
    # The resumed holder has no card.
    run "the waiting orders" exits_with 1 with_key_of operator-2 officer inbox approve 8fe3cb0fb0cbe4cef309c3c8dedf1447 \
        e50eb2febfbfb0eb1f8f577c2b4b4830
    soon "the facility of a waiting order" prints 1310000003 desk facility list
    soon "the resumption of a waiting order" prints 'r-41 .*certified' desk credential list
}

# One application is done, and one waits for review.
knows_applications() {
    local application
    rm q/registrar/signature.crl
    run "a new CRL for the registrar" "$warifu" trial-ca crl --kind jpki-signature --dir q/registrar/trial-jpki-signature \
        --number 900 --out q/registrar/signature.crl
    start_registrar
    soon "the accepted application" prints 'd33e9a4dc83a.*試験 花子.*done' desk registrar list --all
    run "the open application" prints '9b96473459fb.*試験 次郎.*review' desk registrar list
    for application in d33e9a4dc83a 9b96473459fb; do
        run "exporting application $application" desk registrar export "$application" --out exported
    done
    run "an acceptance before the conversion" prints 'roster make-strict' exits_with 1 by security-1 registrar accept --all
}

continue_application() {
    local officer
    for officer in security-2 operator-1 operator-2; do by "$officer" registrar continue || return; done
    prints 'physician-900004.*active' desk credential list
}

# The open application goes on to a key that the sites generate, a certificate and a card.
finishes_application() {
    stage "converting"
    restart_for_conversion
    converts --applicant-ca applicant-jpki:1.2.392.200149.8.5.1.1.20:q/registrar/trial-jpki-signature/ca.crt
    stage "generating the applicant's key"
    sed -i 's/^dealer = .*/at_sites = true/' q/registrar/registrar.toml
    start_registrar
    soon "accepting the open application" by security-1 registrar accept --all
    eventually "the open application's credential" continue_application
    soon "its proof of origin" is .origin_proved desk credential show physician-900004 --json
    signs q/applicant/card.json q/applicant/pin
}

unpack 87c1f2b
reads_files
restores_backup
start_cluster
renews_crls
soon "not all sites are ready" all_are_ready
opens_shares
soon "the stored signatures" prints '^found 456$' count_signatures
# A refreshed RSA-3072 key.
signs q/doctor/card-35.json q/doctor/pin
knows_credentials
tie dr-1 cc41edf4dc0c4dfab58ab3f9ef9e279d
serve agent "$warifu" terminal serve --config q/agent/agent.toml
serve gateway "$warifu" gateway serve --config q/gateway/gateway.toml
goes_on_at agent dr-1
goes_on_at gateway trial-doctor
approves_waiting_orders
for file in last by-gateway; do soon "the evidence for $file.xml" prove "q/signed/$file.xml"; done
for holder in r-34 r-40 dentist-900003 trial-pharmacist; do soon "the CSR of $holder" csr "$holder"; done
logs_in_again
knows_applications
refuses_a_key
[ -z "${GENERATE:-}" ] || finishes_application
conclude "456 stored signatures in the audit logs"
