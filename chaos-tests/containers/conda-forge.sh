# shellcheck shell=bash
# install_from_conda_forge DIRECTORY PACKAGE...: installs programs that Debian lacks into DIRECTORY/bin.
# Without micromamba it uses rattler, the conda project's installer on PyPI. It needs .ci/lib/packages.sh.
install_from_conda_forge() {
    if command -v micromamba >/dev/null; then
        micromamba create -q -y -p "$1" -c conda-forge "${@:2}"
        return
    fi
    install_missing python3=python3
    python3 -c 'import ensurepip' 2>/dev/null || install_missing '/usr/lib/python3*/ensurepip=python3-venv'
    python3 -m venv "$1-rattler"
    "$1-rattler/bin/pip" install -q py-rattler==0.28.0
    "$1-rattler/bin/python" - "$@" <<'END'
import asyncio, os, sys
from rattler import VirtualPackage, install, solve

async def main(directory, *packages):
    records = await solve(["conda-forge"], packages, virtual_packages=VirtualPackage.detect())
    await install(records, directory, show_progress=False)

asyncio.run(main(*sys.argv[1:]))
# The threads of rattler can crash the interpreter while it shuts down.
os._exit(0)
END
}
