import type { Kind } from './kind.js';

/** Raises the version of the records that the cluster may write from now on. Layout: version u16. */
export interface MetadataVersionSet {
  readonly type: 'metadata-version-set';
  readonly version: number;
}

export const metadataVersionSet: Kind<MetadataVersionSet> = {
  kind: 15,
  encode({ version }, fields) {
    fields.u16(version);
  },
  decode(fields) {
    return { type: 'metadata-version-set', version: fields.u16() };
  },
};
