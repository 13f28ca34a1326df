import { expect, test } from 'vitest';
import { metadataVersions } from '../../model/cluster.js';
import type { Failure } from '../../model/errors.js';
import { metadataFeatures } from '../../model/metadata-features.js';
import { ok } from '../../model/result.js';
import { TestCluster } from '../commands/cluster.fixture.js';
import type { MetadataRecord } from '../metadata/records/record.js';
import { CommandQueue } from './queue.js';

const sinceVersion2: MetadataRecord = { type: 'group-configs-set', groupId: 'g', configs: { a: 'b' } };

function submit(max: number, records: readonly MetadataRecord[]) {
  const { image } = new TestCluster(2, () => ({ metadataVersions: { min: 1, max } }));
  const queue = new CommandQueue(1);
  const failures: Failure[] = [];
  queue.add({ decide: () => ok({ records, response: 0 }), accept: () => 0, reject: (failure) => failures.push(failure) });
  return { isWritten: queue.takeBatch(image).content.length > 0, failures };
}

test('a record that a node of the cluster could not read is never written, whichever command produces it', () => {
  expect(submit(1, [sinceVersion2])).toMatchObject({
    isWritten: false,
    failures: [{ error: 'unsupported-version', message: expect.stringMatching(/needs metadata version 2.*uses 1/) }],
  });
  expect(submit(2, [sinceVersion2])).toEqual({ isWritten: true, failures: [] });
  expect(submit(1, [{ type: 'metadata-version-set', version: 2 }, sinceVersion2]).isWritten).toBe(true);
});

test('every feature is available at the highest metadata version of this release', () => {
  expect(Math.max(...Object.values(metadataFeatures))).toBe(metadataVersions.max);
});
