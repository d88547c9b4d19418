#!/usr/bin/env bash
# The fifth release, 0.5.0, stored five strict sites (3 of 5) with next keys, handovers, a replaced store, two CAs, waiting
# orders, backups and journals, a registrar, an agent, a gateway, evidence and a report. At the end every site loses its
# disk, and the stored backups recover the cluster. Ports 28101 to 28143 on loopback must be free, and libfaketime must be
# installed.
# shellcheck disable=SC2317,SC2016 # `run` and `soon` call the functions that seem unreachable. A $ in quotes is jq's.
# shellcheck source-path=SCRIPTDIR source=common-6e432e56.sh
. "$(dirname "$0")/common-6e432e56.sh"

pin_of_sites=971580f015a55b3c8f8ed0f3c06ef3f19e9b37971a608c6f3bbe2665aedc521a
# The verdict on a signature with dr-next's imported key.
by_former_key='.signatures[0].signer.serial == "6bdebd3ce6c19fc667ea11dfd724593b"'

proved() { echo ".verdict == \"proved\" and ([.checks[] | select(.verdict == \"proved\").name] | contains([$1]))"; }
audit() { as auditor-1 audit "$@"; }
holder_is() { is "$2" desk credential show "$1" --json; }

# The auditor has the sites' pin. former-key.evidence and the receipts of revision 0 are older than site 3's store, and so
# than the pin.
reads_files() {
    local name node
    for name in generated next-key; do
        run "the evidence $name" is "$(proved '"origin", "pin"')" \
            audit verify "q/signed/$name.evidence" --document "q/signed/$name.xml" --json
    done
    run "the evidence former-key" is "$(proved '"pin"')" \
        audit verify q/signed/former-key.evidence --document q/signed/former-key.xml --roster q/roster.json --json
    run "evidence proves another document" exits_with 1 audit verify q/signed/next-key.evidence --document q/signed/former-key.xml
    run "the stored proof of absence" exits_with 4 audit verify q/signed/outside.absence --document q/signed/outside.xml
    run "the stored report" is "$(proved '"preparer", "custodian", "CA", "pin"')" audit verify q/signed/report.html --json
    run "receipts of the revocation" is '.level == "cannot-sign"' desk receipts verify q/receipts/revoked.json --revision 0 --json
    run "receipts of the destruction" is '.level == "gone"' desk receipts verify q/receipts/destroyed.json --json
    run "receipts of the former key" is '.level == "one-key-destroyed"' desk receipts verify q/receipts/former-key.json --json
    for node in "${sites[@]}"; do
        run "the archive's backup of site $node" is 'any(.stores[]; .records == 52)' \
            audit check "q/backup/site-$node/archive" --keys "q/backup/site-$node-keys" --json
        run "the archive of site $node" is 'any(.stores[]; .records == 52)' \
            audit check "q/site-$node/data/archive" --keys "q/site-$node/data/archive-keys" --json
        [ "$node" != 3 ] || run "the archive of the lost store" jq -e 'any(.stores[]; .end == 193 and .records == 40)' printed
    done
    verifies q/signed/*.xml
}

# Each site's daily files open without its last point: a drill with nothing else passes.
drills_with_daily_points() {
    local day node
    for day in 20270104 20270105; do
        for node in "${sites[@]}"; do
            mkdir "daily-$node" && cp -r "q/backup/site-$node"/{daily-"$day"-*.zip,archive} "daily-$node"
            run "the offer of site $node from $day" into "drill-$node.json" "$warifu" __node recover offer --drill \
                --config "$(config_of "$node")" --from "daily-$node" --keys-from "q/backup/site-$node-keys"
        done
        run "the drill with $day" as so-1 recover plan --drill drill-?.json --out "drill-$day.json"
        rm -r daily-?
    done
}

knows_backups() {
    local node
    for node in "${sites[@]}"; do
        run "the roster pin of site $node" prints "$pin_of_sites" admin "$node" roster-pin
        soon "the backup point at site $node" is '.backups | .recoverable_from == 1799103762605 and
            (.recovery.counted | length == 5) and (.daily_points | length == 3)' admin "$node" backups
        run "the stored drill at site $node" prints '^warifu_node_recovery_drill_age_seconds [1-9]' \
            call "http://127.0.0.1:2811$node/metrics"
    done
}

knows_credentials() {
    local wanted holder
    soon "the cluster cannot sign" is '.strict and .signers_ready == 5 and .consent_rule.holds' desk status --json
    soon "the holders" into holders.json desk credential find --json
    for wanted in {dr-generated,dr-switched,dr-imported,dr-next,ph-1}:active dentist-900011:generated \
        {r-suspended,r-waiting}:suspended {r-revoked,r-stopped}:revoked r-destroyed:destroyed; do
        run "$wanted" is "any(.holders[]; .holder + \":\" + .state == \"$wanted\" and .suite == \"rsa-2048\")" cat holders.json
    done
    run "a search in kanji" is '[.holders[].holder] == ["dr-switched"]' desk credential find 次郎 --json
    for holder in dr-generated dr-switched dentist-900011; do
        soon "the proof of origin of $holder" holder_is "$holder" '.credential.origin == "generated" and .origin_proved'
    done
    soon "the imported key and the next key" holder_is dr-next '.credential.origin != "generated" and .keys.next != null'
    soon "the former key and its history" holder_is dr-switched \
        '(.keys.former | length == 1) and any(.history[].change | objects; has("key-switched"))'
    soon "the certificates that the CA must revoke" is 'map(.person.holder) | sort == ["dr-switched", "r-revoked", "r-stopped"]' \
        desk credential revocations --json
    run "the terminals" prints gateway desk terminal list --facility 1310000001
    for holder in r-suspended r-revoked r-stopped dr-imported-old; do
        run "the card $holder logs in" exits_with 1 log_in "q/cards/$holder.json" q/pin refused.json
    done
    signs_with dr-generated
    signs_with dr-imported
    signs_with dr-switched '.signatures[0].signer.serial == "714f65952c7f6f133b082e35b3636772"'
}

count_signatures() {
    audit search "${auditor[@]}" --kind signature --from 2027-01-03 --to '2027-01-05 08:05' --csv >rows &&
        echo "found $(grep -c ,signature, rows)"
}

report() { rm -f report.html && audit report "${auditor[@]}" --from 2027-01-04 --to today --out report.html; }

# The first four documents are older than site 3's store, and last.xml is newer than the closed segments. outside.xml was
# signed with a copy of an imported key.
audits() {
    local name
    soon "the stored signatures" prints '^found 9$' count_signatures
    for name in former-key next-key imported by-gateway last; do soon "the evidence for $name.xml" prove "q/signed/$name.xml" 0; done
    soon "a new proof of absence" prove q/signed/outside.xml 4
    soon "a new report" report
}

dispense() { sign_at agent ph-1 "$1" "$2" ",\"kind\":\"dispensing\",\"prescription\":\"$(b64 q/signed/stamped.xml)\""; }

serves_facilities() {
    local server
    serve agent "$warifu" terminal serve --config q/agent/agent.toml
    serve gateway "$warifu" gateway serve --config q/gateway/gateway.toml
    goes_on_at agent dr-1
    goes_on_at gateway dr-imported
    soon "the stored id of a dispensing" dispense dispensed-old dispensing
    run "the stored dispensing record" cmp dispensed-old.xml q/signed/dispensing.xml
    run "the stored data under a new id" prints csv-bad-line exits_with 1 dispense dispensed-bad dispensing
    write_dispensing_data
    soon "dispensing" dispense dispensed-new dispensed
    run "the dispensing record" verify dispensed-new.xml '.signatures | length == 2'
    for server in agent gateway; do
        soon "the verdict at the $server" is '.valid and (.signatures[0] | .checks.revocation == "passed" and
            .timestamps.signature == "passed")' "$server" /v1/verify -d "{\"xml\":\"$(b64 q/signed/stamped.xml)\"}"
    done
    soon "the gateway is not ready" call --fail http://127.0.0.1:28142/readyz
}

certify_next_key() {
    rm -f next.csr next.pem
    desk credential csr dr-next --next --out next.csr &&
        "$warifu" trial-ca certify --dir q/trial-hpki-2 --csr next.csr --role 'Medical Doctor' --production --chain --out next.pem
}

install_next_key() { by op-1 credential install dr-next --certificate next.pem && holder_is dr-next '.credential.origin == "generated"'; }
switches() { soon "the next key's certificate" certify_next_key && soon "the switch" install_next_key; }

# sign_for PATIENT DOCUMENT: in the stored session, which signs the same content only once.
sign_for() {
    local csv
    csv="$(sed "s/^11,[0-9]*/11,$1/" q/agent/prescription.csv | base64 -w0)"
    sed "s|\(id=\"PrescriptionDocument\">\)[^<]*|\1$csv|" q/unsigned-prescription.xml >unsigned.xml
    rm -f "$2"
    as clinic terminal sign unsigned.xml --session q/clinic/session.json --kind prescription --out "$2"
}

switches_in_the_stored_session() {
    soon "signing before the switch" sign_for 7000001 before.xml
    run "the signature before the switch" verify before.xml "$by_former_key"
    switches
    soon "signing after the switch" sign_for 7000002 after.xml
    run "the signature after the switch" verify after.xml "$by_former_key | not"
    soon "the evidence for after.xml" prove after.xml 0
}

# The CAs have revoked r-destroyed's certificate and dr-imported's old card. The options may supersede further cards.
new_crls() {
    local crl=("$warifu" trial-ca crl --number 900)
    rm q/crls/* q/registrar/signature.crl
    "${crl[@]}" --kind hpki --dir q/trial-hpki --root --out q/crls/root.crl &&
        "${crl[@]}" --kind hpki --dir q/trial-hpki --revoke 71126CE2003FC1616E86EA83A9317364 --out q/crls/hpki.crl &&
        "${crl[@]}" --kind hpki --dir q/trial-hpki-2 --out q/crls/hpki-2.crl &&
        "${crl[@]}" --kind jpki --dir q/trial-jpki --reason superseded --revoke 1311D7549B6A187F "$@" --out q/crls/jpki.crl &&
        "${crl[@]}" --kind jpki-signature --dir q/trial-jpki-signature --out q/registrar/signature.crl
}

loads_crls() {
    run "new CRLs" new_crls "$@"
    soon "loading them" by crl-loader crl update q/crls --issuer q/hpki-cas/first.crt --issuer q/hpki-cas/second.crt
}

is_at() { is ".[] | select(.receipt_number == \"$1\") | .stage == \"$2\"" desk registrar list --all --json; }
continue_application() { by op-1 registrar continue && by op-2 registrar continue && is_at "$1" "done"; }

sittings() {
    by op-1 work "do" "$1"
    by op-2 work "do" "$1"
    is_at "$1" "done"
}

# apply CARD HANDOVER_FILE NAME LATIN_NAME NUMBER
apply() {
    as clinic apply --registrar https://127.0.0.1:28130 --card "q/cards/$1.json" --handover-file "q/cards/$2" --name "$3" \
        --latin-name "$4" --licence physician --number "$5" --registered 2010-04-20 --pin-file q/pin \
        --password-file q/password --json
}

# One application has used a handover code, one is accepted and has its key and certificate, and two wait for review.
continues_applications() {
    local receipt
    start_registrar
    soon "the finished application" is_at 5864-7964-01485 "done"
    run "the accepted application" is_at 3220-4751-93237 installation
    for receipt in 1485-0311-79340 6250-7582-43305; do run "the open application $receipt" is_at "$receipt" review; done
    soon "the accepted application is not done" continue_application 3220-4751-93237 && signs_with dentist
    soon "the notice to its stored contact" is 'any(.event == "ready" and .contact == "applicant-11@example.jp")' \
        jq -s . q/registrar/notices.jsonl
    soon "the application for a further card is not done" sittings 1485-0311-79340 && signs_with dr-switched-2

    # The used code is refused. The open one binds dr-generated's renewed card, once a CRL supersedes the old one.
    run "the used handover code" prints handover-used exits_with 1 \
        apply dr-imported-again dr-imported.used-handover '試験 一郎' 'Ichiro Shiken' 900002
    loads_crls --revoke 831990C877624624
    soon "the open handover code" into applied.json \
        apply dr-generated-renewed dr-generated.handover '試験 医師' 'Ishi Shiken' 900001
    receipt="$(desk registrar list --json | jq -r --slurpfile applied applied.json '.[] | select(.id == $applied[0].id).receipt_number')"
    soon "the handover is not done" sittings "$receipt" && signs_with dr-generated-renewed
}

# Counters with labels appear when they first count, and four gauges only with a fault.
has_metrics() {
    call http://127.0.0.1:{28112,28121,28131,28142}/metrics | awk '$2 == "TYPE" { print $3 }' >>metrics
    grep -vE '_total$|_(audit_log_broken|crl_missing|waits_for)$' "$here/metrics-6e432e56.txt" >expected || return
    ! grep -vxFf metrics expected
}

order_key() {
    by so-1 work "do" 6250-7582-43305
    by so-2 work "do" 6250-7582-43305
    is '.holders[0].state | startswith("generat")' desk credential find physician-900012 --json
}

# Each order has its first approval, and the key rules also have one site's consent. Nothing waits for the new doctor's
# key, because chance decides how long that takes.
approves_waiting_orders() {
    local node rules=7136656a76c1ef8b1bb655f11fc4cd6b
    soon "the waiting resumption" with_key_of op-2 officer inbox approve a14cb31f45b146f0067484d9b4c8c98b
    signs_with r-suspended
    soon "the waiting revocation" with_key_of op-2 officer inbox approve d1ba58fde435da5af0b2e012c44cf208
    soon "the revoked credential" is '.holders[0].state == "revoked"' desk credential find r-waiting --json
    run "the stored key rules" is .imports as so-1 policy keys --json
    soon "the waiting key rules" with_key_of so-2 officer inbox approve "$rules"
    for node in 3 5; do soon "the consent of site $node" admin "$node" inbox consent "$rules" --yes; done
    soon "the new key rules" is '.imports == false' as so-1 policy keys --json
    soon "the new doctor's key is not ordered" order_key
}

# Only the stored backups and journals are left. r-stopped was revoked after the last backup, and stays revoked.
# Facility 1310000003 was enrolled after it, and is lost.
recovers() {
    stop_all
    unpack_into 6e432e56 recovered
    rm -r q/registrar/data/*
    recovers_stores
    start_cluster
    loads_crls
    knows_credentials
    run "the facilities" prints 1310000002 desk facility list
    ! grep -q 1310000003 printed || fail "the facility that is newer than the backup is still there"
    soon "backups of the recovered cluster" back_up
    switches
    signs_with dr-next "$by_former_key | not"
    cp q/backup/registrar.sqlite q/registrar/data
    start_registrar
    soon "the cluster could not be recovered again" is '.recovery.counted | length == 5' desk status --json
    soon "the applications in the registrar's backup" is 'length == 4' desk registrar list --all --json
}

unpack_into 6e432e56 stored
reads_files
drills_with_daily_points
start_cluster
knows_backups
knows_credentials
run "the facility that is newer than the backup" prints 1310000003 desk facility list
audits
serves_facilities
switches_in_the_stored_session
continues_applications
soon "new backups beside the old" back_up
soon "metrics are gone" has_metrics
approves_waiting_orders
stage "recovering"
recovers
conclude "recovered from the stored backups"
