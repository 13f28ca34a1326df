import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { buildableArchitectures } from '../../tools/release/architectures.js';
import { root } from '../support/cli/command-wrapper.js';
import { blocksOf } from '../support/cli/readme.js';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { DebianHost } from './debian-host.js';
import { releaseFile } from './release.js';

// The commands of docs/operating/install.md, on a clean Debian system. The tests of one host run in order.

removeDirectoriesAfterwards();

const guide = (heading: string) => blocksOf(heading, 'docs/operating/install.md').join('\n');
const mainPid = 'systemctl show --property MainPID --value millrace';
const patience = { timeout: 120_000, interval: 500 };
let host: DebianHost;

function useHostWith(file: RegExp): void {
  beforeAll(async () => {
    host = await DebianHost.boot([releaseFile(file)], 'private');
  });
  afterAll(() => host.shutDown());
}

const greetings = () => host.run('millrace consume greetings --from beginning --idle-exit 1');

async function metric(name: string): Promise<number> {
  const lines = (await host.run('curl --silent --fail 127.0.0.1:9080/metrics')).split('\n');
  const samples = lines.filter((line) => line.split(/[{ ]/)[0] === `millrace_${name}`);
  expect(samples, name).not.toEqual([]);
  return samples.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
}

describe('the .deb', () => {
  useHostWith(/\.deb$/);

  test('installs on a host without Node.js or a compiler, and acknowledges a record', async () => {
    expect(await host.run('type -P node nodejs npm cargo rustc cc || true')).toBe('');
    const start = performance.now();
    expect(await host.run(guide('Install the .deb'))).toContain('systemctl enable --now millrace');
    console.log(`from install to the first acknowledgement: ${((performance.now() - start) / 1000).toFixed(1)} s`);
    expect(await greetings()).toBe('hello\n');
    expect(await host.run('dpkg --verify millrace')).toBe('');
    expect(await host.run('. /usr/share/bash-completion/completions/millrace; complete -p millrace')).toContain('_millrace');
    const scripts = '/usr/share/zsh/vendor-completions/_millrace /usr/share/fish/vendor_completions.d/millrace.fish';
    expect(await host.run(`head --quiet --lines 1 ${scripts}`)).toMatch(/^#compdef millrace\n# fish completion/);
    expect(await host.run(guide('Check the host'))).toMatch(/^ok +data directory/m);
  });

  test('the unit has an exposure of at most 2.5, and its restrictions are in force', async () => {
    await host.run('systemd-analyze verify millrace.service; systemd-analyze security --threshold=25 millrace');
    const status = await host.run(`cat /proc/$(${mainPid})/status`);
    for (const line of ['Seccomp:\t2', 'NoNewPrivs:\t1', 'CapBnd:\t0000000000000000']) expect(status).toContain(line);
    expect(status).not.toMatch(/^Uid:\s+0\s/m);
    await expect(host.run(`nsenter --mount --target $(${mainPid}) touch /etc/millrace/x`)).rejects.toThrow('Read-only');
  });

  test('under those restrictions the node uses io_uring and sendfile, compacts, and serves the console', async () => {
    const records = `head -c 9000000 /dev/urandom | base64 -w 1000 | sed 's/^/key:/'`;
    await host.runOnNetwork(`${records} | kcat -P -b 127.0.0.1 -t large`);
    // After the restart, those records are no longer in the node's memory.
    await host.run(`echo '{"data": "/var/lib/millrace", "shards": 1, "log.cleaner.backoff.ms": 200}' >/etc/millrace/millrace.config.json
      systemctl restart millrace
      millrace topic create latest --config cleanup.policy=compact --config segment.bytes=1048576`);
    await host.runOnNetwork(`${records} | kcat -P -b 127.0.0.1 -t latest -K: -z zstd`);
    await vi.waitFor(async () => {
      expect(await host.runOnNetwork('kcat -C -b 127.0.0.1 -t large -e -q | wc -l')).toBe('12000\n');
      expect(await metric('gateway_kafka_zero_copy_bytes_total')).toBeGreaterThan(0);
      expect(await metric('cleaner_removed_records_total')).toBeGreaterThan(0);
    }, patience);
    expect(await metric('gateway_kafka_epoll_fallback')).toBe(0);
    const log = await host.run('journalctl --unit millrace --output cat');
    expect(log).toContain('"io":"uring"');
    expect(log).not.toMatch(/"level":[56]0|not permitted|EPERM/);
    expect(await host.run('curl --silent --fail 127.0.0.1:9080/')).toContain('<title>');
    expect(await host.run('curl --silent --fail 127.0.0.1:9080/sdk.js')).toContain('export');
  });

  test('systemd restarts a killed node, which has kept its records', async () => {
    await host.run('systemctl kill --signal KILL millrace');
    await vi.waitFor(async () => {
      expect(await host.run('systemctl show --property NRestarts,SubState millrace')).toBe('NRestarts=1\nSubState=running\n');
    }, patience);
    expect(await greetings()).toBe('hello\n');
  });

  test('an upgrade leaves the running node and its files alone, and neither it nor a downgrade loses records', async () => {
    const version = async () => JSON.parse(await host.run('curl --silent --fail 127.0.0.1:9080/api/v1/node')).version;
    const [pid, oldVersion] = [await host.run(mainPid), await version()];
    // The newer package's record worker differs from the one that the running node has yet to load: it fails.
    await host.run(`dpkg-deb --raw-extract millrace_*.deb newer
      sed -i 's/^Version: .*/Version: 99.0.0/' newer/DEBIAN/control
      sed -i 's/"version": ".*"/"version": "99.0.0"/' newer/usr/lib/millrace/package/package.json
      echo 'throw new Error("newer")' >newer/usr/lib/millrace/package/dist/program/record-worker.js
      dpkg-deb -Znone --build newer newer.deb`);
    expect(await host.run('dpkg --install newer.deb')).toContain('keeps its version until');
    expect([await host.run(mainPid), await version()]).toEqual([pid, oldVersion]);
    const records = '127.0.0.1:9080/api/v1/topics/greetings/partitions/0/records?offset=0';
    expect(await host.run(`curl --silent --fail '${records}'`)).toContain('hello');
    expect(await host.run('cat /etc/millrace/millrace.config.json')).toContain('log.cleaner.backoff.ms');

    await host.run('systemctl restart millrace; echo again | millrace produce greetings');
    expect(await version()).toBe('99.0.0');
    await host.run('dpkg --install millrace_*.deb; systemctl restart millrace');
    expect([await version(), await greetings()]).toEqual([oldVersion, 'hello\nagain\n']);
    // The first copy was no longer in use at the last install.
    expect(await host.run('ls -d /usr/lib/millrace/release-* | wc -l')).toBe('2\n');
  });

  test('the documented steps secure the node', async () => {
    await host.run('echo 127.0.0.1 broker.example >>/etc/hosts');
    expect(await host.run(guide('Secure a packaged node'))).toContain('greetings');
    await expect(host.run('. node-1/admin.env; unset MILLRACE_USER MILLRACE_PASSWORD; millrace topic list')).rejects.toThrow(
      /log ?in/i,
    );
    expect(await host.run('ls /etc/millrace')).not.toMatch(/ca\.key|admin/);
  });

  test('a purge stops the node, removes the program and keeps the data', async () => {
    expect(await host.run('dpkg --purge millrace')).toContain('/var/lib/millrace was kept');
    expect(await host.run('systemctl is-active millrace || true')).toBe('inactive\n');
    expect(await host.run('find /usr /etc/systemd -name "*millrace*"')).toBe('');
    expect(await host.run('ls /var/lib/millrace')).toContain('superblock.a');
  });
});

describe('the tarball', () => {
  useHostWith(/\.tar\.gz$/);

  test('installs with the documented commands, and acknowledges a record', async () => {
    await host.run(guide('Install the tarball'));
    expect(await greetings()).toBe('hello\n');
    await host.run('systemctl stop millrace');
  });

  test("the compose file's commands form a cluster when io_uring is blocked, as it is in Docker", async () => {
    const compose = readFileSync(join(root, 'compose.yaml'), 'utf8');
    const commands = [...compose.matchAll(/command: >-\n((?: {6}.*\n)+)/g)].map(([, lines = '']) => lines.replace(/\s+/g, ' '));
    expect(commands).toHaveLength(3);
    const properties = '-p DynamicUser=yes -p SystemCallFilter=~io_uring_setup -p SystemCallErrorNumber=EPERM';
    for (const [index, command] of commands.entries()) {
      const name = `node-${index + 1}`;
      await host.run(`echo 127.0.0.1${index} ${name} >>/etc/hosts
        systemd-run --unit ${name} ${properties} -p StateDirectory=${name} -E MILLRACE_DATA=/var/lib/${name} millrace ${command}`);
    }
    await vi.waitFor(() => host.run('curl --silent --fail-early --fail node-{1,2,3}:9080/readyz'), patience);
    const output = await host.run(`export MILLRACE_BOOTSTRAP=node-2:9080
      millrace topic create orders; echo first | millrace produce orders; millrace consume orders --from beginning --max 1`);
    expect(output).toMatch(/replication factor 3,.*\nfirst\n$/);
    expect(await host.runOnNetwork('kcat -L -b 127.0.0.10:19092')).toContain('node-3:19092');
    expect(await host.runOnNetwork('kcat -L -b 127.0.0.10:9092')).toContain('127.0.0.1:9094');
    expect(await host.run('journalctl --unit node-1 --output cat')).toContain('"io":"fallback"');
  });
});

test('SHA256SUMS matches the files', () => {
  const output = execFileSync('sha256sum', ['--check', 'SHA256SUMS'], { cwd: join(root, 'dist/release'), encoding: 'utf8' });
  // Four npm packages and the API reference, and a tarball and a .deb for each architecture.
  expect(output.match(/: OK$/gm)).toHaveLength(5 + 2 * buildableArchitectures().length);
});
