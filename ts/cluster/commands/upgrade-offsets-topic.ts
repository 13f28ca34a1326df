import { offsetsTopic } from '@millrace/protocol/internal-topics';
import type { Image } from '../metadata/image.js';
import { changeConfigs } from './alter-topic.js';
import { type Decision, topicOfName } from './decision.js';

type Configs = Readonly<Record<string, string>>;

/** The default of releases without compaction. They kept the log short in another way, whatever the segment size. */
const formerSegmentSize = String(100 << 20);

/** The configs that `__consumer_offsets` lacks. Only a topic from a release without compaction lacks any. */
function missingConfigs(image: Image, wanted: Configs): readonly (readonly [string, string])[] {
  const topic = topicOfName(image, offsetsTopic);
  if (!topic.ok || Object.hasOwn(topic.value.configs, 'delete.retention.ms')) return [];
  const hasFormerSize = topic.value.configs['segment.bytes'] === formerSegmentSize;
  return Object.entries(wanted).filter(([name]) => name === 'delete.retention.ms' || (name === 'segment.bytes' && hasFormerSize));
}

export function isOffsetsTopicOutdated(image: Image, wanted: Configs): boolean {
  return missingConfigs(image, wanted).length > 0;
}

/** Gives an older `__consumer_offsets` the compaction settings of a new one. A segment size that an operator chose is kept. */
export function upgradeOffsetsTopic(image: Image, wanted: Configs): Decision<unknown> {
  const topic = topicOfName(image, offsetsTopic);
  if (!topic.ok) return topic;
  return changeConfigs(image, topic.value, { set: Object.fromEntries(missingConfigs(image, wanted)), reset: [] });
}
