import { expect, test } from 'vitest';
import { nextMemberChange, nextMemberOf } from './members.js';

const id = (nodeId: number, generation: number) => nodeId + generation * 2 ** 32;
const voter = (member: number) => ({ member, isVoter: true, logEnd: 10 });
const learner = (member: number, logEnd = 10) => ({ member, isVoter: false, logEnd });
const three = [voter(1), voter(id(2, 1)), voter(id(3, 1))];
const quorumOf = (quorum: readonly number[] | undefined) => () => quorum;

test('a joining node never gets a member ID that it, or the founder, has had', () => {
  expect([1, 2, 4].map((nodeId) => nextMemberOf(three, nodeId))).toEqual([id(1, 1), id(2, 2), id(4, 1)]);
});

test('a learner is promoted only when it is connected, has caught up and names all voters in its quorum', () => {
  const members = [voter(1), learner(id(2, 1))];
  expect(nextMemberChange(members, 10, quorumOf([1, 2, 3]))).toEqual({ kind: 'promote', member: id(2, 1) });
  expect(nextMemberChange(members, 11, quorumOf([1, 2, 3]))).toBeUndefined();
  for (const quorum of [undefined, [], [2, 3, 4]]) expect(nextMemberChange(members, 10, quorumOf(quorum))).toBeUndefined();
  expect(nextMemberChange([...three, learner(id(4, 1))], 10, quorumOf([1, 2, 4]))).toBeUndefined();
});

test('a wiped voter is removed once its successor has caught up, so that no node has two votes', () => {
  const quorum = quorumOf([1, 2, 3]);
  expect(nextMemberChange([...three, learner(id(3, 2), 0)], 10, quorum)).toBeUndefined();
  expect(nextMemberChange([...three, learner(id(3, 2))], 10, quorum)).toEqual({ kind: 'remove', member: id(3, 1) });
  expect(nextMemberChange([...three.slice(0, 2), learner(id(3, 2))], 10, quorum)).toEqual({ kind: 'promote', member: id(3, 2) });
});

test('a wiped voter whose successor has no --quorum is removed too, once the successor has caught up', () => {
  expect(nextMemberChange([...three, learner(id(3, 2), 0)], 10, quorumOf([]))).toBeUndefined();
  expect(nextMemberChange([...three, learner(id(3, 2))], 10, quorumOf([]))).toEqual({ kind: 'remove', member: id(3, 1) });
  expect(nextMemberChange([...three, voter(id(3, 2))], 10, quorumOf([]))).toEqual({ kind: 'remove', member: id(3, 1) });
});

test('a learner whose node has asked to join again is removed', () => {
  const members = [...three, learner(id(4, 1), 0), learner(id(4, 2), 0)];
  expect(nextMemberChange(members, 10, quorumOf(undefined))).toEqual({ kind: 'remove', member: id(4, 1) });
});
