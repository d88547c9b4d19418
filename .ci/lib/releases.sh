# shellcheck shell=bash
# The released commits, oldest first.
# shellcheck disable=SC2034 # The scripts that source this file use it.
RELEASES=(d61ce2c 49a755f 87c1f2b 51cd4c6)

require_commits() {
    local release
    for release in "$@"; do
        git cat-file -e "$release^{commit}" 2>/dev/null ||
            { echo "error: there is no commit $release; in a shallow clone, run \`git fetch --unshallow\`" >&2; exit 2; }
    done
}
