import { execFile } from 'node:child_process';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, test } from 'vitest';
import { architectures, crossLinker } from '../../tools/release/architectures.js';
import { root } from '../support/cli/command-wrapper.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { runOnArm64 } from './arm64-machine.js';
import { releaseFile } from './release.js';

// The Rust core and the arm64 tarball on arm64 kernels. The emulator keeps the host's memory ordering, so these tests cannot
// find a missing barrier.

removeDirectoriesAfterwards();

const execute = promisify(execFile);
const runMsMax = 1_800_000;

/** The Rust tests that use real files, sockets or wake-ups. */
const kernelTests = ['io::', 'zero_copy::', 'direct_io::', 'real_files'];
/** These make no system calls of their own, or repeat other tests with more seeds. They would take most of the time. */
const skippedTests = ['io::disk::sim::', 'contract_tests::sim::', '::tls_over_sim::', '::long::'];

/** Posts the numbers from 1, one at a time, and kills the node while more are being sent. */
const killScript = `
set -o pipefail
start() {
  rm -f ready; bin/millrace start --data data --shards 2 >ready & node=$!
  until [ -s ready ]; do kill -0 $node; sleep 1; done
}
post() {
  wget -q -O - --header 'Content-Type: application/json' --post-data '{"records": [{"value": '$1'}]}' \\
    http://127.0.0.1:9080/api/v1/topics/numbers/records
}
start
wget -q -O - http://127.0.0.1:9080/metrics | grep ^millrace_gateway_kafka_epoll_fallback
bin/millrace topic create numbers
head -c 6000000 /dev/urandom | base64 -w 1000 >large
bin/millrace produce large --compression zstd <large 2>&1 | cat
touch acknowledged
number=1
while response=$(post $number); do echo "acknowledged $number $response" >>acknowledged; number=$((number + 1)); done &
until [ $(wc -l <acknowledged) -ge 100 ]; do kill -0 $!; sleep 1; done
kill -9 $node; wait
start
cat acknowledged
bin/millrace consume numbers --until end --format 'stored %v\\n'
bin/millrace consume large --until end | cmp - large
kill $node; wait $node`;

describe.each([
  { kernel: 'linux-image-arm64', pageKiB: 4 },
  { kernel: 'linux-image-arm64-16k', pageKiB: 16 },
])('with pages of $pageKiB KiB', { timeout: runMsMax + 900_000 }, ({ kernel, pageKiB }) => {
  async function run(directory: string, script: string): Promise<string> {
    const output = await runOnArm64(kernel, directory, script, runMsMax);
    expect(output).toMatch(new RegExp(`^Linux \\S+ aarch64, pages of ${pageKiB} KiB$`, 'm'));
    console.log(output.match(/^(Linux|test result).*/gm)?.join('\n'));
    return output;
  }

  test('the Rust tests of files and sockets pass, on io_uring and without it', async () => {
    const directory = await newDirectory();
    cpSync(await rustTests(), join(directory, 'tests'));
    const output = await run(directory, `./tests --color never ${kernelTests.join(' ')} --skip ${skippedTests.join(' --skip ')}`);
    // The io_uring fixtures panic where the kernel has none, so a test that has passed has used it.
    const names = ['files::uring::', 'files::fallback::', 'contract_tests::uring::', 'on_io_uring', ...kernelTests];
    for (const name of names) expect(output).toMatch(new RegExp(`^test \\S*${name}\\S* \\.\\.\\. ok$`, 'm'));
    expect(output).toMatch(/^test result: ok\. \d+ passed; 0 failed; 0 ignored/m);
  });

  test('a node on io_uring that is killed returns every record that it has acknowledged', async () => {
    const directory = await newDirectory();
    await execute('tar', ['-xzf', releaseFile(/\.tar\.gz$/, 'arm64'), '-C', directory, '--strip-components=1']);
    const output = await run(directory, killScript);
    expect(output.match(/"isFresh":\w+|"io":"\w+"/g)).toEqual([
      '"isFresh":true',
      '"io":"uring"',
      '"isFresh":false',
      '"io":"uring"',
    ]);
    expect(output).toMatch(/^millrace_gateway_kafka_epoll_fallback\S* 0$/m);
    expect(output).not.toMatch(/"level":[56]0/);
    const numbersOf = (line: RegExp) => [...output.matchAll(line)].map(([, number]) => Number(number));
    const acknowledged = numbersOf(/^acknowledged (\d+) .*"durability":"fsync"/gm);
    expect(acknowledged.length).toBeGreaterThanOrEqual(100);
    // The record that was in flight at the kill may have been stored too.
    expect([acknowledged, [...acknowledged, acknowledged.length + 1]]).toContainEqual(numbersOf(/^stored (\d+)$/gm));
  });
});

/** Builds the test binary of the stage rust-arm64, unless it is up to date, and returns its path. */
async function rustTests(): Promise<string> {
  const target = architectures.arm64.rustTarget;
  const build = `test --locked --no-default-features --features testing --lib --target ${target} --no-run`;
  const options = { cwd: root, env: { ...process.env, ...crossLinker }, maxBuffer: 64 << 20 };
  const { stdout } = await execute('cargo', [...build.split(' '), '--message-format=json-render-diagnostics'], options);
  const path = /"executable":"([^"]+)"/.exec(stdout)?.[1];
  if (path === undefined) throw new Error(`cargo ${build} named no executable`);
  return path;
}
