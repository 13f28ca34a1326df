#!/bin/sh
# Runs a libFuzzer campaign for one target: native/fuzz/campaign.sh TARGET [SECONDS] [libFuzzer options]
#
# Coverage instrumentation and AddressSanitizer are unstable in rustc, so RUSTC_BOOTSTRAP enables them. Neither a nightly
# toolchain nor cargo-fuzz is needed, only a C++ compiler for libFuzzer itself.
# New inputs go to native/fuzz/found/TARGET and failing ones to native/fuzz/artifacts/TARGET. To keep a failing input as a
# regression test, copy it to native/fuzz/corpus/TARGET, which every `cargo test` replays.
set -eu

cd "$(dirname "$0")"
if [ $# -lt 1 ] || [ ! -f "fuzz_targets/$1.rs" ]; then
    echo "usage: native/fuzz/campaign.sh TARGET [SECONDS] [libFuzzer options]" >&2
    echo "targets: $(basename -s .rs fuzz_targets/*.rs | tr '\n' ' ')" >&2
    exit 2
fi
if ! command -v c++ >/dev/null; then
    echo "c++ was not found; it is needed to build libFuzzer (Debian: apt install g++)" >&2
    exit 1
fi
target=$1
seconds=${2:-60}
[ $# -ge 2 ] && shift
shift

triple=$(rustc -vV | sed -n 's/^host: //p')
export RUSTC_BOOTSTRAP=1
export RUSTFLAGS="-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
-Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
-Cllvm-args=-sanitizer-coverage-trace-compares -Ccodegen-units=1 -Zsanitizer=address --cfg fuzzing"
cargo build --profile fuzz --locked --target "$triple" --bin "$target"

mkdir -p "found/$target" "artifacts/$target"
exec "../../target/$triple/fuzz/$target" -max_total_time="$seconds" -max_len=65536 -artifact_prefix="artifacts/$target/" "$@" \
    "found/$target" "corpus/$target"
