import { matchingLines, type Rule } from './tree.js';

const rust = /^native\/(src|build\.rs)/;

export const unsafeCode: Rule = (tree) =>
  matchingLines(tree, {
    in: rust,
    notIn: /^native\/src\/(io|ring|binding)(\/|\.rs$)/,
    pattern: /(allow|expect)\(.*\bunsafe_code\b/,
    text: 'unsafe code is allowed only in io, ring and binding',
  });

export const systemCalls: Rule = (tree) =>
  matchingLines(tree, {
    in: rust,
    notIn: /^native\/src\/io\/|\/tests(\/|\.rs$)/,
    pattern: /\b(libc|io_uring)::|\buse (libc|io_uring)\b|\bextern crate (libc|io_uring)\b/,
    text: 'only native/src/io may use libc and io_uring; other code must use the Io trait so that the simulator can replace it',
  });

export const napi: Rule = (tree) =>
  matchingLines(tree, {
    in: rust,
    notIn: /^native\/src\/binding\//,
    pattern: /\b(napi|napi_derive|napi_sys)::|\buse napi(_derive|_sys)?\b|#\[napi\b/,
    text: 'only native/src/binding may use napi, so that the core builds and tests without Node',
  });
