// Compares this cluster's ACLs, quotas and users with those of the Kafka cluster that a mirror copies, the *source*, so that
// clients can later move here (*cut over*). Each function returns *findings*, the differences that make that unsafe. For ACLs and
// quotas it also returns a function `copy`, which writes them here (settings-merge.ts). Users are only reported, because
// passwords cannot be read from a source.
//
// The mirror writes as a super user, so the admin API lets only super users create one that copies ACLs or quotas.

import { MillraceError } from '@millrace/client';
import { slicesOf } from '@millrace/common/collections';
import { type Acl, type AclOperation, wildcardPrincipal } from '@millrace/protocol/security/acl';
import { anonymousName } from '@millrace/protocol/security/principal';
import { type QuotaEntity, type QuotaEntry, quotaChangeProblem, quotaKey } from '@millrace/protocol/security/quotas';
import type { SourceMetadata } from '../../../kafka-client/cluster.js';
import { aclKey, aclOfKey, aclProblem } from '../../../model/security/acl-table.js';
import type { MirrorPorts } from '../ports.js';
import { aclsAt, quotasAt, usersAt } from '../source/admin.js';
import { type Comparison, type Finding, listed } from './cut-over.js';
import { mergeSettings, type SettingChange } from './settings-merge.js';

/** With these operations on the cluster, a principal could give itself any permission, change the nodes or act as a broker. */
const administration: readonly AclOperation[] = ['all', 'alter', 'alter-configs', 'cluster-action'];
/** This many ACLs with the longest names fit into one request. */
const aclsPerRequestMax = 500;

const grantsAdministration = ({ resourceType, permission, operation }: Acl) =>
  resourceType === 'cluster' && permission === 'allow' && administration.includes(operation);

const describeAcl = ({ permission, principal, host, operation, patternType, resourceType, resourceName }: Acl) =>
  `the ACL "${permission} ${principal} from ${host} to ${operation} ${patternType} ${resourceType} ${resourceName}"`;

/** Returns undefined if security is off here. */
function localAcls({ client }: MirrorPorts): Promise<readonly Acl[] | undefined> {
  return client.admin.listAcls().catch((error: unknown) => {
    if (error instanceof MillraceError && error.code === 'security-disabled') return undefined;
    throw error;
  });
}

export async function compareAcls(ports: MirrorPorts, { sender }: SourceMetadata): Promise<Comparison> {
  const isCopied = ports.mirror.acls === true;
  const local = await localAcls(ports);
  if (local === undefined && isCopied) throw new Error('security is off here; start every node with --security-enable');
  if (local === undefined) return { findings: [], notes: ['security is off here, so ACLs and users are not checked'] };
  const all = await aclsAt(ports.source.connection(sender));
  if (all === undefined) return { findings: [], notes: ['the source has no authorizer, but its clients will need ACLs here'] };

  const sourceKeys = new Set(all.map(aclKey));
  const localKeys = new Set(local.map(aclKey));
  const copiedKeys = ports.store.copiedSettings(ports.mirror, 'acls');
  const findings: Finding[] = [];
  const wanted = all.filter((acl) => {
    const problem = aclProblem(acl);
    if (problem !== undefined) findings.push({ reason: 'acls', message: `${describeAcl(acl)} cannot be copied: ${problem}` });
    const denial = aclKey({ ...acl, permission: 'deny' });
    // A denial that an operator has added here overrides the source's permission, so that client would be locked out after its
    // move.
    if (localKeys.has(denial) && !sourceKeys.has(denial) && !copiedKeys.has(denial))
      findings.push({ reason: 'acls', message: `${describeAcl(acl)} has no effect, because an ACL here denies the same` });
    return problem === undefined && !grantsAdministration(acl);
  });
  const merged = mergeSettings(ports, {
    kind: 'acls',
    isCopied,
    source: new Map(wanted.map((acl) => [aclKey(acl), ''])),
    local: new Map([...localKeys].map((key) => [key, ''])),
    describe: (key) => ({ message: describeAcl(aclOfKey(key)) }),
    write: (changes) => writeAcls(ports, changes),
  });
  const withheld = all.filter((acl) => grantsAdministration(acl) && !localKeys.has(aclKey(acl))).map(describeAcl);
  const extraCount = [...localKeys].filter((key) => !sourceKeys.has(key) && !copiedKeys.has(key)).length;
  const notes = [
    ...(withheld.length === 0 ? [] : [`ACLs that administer the cluster are never copied: ${listed(withheld)}`]),
    ...(extraCount === 0 ? [] : [`ACLs that exist only here, and are kept: ${extraCount}`]),
  ];
  return { findings: [...findings, ...merged.findings], notes, copy: merged.copy };
}

/** The changes that take permissions away come first, so that no principal has more in between than before or after. */
async function writeAcls({ client }: MirrorPorts, changes: readonly SettingChange[]): Promise<void> {
  const select = (permission: Acl['permission'], isCreated: boolean) =>
    changes
      .filter(([, value]) => (value !== undefined) === isCreated)
      .map(([key]) => aclOfKey(key))
      .filter((acl) => acl.permission === permission);
  for (const acls of slicesOf(select('deny', true), aclsPerRequestMax)) await client.admin.createAcls(acls);
  for (const acl of [...select('allow', false), ...select('deny', false)]) await client.admin.deleteAcls(acl);
  for (const acls of slicesOf(select('allow', true), aclsPerRequestMax)) await client.admin.createAcls(acls);
}

const describeQuota = (entity: QuotaEntity, name: string) => `the quota ${name} of ${quotaKey(entity)}`;

/** A key is the JSON of an entity and a quota's name. */
function quotaTable(entries: readonly QuotaEntry[]): Map<string, string> {
  const rows = entries.flatMap(({ entity, values }) =>
    Object.entries(values).map(([name, value]) => [`[${quotaKey(entity)},${JSON.stringify(name)}]`, String(value)] as const),
  );
  return new Map(rows);
}

export async function compareQuotas(ports: MirrorPorts, { sender }: SourceMetadata): Promise<Comparison> {
  const { client, mirror } = ports;
  const source = quotaTable(await quotasAt(ports.source.connection(sender)));
  const parse = (key: string): [QuotaEntity, string] => JSON.parse(key);
  const findings: Finding[] = [];
  for (const [key, value] of source) {
    const [entity, name] = parse(key);
    const problem = quotaChangeProblem({ entity, values: { [name]: Number(value) } });
    if (problem === undefined) continue;
    findings.push({ reason: 'quotas', message: `${describeQuota(entity, name)} cannot be copied: ${problem}` });
    source.delete(key);
  }
  const merged = mergeSettings(ports, {
    kind: 'quotas',
    isCopied: mirror.quotas === true,
    source,
    local: quotaTable((await client.admin.listQuotas()).filter(({ isNodeDefault }) => !isNodeDefault)),
    describe: (key) => ({ message: describeQuota(...parse(key)) }),
    async write(changes) {
      for (const [key, value] of changes) {
        const [entity, name] = parse(key);
        await client.admin.setQuotas(entity, { [name]: value === undefined ? null : Number(value) });
      }
    },
  });
  return { findings: [...findings, ...merged.findings], copy: merged.copy };
}

/** Finds the source's SCRAM users that do not exist here, and the other principals that ACLs name but no user has. */
export async function compareUsers(ports: MirrorPorts, { sender }: SourceMetadata): Promise<Comparison> {
  const { client, mirror, source } = ports;
  const acls = await localAcls(ports);
  if (acls === undefined) return { findings: [] };
  const principalsOf = (names: readonly string[]) => names.map((name) => `User:${name}`);
  const local = principalsOf((await client.admin.listUsers()).map(({ name }) => name));
  // The mirror's own login is not needed after the cut-over.
  const known = new Set([...local, `User:${mirror.source.sasl?.username}`, wildcardPrincipal, anonymousName]);
  const unknownOf = (principals: readonly string[]) => [...new Set(principals)].filter((each) => !known.has(each)).sort();
  const missing = unknownOf(principalsOf(await usersAt(source.connection(sender))));
  for (const principal of missing) known.add(principal);
  const others = unknownOf(acls.map(({ principal }) => principal));
  const notes = [
    ...(missing.length === 0 ? [] : [`SCRAM passwords cannot be copied, so create these users here: ${listed(missing)}`]),
    ...(others.length === 0 ? [] : [`ACLs name principals that need a user, a certificate or a token here: ${listed(others)}`]),
  ];
  return { findings: missing.map((principal) => ({ reason: 'users', message: `${principal} does not exist here` })), notes };
}
