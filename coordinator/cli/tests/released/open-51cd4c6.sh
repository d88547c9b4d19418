#!/usr/bin/env bash
# The fourth release, 0.4.0, stored five sites (3 of 5) with RSA keys that they generated, the consent rule, a replaced
# store, backups and journals, two waiting orders, a registrar, an agent and a gateway with open sessions, evidence, a
# proof of absence and a signed report. At the end every site loses its disk, and the stored backups recover the cluster.
# Ports 27401 to 27444 on loopback must be free, and libfaketime must be installed.
# With MIXED=1, it runs only the steps in which daemons of different releases work together.
# CURRENT is the command of this version, BIN/warifu by default.
# shellcheck disable=SC2317 # `run` and `soon` call the functions that seem unreachable.
# shellcheck source-path=SCRIPTDIR source=common-51cd4c6.sh
. "$(dirname "$0")/common-51cd4c6.sh"

pin_of_sites=c8e3590d427cd5a819d3c45ee6f403a9ba7c8ee6582529fdb7f319ddbf508002
current="${CURRENT:-$bin/warifu}"
auditor=(--officer q/auditor/auditor.key "${passphrase[@]}")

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
        run "verifying $file" "$warifu" verify "$file" --trust "$trust" --trust q/other-doctors/cas
    done
}

# A new drill reads the stored backups, and finds the stop that came after them.
drills() {
    local site
    for site in 1 2 3 4 5; do
        run "the roster pin of site $site" prints "$pin_of_sites" admin "$site" roster-pin
        soon "the backup point at site $site" prints_json '"recoverable_from":1798716476089,' admin "$site" backups
        run "the stored drill at site $site" prints '^warifu_node_recovery_drill_age_seconds [1-9]' metrics_of "$site"
        run "the offer of site $site for a drill" recover "$site" "drill-$site.json" offer --drill
    done
    run "the facility that is newer than the backup" prints 1310000002 "$warifu" facility list
    run "the drill" "$warifu" recover plan --drill drill-?.json --out drill.json
    run "the record of the drill" prints 'all 7 key.* at 5 sites; 1 later restriction' \
        "$bin/warifu-node" recover record-drill --config q/site-1/node.toml --plan drill.json
}

# A rotation of the KEK opens each of a site's seven shares.
opens_shares() {
    local site
    for site in 1 2 3 4 5; do run "rotating the KEK of site $site" admin "$site" rotate-kek; done
    for site in 1 2 3 4 5; do soon "the shares of site $site" prints_json '"resealed":7\b' admin "$site" kek; done
}

count_signatures() {
    "$warifu" audit search "${auditor[@]}" --kind signature --from '2026-12-31 20:00' --to '2026-12-31 20:30' --csv >rows &&
        echo "found $(grep -c ,signature, rows)"
}

# prove PROVER DOCUMENT CODE: the client verifies the prover's file with that exit code.
prove() {
    rm -f new.evidence
    "$1" audit prove "$2" --out new.evidence "${auditor[@]}" --json >proved.json
    exits_with "$3" "$warifu" audit verify new.evidence --document "$2" --json | tee verified.json
}

# first.xml is older than site 3's store, and last.xml is newer than the closed segments. outside.xml was signed with a
# copy of the imported key.
audits() {
    local file
    soon "the stored signatures" prints '^found 5$' count_signatures
    for file in q/signed/{first,last}.xml all-sites.xml; do soon "the evidence for $file" prove "$warifu" "$file" 0; done
    soon "a new proof of absence" prove "$warifu" q/signed/outside.xml 4
    if [ "$warifu" = "$current" ]; then
        run "prove and verify disagree" diff proved.json verified.json
    else
        soon "the current version's evidence" prove "$current" all-sites.xml 0
        soon "the current version's proof of absence" prove "$current" q/signed/outside.xml 4
    fi
}

other_doctors() { base64 -w0 <"q/other-doctors/$1.xml"; }
checks_at() { "$1" /v1/verify -d "{\"xml\":\"$(other_doctors "$2")\"}" | grep -o '"checks":{[^}]*}'; }

dispense() {
    agent /v1/sign -d "{\"holder\":\"ph-1\",\"kind\":\"dispensing\",\"csv\":\"$(base64 -w0 <q/agent/dispensing.csv)\",
        \"prescription\":\"$(other_doctors "$1")\"}"
}

serves_facilities() {
    local server
    serve agent "$warifu" terminal serve --config q/agent/agent.toml
    serve gateway "$warifu" gateway serve --config q/gateway/gateway.toml
    signs_in q/doctor/session.json stored-session.xml
    goes_on_at agent dr-1
    goes_on_at gateway trial-doctor
    # Nothing serves the other CA's CRL any more, so these verdicts rest on the stored copies.
    for server in agent gateway; do
        run "another CA's doctor at the $server" prints '"chain":"passed".*"revocation":"passed"' checks_at "$server" good
        run "a revoked doctor at the $server" prints '"chain":"passed".*"revocation":"failed"' checks_at "$server" revoked
    done
    soon "dispensing" prints '"xml"' dispense good
    run "dispensing for the revoked doctor" prints '"code":"prescription-unverified"' dispense revoked
}

# One application is done, one has its key and certificate and goes on to its card, and one waits for review.
continues_applications() {
    local application
    for application in ba1b89f06827 13bebc03e68b b5ef4a04eaf2; do
        run "exporting application $application" "$warifu" registrar export "$application" --out exported
    done
    soon "the accepted application's credential" continue_application
    soon "the notice to its stored contact" prints '"event":"ready".*applicant-2@example.jp' cat q/registrar/notices.jsonl
    run "accepting the open application" by security-1 registrar accept --all
    run "the open application's stage" prints 'b5ef4a04eaf2.*[|┆] key +[|┆]' "$warifu" registrar list
}

# Counters with labels appear when they first count, four gauges only with a fault, and a node's latency once it has
# answered twice.
has_metrics() {
    local gone
    call http://127.0.0.1:{27412,27421,27431,27442}/metrics | awk '$2 == "TYPE" { print $3 }' >>metrics
    grep -vE '_total$|_(audit_log_broken|crl_missing|waits_for)$' "$here/metrics-51cd4c6.txt" >expected || return
    gone="$(grep -vxFf metrics expected | xargs)"
    [ -n "$gone" ] || return 0
    csr r-imported
    echo "$gone"
    return 1
}

# Each order has its first approval. Nothing waits for the ordered key, because chance decides how long that takes.
approves_waiting_orders() {
    run "the waiting resumption" with_key_of operator-2 officer inbox approve 8f79504418f42ccc9889fe1fdb151e2a
    soon "the resumed credential" prints 'r-suspended .*certified' "$warifu" credential list
    run "the waiting order for a key" with_key_of security-2 officer inbox approve a4789cd178736df63df836202332268a
    soon "the ordered credential" prints 'r-waiting .*generat' "$warifu" credential list
}

# Only the stored backups and journals are left. r-stopped was revoked after the last backup, and stays revoked.
# Facility 1310000002 was enrolled after it, and is lost.
recovers() {
    stops_cluster
    echo "recovering the cluster"
    unpack_into recovered
    rm -r q/site-?/{data,keys} q/registrar/data/*
    applies_a_plan
    WARIFU_ROSTER=roster.json
    starts_cluster
    knows_credentials
    signs_in_new_session recovered
    run "the facilities" prints 1310000001 "$warifu" facility list
    ! grep -q 1310000002 printed || fail "the facility that is newer than the backup is still there"
    cp q/backup/registrar.sqlite q/registrar/data
    starts_registrar
}

unpack_into stored
[ -n "${MIXED:-}" ] || reads_files
starts_cluster
knows_credentials
signs_in_new_session all-sites
drills
[ -n "${MIXED:-}" ] || opens_shares
audits

if [ -n "${MIXED:-}" ]; then
    approves_waiting_orders
    # The coordinator could otherwise choose three sites of one release.
    kill "${daemons[@]:3:2}" && wait "${daemons[@]:3:2}"
    signs_in_new_session sites-1-to-3
    conclude "only the steps for a mixed cluster"
else
    serves_facilities
    starts_registrar
    continues_applications
    run "a new backup beside the old" "$bin/warifu-node" backup --config q/site-2/node.toml --to q/backup/site-2 \
        --keys-to q/backup/site-2-keys
    soon "metrics are gone" has_metrics
    approves_waiting_orders
    recovers
    conclude "recovered from the stored backups"
fi
