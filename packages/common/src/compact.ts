/**
 * Whether this is the SDK's build that bundlers use for a page in production (tools/release/compact-build.ts). It leaves out what
 * helps only while a page is written, and what only Node uses. It must accept and reject the same calls as the other builds.
 */
export const isCompact: boolean = false;
