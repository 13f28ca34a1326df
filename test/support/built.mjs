/**
 * Imports a compiled module, for programs that run without a TypeScript compiler.
 * @param {string} path Relative to dist/.
 */
export const loadBuilt = (path) => import(new URL(`../../dist/${path}`, import.meta.url).href);
