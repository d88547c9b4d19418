#!/usr/bin/env bash
# The fourth release's log, of version 4, has nodes of the last release, RELEASED, beside today's. They never get an entry
# of today's nodes, and join once they are upgraded. It has the needs of open-51cd4c6.sh.
# shellcheck disable=SC2317 # `run` and `soon` call the functions that seem unreachable.
# shellcheck source-path=SCRIPTDIR source=common-51cd4c6.sh
. "$(dirname "$0")/common-51cd4c6.sh"

released="${RELEASED:?the command of the last release}"

# has_status SITE FILTER
has_status() { is ".. | objects | select(has(\"applied\")) | $2" admin "$1" status; }

upgrade() {
    local node
    for node in "$@"; do signal TERM "node-$node"; done
    start_nodes "$@"
}

unpack_into stored
# The released nodes are a majority, so their log grows, and today's node lags behind. Site 2 stays down, because its start
# could let the log move to version 5, which the released nodes may follow.
warifu="$released" start_nodes 3 4 5
start_nodes 1
for node in 3 4 5; do soon "the released node $node is not confirmed" has_status "$node" .confirmed; done
run "node 1 does not wait" has_status 1 '(.confirmed | not) and (.reasons | any(test("version")))'

stage "upgrading two more nodes"
run "the released node's log" has_status 5 .confirmed
last="$(jq '.. | .last_log? | numbers' printed)"
upgrade 3 4
start_coordinator
soon "today's nodes do not go on alone" has_status 1 .confirmed
renews_crls
signs q/dentist/card.json q/dentist/pin
run "the released node has followed or signed" has_status 5 ".applied <= $last and .shares_given == 0"

stage "upgrading the others"
upgrade 5
start_nodes 2
soon "the late nodes do not catch up" all_are_ready
signal TERM node-1 node-2
signs q/dentist/card.json q/dentist/pin
conclude "beside nodes of the last release"
