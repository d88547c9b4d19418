# shellcheck shell=bash

# may_install WHAT: says what comes next. Where ASK_BEFORE_INSTALLING is set and CI is not, it needs the user's consent.
may_install() {
    local answer=
    echo "This needs to install $1." >&2
    [[ -n ${ASK_BEFORE_INSTALLING:-} && ${CI:-false} == @(false|0) ]] || return 0
    [ ! -t 0 ] || read -rp "Go on? [y/N] " answer || echo >&2
    [[ ${answer,,} != @(y|yes) ]] || return 0
    echo "FAILED: nothing of that was installed; agree at a terminal or by CI=true, or run .ci/quick-tests, which needs none of it" >&2
    exit 2
}

# install_missing WHAT=PACKAGE...: installs the Debian package of each program, or pattern of a path, that is not there.
install_missing() {
    local one missing=() as_root=()
    for one in "$@"; do
        command -v "${one%=*}" >/dev/null || compgen -G "${one%=*}" >/dev/null || missing+=("${one#*=}")
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    if ! command -v apt-get >/dev/null; then
        echo "error: install what Debian calls ${missing[*]}; or run .ci/quick-tests, which needs none of it" >&2
        return 1
    fi
    [ "$(id -u)" = 0 ] || as_root=(sudo)
    may_install "Debian packages as root, which may start services: ${missing[*]}"
    "${as_root[@]}" apt-get update -q &&
        "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends "${missing[@]}" &&
        return
    echo "FAILED: apt-get could not install ${missing[*]}; its error is above" >&2
    return 1
}

TOOLS="${XDG_CACHE_HOME:-$HOME/.cache}/warifu-tools"

# install_cargo_tool NAME OLDEST VERSION: puts NAME on the PATH, in version OLDEST or later. It takes a ready build where there
# is a way to one, because compiling VERSION takes minutes.
install_cargo_tool() {
    local name="$1" oldest="$2" version="$3"
    PATH="$TOOLS/$name/bin:$PATH"
    is_installed() { { echo "$oldest" && "$name" --version | awk 'NR == 1 { sub(/^v/, "", $2); print $2 }'; } 2>/dev/null | sort -CV; }
    is_installed || may_install "$name in $TOOLS"
    if ! is_installed && command -v micromamba >/dev/null; then
        micromamba create -q -y -p "$TOOLS/$name" -c conda-forge "$name>=$oldest,<=$version" || echo "micromamba has no $name"
    fi
    # A tool's own manifest may optimize all its dependencies, even with --debug.
    is_installed || RUSTC_WORKSPACE_WRAPPER='' CARGO_PROFILE_DEV_DEBUG=0 \
        cargo install "$name" --debug --locked --version "$version" --root "$TOOLS/$name" \
        --config 'profile.dev.package."*".opt-level=0'
    hash -r
}

install_test_tools() {
    PATH="$PATH:/usr/sbin:/sbin"
    install_missing softhsm2-util=softhsm2 javac=openjdk-17-jdk-headless openssl=openssl \
        promtool=prometheus curl=curl jq=jq /usr/share/java/gson.jar=libgoogle-gson-java \
        xz=xz-utils systemd-analyze=systemd ip=iproute2 setpriv=util-linux python3=python3 node=nodejs \
        swtpm=swtpm '/usr/lib/*/libtpm2_pkcs11.so.1=libtpm2-pkcs11-1' '/usr/lib/*/libtss2-tcti-swtpm.so.0=libtss2-tcti-swtpm0' \
        '/usr/lib/*/faketime/libfaketime.so.1=libfaketime'
    install_cargo_tool cargo-nextest 0.9.132 0.9.143
}
