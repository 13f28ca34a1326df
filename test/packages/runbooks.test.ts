import { cpSync, globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { root } from '../support/cli/command-wrapper.js';
import { blocksOf } from '../support/cli/readme.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { hurryPrometheus, incidents, page, patience, run, stopPostgres, take, untilInSync } from './incidents.js';
import { bootSite, brokers, debians, drives, editInventory, onControl, prometheus, site, slow } from './playbook.js';

// Runs every command of docs/OPERATING.md as root on the first host of the playbook's cluster, after the runbook's fault.

/** Each drive is a file system of its own, so that it can be filled and frozen. Its image is sparse. */
async function mountLoopDevices(name: string): Promise<void> {
  const [host, folder] = [site.host(name), await newDirectory()];
  for (const [index, path] of drives.split(' ').entries()) {
    const image = join(folder, `${index}`);
    const device = (
      await host.runOnNetwork(`truncate -s 16G ${image}; mkfs.ext4 -q -m 0 ${image}; losetup --find --show ${image}`)
    ).trim();
    // Detaching takes effect when the container ends.
    await host
      .run(
        `mkdir -p ${path} /drives${path}; mknod ${device} b 7 ${device.replace(/\D+/, '')}; mount -o discard ${device} /drives${path}; mount --bind /drives${path} ${path}`,
      )
      .finally(() => host.runOnNetwork(`losetup --detach ${device}`));
  }
}

/** Pending alerts count, so that no test waits for a rule's `for`. */
async function activeAlert(alert: string): Promise<{ readonly annotations: Record<string, string> } | undefined> {
  const { alerts } = await prometheus('alerts');
  return alerts.find(({ labels }: { labels: Record<string, string> }) => labels['alertname'] === `Millrace${alert}`);
}

const untilActive = (alert: string, expected = true) =>
  vi.waitFor(async () => expect((await activeAlert(alert)) !== undefined, alert).toBe(expected), patience);

async function expectLinkToOpen(alert: string): Promise<void> {
  const [address, name] = (await activeAlert(alert))?.annotations['runbook']?.split('#') ?? [];
  const opened = await onControl(`curl --silent --show-error --fail --cacert secrets/ca.pem ${address}`);
  expect(opened).toContain(`id="${name}">Millrace${alert}<`);
}

beforeAll(async () => {
  await bootSite();
  for (const name of brokers) await mountLoopDevices(name);
  editInventory('    millrace_settings:\n', '    millrace_settings:\n      memory: 256MiB\n      journal: 64MiB\n');
  await debians();
  await hurryPrometheus();
  await run(`millrace topic create orders --partitions 6; seq 1000 | millrace produce orders
    millrace group reset shipping --topic orders --to earliest --execute
    millrace topic create unreplicated --partitions 3 --replication-factor 1 --config min.insync.replicas=1
    millrace topic create strict --partitions 3 --config min.insync.replicas=3`);
  for (const library of globSync('/usr/lib/*/faketime/libfaketimeMT.so.1'))
    for (const name of brokers) cpSync(library, join(site.host(name).directory, 'usr/lib/faketime.so'));
});
removeDirectoriesAfterwards();
afterAll(() => stopPostgres().finally(() => site.shutDown()));

const alerts = readFileSync(join(root, page), 'utf8').match(/(?<=^### Millrace)\w+/gm) ?? [];

test('every runbook has an incident', () => {
  expect(Object.keys(incidents).toSorted()).toEqual(alerts.toSorted());
});

const inOrder = alerts.toSorted((a, b) => Number(incidents[a]?.isLast ?? 0) - Number(incidents[b]?.isLast ?? 0));

test.each(inOrder)('the runbook of Millrace%s', slow, async (alert) => {
  const commands = blocksOf(`Millrace${alert}`, page);
  expect(commands).not.toEqual([]);
  const incident = incidents[alert] ?? expect.unreachable();
  await untilInSync();
  let output = '';
  try {
    await take(incident.cause);
    await untilActive(alert);
    await vi.waitFor(() => expectLinkToOpen(alert), patience);
    for (const block of commands) {
      const command = block.replace(/\borders\b/g, incident.topic ?? 'orders').replace('shipping', incident.group ?? 'shipping');
      output += await (command.startsWith('ansible') ? onControl(command).finally(hurryPrometheus) : run(command));
    }
  } finally {
    // systemd refuses a sixth start within ten seconds.
    await run('systemctl reset-failed');
    await run('systemctl start --no-block millrace');
    await take(incident.remedy);
  }
  expect(output).toMatch(incident.diagnosis);
  if (!incident.lingers) await untilActive(alert, false);
  if (incident.alsoRaises !== undefined) await untilActive(incident.alsoRaises, false);
});

test('no record was lost to the runbooks', async () => {
  await untilInSync();
  expect(
    await run('millrace consume orders --from beginning --idle-exit 2 | sort -un | grep --count -xE "[0-9]{1,3}|1000"'),
  ).toBe('1000\n');
});
