// Preloaded into a node with `--import`. Its fast path then gets no topic's policy and no subscriber's socket, so TypeScript
// serves every request and frames every push, as it does for those that are not routine.

import { createRequire } from 'node:module';

const { BindingCursors, BindingFastPath } = createRequire(import.meta.url)('../../dist/millrace.node');
const { openOutlet } = BindingCursors.prototype;

BindingFastPath.prototype.setPolicies = () => null;
BindingCursors.prototype.openOutlet = function (/** @type {number} */ id) {
  openOutlet.call(this, id);
};
