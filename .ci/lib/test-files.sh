# shellcheck shell=bash
# Exports WARIFU_SAMPLES and WARIFU_RELEASED as absolute paths. Source it before a `cd`, so that a relative path is the
# caller's. A variable stays empty if it was not given and its default does not exist.
for variable in WARIFU_SAMPLES WARIFU_RELEASED; do
    default="${variable#WARIFU_}"
    directory="${!variable:-$(dirname "${BASH_SOURCE[0]}")/../../../shared/${default,,}}"
    if [ -d "$directory" ]; then
        export "$variable=$(realpath "$directory")"
    elif [ -n "${!variable:-}" ]; then
        echo "FAILED: no test has run: $variable names $directory, which is no directory; correct it or unset it" >&2
        exit 2
    fi
done
