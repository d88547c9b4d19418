# shellcheck shell=bash
# What the scripts beside this one share. Each goes on with a cluster that a release stored:
#
#   BIN=$PWD/target/debug ./open-COMMIT.sh
#
# BIN is a directory with today's `warifu`. With GENERATE=1, a legacy cluster ends by generating a key, which takes
# minutes. RELEASED is the command of the last release, for the scripts that name it.
# Keys, passphrases and PINs in the archives are for trials. Exit code 0: everything is there and works.
set -uo pipefail
bin="$(cd "${BIN:?directory of the programs}" && pwd)" || exit 2
warifu="$bin/warifu"
here="$(cd "$(dirname "$0")" && pwd)"
kept="${WARIFU_TEST_DIRECTORY:-}"
scratch="$(mktemp -d -p "$kept")"
cd "$scratch" || exit 2
# The programs must neither use nor change the settings and the state of whoever runs this.
unset "${!WARIFU_@}"
export XDG_STATE_HOME="$scratch/state" NO_PROXY=127.0.0.1
declare -A daemons=()
failures=0
patience=120

# The layout of the first three releases. The scripts of later ones replace it.
sites=(1 2 3 4 5)
operators='operator-1,operator-2'
security='security-1,security-2'
passphrase=(--passphrase-file q/officers/passphrase)
coordinator_config=q/coordinator/config.toml
terminal_key=q/doctor/terminal.key
trust=q/trial-hpki/ca.crt
# All holders sign the same stored samples, which name other people and facilities. Programs of 0.5.0 know no waiver.
waivers=(--waive 'doctor,facility')
waive_field=',"waive":["doctor","pharmacist","facility","patient","prescription"]'
# Some of the trial CAs issue test cards.
policies=(--policy 1.2.392.100495.1.5.1.1.0.1 --policy 1.2.392.100495.1.5.1.1.3.1)
crl_number=900
site() { echo "q/node-$1"; }
config_of() { echo "q/node-$1/config.toml"; }
key_of() { echo "q/officers/$1.key"; }

# as clinic|OFFICER ARGUMENT...: the command, on that person's machine.
as() {
    local client=ca-desk
    [ "$1" != clinic ] || client=clinic
    WARIFU_CA=q/clients/ca.pem WARIFU_CERT="q/clients/$client.pem" WARIFU_KEY="q/clients/$client.key" "$warifu" "${@:2}"
}

# Checks.

fail() {
    echo "$SECONDS s: $*"
    failures=$((failures + 1))
    return 1
}

give_up() {
    echo "$SECONDS s: $*"
    exit 2
}

# stage NAME: each stage needs those before it.
stage() {
    [ "$failures" = 0 ] || exit 1
    echo "$SECONDS s: $1"
}

# conclude DETAIL: ends the script, and reports success if nothing failed.
conclude() {
    [ "$failures" = 0 ] && echo "opened, listed, signed, verified; $1"
    exit "$((failures > 0))"
}

# run WHAT COMMAND...: the command's output goes to the file `output`, and is shown only when it fails.
run() { "${@:2}" >output 2>&1 || fail "$1: $(tail -n 4 output | cut -c1-600)"; }

# soon WHAT COMMAND...: as `run`, for a condition that must hold within `patience` seconds, or ten after a failure.
soon() {
    local deadline=$((SECONDS + (failures > 0 ? 10 : patience)))
    while [ "$SECONDS" -lt "$deadline" ]; do
        "${@:2}" >output 2>&1 && return
        sleep 0.5
    done
    run "$@"
}

# prints PATTERN COMMAND...: the command succeeds, and its output, which stays in the file `printed`, matches.
prints() { "${@:2}" 2>&1 | tee printed && grep -qE -- "$1" printed; }

# is FILTER COMMAND...: the command succeeds, and jq's filter is true of its output, which stays in the file `printed`.
is() {
    "${@:2}" >printed || return
    [ "$(jq "[$1] | length > 0 and all" printed)" = true ] && return
    echo "not $1: $(jq -c . printed)"
    return 1
}

exits_with() {
    "${@:2}"
    [ $? = "$1" ]
}

# tie NAME CREDENTIAL: the stored agents have names of their own for their holders.
tie() { sed -i "/^name = \"$1\"/a credential = \"$2\"" q/agent/agent.toml; }

into() { "${@:2}" >"$1"; }

# People.

desk() { as "${operators%,*}" "$@"; }

# by OFFICER[,OFFICER] ARGUMENT...: they approve the order too.
by() {
    local officer keys=()
    for officer in ${1//,/ }; do keys+=("$(key_of "$officer")"); done
    as "${1%,*}" "${@:2}" --approve-with "${keys[@]}" "${passphrase[@]}" --yes
}

with_key_of() { as "$@" --key "$(key_of "$1")" "${passphrase[@]}" --yes; }
admin() { "$warifu" __node admin --socket "$(site "$1")/data/admin.sock" "${@:2}"; }
call() { curl -sS --noproxy '*' --max-time 60 "$@"; }
b64() { base64 -w0 <"$1"; }

# Daemons.

# set_clock SECONDS: sessions, orders and certificates expire, so the programs' clock starts ten minutes after the
# cluster was stored.
set_clock() {
    local faketime
    faketime="$(compgen -G '/usr/lib/*/faketime/libfaketimeMT.so.1' | head -n 1)" || give_up "libfaketime is not installed"
    unset LD_PRELOAD "${!FAKETIME@}"
    FAKETIME="$(printf %+d $(($1 - $(date +%s))))"
    export LD_PRELOAD="$faketime" FAKETIME FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1
}

# unpack CLUSTER [DIRECTORY]: goes on in a new directory, in which that cluster is `q`.
unpack() {
    mkdir "$scratch/${2:-stored}" && cd "$scratch/${2:-stored}" && tar -xJf "$here/cluster-$1.tar.xz" || exit 2
    export WARIFU_GENESIS=q/genesis.toml
}

# serve NAME COMMAND...: runs a daemon until it is stopped or the script ends.
serve() {
    "${@:2}" >>"$1.log" 2>&1 &
    daemons[$1]=$!
}

# signal SIGNAL NAME...: ends these daemons.
signal() {
    local name
    for name in "${@:2}"; do kill "-$1" "${daemons[$name]}"; done
    for name in "${@:2}"; do
        wait "${daemons[$name]}"
        unset "daemons[$name]"
    done
} 2>/dev/null

stop_all() { signal TERM "${!daemons[@]}"; }
trap 'stop_all; [ -n "$kept" ] || rm -rf "$scratch"' EXIT

start_nodes() {
    local node
    for node in "$@"; do serve "node-$node" "$warifu" __node --config "$(config_of "$node")"; done
}

start_coordinator() { serve coordinator "$warifu" __coordinator --config "$coordinator_config"; }

# Its CA is the `warifu` in PATH.
start_registrar() { PATH="$bin:$PATH" serve registrar "$warifu" registrar serve --config q/registrar/registrar.toml; }

one_has_ended() { [ "$(jobs -rp | wc -l)" -lt "${#daemons[@]}" ]; }

# A cluster whose CRLs are stale cannot sign, which is the exit code of `status`.
are_confirmed() {
    one_has_ended && return
    desk status --json >status.json
    is "[.nodes[].status | select(.confirmed)] | length == $1" cat status.json
}

await_confirmed() {
    soon "fewer than $1 sites are confirmed" are_confirmed "$1" || exit 1
    ! one_has_ended || give_up "a daemon has ended: $(tail -n 2 ./*.log)"
}

start_cluster() {
    start_nodes "${sites[@]}"
    start_coordinator
    await_confirmed "${#sites[@]}"
}

all_are_ready() { is ".signers_ready == ${#sites[@]}" desk status --json; }

renews_crls() {
    local kind
    rm -f hpki.crl jpki.crl
    for kind in hpki jpki; do
        run "a new CRL" "$warifu" trial-ca crl --kind "$kind" --dir "q/trial-$kind" --number "$((crl_number++))" --out "$kind.crl"
    done
    soon "the new CRLs" by "${operators%,*}" crl update hpki.crl jpki.crl
}

back_up() {
    local node
    for node in "${sites[@]}"; do
        "$warifu" __node backup --config "$(config_of "$node")" --to "q/backup/site-$node" \
            --keys-to "q/backup/site-$node-keys" || return
    done
}

# Holders and their documents.

# lists PATTERN...: each pattern matches a credential.
lists() {
    local pattern
    soon "the list of credentials" desk credential list
    for pattern in "$@"; do
        grep -qE "$pattern" output || fail "not in the list of credentials: $pattern"
    done
}

csr() { rm -f new.csr && desk credential csr "$1" --out new.csr; }

# log_in CARD PIN_FILE SESSION_FILE [OPTION...]
log_in() {
    rm -f "$3"
    as clinic terminal login --facility 1310000001 --terminal-key "$terminal_key" --card "$1" --pin-file "$2" --out "$3" \
        --max "${signatures:-10}" "${@:4}"
}

# sign SESSION_FILE DOCUMENT
sign() {
    rm -f "$2"
    as clinic terminal sign q/unsigned-prescription.xml --session "$1" --kind prescription --out "$2" "${waivers[@]}"
}

# signs CARD PIN_FILE [OPTION...]: logs in, signs a prescription into signed.xml, verifies it and logs out.
signs() {
    soon "login with $1" log_in "$1" "$2" session.json "${@:3}" || return
    soon "signing with $1" sign session.json signed.xml && verifies signed.xml
    soon "logout with $1" as clinic terminal logout --session session.json
}

verifies() {
    local file
    for file in "$@"; do run "verifying $file" "$warifu" verify "$file" --trust "$trust" "${policies[@]}" --waive revocation; done
}

verifies_receipts() {
    local name
    for name in "$@"; do run "receipts $name" "$warifu" receipts verify "q/receipts/$name.json"; done
}

# sign_at agent|gateway HOLDER ID [CSV [FIELDS]]: writes the document to ID.xml.
sign_at() {
    is .xml "$1" /v1/sign -d "{\"holder\":\"$2\",\"id\":\"$3\",\"csv\":\"$(b64 "q/agent/${4:-prescription}.csv")\"${5:-}$waive_field}" &&
        jq -r .xml printed | base64 -d >"$3.xml"
}

# The releases' sample of dispensing data has a prescription's fields, so only the ids that it has already are answered.
write_dispensing_data() {
    printf '%s\n' CJ1, '1,試験　患者,1,20000101,,,,,,,' '201,1,試験用錠剤,3,錠,2,999999999,' '301,1,毎食後,7,日分,1,3,,' >q/agent/dispensed.csv
}

# goes_on_at agent|gateway HOLDER: the stored id gives the stored bytes, and the stored session signs a new document.
goes_on_at() {
    soon "the stored id at the $1" sign_at "$1" "$2" visit-old
    run "the stored document of the $1" cmp visit-old.xml "q/signed/by-$1.xml"
    soon "signing at the $1" sign_at "$1" "$2" visit-new
    verifies visit-new.xml
    rm -f visit-*.xml
}

# has_early_audit_log SITE SHARES: for the first two releases, which had no archive and kept too little for evidence.
has_early_audit_log() {
    local data shares
    data="$(site "$1")/data"
    run "closing the archive" admin "$1" archive close
    run "checking the archive" "$warifu" audit check "$data/archive" --keys "$data/archive-keys"
    # Fewer than 20 records are of this run.
    grep -qE 'records +([2-9][0-9]|[0-9]{3,}) verified' output || fail "the release's records are not in the archive: $(cat output)"
    cp -r "$data/archive" copy
    truncate -s -1 copy/*/000000000000.segment
    run "a damaged copy" prints '000000000000.segment is damaged' exits_with 1 "$warifu" audit check copy

    run "the evidence for a stored document" prints 'logged a partial signature' exits_with 3 \
        desk audit prove q/signed/prescription.xml --out old.evidence --officer "$(key_of security-1)" "${passphrase[@]}"
    run "the evidence names what the release did not keep" grep 'is missing' printed
    shares="$(admin "$1" audit --from 0 --limit 1000 | grep -ciE 'document-?share')"
    [ "$shares" -ge "$2" ] || fail "only $shares signature shares in the audit log of site $1"
}

# The conversion, and what follows it.

enrol() { by "$security" credential enrol --holder dr-after --common-name 'Ato Shiken' --serial-number 900099 "$@"; }

refuses_a_key() {
    soon "the notice about a legacy cluster" prints 'legacy cluster' desk status
    run "an enrolment before the conversion" prints 'roster make-strict' exits_with 1 enrol
}

# A conversion needs journals, and backups that are not on the data disks. A trial has one disk and shares its processors.
# The nodes read these settings at their next start.
configure_for_conversion() {
    local node file
    for node in "${sites[@]}"; do
        file="$(config_of "$node")"
        mkdir -p "q/backup/site-$node"{,-keys}
        grep -q '^journal =' "$file" || sed -i "/^data =/a journal = \"../backup/site-$node-journal\"" "$file"
        sed -i '/^journal =/a allow_backups_on_data_disk = true' "$file"
        grep -q '^\[background\]' "$file" || echo '[background]' >>"$file"
        grep -q '^normal_priority' "$file" || sed -i '/^\[background\]/a normal_priority = true' "$file"
    done
}

restart_for_conversion() {
    stop_all
    configure_for_conversion
    start_cluster
}

# passes ORDER_FILE: two security officers approve a change of the roster, which is refused until t sites have consented.
passes() {
    local officer node
    for officer in ${security//,/ }; do run "approving $1" with_key_of "$officer" officer approve --order "$1"; done
    run "$1 without consents" prints consent exits_with 1 desk officer submit --order "$1"
    for node in "${sites[@]:0:${#sites[@]}/2+1}"; do
        soon "the consent of site $node to $1" admin "$node" consent --order "$1" --yes
    done
}

order_conversion() { back_up && desk roster make-strict --order-out strict.json "$@"; }
is_converted() { back_up && prints 'done: the cluster is strict' desk roster make-strict; }
pins() { for node in "${sites[@]}"; do admin "$node" roster-pin; done | grep -oE '[0-9a-f]{64}' | jq -Rn '[inputs]'; }

# converts [OPTION...]: from then on the desk has only the pin.
# shellcheck disable=SC2120 # Some callers have no options.
converts() {
    refuses_a_key
    soon "the order" order_conversion "$@" || exit 1
    passes strict.json
    run "a conversion that is in no backup" prints 'NOT DONE' exits_with 3 desk officer submit --order strict.json
    soon "the conversion is not done" is_converted || exit 1
    soon "the sites' pins" is "length == ${#sites[@]} and (unique | length == 1)" pins
    WARIFU_ROSTER_PIN="$(jq -r '.[0]' printed)"
    export WARIFU_ROSTER_PIN
    unset WARIFU_ROSTER
    soon "the cluster is not strict" is .strict desk status --json
}

# Chance decides how long the sites search for a key.
eventually() { patience=1000 soon "$@"; }

# generates_a_key [OPTION...]: the options are those of the trial CA.
# shellcheck disable=SC2120 # Some callers have no options.
generates_a_key() {
    stage "generating a key"
    run "the enrolment" enrol || return
    eventually "the proof of origin" is '.origin_proved and .credential.origin == "generated"' desk credential show dr-after --json
    lists 'dr-after .*rsa-2048'
    soon "the new key's CSR" csr dr-after
    run "its certificate" "$warifu" trial-ca certify --dir q/trial-hpki --csr new.csr --role 'Medical Doctor' --out new.pem "$@"
    soon "the installation" by "${operators%,*}" credential install dr-after --certificate new.pem
    install -m 600 /dev/stdin new.pin <<<1234
    run "a new card" "$warifu" card new-trial --kind mnc --trial-ca q/trial-jpki --pin-file new.pin --out new-card.json
    soon "the binding" by "$operators" credential bind dr-after --kind mnc --card new-card.json --pin-file new.pin
    signs new-card.json new.pin
}

# loses_a_disk SITE: its new store applies the log from the genesis on. The site is not among the first t.
loses_a_disk() {
    local directory address
    directory="$(site "$1")"
    address="$(sed -n 's/^quic = "\(.*\)"/\1/p' "$(config_of "$1")")"
    signal KILL "node-$1"
    rm -r "$directory"/{data,keys}
    run "the new store" into entry.toml "$warifu" __node init --replace "$directory/data" --genesis q/genesis.toml \
        --dir "$directory/keys" --id "$1" --address "$address" --journal "q/backup/site-$1-journal"
    soon "the order" desk roster replace-store entry.toml --order-out replace.json
    passes replace.json
    soon "the replacement" desk officer submit --order replace.json
    soon "the roster" desk roster export --out "$directory/roster.json"
    sed -i '/^genesis =/a roster = "roster.json"' "$(config_of "$1")"
    start_nodes "$1"
    soon "site $1 is not ready" all_are_ready
    soon "site $1 is not repaired" is '.. | .shares_missing? | numbers == 0' admin "$1" work
    soon "the keys are not refreshed" is '.. | .refreshes_due? | numbers == 0' admin "$1" work
}

# The recovery, for the fourth release and later ones.

# recover SITE STEP ARGUMENT...
recover() {
    "$warifu" __node recover "${@:2}" --config "$(config_of "$1")" --from "q/backup/site-$1" --keys-from "q/backup/site-$1-keys"
}

# Every site loses its disk and its keys, and gets a new store from its backups and journal.
recovers_stores() {
    local node officer
    rm -r q/site-?/{data,keys}
    for node in "${sites[@]}"; do run "the offer of site $node" into "offer-$node.json" recover "$node" offer; done
    run "the plan" desk recover plan offer-?.json --out plan.json || exit 1
    for officer in ${security//,/ }; do run "approving the plan" with_key_of "$officer" recover approve plan.json; done
    for node in "${sites[@]}"; do
        run "the consent of site $node" into "consent-$node.json" recover "$node" consent --plan plan.json --yes
    done
    run "the final plan" desk recover finish consent-?.json --out final.json --roster-out roster.json || exit 1
    for node in "${sites[@]}"; do
        run "the new store of site $node" into "applied-$node.json" recover "$node" apply --plan final.json
    done
    run "the sites' states" is 'map(.state_root) | length == 5 and (unique | length == 1) and .[0] != null' jq -s . applied-?.json
    sed -i '/^genesis =/a roster = "../../roster.json"' "$coordinator_config"
}

# Load: a command runs again and again in a directory of its own, and none of its runs may fail.

repeat() {
    local count=0
    cd "$1" || return
    while [ ! -e ../enough ]; do
        if "${@:2}" "$((count++))" >output 2>&1; then echo >>passed; else echo "exit code $?: $(cat output)" >>failed; fi
        sleep 0.2
    done
}

# load NAME COMMAND...: the command gets the number of its run as a further argument.
load() {
    mkdir "load-$1" && ln -s ../q "load-$1/q" && touch "load-$1"/{passed,failed}
    serve "load-$1" repeat "load-$1" "${@:2}"
}

has_passed() { [ "$(wc -l <"$1/passed")" -ge "$2" ]; }

load_goes_on() {
    local directory
    declare -A enough
    for directory in load-*/; do enough[$directory]=$(($(wc -l <"$directory/passed") + 3)); done
    for directory in load-*/; do soon "$directory has stopped" has_passed "$directory" "${enough[$directory]}"; done
}

load_has_not_failed() {
    local directory
    load_goes_on
    touch enough
    for directory in load-*/; do
        signal 0 "${directory%/}"
        [ ! -s "$directory/failed" ] || fail "$directory has failed: $(head "$directory/failed")"
        echo "${directory%/}: $(wc -l <"$directory/passed") runs"
    done
}
