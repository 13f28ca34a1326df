import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { CertificateAuthority } from '../../ts/security/certificate-authority.js';
import { TestAuthority } from '../support/certificates.js';
import { blocksOf } from '../support/cli/readme.js';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import {
  bootSite,
  brokers,
  changesIn,
  debians,
  editInventory,
  inCluster,
  kcat,
  mountDrives,
  newest,
  on,
  onControl,
  page,
  pids,
  prometheus,
  secret,
  site,
  slow,
  underTraffic,
} from './playbook.js';

// Follows "On a bad day" and "A public gateway" in docs/operating/three-hosts.md. The tests run in order.

removeDirectoriesAfterwards();

const [first, second, third] = brokers;
const spares = ['broker-4.example', 'broker-5.example'] as const;
const [replaceHost = '', newSecrets = '', renew = ''] = blocksOf('On a bad day', page).map((block) => `${block.trim()} 2>&1`);
const dayMs = 86_400_000;

const installedOn = (name: string) => on(name, 'cat /etc/millrace/node.pem /etc/millrace/peer.pem | sha256sum');
const installed = () => Promise.all(brokers.map(installedOn));
/** Leaves only the newest authority in secrets/ca.pem. Returns a function that undoes that. */
function deleteOldAuthorities(): () => void {
  const text = secret('ca.pem');
  writeFileSync(inCluster('secrets/ca.pem'), text.slice(0, text.indexOf('-----BEGIN', 1)));
  return () => writeFileSync(inCluster('secrets/ca.pem'), text);
}
const cutOff = (name: string) => site.host(name).runOnNetwork('ip link set eth0 down');
const nodes = async () =>
  JSON.parse(await on(second, 'millrace cluster status --json')).nodes.map(
    ({ nodeId, peer }: Record<string, string>) => `${nodeId}@${peer}`,
  );

beforeAll(async () => {
  await bootSite(...spares);
  for (const name of [...brokers, ...spares]) await on(name, mountDrives);
  await debians();
  await onControl('cp -a secrets backup');
});
afterAll(() => site.shutDown());

test('a backup from before a renewal and a new password changes nothing on the hosts', slow, async () => {
  const old = await installed();
  await newest('-e millrace_renew=true');
  const renewed = await installed();
  expect(new Set([...old, ...renewed]).size).toBe(6);
  await on(first, 'MILLRACE_NEW_PASSWORD=another-password millrace user set-password admin');
  await onControl('rm -r secrets; cp -a backup secrets');
  const output = await debians();
  expect(output).toContain('The password in secrets/admin.* does not log in');
  expect([changesIn(output), await installed()]).toEqual([[0, 0, 0, 0], renewed]);
  await newest('-e millrace_reset_admin=true');
  await onControl(`${kcat} -L`);
});

test('one run replaces certificates that have expired on every host, without a restart', slow, async () => {
  const before = await pids();
  const authority = CertificateAuthority.parse(secret('ca.key'), Date.now());
  if (!authority.ok) throw new Error(authority.error);
  // They are valid for long enough to be loaded.
  const issuedMs = Date.now() - 825 * dayMs + 15_000;
  for (const name of brokers) {
    const node = authority.value.issue({ commonName: name, hosts: [name], usages: ['server'] }, issuedMs);
    const peer = authority.value.issue(
      { commonName: 'peer', hosts: ['peer.millrace.internal'], usages: ['server', 'client'] },
      issuedMs,
    );
    await on(name, `echo '${node}' >/etc/millrace/node.pem; echo '${peer}' >/etc/millrace/peer.pem`);
  }
  await expect
    .poll(() => on(first, 'millrace topic list 2>&1 || true'), { timeout: 120_000, interval: 2000 })
    .toMatch(/CERT_HAS_EXPIRED/);
  await debians();
  await onControl(`${kcat} -L`);
  expect(await pids()).toEqual(before);
});

test('without a backup, a new authority takes over while a client with the old one goes on writing', slow, async () => {
  const [before, certificates] = [await pids(), await installed()];
  const oldClient = `${kcat.replace('secrets', 'backup')} -X ssl.ca.location=backup/ca.pem`;
  await onControl('mv secrets/ca.pem .');
  await expect(newest()).rejects.toThrow('secrets/ca.pem is missing');
  await onControl('mv ca.pem secrets; rm secrets/ca.key');
  await expect(debians()).rejects.toThrow('millrace_new_secrets=true');
  await expect(debians('-e millrace_new_secrets=true -e millrace_renew=true')).rejects.toThrow('Leave out millrace_renew');
  // The admin's files are kept, so the check of the records can log in.
  await underTraffic(() => newest('-e millrace_new_secrets=true'), oldClient);
  const undo = editInventory('  vars:\n', `    ${spares[0]}: { millrace_node_id: 4 }\n  vars:\n`);
  await expect(debians()).rejects.toThrow('clients may not know the new authority yet');
  undo();
  await onControl(`${oldClient} -L; rm -r secrets`);
  await onControl(newSecrets);
  expect(await installed()).toEqual(certificates);
  await underTraffic(() => onControl(renew));
  expect(await pids()).toEqual(before);

  await onControl('mv secrets present; cp -a backup secrets');
  await expect(newest()).rejects.toThrow('is not from an authority in secrets/ca.pem');
  await onControl('rm -r secrets; mv present secrets');
});

test('while a host is down, certificates are renewed, and a restart is refused', slow, async () => {
  const [before, certificates] = [await pids(), await installed()];
  await cutOff(first);
  const restore = deleteOldAuthorities();
  await expect(debians()).rejects.toThrow('lacks an authority that a host which is down may need');
  restore();
  await underTraffic(async () => {
    await expect(onControl(renew)).rejects.toThrow(`up to date, but ${first} cannot be reached`);
    const undo = editInventory('hours: 168', 'hours: 24');
    await expect(newest()).rejects.toThrow('only node 3 would be left');
    undo();
  });
  expect((await installed()).map((each, at) => each === certificates[at])).toEqual([true, false, false]);
  expect(await pids()).toEqual(before);
  expect(await on(second, 'cat /etc/millrace/millrace.config.json')).toContain('hours": 168');
});

test('one run replaces a dead host, with its node ID or with a new one', slow, async () => {
  editInventory(`${first}:`, `${spares[0]}:`);
  await expect(newest()).rejects.toThrow(`millrace_new_drives=${spares[0]}`);
  await underTraffic(() => onControl(replaceHost));
  const undo = editInventory(`${spares[0]}:`, `${first}:`);
  await site.host(first).runOnNetwork('ip link set eth0 up');
  await expect(debians()).rejects.toThrow('your inventory is out of date');
  await on(first, 'systemctl disable --now millrace');
  undo();
  expect(await nodes()).toEqual([`1@${spares[0]}:9192`, `2@${second}:9192`, `3@${third}:9192`]);

  editInventory(`${third}: { millrace_node_id: 3`, `${spares[1]}: { millrace_node_id: 5`);
  await underTraffic(() => cutOff(third).then(() => newest('-e millrace_remove=3')));
  expect(await nodes()).toEqual([`1@${spares[0]}:9192`, `2@${second}:9192`, `5@${spares[1]}:9192`]);
  expect(changesIn(await debians())).toEqual([0, 0, 0, 0]);
});

test('after a leak, the old authority is deleted, and a backup that has it is refused', slow, async () => {
  const restore = deleteOldAuthorities();
  await underTraffic(newest);
  restore();
  await expect(debians()).rejects.toThrow('has an authority that the hosts have stopped trusting');
  deleteOldAuthorities();
  expect(await on(second, 'cat /etc/millrace/ca.pem')).toBe(secret('ca.pem'));
});

test("a running cluster gets the company's certificates, port 443 and an admin port", slow, async () => {
  const root = new TestAuthority('Company');
  const company = new TestAuthority('Servers', root);
  const issue = (name: string, expiresAtMs?: number) => {
    const { cert, key } = company.issue({ hosts: [`public.${name}`], ...(expiresAtMs && { expiresAtMs }) });
    writeFileSync(inCluster(`certificates/${name}.pem`), cert + key);
  };
  mkdirSync(inCluster('certificates'));
  writeFileSync(inCluster('certificates/root.pem'), root.ca);
  for (const name of [...brokers, ...spares]) issue(name);
  const older = readFileSync(inCluster(`certificates/${second}.pem`));
  await onControl('cat certificates/root.pem secrets/ca.pem >both.pem');
  const [names, ...rest] = blocksOf('A public gateway', page, 'yaml').join().split('\n');
  const undo = editInventory('  vars:\n', `  vars:\n${[names, ...rest].join('\n')}`);
  await expect(newest()).rejects.toThrow('in a run of its own first');
  undo();
  editInventory('  vars:\n', `  vars:\n${names}\n`);
  await debians();
  editInventory('  vars:\n', `  vars:\n${rest.join('\n')}`);
  await underTraffic(newest, `${kcat} -X ssl.ca.location=both.pem`);

  const status = (url: string) =>
    onControl(
      `. secrets/admin.env; curl -s -o /dev/null -w '%{http_code}' --cacert certificates/root.pem -u admin:$MILLRACE_PASSWORD ${url}`,
    );
  const base = `https://public.${second}`;
  expect(await Promise.all([`${base}/sdk.js`, `${base}/metrics`, `${base}:9081/metrics`].map(status))).toEqual([
    '200',
    '403',
    '200',
  ]);
  expect((await prometheus('targets')).activeTargets.map(({ health }: { health: string }) => health)).toEqual(['up', 'up', 'up']);

  issue(second, Date.now() - dayMs);
  const present = await installedOn(second);
  expect(await debians()).toContain('keeps its certificate');
  expect(await installedOn(second)).toBe(present);
  issue(second);
  await newest();
  const renewed = await installedOn(second);
  writeFileSync(inCluster(`certificates/${second}.pem`), older);
  await debians();
  expect([renewed === present, await installedOn(second)]).toEqual([false, renewed]);
});
