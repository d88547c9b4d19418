# shellcheck shell=bash
# The commit of the last release.
RELEASE=6e432e56

require_release() {
    git cat-file -e "$RELEASE^{commit}" 2>/dev/null ||
        { echo "error: there is no commit $RELEASE; in a shallow clone, run \`git fetch --unshallow\`" >&2; exit 2; }
}
