#!/usr/bin/env bash
# The fourth release, 0.4.0, stored five sites (3 of 5) with RSA keys that they generated, the consent rule, a replaced
# store, backups and journals, two waiting orders, a registrar, an agent and a gateway with open sessions, evidence, a
# proof of absence and a signed report. At the end every site loses its disk, and the stored backups recover the cluster.
# Ports 27401 to 27444 on loopback must be free, and libfaketime must be installed.
# shellcheck disable=SC2317 # `run` and `soon` call the functions that seem unreachable.
# shellcheck source-path=SCRIPTDIR source=common-51cd4c6.sh
. "$(dirname "$0")/common-51cd4c6.sh"

pin_of_sites=c8e3590d427cd5a819d3c45ee6f403a9ba7c8ee6582529fdb7f319ddbf508002
key_order=a4789cd178736df63df836202332268a
auditor=(--officer q/auditor/auditor.key "${passphrase[@]}")

compact() { "$@" | tr -d ' \n'; }
proved() { echo "\"name\":\"$1\",\"verdict\":\"proved\""; }

# prints_json PATTERN COMMAND...: as `prints`, without blanks and line ends.
prints_json() { prints "$1" compact "${@:2}"; }

reads_files() {
    local site file
    run "the stored evidence" prints_json "$(proved origin).*$(proved pin)" \
        "$warifu" audit verify q/signed/first.evidence --document q/signed/first.xml --json
    run "the stored proof of absence" exits_with 4 \
        "$warifu" audit verify q/signed/outside.absence --document q/signed/outside.xml
    run "the stored report" prints_json "$(proved custodian).*$(proved CA)" \
        "$warifu" audit verify q/signed/report.html --annex annex.csv --json
    run "the report's annex" cmp annex.csv q/signed/annex.csv
    verifies_receipts revoked
    run "receipts of the destruction" prints_json '"level":"gone"' "$warifu" receipts verify q/receipts/destroyed.json --json
    run "receipts before the replacement" "$warifu" receipts verify q/receipts/destroyed.before-revision-1.json --revision 0
    run "the roster under the sites' pin" "$warifu" roster show --roster-pin "$pin_of_sites"
    cp q/roster.json alone.json
    run "a roster without its consents passes the pin" exits_with 1 "$warifu" roster show --roster alone.json
    for site in 1 2 3 4 5; do
        run "the archive's backup of site $site" prints_json '"records":40,' \
            "$warifu" audit check "q/backup/site-$site/archive" --keys "q/backup/site-$site-keys" --json
        run "the archive of site $site" prints_json '"records":40,' \
            "$warifu" audit check "q/site-$site/data/archive" --keys "q/site-$site/data/archive-keys" --json
        [ "$site" != 3 ] || run "the archive of the lost store" grep -E '"end":172,[^}]*"records":31,' printed
    done
    for file in q/signed/*.xml; do
        run "verifying $file" "$warifu" verify "$file" --trust "$trust" --trust q/other-doctors/cas "${policies[@]}" --waive revocation
    done
}

# A new drill reads the stored backups, and finds the stop that came after them.
drills() {
    local site
    for site in 1 2 3 4 5; do
        run "the roster pin of site $site" prints "$pin_of_sites" admin "$site" roster-pin
        soon "the backup point at site $site" prints_json '"recoverable_from":1798716476089,' admin "$site" backups
        run "the stored drill at site $site" prints '^warifu_node_recovery_drill_age_seconds [1-9]' call "http://127.0.0.1:2741$site/metrics"
        run "the offer of site $site for a drill" into "drill-$site.json" recover "$site" offer --drill
    done
    run "the facility that is newer than the backup" prints 1310000002 desk facility list
    run "the drill" desk recover plan --drill drill-?.json --out drill.json
    run "the record of the drill" prints 'all 7 key.* at 5 sites; 1 later restriction' \
        "$warifu" __node recover record-drill --config q/site-1/node.toml --plan drill.json
}

# A rotation of the KEK opens each of a site's seven shares.
opens_shares() {
    local site
    for site in 1 2 3 4 5; do run "rotating the KEK of site $site" admin "$site" rotate-kek; done
    for site in 1 2 3 4 5; do soon "the shares of site $site" prints_json '"resealed":7\b' admin "$site" kek; done
}

count_signatures() {
    desk audit search "${auditor[@]}" --kind signature --from '2026-12-31 20:00' --to '2026-12-31 20:30' --csv >rows &&
        echo "found $(grep -c ,signature, rows)"
}

# prove DOCUMENT CODE: its new evidence verifies with that exit code.
prove() {
    rm -f new.evidence
    desk audit prove "$1" --out new.evidence "${auditor[@]}" --json >proved.json
    exits_with "$2" "$warifu" audit verify new.evidence --document "$1" --json | tee verified.json
}

# first.xml is older than site 3's store, and last.xml is newer than the closed segments. outside.xml was signed with a
# copy of the imported key.
audits() {
    local file
    soon "the stored signatures" prints '^found 5$' count_signatures
    for file in q/signed/{first,last}.xml signed.xml; do soon "the evidence for $file" prove "$file" 0; done
    soon "a new proof of absence" prove q/signed/outside.xml 4
    run "prove and verify disagree" diff proved.json verified.json
}

other_doctors() { b64 "q/other-doctors/$1.xml"; }
checks_at() { "$1" /v1/verify -d "{\"xml\":\"$(other_doctors "$2")\"}" | grep -o '"checks":{[^}]*}'; }

dispense() {
    agent /v1/sign -d "{\"holder\":\"ph-1\",\"kind\":\"dispensing\",\"csv\":\"$(b64 q/agent/dispensed.csv)\",
        \"prescription\":\"$(other_doctors "$1")\"$waive_field}"
}

serves_facilities() {
    local server
    serve agent "$warifu" terminal serve --config q/agent/agent.toml
    serve gateway "$warifu" gateway serve --config q/gateway/gateway.toml
    soon "signing in the stored session" sign q/doctor/session.json stored-session.xml && verifies stored-session.xml
    goes_on_at agent dr-1
    goes_on_at gateway trial-doctor
    # Nothing serves the other CA's CRL any more, so these verdicts rest on the stored copies.
    for server in agent gateway; do
        run "another CA's doctor at the $server" prints '"chain":"passed".*"revocation":"passed"' checks_at "$server" good
        run "a revoked doctor at the $server" prints '"chain":"passed".*"revocation":"failed"' checks_at "$server" revoked
    done
    write_dispensing_data
    soon "dispensing" prints '"xml"' dispense good
    run "dispensing for the revoked doctor" prints '"code":"prescription-unverified"' dispense revoked
}

# One application is done, one has its key and certificate, and one waits for review.
reads_applications() {
    local application
    starts_registrar
    for application in ba1b89f06827 13bebc03e68b b5ef4a04eaf2; do
        run "exporting application $application" desk registrar export "$application" --out exported
    done
    run "an acceptance before the conversion" prints 'roster make-strict' exits_with 1 by security-1 registrar accept --all
}

continues_applications() {
    start_registrar
    soon "the accepted application's credential" continue_application physician-900004
    soon "the notice to its stored contact" prints '"event":"ready".*applicant-2@example.jp' cat q/registrar/notices.jsonl
    run "accepting the open application" by security-1 registrar accept --all
    run "the open application's stage" prints 'b5ef4a04eaf2.*[|┆] key +[|┆]' desk registrar list
}

# Each order has its first approval.
approves_waiting_orders() {
    # She has no card.
    run "the waiting resumption" exits_with 1 with_key_of operator-2 officer inbox approve 8f79504418f42ccc9889fe1fdb151e2a
    soon "the resumed credential" prints 'r-suspended .*certified' desk credential list
    run "the waiting order for a key" prints 'r-waiting' desk officer inbox show "$key_order"
    run "its approval before the conversion" prints 'roster make-strict' exits_with 1 \
        with_key_of security-2 officer inbox approve "$key_order"
}

# Only the stored backups and journals are left. r-stopped was revoked after the last backup, and stays revoked.
# Facility 1310000002 was enrolled after it, and is lost.
recovers() {
    stop_all
    unpack_into recovered
    rm -r q/registrar/data/*
    recovers_stores
    export WARIFU_ROSTER=roster.json
    start_cluster
    can_sign
    knows_credentials
    signs q/dentist/card.json q/dentist/pin
    run "the facilities" prints 1310000001 desk facility list
    ! grep -q 1310000002 printed || fail "the facility that is newer than the backup is still there"
    cp q/backup/registrar.sqlite q/registrar/data
    starts_registrar
}

unpack_into stored
reads_files
start_cluster
can_sign
knows_credentials
signs q/dentist/card.json q/dentist/pin
drills
opens_shares
audits
serves_facilities
reads_applications
approves_waiting_orders
stage "converting"
restart_for_conversion
converts "${applicant_ca[@]}"
continues_applications
stage "recovering"
recovers
conclude "converted, and recovered from the stored backups"
