import { expect, test } from 'vitest';
import { callsFor, readCalls } from './system-calls.js';

const written = `9490,,raw_syscalls:sys_enter,146613369,100.00,,
0,,syscalls:sys_enter_epoll_wait,146613369,100.00,,
490,,syscalls:sys_enter_write,146613369,100.00,,
8000,,syscalls:sys_enter_read,146613369,100.00,,
`;

test('lists known calls by name and sums the rest as others', () => {
  expect([...readCalls(written)]).toEqual([
    ['read', 8000],
    ['write', 490],
    ['others', 1000],
  ]);
});

test('reports the total per unit of work and names the most frequent calls', () => {
  expect(callsFor({ variant: 'ours', unit: 'batch' }, readCalls(written), 1000)).toEqual({
    ours_system_calls_per_batch: 9.49,
    ours_top_calls_per_batch: 'read 8, others 1, write 0.49',
  });
});
