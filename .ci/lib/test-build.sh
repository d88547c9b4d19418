# shellcheck shell=bash
# The settings of the build that the gate and .ci/tests share.

export TEST_PROFILE=clusters
# AWS-LC then takes its seed from the kernel. Gathering CPU jitter in every process costs a twentieth of the tests' time.
export AWS_LC_SYS_NO_JITTER_ENTROPY=1
# Cargo keeps builds apart by this path, so a weakened copy always needs it: it shares the checkout's build directory.
if [ -n "${WARIFU_WEAKENED:-}" ] || clippy-driver --version >/dev/null 2>&1; then
    export RUSTC_WORKSPACE_WRAPPER="$PWD/.ci/lib/compiler"
fi
