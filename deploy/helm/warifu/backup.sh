#!/bin/sh
# The sidecar: backs up daily and at the node's request. It survives failures, because its exit makes the pod unready.
# deploy/compose runs it too, and passes its own paths: CONFIG DATA TO KEYS-TO.
config="${1:-/etc/warifu/node-${NODE_ID:?}.toml}" request="${2:-/data/store}/backup-due"
to="${3:-/backup/node-$NODE_ID}" keys_to="${4:-/backup-keys/node-$NODE_ID}"
# This file records the last success. It is on the backup volume, so that a restart neither delays nor causes a backup.
stamp="$to.done"
poll_seconds=5 retry_seconds=300
umask 077
trap exit TERM

# A shell handles a signal at once only during `wait`.
run() { "$@" & wait "$!"; }
# The node's container cannot see these files, so this script notices their loss.
lengths() { stat -c '%n %s' "$to"/point-* "$keys_to"/site-*/*.key "$keys_to"/site-*/kek/* 2>/dev/null || true; }
is_due() { [ -e "$request" ] || ! find "$stamp" -mtime 0 2>/dev/null | grep -q . || [ "$(lengths)" != "$(cat "$stamp")" ]; }
back_up() {
    # The request is removed first, so that one made during this backup causes another.
    rm -f "$stamp" && rm -f "$request" && mkdir -p "$to" "$keys_to" &&
        run nice timeout 12h warifu-node backup --config "$config" --to "$to" --keys-to "$keys_to" && lengths >"$stamp"
}

while true; do
    if is_due && warifu-node probe --live --config "$config" >/dev/null; then
        back_up || run sleep "$retry_seconds"
    fi
    run sleep "$poll_seconds"
done
