// The commands that start with `millrace quota`.

import type { QuotaEntry } from '@millrace/client';
import { suggestion } from '@millrace/common/nearest';
import { type QuotaEntity, quotaChangeProblem, quotaNames } from '@millrace/protocol/security/quotas';
import { clientOptions, jsonOption, printResult, tableOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { listing } from '../client/columns.js';
import { defineCommand, type Invocation } from '../command.js';
import type { OptionValues } from '../options.js';
import { UsageError } from '../usage-error.js';

const options = {
  'for-user': { kind: 'text', value: 'NAME', help: 'the user, without "User:"' },
  'default-user': { kind: 'flag', help: 'each user that has no quota of its own' },
  'for-client-id': { kind: 'text', value: 'ID', help: 'the client id; can be combined with a user' },
  'default-client-id': { kind: 'flag', help: 'each client id that has no quota of its own' },
  'for-ip': { kind: 'text', value: 'ADDRESS', help: 'the IP address, for --connection-creation-rate' },
  'default-ip': { kind: 'flag', help: 'each address that has no quota of its own' },
  'producer-byte-rate': { kind: 'size', value: 'SIZE', min: 1, help: 'bytes per second that may be written to each node' },
  'consumer-byte-rate': { kind: 'size', value: 'SIZE', min: 1, help: 'bytes per second that may be read from each node' },
  'request-percentage': { kind: 'text', value: 'PERCENT', help: "share of one data thread's time on each node" },
  'max-connections': { kind: 'count', value: 'N', min: 1, help: 'Kafka and WebSocket connections to each node' },
  'connection-creation-rate': { kind: 'count', value: 'N', min: 1, help: 'new connections per second to each node' },
  remove: { kind: 'text', value: 'QUOTA,…', help: 'quotas to remove, such as producer_byte_rate, or "all"' },
  ...jsonOption,
  ...clientOptions,
} as const;

export const quotaSet = defineCommand({
  summary: 'Set or remove the quotas of a user, a client id or an IP address',
  example: 'millrace quota set --for-user alice --producer-byte-rate 1MiB',
  options,
  run({ options: given }: Invocation<typeof options>, terminal) {
    const change = { entity: entityOf(given), values: valuesOf(given) };
    const problem = quotaChangeProblem(change);
    if (problem !== undefined) throw new UsageError(problem);
    return withClient(given, terminal, async (client) => {
      await client.admin.setQuotas(change.entity, change.values);
      return printResult(terminal, given, change, 'changed the quotas; see millrace quota list\n');
    });
  },
});

function entityOf(given: OptionValues<typeof options>): QuotaEntity {
  const nameOf = (type: 'user' | 'client-id' | 'ip') => {
    const name = given[`for-${type}`];
    const isDefault = given[`default-${type}`];
    if (isDefault && name !== undefined) throw new UsageError(`give either --for-${type} or --default-${type}`);
    return isDefault ? null : name;
  };
  const entity = { user: nameOf('user'), clientId: nameOf('client-id'), ip: nameOf('ip') };
  if (Object.values(entity).every((name) => name === undefined))
    throw new UsageError('say whose quotas to change, with --for-user, --for-client-id, --for-ip or their --default-… forms');
  return entity;
}

function valuesOf(given: OptionValues<typeof options>): Readonly<Record<string, number | null>> {
  const values: Record<string, number | null> = {};
  for (const name of given.remove === 'all' ? quotaNames : (given.remove?.replaceAll('-', '_').split(',') ?? [])) {
    if (!(quotaNames as readonly string[]).includes(name))
      throw new UsageError(`unknown quota "${name}"${suggestion(name, quotaNames)}`);
    values[name] = null;
  }
  for (const name of quotaNames) {
    const value = given[name.replaceAll('_', '-') as keyof typeof given];
    if (value !== undefined) values[name] = Number(value);
  }
  if (Object.keys(values).length === 0) throw new UsageError('give a quota, such as --producer-byte-rate 1MiB, or --remove');
  return values;
}

export const quotaList = defineCommand({
  summary: 'List the quotas of users, client ids and IP addresses',
  example: 'millrace quota list',
  options: { ...tableOptions, ...clientOptions },
  run({ options }, terminal) {
    return withClient(options, terminal, async (client) => {
      const entries = await client.admin.listQuotas();
      const heading = ['user', 'client id', 'ip', 'quota', 'value'];
      return printResult(terminal, options, entries, () => listing(options, heading, entries.flatMap(rowsOf), 'no quotas'));
    });
  },
});

function rowsOf({ entity: { user, clientId, ip }, values, isNodeDefault }: QuotaEntry) {
  const defaultName = isNodeDefault ? '<node-default>' : '<default>';
  const names = [user, clientId, ip].map((name) => (name === null ? defaultName : (name ?? '-')));
  return Object.entries(values).map((quota) => [...names, ...quota]);
}
