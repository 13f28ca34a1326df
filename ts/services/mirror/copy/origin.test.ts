import type { RecordHeader } from '@millrace/protocol/records/iterate';
import { expect, test } from 'vitest';
import { headersAfterHop } from './origin.js';

/** The headers of a record after hops such as `ab`, from cluster a to cluster b. Undefined if one drops it. */
function travel(hops: readonly string[], directOnly = false): readonly string[] | undefined {
  let headers: readonly RecordHeader[] | undefined = [{ name: Buffer.from('own'), value: Buffer.from('1') }];
  for (const [sourceClusterId = '', clusterId = ''] of hops) {
    const next: ReturnType<typeof headersAfterHop> =
      headers && headersAfterHop(headers, { sourceClusterId, clusterId, directOnly });
    headers = next?.map(([name, value]) => ({ name: Buffer.from(name), value: Buffer.from(value ?? '') }));
  }
  return headers?.map(({ name, value }) => `${name}=${value}`);
}

test('a chain keeps the origin and adds each further cluster', () => {
  expect(travel(['ab', 'bc', 'cd'])).toEqual(['own=1', 'millrace.origin=a', 'millrace.via=b', 'millrace.via=c']);
});

test.each(['ab ba', 'ab bc ca', 'ab bc cb', 'ab ab'])('the last hop of %s would close a loop, and drops the record', (hops) => {
  expect(travel(hops.split(' ').slice(0, -1))).toBeDefined();
  expect(travel(hops.split(' '))).toBeUndefined();
});

test('directOnly allows only the first hop', () => {
  expect(travel(['ab'], true)).toBeDefined();
  expect(travel(['ab', 'bc'], true)).toBeUndefined();
});
