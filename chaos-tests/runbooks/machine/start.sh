#!/bin/bash
# Makes the namespaces that this runs in a machine of its own: the files of this one with its own changes over them, and
# nothing of another cluster. Arguments: its directory, its name, the programs' directory, the people's directory.
set -eu
place=$1 name=$2 programs=$3 people=$4
root="$place/root"
mkdir -p "$place/changes" "$place/work" "$root"
mount -t overlay overlay -o "lowerdir=/,upperdir=$place/changes,workdir=$place/work" "$root"
[ -e "$place/has-run" ] || rm -rf "$root"/var/backups/warifu* "$root/etc/warifu" "$root"/var/lib/warifu-* "$root"/etc/systemd/system/warifu-*
mount --rbind /dev "$root/dev"
mount --bind /sys "$root/sys"
mount -t proc proc "$root/proc"
mount -t tmpfs tmpfs "$root/run"
mount -t tmpfs -o mode=1777 tmpfs "$root/tmp"
mkdir -p "$root/home/people"
mount --bind "$programs" "$root/usr/local/bin"
mount --bind "$people" "$root/home/people"
touch "$root/etc/hosts"
mount --bind "$people/.hosts" "$root/etc/hosts"
printf 'hosts: files\npasswd: files\ngroup: files\n' >"$root/etc/nsswitch.conf"
hostname "$name"
touch "$place/has-run"
# The first process: it also buries the dead. The machine ends with it.
# It reports only from its new root, which is the root of every command that enters the machine.
exec chroot "$root" bash -c 'trap "exit 0" TERM; touch /proc/self/fd/3/ready; exec 3<&-; sleep infinity & wait' 3<"$place"
