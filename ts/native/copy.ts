import { assert } from '@millrace/common/assert';
import type { CopyInto } from '../model/ports.js';
import { loadAddon } from './load.js';

/** Below this size, V8's own copy is faster than an N-API call. */
const sizeMin = 1024;

/**
 * Creates a faster `target.set(source, at)` for shared memory, which V8 copies byte by byte when the two sides are aligned
 * differently. `onNativeCall` is called for each copy that goes through native code.
 */
export function copierOf(onNativeCall: () => void): CopyInto {
  return (target, at, source) => {
    if (source.length < sizeMin) target.set(source, at);
    else {
      onNativeCall();
      assert(loadAddon().copyInto(target, at, source), 'the target has room for what is copied');
    }
  };
}
