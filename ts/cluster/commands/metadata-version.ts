import type { Image } from '../metadata/image.js';
import type { MetadataVersionSet } from '../metadata/records/generated/schema.js';

/** Raises the metadata version to the highest that every node supports. Nodes that are down count, because they may return. */
export function raiseMetadataVersion(image: Pick<Image, 'nodes' | 'metadataVersion'>): readonly MetadataVersionSet[] {
  const supported = [...image.nodes.values()].map(({ metadataVersions }) => metadataVersions.max);
  const version = supported.length === 0 ? 0 : Math.min(...supported);
  return version > image.metadataVersion ? [{ type: 'metadata-version-set', version }] : [];
}
