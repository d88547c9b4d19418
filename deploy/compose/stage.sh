#!/bin/sh
# Puts the release binaries and the shared libraries that they need into ./image, for the Dockerfile beside this script.
# Usage: stage.sh [DIRECTORY WITH THE BINARIES]   (default: target/release of this repository)
set -eu
here=$(cd "$(dirname "$0")" && pwd)
built=${1:-$here/../../target/release}
image=$here/image
rm -rf "$image"
mkdir -p "$image/usr/bin" "$image/tmp"
for name in warifu-node warifu-coordinator; do
    cp "$built/$name" "$image/usr/bin/"
    # Extract the library paths from ldd's output.
    ldd "$built/$name" | grep -o '/[^ ]*' | while read -r library; do
        mkdir -p "$image$(dirname "$library")"
        cp -L "$library" "$image$library"
    done
done
echo "staged in $image"
