// Decides which certificates the hosts need, and issues them. It runs on a node, because the control machine has no millrace.
// The files exist only in /run, and only for these seconds.
//
// stdin:  { folder: { NAME: TEXT }, isFounding, isEveryHost, mayCreate, renew, hosts: [{ name, nodeId, names, advertised, installed: { ca, node, peer }, own }] }
// stdout: { folder: { NAME: TEXT }, hosts: { NAME: { FILE: TEXT } }, notes: [TEXT] }, with only the files that are new
//
// The folder of secrets has no node's certificate. A host either keeps its own or gets one that was issued just now, so a backup
// of any age cannot bring an old certificate back.

const { execFileSync } = require('node:child_process');
const { X509Certificate, createPrivateKey } = require('node:crypto');
const { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } = require('node:fs');

const { folder, isFounding, isEveryHost, mayCreate, renew, hosts } = JSON.parse(readFileSync(0, 'utf8'));
const result = { folder: {}, hosts: {}, notes: [] };

class Refusal extends Error {}
const blocksOf = (pem) => pem.match(/-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g) ?? [];
const leafOf = (pem) => (blocksOf(pem).length > 0 ? new X509Certificate(pem) : undefined);
const isCurrent = (certificate) => certificate?.validFromDate <= Date.now() && Date.now() < certificate.validToDate;
const covers = (certificate, name) => Boolean(/^[\d.]+$/.test(name) ? certificate.checkIP(name) : certificate.checkHost(name));
const isSignedBy = (certificate, pem) => blocksOf(pem).some((each) => certificate.verify(new X509Certificate(each).publicKey));
const read = (path) => readFileSync(path, 'utf8');

function millrace(...args) {
  try {
    execFileSync('millrace', args, { stdio: ['ignore', 'ignore', 'pipe'] });
  } catch (error) {
    throw new Refusal(String(error.stderr));
  }
}

const init = (directory, nodeId, names, ...more) =>
  millrace('init', '--secure', '--dir', directory, '--node-id', nodeId, '--host', [...new Set(names)].join(), ...more);

function createFolder() {
  if (!isFounding && !mayCreate)
    throw new Refusal(
      'These hosts have a cluster, but secrets/ has no ca.key. Restore that folder from a backup of any age, or add -e millrace_new_secrets=true.',
    );
  // No node runs with these files. `init --from` refuses their node ID, so it is one that no host has.
  init('.', '1000000', hosts[0].names, '--peer-port', '9192');
  millrace('certificate', 'allow', '--dir', '.', '--host', hosts.flatMap(({ names }) => names).join());
  // The hosts go on trusting their present certificates, until those are renewed.
  const trusted = new Set([read('ca.pem'), ...hosts.map(({ installed }) => installed.ca)].flatMap(blocksOf));
  writeFileSync('ca.pem', `${[...trusted].join('\n')}\n`);
  if (isFounding) {
    // A second run of init gives the user root a password of its own.
    init('root', '1', ['localhost']);
    const users = { ...JSON.parse(read('initial-users.json')), root: JSON.parse(read('root/initial-users.json')).admin };
    result.folder['initial-users.json'] = JSON.stringify(users);
    result.folder['root.password'] = /PASSWORD=(\w+)/.exec(read('root/admin.env'))[1];
  } else {
    if (renew) throw new Refusal('Clients must get the new authority before the renewal. Leave out millrace_renew for now.');
    result.notes.push('Back up secrets/ again, because earlier backups are of no use after the renewal.');
  }
  // An interrupted run starts over unless it has stored ca.key, so that comes last.
  for (const name of ['ca.pem', 'millrace.config.json', 'admin.env', 'admin.kcat.conf', 'admin.properties', 'ca.key'])
    result.folder[name] = read(name);
}

function checkFolder() {
  const missing = ['ca.pem', 'millrace.config.json'].find((name) => !existsSync(name));
  if (missing !== undefined)
    throw new Refusal(
      `secrets/${missing} is missing. Restore it, or delete secrets/ca.key and add -e millrace_new_secrets=true.`,
    );
  const stranger = hosts.find(({ installed }) => installed.peer !== '' && !isSignedBy(leafOf(installed.peer), read('ca.pem')));
  if (stranger !== undefined)
    throw new Refusal(
      `The certificate of ${stranger.name} is not from an authority in secrets/ca.pem. Either that host belongs to another cluster, or the folder does, or the folder is from before a new authority. Without the right one, move it away and add -e millrace_new_secrets=true.`,
    );
  if (!isSignedBy(leafOf(read('ca.key')), read('ca.pem')))
    throw new Refusal('secrets/ca.pem lacks the authority of secrets/ca.key.');
  if (isFounding) return;
  const trusted = hosts.map(({ installed }) => installed.ca).join('');
  const lacks = (pem, others) => blocksOf(others).some((each) => !isSignedBy(leafOf(each), pem));
  if (lacks(trusted + read('ca.key'), read('ca.pem')))
    throw new Refusal('secrets/ca.pem has an authority that the hosts have stopped trusting. Delete it from that file.');
  if (!isEveryHost && lacks(read('ca.pem'), trusted))
    throw new Refusal(
      'secrets/ca.pem lacks an authority that a host which is down may need. Use a newer backup, or the ca.pem of a host.',
    );
}

/** Whether to install the certificate that the inventory names for the host's clients. */
function takesOwn({ name, names, advertised, installed, own }) {
  const [offered, present] = [leafOf(own), leafOf(installed.node)];
  if (offered === undefined || !own.includes('PRIVATE KEY') || !offered.checkPrivateKey(createPrivateKey(own)))
    throw new Refusal(`millrace_certificate for ${name} must be one PEM file with a certificate and its key.`);
  if (offered.fingerprint256 === present?.fingerprint256) return blocksOf(own).join() !== blocksOf(installed.node).join();
  if (
    isCurrent(present) &&
    covers(present, names[0]) &&
    offered.issuer === present.issuer &&
    offered.validFromDate < present.validFromDate
  ) {
    result.notes.push(`${name} keeps its certificate, because the one in millrace_certificate is older.`);
    return false;
  }
  if (!isCurrent(offered) || !covers(offered, names[0]))
    throw new Refusal(
      `millrace_certificate for ${name} must be valid now, and for ${names[0]}. It is for ${offered.subjectAltName}, from ${offered.validFrom} to ${offered.validTo}.`,
    );
  if (!covers(offered, advertised))
    throw new Refusal(
      `Clients still reach ${name} as ${advertised}, which millrace_certificate lacks. Set millrace_client_names in a run of its own first.`,
    );
  return true;
}

/** Whether clients are still being shown the certificates of an earlier authority, and so may not know the present one. */
const isChangingAuthority = () =>
  !renew &&
  hosts.some(
    ({ own, installed: { node } }) => own === '' && isCurrent(leafOf(node)) && !isSignedBy(leafOf(node), read('ca.key')),
  );
const nextStep = 'Give secrets/ca.pem to every client, and then run the playbook with -e millrace_renew=true.';

function issue(host, index) {
  const { name, nodeId, names, installed, own } = host;
  const [node, peer] = [leafOf(installed.node), leafOf(installed.peer)];
  const isDue = {
    'node.pem': own === '' && (renew || !isCurrent(node) || !names.every((each) => covers(node, each))),
    'peer.pem': renew || !isCurrent(peer),
  };
  if (isDue['node.pem'] && isChangingAuthority())
    throw new Refusal(`${name} needs a certificate, and clients may not know the new authority yet. ${nextStep}`);
  const due = Object.keys(isDue).filter((file) => isDue[file]);
  if (due.length > 0)
    init(`host-${index}`, nodeId, own === '' ? names : ['localhost'], '--from', '.', '--join', 'localhost:9192');
  result.hosts[name] = Object.fromEntries(due.map((file) => [file, read(`host-${index}/${file}`)]));
  if (own !== '' && takesOwn(host)) result.hosts[name]['node.pem'] = own;
}

process.umask(0o077);
const scratch = mkdtempSync('/run/millrace-secrets-');
try {
  process.chdir(scratch);
  if (folder['ca.key'] === undefined) createFolder();
  else for (const [name, text] of Object.entries(folder)) writeFileSync(name, text);
  checkFolder();
  hosts.forEach(issue);
  if (isChangingAuthority()) result.notes.push(nextStep);
  console.log(JSON.stringify(result));
} catch (error) {
  console.error(error instanceof Refusal ? error.message : `The secrets are unusable: ${error.message}`);
  process.exitCode = 1;
} finally {
  rmSync(scratch, { recursive: true });
}
