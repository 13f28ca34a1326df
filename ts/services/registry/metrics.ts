import { counter, gauge } from '@millrace/common/metrics/definitions';

export const registryMetrics = {
  subjects: gauge('registry_subjects', 'none', 'Subjects in the schema registry, including soft-deleted ones.'),
  schemas: gauge('registry_schemas', 'none', 'Schema IDs in use.'),
  size: gauge('registry_used', 'bytes', "The part of the schema registry's capacity that is in use."),
  capacity: gauge('registry_capacity', 'bytes', 'The size at which the schema registry rejects new schemas.'),
  calls: counter('registry_calls', 'none', "Calls to this node's schema registry. One REST request can make several."),
  incompatibleSchema: counter('registry_incompatible_schemas', 'none', 'Registrations rejected by a compatibility rule.'),
  invalidSchema: counter('registry_invalid_schemas', 'none', 'Requests whose schema was invalid or too complex.'),
  tooManyRequests: counter('registry_throttled_requests', 'none', 'Requests rejected because too many schemas were waiting.'),
  steps: counter('registry_work_steps', 'none', 'Work spent on parsing and comparing schemas. A step is about one character.'),
};
