// The rare branches of election, truncation and recovery, each with the line of the timeline that shows that it was taken. A long
// campaign fails if it never reaches one: the faults have become too tame, or the line has changed.

/** @type {Readonly<Record<string, RegExp>>} */
export const rareBranches = {
  'election: a partition goes offline': /partitions are offline until a replica/,
  'election: the longest log wins': /partitions are led by the longest log/,
  'election: waits for an absent candidate': /partitions wait up to unclean\.recovery/,
  'election: gives up on an absent candidate': /have a leader without the absent nodes/,
  'election: a stopping node hands over': /is stopping and has handed over/,
  'election: a fenced node returns': /node unfenced/,
  'election: a reassignment completes': /reassignments have ended/,
  'election: a removed node is replaced': /is replaced by node/,
  'truncation: a follower cuts its log': /truncating a replica/,
  "truncation: a follower's log is discarded": /discarding a replica's log/,
  'truncation: dropped records are kept in a file': /has dropped records that may have been acknowledged/,
  'truncation: a consumer is told of it': /is told of a truncation/,
  'truncation: records with acks=1 are lost': /records that only a leader had acknowledged/,
  'recovery: replays a journal': /data directory opened.*"entries":[1-9]/,
  'recovery: cuts a torn tail': /data directory opened.*"truncatedSize":[1-9]/,
  'recovery: discards a torn direct append': /data directory opened.*"tornWrites":\["/,
  'recovery: starts without damaged parts': /started without damaged parts/,
  'recovery: refuses a damaged directory': /refuses its data/,
  'recovery: finds a replaced drive': /found a new drive in the place of a known one/,
  'recovery: repairs a replica in place': /repaired a damaged replica/,
  'recovery: releases the reserve of a full disk': /releasing a part of the reserve/,
};
