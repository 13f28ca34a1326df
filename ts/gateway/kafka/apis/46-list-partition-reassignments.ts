import { listPartitionReassignments } from '../../../wire/kafka/schema/46-list-partition-reassignments.js';
import { apiHandler } from './handler.js';
import { succeeded } from './outcome.js';

/** Replicas cannot be reassigned, so the list is always empty. `kafka-topics --describe` asks for it. */
export const listPartitionReassignmentsHandler = apiHandler(listPartitionReassignments, (_context, _request, respond) =>
  respond({ ...succeeded, topics: [] }),
);
