# shellcheck shell=bash
# when_idle COMMAND...: runs it in the processor time that nothing else wants. `nice` alone would compete with the nodes'
# ceremonies, which run at nice 19.
when_idle() {
    if chrt --idle 0 true 2>/dev/null; then chrt --idle 0 "$@"; else nice -n 19 "$@"; fi
}

# install_missing WHAT=PACKAGE...: installs the Debian package of each program, or pattern of a path, that is not there.
install_missing() {
    local one missing=() as_root=()
    for one in "$@"; do
        command -v "${one%=*}" >/dev/null || compgen -G "${one%=*}" >/dev/null || missing+=("${one#*=}")
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    if ! command -v apt-get >/dev/null; then
        echo "error: install what Debian calls ${missing[*]}; or run \`cargo test --workspace\`, which needs none of it" >&2
        return 1
    fi
    [ "$(id -u)" = 0 ] || as_root=(sudo)
    "${as_root[@]}" apt-get update -q
    "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends "${missing[@]}"
}
