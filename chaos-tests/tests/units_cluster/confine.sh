# Runs a daemon where its unit puts it. Arguments: the file with what the unit says and where things lie, then the call that a local cluster makes,
# of which the program and the configuration are replaced by those of the unit.
set -eu
if [ -z "${IN_PLACE:-}" ]; then
    IN_PLACE=1 exec unshare --mount --uts sh "$0" "$@"
fi
. "$1"
command=$3 word=$4

is() { eval "[ \"\${$1:-}\" = \"$2\" ]"; }
empty() { mount -t tmpfs -o "mode=$2" none "$1"; }

# The machine as the manual has it: /etc with its configuration, the program, the directories that the service manager makes.
while read -r from to; do mount --bind "$from" "$to"; done < "$binds"
if is PrivateDevices yes; then
    empty "$machine/dev" 755
    for device in null zero full random urandom tty; do
        touch "$machine/dev/$device"
        mount --bind "/dev/$device" "$machine/dev/$device"
    done
    mkdir "$machine/dev/shm"
    mount --rbind "$machine/dev" /dev
fi
if is ProtectHome yes; then
    for home in /home /root /run/user; do [ ! -d "$home" ] || empty "$home" 000; done
fi

writable=""
for path in ${StateDirectory:+/var/lib/$StateDirectory} ${RuntimeDirectory:+/run/$RuntimeDirectory} ${ReadWritePaths:-}; do
    case $path in -*) path=${path#-}; [ -e "$path" ] || continue ;; esac
    mount --bind "$path" "$path"
    writable="$writable $path"
done
if is PrivateTmp yes; then
    for path in /tmp /var/tmp; do empty "$path" 1777; writable="$writable $path"; done
fi
takes_writes() { if [ -d "$1" ]; then touch "$1/probe"; else true >> "$1"; fi 2>/dev/null; }
if is ProtectSystem strict; then
    protected="/etc /usr /var/lib"
    for path in $(cut -d' ' -f5 /proc/self/mountinfo | sort -u); do
        case $path in /proc* | /sys* | /dev*) continue ;; esac
        case "$writable " in *" $path "*) continue ;; esac
        # What another mount lies over cannot be reached.
        mount -o remount,bind,ro "$path" 2>/dev/null || true
        protected="$protected $path"
    done
    for path in $protected; do
        if takes_writes "$path"; then echo "$path can be written to" >&2; exit 126; fi
    done
fi
if is ProtectProc invisible; then
    subset=""
    if is ProcSubset pid; then subset=,subset=pid; fi
    mount -t proc -o "hidepid=invisible$subset" proc /proc
fi
if is ProtectKernelTunables yes; then
    mount -o remount,bind,ro /sys
    if [ -d /proc/sys ]; then mount --bind /proc/sys /proc/sys && mount -o remount,bind,ro /proc/sys; fi
fi

cd /
umask "${UMask:-0022}"
ulimit -c "${LimitCORE:-0}"
# Where this machine lets nobody have more, less must do.
ulimit -l "$(echo "${LimitMEMLOCK:-64}" | sed s/infinity/unlimited/)" 2>/dev/null || true
set -- "$program" "$command" "$word" $arguments
if [ -n "$groups" ]; then groups="--groups=$groups"; else groups=--clear-groups; fi
exec env -i PATH=/usr/local/bin:/usr/bin:/bin setpriv --reuid="$uid" --regid="$uid" "$groups" \
    ${NoNewPrivileges:+--no-new-privs} ${CapabilityBoundingSet+--bounding-set=-all} ${AmbientCapabilities+--inh-caps=-all --ambient-caps=-all} \
    "$confine" "$@"
