import { expect, test } from 'vitest';
import { errors } from '../errors.js';
import {
  acks,
  configSources,
  durabilities,
  durabilityNameOf,
  errorNameOf,
  isolations,
  partitionHealths,
  retries,
} from './enums.js';
import { millrace } from './generated/messages.js';

const { v1 } = millrace;

/** Converts a protobuf enum's names to the ones used in the code. For example, `RETRY_NEVER` becomes `never`. */
function entriesOf(values: Readonly<Record<string, number>>, prefix: string): Readonly<Record<string, number>> {
  const entries = Object.entries(values).map(([name, value]) => [
    name.slice(prefix.length).toLowerCase().replaceAll('_', '-'),
    value,
  ]);
  return Object.fromEntries(entries);
}

test('the error table and error.proto define the same codes', () => {
  const { none, ...entries } = entriesOf(v1.ErrorCode, 'ERROR_CODE_');
  expect(none).toBe(0);
  expect(Object.fromEntries(Object.entries(errors).map(([name, { code }]) => [name, code]))).toEqual(entries);
});

test('error codes are unique and map back to their names', () => {
  const codes = Object.values(errors).map(({ code }) => code);
  expect(new Set(codes).size).toBe(codes.length);
  expect([errorNameOf(errors['disk-full'].code), errorNameOf(0), errorNameOf(999)]).toEqual(['disk-full', undefined, undefined]);
});

test('the name tables match the protobuf enums exactly', () => {
  expect(acks).toEqual(entriesOf(v1.Acks, 'ACKS_'));
  expect(isolations).toEqual({
    read_committed: v1.Isolation.ISOLATION_READ_COMMITTED,
    read_uncommitted: v1.Isolation.ISOLATION_READ_UNCOMMITTED,
  });
  expect(retries).toEqual(entriesOf(v1.Retry, 'RETRY_'));
  expect(configSources).toEqual(entriesOf(v1.ConfigSource, 'CONFIG_SOURCE_'));
  expect(partitionHealths).toEqual(entriesOf(v1.PartitionHealth, 'PARTITION_HEALTH_'));
  const { unspecified, ...rest } = entriesOf(v1.Durability, 'DURABILITY_');
  expect(durabilities).toEqual({ none: unspecified, ...rest });
  expect([durabilityNameOf(2), durabilityNameOf(7)]).toEqual(['fsync', undefined]);
});
