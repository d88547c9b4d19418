#!/usr/bin/env bash
# The first release's log, of version 1, goes to today's version while one of its three sites is dead and the other two
# crash whenever they have applied something. The third comes back later. It has the needs of open-d61ce2c.sh.
# shellcheck disable=SC2317 # `run` and `soon` call the functions that seem unreachable.
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "$0")/common.sh"

sites=(1 2 3)
export WARIFU_API=https://127.0.0.1:27806

applied() { admin "$1" status 2>/dev/null | grep -oE '"applied": *[0-9]+' | grep -oE '[0-9]+'; }

# Kills both nodes as soon as the first is seen to have applied an entry after this index, and sets `index`.
crash_after() {
    local deadline=$((SECONDS + patience)) now
    start_nodes 1 2
    until now="$(applied 1)" && [ "$now" -gt "$1" ]; do
        [ "$SECONDS" -lt "$deadline" ] || give_up "nothing is applied after entry $1: $(tail -n 2 node-?.log)"
        sleep 0.1
    done
    signal KILL node-1 node-2
    index="$now"
}

unpack d61ce2c
start_nodes 1
soon "a lone node does not say why it waits" is '.. | .reasons? | arrays | any(test("version"))' admin 1 status
index="$(applied 1)"
signal KILL node-1

stage "crashing"
for _ in 1 2 3 4; do crash_after "$index"; done

stage "signing without site 3"
start_nodes 1 2
start_coordinator
await_confirmed 2
renews_crls
lists 'trial-doctor.*active'
doctor="$(grep ' trial-doctor ' output | grep -oE '[0-9a-f]{32}' | head -n 1)"
signs q/doctor/card.json q/doctor/pin --credential "$doctor"

stage "signing with site 3"
start_nodes 3
soon "site 3 does not catch up" all_are_ready
signal TERM node-1
signs q/doctor/card.json q/doctor/pin --credential "$doctor"
conclude "through crashes, and with a late site"
