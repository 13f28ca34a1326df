import { expect, test } from 'vitest';
import { z } from 'zod';
import { findUnknownFields } from './unknown-fields.js';

const ticket = z.object({
  status: z.string(),
  owner: z.object({ name: z.string() }).optional(),
  steps: z.array(z.object({ id: z.number() })),
});
type Ticket = z.infer<typeof ticket>;

const [first, second] = [
  { id: 1, note: 'a' },
  { id: 2, note: 'b' },
];
const stored = { status: 'open', tags: ['x'], owner: { name: 'ann', phone: '1' }, steps: [first, second] };

function updated(change: (old: Ticket) => Ticket): typeof stored {
  const output = ticket.parse(stored);
  const restore = findUnknownFields(stored, output) ?? expect.unreachable();
  return JSON.parse(JSON.stringify(restore(change(output))));
}

test('a value without unknown fields needs nothing restored', () => {
  expect(findUnknownFields(ticket.parse(stored), ticket.parse(stored))).toBeUndefined();
});

test.for<[string, (old: Ticket) => Ticket]>([
  ['spread', (old) => ({ ...old, status: 'closed' })],
  ['modified in place', (old) => Object.assign(old, { status: 'closed' })],
  ['cloned', (old) => ({ ...structuredClone(old), status: 'closed' })],
  ['built anew', () => ({ status: 'closed', owner: { name: 'ann' }, steps: [{ id: 1 }, { id: 2 }] })],
])('unknown fields stay at every depth if the value is %s', ([, change]) => {
  expect(updated(change)).toEqual({ ...stored, status: 'closed' });
});

test('a known field can be removed, with the unknown ones inside it', () => {
  expect(updated(({ owner: _, ...rest }) => rest)).not.toHaveProperty('owner');
});

test.for<[string, (old: Ticket['steps']) => Ticket['steps'], readonly object[]]>([
  ['reordered', (old) => old.reverse(), [second, first]],
  ['cloned and reordered', (old) => structuredClone(old).reverse(), [second, first]],
  ['filtered and spread', (old) => old.slice(1).map((step) => ({ ...step, id: 3 })), [{ ...second, id: 3 }]],
  ['shifted', (old) => [...old.slice(1), { id: 3 }], [second, { id: 3 }]],
  ['extended at the front', (old) => [{ id: 0 }, ...old], [{ id: 0 }, first, second]],
  ['emptied', () => [], []],
])('unknown fields follow their elements if an array is %s', ([, change, steps]) => {
  expect(updated((old) => ({ ...old, steps: change(old.steps) })).steps).toEqual(steps);
});

test.for([[[]], [[second]]])('unknown fields follow an element into another array, which was %j', ([done]) => {
  const board = { todo: [first], done };
  const output = z.object({ todo: ticket.shape.steps, done: ticket.shape.steps }).parse(board);
  const restore = findUnknownFields(board, output) ?? expect.unreachable();
  const next = { todo: [], done: [output.done, output.todo].flat() };
  expect(restore(next)).toEqual({ todo: [], done: [done, first].flat() });
});

test('unknown fields follow an object to another property', () => {
  const order = { billing: { name: 'ann', phone: '1' }, shipping: { name: 'bob', phone: '2' } };
  const output = z.object({ billing: ticket.shape.owner, shipping: ticket.shape.owner }).parse(order);
  const restore = findUnknownFields(order, output) ?? expect.unreachable();
  const swapped = restore({ billing: output.shipping, shipping: { ...output.billing } });
  expect(swapped).toEqual({ billing: order.shipping, shipping: order.billing });
  expect(restore({ archive: { former: output.billing } })).toEqual({ archive: { former: order.billing } });
});

test('an array whose elements cannot be recognized is refused', () => {
  expect(() => updated((old) => ({ ...old, steps: [{ id: 2 }] }))).toThrow('value.steps has fields');
});
