import { expect, test } from 'vitest';
import type { Hello } from '../../rpc/peer/hello.js';
import { emptyImage } from '../metadata/image.js';
import { ControlLinks } from './links.js';
import { introduce, type RunIdentity } from './run-identity.js';

const ignore = () => undefined;

const runOf = (nodeId: number, startCount: number): RunIdentity => ({
  clusterId: 'cluster',
  nodeId,
  memberId: nodeId,
  runId: `run ${startCount}`,
  directoryId: 'directory',
  startCount,
  quorum: [1, 2, 3],
  metadataVersions: { min: 1, max: 1 },
});

test('a frame on either link of a run ends its silence, and a frame from a later run does not', () => {
  const knowledge = () => ({ own: runOf(1, 1), image: emptyImage, members: [], voters: [] });
  const clock = { monotonicMs: () => 0, wallMs: () => 0, after: () => ignore };
  const links = new ControlLinks(undefined, clock, 30, { knowledge, onChange: ignore, onRaftMessage: ignore, onRequest: ignore });
  const accept = (run: RunIdentity) => {
    let ping: () => void = ignore;
    links.accept(introduce(run) as Hello, ({ onFrame }) => {
      ping = () => onFrame(Buffer.of(0));
      return { send: ignore, close: ignore };
    });
    return { ping };
  };
  const earlier = runOf(2, 1);
  const [, second, ofLaterRun] = [accept(earlier), accept(earlier), accept(runOf(2, 2))];
  links.tick();
  second.ping();
  links.tick();
  ofLaterRun.ping();
  expect(links.silentTicksOfRun(earlier)).toBe(1);
});
