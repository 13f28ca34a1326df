import type { MirrorProblem } from '@millrace/protocol/admin/mirror';
import { expect, test } from 'vitest';
import type { SourceMetadata } from '../../../kafka-client/cluster.js';
import type { MirrorPorts } from '../ports.js';
import { assessCutOver, type Comparison } from './cut-over.js';
import { findHiddenTopics } from './progress.js';

const progress = { partitions: [], pendingCount: 0, lag: 0, endsDigest: undefined, findings: [] };

/** The ports of a running mirror whose source answers DescribeLogDirs with these directories. */
function portsWith(results: readonly object[] = []): MirrorPorts {
  const request = async () => ({ apiKeys: [{ apiKey: 35 }], errorCode: 0, results });
  const ports = {
    mirror: { topics: '.*' },
    store: { stateOf: () => 'running', copiesOf: () => [] },
    source: { connection: () => ({ request }) },
  };
  return ports as unknown as MirrorPorts;
}

const reasonsFor = (problems: readonly MirrorProblem[], comparisons: readonly Comparison[] = []) =>
  assessCutOver(portsWith(), progress, problems, comparisons).obstacles.map(({ reason }) => reason);

test('a login that may not describe the source cluster is an obstacle, because groups may be hidden from it', async () => {
  const metadata = { brokers: ['source:9092'], topics: new Map() } as unknown as SourceMetadata;
  expect(reasonsFor([], [await findHiddenTopics(portsWith([]), metadata)])).toEqual(['group-offsets']);
  expect(reasonsFor([], [await findHiddenTopics(portsWith([{ topics: [] }]), metadata)])).toEqual([]);
});

test("a failure to copy a group's offsets is an obstacle, and a group that has members here is not", () => {
  const subject = 'the offsets of the group billing are not copied';
  expect(reasonsFor([{ kind: 'retrying', message: `${subject}: timed out` }])).toEqual(['group-offsets']);
  expect(reasonsFor([{ kind: 'warning', message: `${subject} while it has members here` }])).toEqual([]);
});
