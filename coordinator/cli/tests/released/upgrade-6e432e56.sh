#!/usr/bin/env bash
# The last release, RELEASED, runs the strict cluster that it stored, with a second coordinator. Its nodes are upgraded one
# by one, and then its coordinators, while that release's agent and terminal log in and sign without a second try. A key
# that is ordered meanwhile waits for the last node, and is then generated. It has the needs of open-6e432e56.sh.
# shellcheck disable=SC2317 # `run` and `soon` call the functions that seem unreachable.
# shellcheck source-path=SCRIPTDIR source=common-6e432e56.sh
. "$(dirname "$0")/common-6e432e56.sh"

today="$warifu"
released="${RELEASED:?the command of the last release}"
# Desks and clinics are upgraded last.
warifu="$released" waivers=() waive_field=''

start_second_coordinator() { serve second "$warifu" __coordinator --config q/coordinator-2/coordinator.toml; }

adds_a_coordinator() {
    mkdir q/coordinator-2
    run "a second coordinator" into second.toml "$warifu" genesis new-coordinator --id coordinator-2 --dir q/coordinator-2
    soon "the order" desk roster put-coordinator second.toml --order-out second.json
    passes second.json
    soon "the new roster" desk officer submit --order second.json
    soon "its file" desk roster export --out q/coordinator-2/roster.json
    cp q/coordinator-1/{genesis.toml,https.crt,https.key} q/coordinator-2
    sed -e 's/coordinator-1/coordinator-2/; s/:28120/:28122/; s/:28121/:28123/' -e '/^genesis =/a roster = "roster.json"' \
        "$coordinator_config" >q/coordinator-2/coordinator.toml
    start_second_coordinator
    soon "the second coordinator is not ready" call --fail http://127.0.0.1:28123/readyz
    sed -i 's|"https://127.0.0.1:28120"|&, "https://127.0.0.1:28122"|' q/agent/agent.toml q/*/connection.toml
}

# In each run the agent signs in its stored session, and the terminal in a new one.
at_agent() { sign_at agent dr-1 "visit-load-$1"; }
at_terminal() { log_in q/cards/dr-switched.json q/pin session.json && sign session.json signed.xml; }

upgrades_node() {
    signal TERM "node-$1"
    warifu="$today" start_nodes "$1"
    soon "node $1 is not ready" call --fail "http://127.0.0.1:2811$1/readyz"
    load_goes_on
}

# Today's command gets a state directory of its own, because the release's programs still use theirs.
status_of_today() { warifu="$today" XDG_STATE_HOME="$scratch/state" desk status "$@"; }

key_waits() {
    soon "the queued key at node 1" prints '^warifu_node_rsa_generation_awaiting_upgrade 1$' call http://127.0.0.1:28111/metrics
    soon "the notice that the key waits" prints 'queued keys wait for the upgrade' status_of_today
    ! grep 'were void' printed || fail "the status blames a site"
    soon "the key has lost an attempt" is '.generation | .queued == 1 and .failed_attempts == 0' status_of_today --json
}

# upgrades_coordinator NAME STARTER PORT
upgrades_coordinator() {
    signal TERM "$1"
    warifu="$today" "$2"
    soon "the $1 is not ready" call --fail "http://127.0.0.1:$3/readyz"
    load_goes_on
}

unpack_into 6e432e56 stored
start_cluster
adds_a_coordinator
serve agent "$released" terminal serve --config q/agent/agent.toml
goes_on_at agent dr-1

stage "upgrading the nodes"
load agent at_agent
load terminal at_terminal
load_goes_on
upgrades_node 1
run "the enrolment among mixed programs" enrol
for node in "${sites[@]:1}"; do
    key_waits
    upgrades_node "$node"
done
stage "upgrading the coordinators"
upgrades_coordinator second start_second_coordinator 28123
upgrades_coordinator coordinator start_coordinator 28121
load_has_not_failed

stage "upgrading the desk"
warifu="$today" waivers=(--waive doctor)
verifies load-agent/visit-load-0.xml load-terminal/signed.xml
soon "the sites' versions" is "[.nodes[].status.version] | length == 5 and unique == [\"$("$today" --version | cut -d ' ' -f 2)\"]" \
    desk status --json
run "logout at the agent" agent /v1/sessions/dr-1 -X DELETE --fail-with-body
run "login at the agent" is .not_after agent /v1/sessions -d '{"holder":"dr-1"}'
run "signing after it" sign_at agent dr-1 visit-after && verifies visit-after.xml
soon "the evidence for a document of the upgrade" prove load-agent/visit-load-5.xml 0

stage "generating the queued key"
eventually "the proof of origin" is '.origin_proved and .credential.origin == "generated"' desk credential show dr-after --json

signal TERM node-5
run "a downgrade" prints 'uses log version 6' exits_with 1 timeout "$patience" "$released" __node --config "$(config_of 5)"
conclude "upgraded under load"
