#!/usr/bin/env bash
# Recovers the fourth release's cluster in the middle of its upgrade: BIN runs that release for sites 2 and 4. Then all
# sites run CURRENT, and an offer of that release is refused. It has the needs of open-51cd4c6.sh.
# shellcheck disable=SC2317 # `run` and `soon` call the functions that seem unreachable.
# shellcheck source-path=SCRIPTDIR source=common-51cd4c6.sh
. "$(dirname "$0")/common-51cd4c6.sh"

current="${CURRENT:?the command of this version}"

have_journalled() { [ "$(grep -rl --include='*.journal' "$1" q | wc -l)" -ge 5 ]; }

# Both releases must derive one state from carried, lost and added orders.
gives_orders() {
    run "a facility" by operator-1 facility enrol 1310000003
    run "its end" by operator-1 facility end 1310000003
    run "a suspension" by operator-1 credential suspend trial-pharmacist --no-wait
    run "a destruction" by security-1 credential destroy r-imported --no-wait --approve-with q/security-2/security-2.key
    run "a revocation" "$warifu" credential revoke r-suspended --order-out added.json
    run "its approval" with_key_of operator-1 officer approve --order added.json
    run "a last facility" by operator-1 facility enrol 1310000004
    soon "the journals" have_journalled 1310000004
}

is_refused_after_a_backup() {
    local site
    "$bin/warifu-node" backup --config q/site-1/node.toml --to q/backup/site-1 --keys-to q/backup/site-1-keys
    for site in 1 2 3; do recover "$site" "drill-$site.json" offer --drill; done
    prints 'site 2 has offered with version 0.4.0, but' exits_with 1 "$warifu" recover plan --drill drill-?.json --out drill.json
}

unpack_into mixed
starts_cluster
starts_registrar
soon "the accepted application's credential" continue_application
soon "the finished application" prints '13bebc03e68b.*done' "$warifu" registrar list --all
gives_orders
stops_cluster
rm -r q/site-?/{data,keys} ./*.crl
applies_a_plan --add added.json
[ "$failures" = 0 ] || exit 1

WARIFU_ROSTER=roster.json
starts_cluster
for pattern in 'trial-pharmacist .*suspended' 'r-imported .*destroyed' 'r-suspended .*revoked' 'r-stopped .*revoked'; do
    soon "not in the list of credentials: $pattern" prints "$pattern" "$warifu" credential list
done
serve registrar "$warifu" registrar serve --config q/registrar/registrar.toml
soon "the application that was undone" prints '13bebc03e68b.*refused' "$warifu" registrar list --all
run "the application from before the point" grep 'ba1b89f06827.*done' printed
# The coordinator could otherwise choose three sites of one release.
kill "${daemons[@]:3:2}" && wait "${daemons[@]:3:2}"
signs_in_new_session recovered
stops_cluster 2>/dev/null

for site in 1 2 3 4 5; do serve "node-$site" "$current" __node --config "q/site-$site/node.toml"; done
serve coordinator "$bin/warifu-coordinator" --config q/coordinator-1/coordinator.toml
soon "the upgraded cluster cannot sign" all_are_ready
soon "an offer of the release is taken after the upgrade" is_refused_after_a_backup
conclude "recovered by sites of two releases"
