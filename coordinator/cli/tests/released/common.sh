# shellcheck shell=bash
# What the scripts beside this one share. Each opens a cluster that a release stored, and goes on with it by the
# commands, flags and settings of that release:
#
#   BIN=$PWD/target/debug ./open-COMMIT.sh
#
# BIN is a directory with warifu-node and warifu-coordinator. WARIFU is the client's command, BIN/warifu by default.
# With AUDIT=1, the scripts of the first two releases also use commands of version 3, which every program must then have.
# Keys, passphrases and PINs in the archives are for trials. Exit code 0: everything is there and works.
set -uo pipefail
bin="${BIN:?directory of the programs}"
warifu="${WARIFU:-$bin/warifu}"
here="$(cd "$(dirname "$0")" && pwd)"
kept="${WARIFU_TEST_DIRECTORY:-}"
scratch="$(mktemp -d -p "$kept")"
cd "$scratch" || exit 2
# The programs must neither use nor change the settings and the state of whoever runs this.
unset "${!WARIFU_@}"
export XDG_STATE_HOME="$scratch/state"
daemons=()
failures=0
trust=q/signed
operator=(--genesis q/genesis.toml --approve-with q/officers/operator-1.key --passphrase-file q/officers/passphrase --yes)

end() {
    # Those that have ended by themselves cannot be killed.
    kill "${daemons[@]}" 2>/dev/null
    wait
    [ -n "$kept" ] || rm -rf "$scratch"
}
trap end EXIT

fail() {
    echo "$*"
    failures=$((failures + 1))
}

give_up() {
    echo "$*"
    exit 2
}

# run WHAT COMMAND...: the command's output goes to the file `output`, and is shown only when it fails.
run() {
    local what="$1"
    shift
    "$@" >output 2>&1 || fail "$what: $(tail -n 3 output)"
}

# soon WHAT COMMAND...: as `run`, for a condition that must hold within two minutes, or ten seconds after a failure.
soon() {
    local deadline=$((SECONDS + (failures > 0 ? 10 : 120)))
    while [ "$SECONDS" -lt "$deadline" ]; do
        "${@:2}" >output 2>&1 && return
        sleep 0.3
    done
    run "$@"
}

# prints PATTERN COMMAND...: the command succeeds, and its output, which stays in the file `printed`, matches.
prints() {
    "${@:2}" 2>&1 | tee printed && grep -qE -- "$1" printed
}

# as CLIENT ARGUMENT...: the client's command, with the certificate of that client.
as() {
    "$warifu" "${@:2}" --api "$api" --ca q/clients/ca.pem --cert "q/clients/$1.pem" --key "q/clients/$1.key"
}

unpack() { tar -xJf "$here/cluster-$1.tar.xz" || exit 2; }

# set_clock SECONDS: sessions, orders and certificates expire, so the programs' clock starts ten minutes after the
# cluster was stored.
set_clock() {
    local faketime
    faketime="$(compgen -G '/usr/lib/*/faketime/libfaketimeMT.so.1' | head -n 1)" || give_up "libfaketime is not installed"
    unset LD_PRELOAD "${!FAKETIME@}"
    FAKETIME="$(printf %+d $(($1 - $(date +%s))))"
    export LD_PRELOAD="$faketime" FAKETIME FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1
}

# serve NAME COMMAND...: runs a daemon until the script ends.
serve() {
    "${@:2}" >"$1.log" 2>&1 &
    daemons+=($!)
}

# start SITES PORT: starts the unpacked cluster, whose coordinator listens on that port, and renews its stale CRLs.
start() {
    local node kind
    api="https://127.0.0.1:$2"
    for node in $(seq "$1"); do serve "node-$node" "$bin/warifu-node" --config "q/node-$node/config.toml"; done
    serve coordinator "$bin/warifu-coordinator" --config q/coordinator/config.toml
    for _ in $(seq 300); do
        as operations status >sites 2>&1
        [ "$(jobs -rp | wc -l)" -gt "$1" ] || give_up "a daemon has ended: $(tail -n 2 ./*.log)"
        # The first release's command does not call a site ready whose CRLs are stale.
        [ "$(grep -cE '[|┆] (ready|confirmed;)' sites)" -ge "$1" ] && break
        sleep 0.3
    done
    for kind in hpki jpki; do
        run "a new CRL" "$warifu" trial-ca crl --kind "$kind" --dir "q/trial-$kind" --number 900 --out "$kind.crl"
        run "the $kind CRL" as ca-desk crl update "$kind.crl" "${operator[@]}"
    done
}

# lists PATTERN...: each pattern matches a credential.
lists() {
    local pattern
    run "the list of credentials" as ca-desk credential list
    mv output credentials
    for pattern in "$@"; do
        grep -qE "$pattern" credentials || fail "not in the list of credentials: $pattern"
    done
}

credential_of() { grep " $1 " credentials | grep -oE '[0-9a-f]{32}' | head -n 1; }

# signs HOLDER CARD PIN_FILE: logs in, signs a prescription, verifies it and logs out.
signs() {
    run "login" as clinic terminal login --credential "$(credential_of "$1")" --facility 1310000001 \
        --terminal-key q/doctor/terminal.key --genesis q/genesis.toml --card "$2" --pin-file "$3" --max 10 --out session.json
    run "signing" as clinic terminal sign q/unsigned-prescription.xml --session session.json --kind prescription --out signed.xml
    verifies signed.xml
    run "logout" as clinic terminal logout --session session.json
}

verifies() {
    local file
    for file in "$@"; do run "verifying $file" "$warifu" verify "$file" --trust "$trust"; done
}

verifies_receipts() {
    local name
    for name in "$@"; do run "receipts $name" "$warifu" receipts verify "q/receipts/$name.json" --genesis q/genesis.toml; done
}

# proves_in_part FILE: the evidence for a document of the release names its sites, and says what the release did not keep.
proves_in_part() {
    as ca-desk audit prove "$1" --out old.evidence --genesis q/genesis.toml --officer q/officers/security-1.key \
        --passphrase-file q/officers/passphrase >output 2>&1
    [ $? = 3 ] && grep -q 'logged a partial signature' output && grep -q 'is missing' output && return
    fail "the evidence for $1: $(cat output)"
}

# archives SITE: the site's whole audit log moves into its archive, with the records that the release's Raft log had.
archives() {
    run "closing the archive" "$bin/warifu-node" admin --socket "q/node-$1/data/admin.sock" archive close
    run "checking the archive" "$warifu" audit check "q/node-$1/data/archive" --keys "q/node-$1/data/archive-keys" --genesis q/genesis.toml
    # Fewer than 20 records are of this run.
    grep -qE 'records +([2-9][0-9]|[0-9]{3,}) verified' output || fail "the release's records are not in the archive: $(cat output)"
    cp -r "q/node-$1/data/archive" copy
    truncate -s -1 copy/*/000000000000.segment
    "$warifu" audit check copy --genesis q/genesis.toml >output 2>&1 && fail "a damaged copy passes the check"
    grep -q '000000000000.segment is damaged' output || fail "the damaged segment is not named: $(cat output)"
}

# The next four functions are for the third release and later ones, whose scripts export WARIFU_API and the like.
csr() { rm -f new.csr && "$warifu" credential csr "$1" --out new.csr; }

all_are_ready() { prints ready "$warifu" status && [ "$(grep -cE '[|┆] ready' printed)" = 5 ]; }

# sign_at agent|gateway HOLDER ID: writes the document to ID.xml.
sign_at() {
    prints '"xml"' "$1" /v1/sign -d "{\"holder\":\"$2\",\"id\":\"$3\",\"csv\":\"$(base64 -w0 <q/agent/prescription.csv)\"}" &&
        sed 's/.*"xml":"\([^"]*\)".*/\1/' printed | base64 -d >"$3.xml"
}

# goes_on_at agent|gateway HOLDER: the stored id gives the stored bytes, and the stored session signs a new document.
goes_on_at() {
    soon "the stored id at the $1" sign_at "$1" "$2" visit-old
    run "the stored document of the $1" cmp visit-old.xml "q/signed/by-$1.xml"
    soon "signing at the $1" sign_at "$1" "$2" visit-new
    verifies visit-new.xml
    rm -f visit-*.xml
}

# conclude DETAIL: ends the script, and reports success if nothing failed.
conclude() {
    [ "$failures" = 0 ] && echo "opened, listed, signed, verified; $1"
    exit "$((failures > 0))"
}

# finish SITE SHARES: the audit log of that site still has so many signature shares.
finish() {
    local shares
    [ -z "${AUDIT:-}" ] || archives "$1"
    [ -z "${AUDIT:-}" ] || proves_in_part q/signed/prescription.xml
    shares="$("$bin/warifu-node" admin --socket "q/node-$1/data/admin.sock" audit --from 0 --limit 1000 | grep -ciE 'document-?share')"
    [ "$shares" -ge "$2" ] || fail "only $shares signature shares in the audit log of site $1"
    conclude "$shares signature shares in the audit log of site $1"
}
