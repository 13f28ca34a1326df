import { counter, gauge } from '@millrace/common/metrics/definitions';

export const registryMetrics = {
  subjects: gauge('registry_subjects', 'Subjects in the schema registry, including soft-deleted ones.'),
  schemas: gauge('registry_schemas', 'Schema IDs in use.'),
  size: gauge('registry_used_bytes', "The part of the schema registry's capacity that is in use."),
  capacity: gauge('registry_capacity_bytes', 'The size at which the schema registry rejects new schemas.'),
  calls: counter('registry_calls', "Calls to this node's schema registry. One REST request can make several."),
  incompatibleSchema: counter('registry_incompatible_schemas', 'Registrations rejected by a compatibility rule.'),
  invalidSchema: counter('registry_invalid_schemas', 'Requests whose schema was invalid or too complex.'),
  tooManyRequests: counter('registry_throttled_requests', 'Requests rejected because too many schemas were waiting.'),
  steps: counter('registry_work_steps', 'Work spent on parsing and comparing schemas. A step is about one character.'),
};
