import { createTopics } from '../../../ts/wire/kafka/schema/19-create-topics.js';
import { describeConfigs } from '../../../ts/wire/kafka/schema/32-describe-configs.js';
import { alterConfigs } from '../../../ts/wire/kafka/schema/33-alter-configs.js';
import { incrementalAlterConfigs } from '../../../ts/wire/kafka/schema/44-incremental-alter-configs.js';
import { listConfigResources } from '../../../ts/wire/kafka/schema/74-list-config-resources.js';
import { type Configs, type Interview, pairsOf } from './interview.js';
import { newTopic, withoutConfigs } from './topics.js';

const resource = { unknown: 0, topic: 2, broker: 4, clientMetrics: 16 };
const operation = { set: 0, delete: 1, append: 2, subtract: 3, unknown: 9 };

function describing(resourceName: string, configurationKeys: readonly string[] | null, resourceType = resource.topic) {
  return { resources: [{ resourceType, resourceName, configurationKeys }], includeSynonyms: true, includeDocumentation: false };
}

export async function shownConfigs(broker: Interview): Promise<void> {
  await broker.topic('shown', 1, {
    'retention.ms': '1000000',
    'cleanup.policy': ' compact , delete',
    preallocate: 'TRUE',
    'segment.ms': ' 007',
  });
  await broker.ask('all of a topic', describeConfigs, describing('shown', null));
  await broker.ask('some of a topic', describeConfigs, describing('shown', ['retention.ms', 'segment.bytes', 'unheard.of']), 1);
  for (const name of ['not-there', 'no name!', '']) await broker.ask(`of "${name}"`, describeConfigs, describing(name, null));
  for (const name of ['2', 'one'])
    await broker.ask(`of broker "${name}"`, describeConfigs, describing(name, null, resource.broker));
  await broker.ask('of an unknown kind', describeConfigs, describing('shown', null, resource.unknown));
  for (const [kind, type] of Object.entries(resource).filter(([kind]) => kind !== 'topic')) {
    await broker.ask(`kind ${kind}`, listConfigResources, { resourceTypes: [type] });
  }
}

/** For each config in turn. */
const values = [
  ...[
    '',
    ' ',
    'x',
    '-3',
    '-2',
    '-1',
    '0',
    '1',
    '+1',
    ' 2 ',
    '4',
    '9',
    '10',
    '14',
    '18',
    '23',
    '0.5',
    '1.5',
    '1e0',
    '0x10',
    '1048576',
  ],
  ...['2147483647', '2147483648', '9223372036854775807', '9223372036854775808', 'true', 'False', 'NaN'],
  ...[
    'delete',
    'Delete',
    'compact,delete',
    'delete,delete',
    'delete,',
    'gzip',
    'GZIP',
    'none',
    'uncompressed',
    'LogAppendTime',
    'logappendtime',
  ],
  ...['*', '0:1', '0:1,1:1', '0:1,0:1', '0:', '*,0:1'],
];

/** The names are Kafka's own. */
export async function configValues(broker: Interview, names: readonly string[]): Promise<void> {
  for (const name of names) {
    const topics = [...values, null].map((value, index) => newTopic(`valued-${index}`, { configs: [{ name, value }] }));
    for (const { name: topic, configs } of topics) broker.name(topic, JSON.stringify(configs[0]?.value));
    await broker.ask(`values of ${name}`, createTopics, { topics, validateOnly: true }, withoutConfigs);
  }
  const together: readonly Configs[] = [
    { 'unheard.of': '1' },
    { 'min.compaction.lag.ms': '5', 'max.compaction.lag.ms': '4' },
    { 'retention.ms': '5', 'local.retention.ms': '6' },
    { 'retention.bytes': '5', 'local.retention.bytes': '6' },
  ];
  for (const configs of together) {
    const topics = [newTopic('together', { configs: pairsOf(configs) })];
    await broker.ask(JSON.stringify(configs), createTopics, { topics, validateOnly: true }, withoutConfigs);
  }
  const twice = [newTopic('together', { configs: ['1', '2'].map((value) => ({ name: 'retention.ms', value })) })];
  await broker.ask('a config twice', createTopics, { topics: twice, validateOnly: true }, withoutConfigs);
}

type Change = readonly [keyof typeof operation, string, string | null];

const changes: Readonly<Record<string, readonly Change[]>> = {
  'a value is set': [['set', 'retention.ms', '5000000']],
  'a wrong one beside a right one': [
    ['set', 'retention.ms', '6000000'],
    ['set', 'segment.ms', 'x'],
  ],
  'no value is set': [['set', 'retention.ms', null]],
  'an unknown config is set': [['set', 'unheard.of', '1']],
  'an unknown config is deleted': [['delete', 'unheard.of', null]],
  'a config twice': [
    ['set', 'retention.ms', '7000000'],
    ['delete', 'retention.ms', null],
  ],
  'an unknown operation': [['unknown', 'retention.ms', '1']],
  'a number is appended to': [['append', 'retention.ms', '1']],
  'a number is subtracted from': [['subtract', 'retention.ms', '1']],
  'the default is appended to': [['append', 'cleanup.policy', 'compact']],
  'what is there is appended': [['append', 'cleanup.policy', 'delete']],
  'nonsense is appended': [['append', 'cleanup.policy', 'x']],
  'what is not there is subtracted': [['subtract', 'cleanup.policy', 'x']],
  'one is subtracted': [['subtract', 'cleanup.policy', 'delete']],
  'the last is subtracted': [['subtract', 'cleanup.policy', 'compact']],
  'values are deleted': [
    ['delete', 'retention.ms', 'x'],
    ['delete', 'cleanup.policy', null],
  ],
  'nothing is changed': [],
};

export async function changedConfigs(broker: Interview): Promise<void> {
  await broker.topic('changed');
  const look = async (question: string) => {
    await broker.settled();
    await broker.ask(`behind "${question}"`, describeConfigs, {
      ...describing('changed', ['retention.ms', 'cleanup.policy']),
      includeSynonyms: false,
    });
  };
  const changing = (list: readonly Change[], resourceName = 'changed', resourceType = resource.topic) => {
    return {
      resourceType,
      resourceName,
      configs: list.map(([how, name, value]) => ({ name, configOperation: operation[how], value })),
    };
  };
  for (const [question, list] of Object.entries(changes)) {
    await broker.ask(question, incrementalAlterConfigs, { resources: [changing(list)], validateOnly: false });
    await look(question);
  }
  const set: readonly Change[] = [['set', 'retention.ms', '8000000']];
  await broker.ask('a topic twice', incrementalAlterConfigs, { resources: [changing(set), changing(set)], validateOnly: false });
  const addressed = {
    'an unknown topic': [changing(set, 'not-there')],
    'a topic without a name': [changing(set, '')],
    'an unknown kind': [changing(set, 'changed', resource.unknown)],
    'an unknown broker': [changing(set, '2', resource.broker)],
  };
  for (const [question, resources] of Object.entries(addressed)) {
    await broker.ask(question, incrementalAlterConfigs, { resources, validateOnly: false });
    await broker.ask(question, alterConfigs, { resources, validateOnly: false });
  }
  const replace = async (question: string, list: readonly Change[], validateOnly = false) => {
    await broker.ask(question, alterConfigs, { resources: [changing(list)], validateOnly });
    await look(question);
  };
  await replace('all is replaced', set);
  await replace('on trial', [], true);
  await replace('replaced by another', [['set', 'cleanup.policy', 'compact']]);
  await replace('replaced by no value', [['set', 'cleanup.policy', null]]);
  await replace('replaced twice', [...set, ...set]);
  await replace('replaced by nothing', []);
}
