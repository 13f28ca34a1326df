import { spawnSync } from 'node:child_process';
import { crossTools } from '../release/architectures.ts';
import { chromiumPath } from './chromium.ts';
import { postgresProgram } from './postgres.ts';

const diskProbe = `
place=$(mktemp -d) && ls /usr/lib/*/faketime && command -v fstrim resizepart >/dev/null && unshare --mount sh -ec '
  mount -t tmpfs -o size=8m tmpfs "$0" && cd "$0" && truncate -s 4M image && mkdir disk
  device=$(losetup --find --show --partscan image) && trap "losetup --detach $device" EXIT
  addpart "$device" 1 2048 4096 && mkfs.ext4 -q "\${device}p1" && mount "\${device}p1" disk' "$place"
status=$?; rmdir "$place"; exit $status`;

/** The pinned wheels are for this version. lz4, which the Kafka clients need, has none for 3.15. */
const pythonProbe = "python3 -c 'import sys, venv, ensurepip; sys.exit(sys.version_info[:2] != (3, 14))'";

const clusterFaultsProbe = `
ip link add hub type bridge; nft add table inet probe; mvn --version; javac -version; losetup --find; mkfs.xfs -V; ls /usr/lib/*/faketime
${pythonProbe}`;

const arm64Probe = `
qemu-aarch64-static --version; aarch64-linux-gnu-gcc --version; ls /usr/aarch64-linux-gnu/lib/libstdc++.so.6
ls "$(rustc --print target-libdir --target aarch64-unknown-linux-gnu)"`;

// The tools that may be missing. A stage that needs one of them is skipped without it, while any other missing tool is a
// failure. MILLRACE_NO_SKIP=1 (set in .ci/run) forbids skipping, except for the tools listed in MILLRACE_MAY_SKIP, which is
// meant for privileges that no package can provide.
export const optionalTools = {
  chromium: {
    probe: [chromiumPath(), '--version'],
    install: 'apt-get install chromium, or MILLRACE_CHROMIUM=/path/to/chromium',
  },
  // Partitioned loop devices in a private mount namespace, as test/support/faulty-disk.mjs requires, libfaketime and kcat.
  disks: {
    probe: ['sh', '-c', `kcat -V || exit; ${diskProbe}`],
    install: 'root with loop devices; apt-get install e2fsprogs xfsprogs mount util-linux perl-base libfaketime kcat',
  },
  // A token bucket filter on loopback in a private network namespace, as test/fault/network/link.ts requires.
  tc: {
    probe: ['unshare', '--net', 'tc', ...'qdisc add dev lo root tbf rate 1mbit burst 64k latency 1ms'.split(' ')],
    install: 'root and a kernel with sch_tbf; apt-get install iproute2 util-linux',
  },
  // Packet filters and disks in private namespaces, libfaketime, and the Java and Python clients, as test/fault/cluster requires.
  clusterFaults: {
    probe: ['unshare', '--net', '--pid', '--fork', '--mount-proc', 'sh', '-ec', clusterFaultsProbe],
    install:
      'root; apt-get install nftables iproute2 util-linux e2fsprogs xfsprogs libfaketime; JDK 25, Maven 3.10 and Python 3.14',
  },
  // Delays packets between tap devices, as test/fault/network/zones.ts requires.
  wirefilter: {
    probe: ['sh', '-c', 'command -v wirefilter && command -v vde_switch && test -c /dev/net/tun'],
    install: 'apt-get install vde-switch vde-wirefilter',
  },
  // A Debian system that boots in a container, and the clients that test/packages points at it.
  debianContainer: {
    probe: [
      'unshare',
      '--mount',
      'sh',
      '-ec',
      'debootstrap --version; systemd-nspawn --version; promtool --version; kcat -V; ip -V; nft --version',
    ],
    install: 'root on Debian; apt-get install debootstrap systemd-container prometheus kcat iproute2 nftables',
  },
  // The compilers with which an x64 machine builds for arm64, and the emulator that runs one arm64 program.
  arm64: {
    probe: ['sh', '-ec', arm64Probe],
    install: `x64 Debian; ${crossTools}; apt-get install qemu-user-static libstdc++6-arm64-cross`,
  },
  // Boots Debian's arm64 kernels, as test/packages/arm64-machine.ts requires.
  arm64Machine: {
    probe: ['sh', '-ec', 'PATH=$PATH:/usr/sbin; qemu-system-aarch64 --version; cpio --version; mke2fs -V; xz -V; apt-get -v'],
    install: 'Debian; apt-get install qemu-system-arm cpio e2fsprogs xz-utils',
  },
  // Java sources are run directly, and jars are downloaded.
  jvm: {
    probe: ['sh', '-c', 'mvn --version && javac -version'],
    install: 'JDK 25 and Maven 3.10, or later ones',
  },
  // The TLS scanner testssl.sh, under the name that Debian gives it.
  testssl: { probe: ['sh', '-c', 'command -v testssl'], install: 'apt-get install testssl.sh' },
  // Go modules are downloaded, and they declare the Go version that they need.
  go: {
    probe: ['sh', '-c', 'cd test/conformance/go && go list -m'],
    install: 'Go 1.27 or later, from go.dev',
  },
  // The shells, other than bash, for which millrace has completion.
  shells: { probe: ['sh', '-c', 'zsh --version && fish --version'], install: 'apt-get install zsh fish' },
  // A Kafka client based on librdkafka.
  kcat: { probe: ['kcat', '-V'], install: 'apt-get install kcat' },
  // Installs the packages' Node.js, PostgreSQL 18, actionlint and SeaweedFS, the S3 server of the tests, from conda-forge.
  micromamba: { probe: ['micromamba', '--version'], install: 'micromamba, from the Mamba project' },
  // The programs of the PostgreSQL server. Each test starts its own server.
  postgres: {
    probe: [postgresProgram('initdb'), '--version'],
    install: 'apt-get install postgresql, version 15 or later, or MILLRACE_POSTGRES_BIN=/path/to/bin',
  },
  prometheus: { probe: ['promtool', '--version'], install: 'apt-get install prometheus' },
  nginx: { probe: ['sh', '-c', 'PATH=$PATH:/usr/sbin nginx -v'], install: 'apt-get install nginx' },
  curl: { probe: ['curl', '--version'], install: 'apt-get install curl' },
  faketime: { probe: ['sh', '-c', 'ls /usr/lib/*/faketime'], install: 'apt-get install libfaketime' },
  // The binary of uWebSockets.js, and a glibc for it: the system's, or one that test/support/with-uwebsockets.mjs installs.
  uwebsockets: {
    probe: [
      'sh',
      '-ec',
      'ls node_modules/@uwsjs/*/uws.node; micromamba --version || ! ldd node_modules/@uwsjs/*/uws.node 2>&1 | grep "not found"',
    ],
    install: 'x64 and Node.js 26; with a glibc older than 2.38, also micromamba, from the Mamba project',
  },
  // The idle counts rewrite the addon's x64 instructions.
  x64Binutils: {
    probe: ['sh', '-c', 'objdump --version && [ "$(uname -m)" = x86_64 ]'],
    install: 'x64; apt-get install binutils',
  },
  clippy: { probe: ['cargo', 'clippy', '--version'], install: 'rustup component add clippy' },
  // Some distributions ship venv without the pip that it needs, which only importing ensurepip reveals.
  python: { probe: ['sh', '-c', pythonProbe], install: 'Python 3.14, as .python-version says, with venv' },
  rustfmt: { probe: ['cargo', 'fmt', '--version'], install: 'rustup component add rustfmt' },
} as const satisfies Readonly<Record<string, { readonly probe: readonly [string, ...string[]]; readonly install: string }>>;

export type OptionalTool = keyof typeof optionalTools;

export function isPresent(tool: OptionalTool): boolean {
  const [command, ...args] = optionalTools[tool].probe;
  return spawnSync(command, args, { stdio: 'ignore' }).status === 0;
}
