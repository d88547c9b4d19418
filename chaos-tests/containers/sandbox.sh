# shellcheck shell=bash
# What .ci/trials/compose and .ci/trials/kubernetes share: namespaces without a route out, a Docker daemon in them, and checks.

step() { printf '\n== %s (%ds)\n' "$*" "$SECONDS"; }

fail() {
    echo "FAILED: $*" >&2
    exit 1
}

# expect PATTERN COMMAND...: the command succeeds, and its output matches the extended regular expression.
expect() {
    local output
    output="$("${@:2}" 2>&1)" || fail "${*:2}: $output"
    grep -E -- "$1" <<<"$output" || fail "${*:2} did not print '$1': $output"
}

# refused PATTERN COMMAND...: the command fails, and its output matches.
refused() {
    local output
    if output="$("${@:2}" 2>&1)"; then fail "${*:2} was not refused: $output"; fi
    grep -E -- "$1" <<<"$output" || fail "${*:2} did not print '$1': $output"
}

# eventually COMMAND...: repeats the command until it succeeds, for ten minutes at most.
eventually() {
    local deadline=$((SECONDS + 600)) output
    until output="$("$@" 2>&1)"; do
        [ "$SECONDS" -lt "$deadline" ] || fail "$*: $output"
        sleep 2
    done
    [ -z "$output" ] || echo "$output"
}

# Sets WARIFU_PROGRAMS to a release build, unless it names other programs.
require_programs() {
    if [ -z "${WARIFU_PROGRAMS:-}" ]; then
        cargo build --release --locked -p warifu -p warifu-node -p warifu-coordinator
        WARIFU_PROGRAMS="${CARGO_TARGET_DIR:-target}/release"
    fi
    WARIFU_PROGRAMS="$(realpath -e "$WARIFU_PROGRAMS")"
    export WARIFU_PROGRAMS
}

# run_in_sandbox COMMAND...: runs it as PID 1 of new namespaces, so that its mounts, links and processes end with it.
# WARIFU_SANDBOX is its scratch directory.
run_in_sandbox() {
    [ "$(id -u)" = 0 ] || fail "this needs root, for namespaces and containers"
    WARIFU_SANDBOX="$(mktemp -d -p "${SCRATCH:-/var/tmp}")"
    export WARIFU_SANDBOX
    cgroups_before="$(container_cgroups)"
    trap leave_sandbox EXIT
    unshare --net --mount --pid --uts --fork --kill-child --mount-proc "$@"
}

container_cgroups() {
    find /sys/fs/cgroup -depth -type d \( -path '*/k8s.io*' -o -path "*/warifu-${WARIFU_SANDBOX##*.}*" \)
}

# Cgroups outlive their namespaces.
leave_sandbox() {
    container_cgroups | grep -vxF -e "$cgroups_before" | xargs -r rmdir || true
    rm -rf --one-file-system "$WARIFU_SANDBOX"
}

# weigh_cgroup NAME: creates the containers' parent cgroup with the weight of seven daemons. By default all containers
# together weigh as much as one process, and starve on a busy machine.
weigh_cgroup() {
    if mkdir "/sys/fs/cgroup/cpu/$1" 2>/dev/null; then echo $((7 * 1024)) >"/sys/fs/cgroup/cpu/$1/cpu.shares"; fi
}

# hide DIRECTORY...: replaces each with an empty one in the sandbox.
hide() {
    local directory
    for directory in "$@"; do
        mkdir -p "$WARIFU_SANDBOX/root$directory"
        [ ! -d "$directory" ] || mount --bind "$WARIFU_SANDBOX/root$directory" "$directory"
    done
}

prepare_sandbox() {
    local setting resolver
    unset "${!DOCKER_@}" "${!COMPOSE_@}" KUBECONFIG
    ip link set lo up
    mount --make-rshared /
    # The resolver's file may be a link into /run.
    resolver="$(realpath -m /etc/resolv.conf)"
    cp /etc/resolv.conf "$WARIFU_SANDBOX"
    mount -t tmpfs tmpfs /run
    [ -e "$resolver" ] || install -D -m 644 "$WARIFU_SANDBOX/resolv.conf" "$resolver"
    hide /etc/docker
    # Docker and the kubelet would change these settings of the whole machine, so they are shown files instead.
    for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
        echo "${setting#*=}" >"/run/${setting//\//.}"
        mount --bind "/run/${setting//\//.}" "/proc/sys/${setting%=*}"
    done
}

# daemon PROGRAM ARGUMENT...: starts it in the background, with a log in the scratch directory.
daemon() { "$@" >>"$WARIFU_SANDBOX/${1##*/}.log" 2>&1 & }

# start_docker OPTION...: starts containerd and Docker, at their usual sockets in the sandbox's /run.
start_docker() {
    cat >"$WARIFU_SANDBOX/containerd.toml" <<END
version = 2
root = "$WARIFU_SANDBOX/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "warifu.test/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni.bin_dir = "/usr/lib/cni"
cni.conf_dir = "$WARIFU_SANDBOX/cni"
END
    weigh_cgroup "warifu-${WARIFU_SANDBOX##*.}"
    daemon containerd --config "$WARIFU_SANDBOX/containerd.toml"
    eventually test -S /run/containerd/containerd.sock
    daemon dockerd --containerd /run/containerd/containerd.sock --data-root "$WARIFU_SANDBOX/docker" \
        --exec-opt native.cgroupdriver=cgroupfs --cgroup-parent "/warifu-${WARIFU_SANDBOX##*.}" "$@"
    export DOCKER_HOST=unix:///run/docker.sock DOCKER_CONFIG="$WARIFU_SANDBOX/docker-client"
    eventually docker version --format 'Docker {{.Server.Version}}'
}
