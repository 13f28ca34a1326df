import { type Backoff, backoffMs } from '@millrace/common/async';
import type { Random } from '@millrace/common/clock';

// Pure state machine that decides when to dial, handshake, ping and drop a connection. connection.ts performs the actions.
//
// ```
// dialing ─opened─► handshaking ─handshake-complete─► open ─goodbye─► draining
//    ▲                   │                             │                 │
//    └──── backoff ◄─────┴──────────── lost ───────────┴─────────────────┘        closed: terminal
// ```
//
// With several addresses, each attempt goes to the next one, and the backoff phase has a delay only after a full round.

export interface LifecycleSettings {
  readonly urls: readonly string[];
  readonly backoff: Backoff;
  /** Applies separately to dialing and to the handshake. */
  readonly connectTimeoutMs: number;
  /** The server is considered dead if it sends nothing for this long after a ping. */
  readonly pingTimeoutMs: number;
  /** From the last node's `Limits`. It slows down pings and reconnects. */
  readonly paceMs?: number | undefined;
}

interface Open {
  readonly name: 'open';
  /** The attempt that opened the connection, and when it did. */
  readonly attempt: number;
  readonly since: number;
  readonly pingEveryMs: number;
  readonly pingAt: number;
  /** Deadline for receiving any message. Infinite if a message has arrived since the last ping. */
  readonly responseDeadline: number;
}

export type Phase =
  | { readonly name: 'dialing' | 'handshaking'; readonly attempt: number; readonly until: number }
  | Open
  | { readonly name: 'draining'; readonly reconnectAfterMs: number; readonly until: number }
  | { readonly name: 'backoff'; readonly attempt: number; readonly until: number }
  | { readonly name: 'closed' };

export type LifecycleEvent =
  | { readonly type: 'opened' | 'drained' | 'tick' | 'received' | 'suspect' | 'close' }
  /** The network may be available again: skip the backoff, or ping a connection that appears open. */
  | { readonly type: 'wake' }
  | { readonly type: 'handshake-complete'; readonly idleMsMax: number }
  | { readonly type: 'goodbye'; readonly reconnectAfterMs: number }
  | { readonly type: 'lost' };

/**
 * Actions that connection.ts performs. `drop` closes the transport without producing a `lost` event.
 * `suspect` reports that a ping is still unanswered, and happens only with several addresses.
 */
export type LifecycleAction = 'dial' | 'handshake' | 'ping' | 'suspect' | 'drop';

export interface Decision {
  readonly phase: Phase;
  readonly action?: LifecycleAction;
}

/** How long in-flight requests may delay the disconnect after the server's goodbye. */
const drainMsMax = 10_000;
/** Shorter times for a client that has other addresses to move to. `connectTimeoutMs` applies to the first round of attempts. */
const failover = { drainMsMax: 3_000, pingEveryMs: 1_000, connectTimeoutMs: 1_500 };
/** A connection that is lost sooner counts as a failed attempt. Otherwise nodes that drop every client would get no backoff. */
const stableAfterMs = 1_000;

export function initialDecision(now: number, settings: LifecycleSettings): Decision {
  return dial(0, now, settings);
}

export function decide(phase: Phase, event: LifecycleEvent, now: number, settings: LifecycleSettings, random: Random): Decision {
  if (phase.name === 'closed') return { phase };
  switch (event.type) {
    case 'close':
      return { phase: { name: 'closed' }, action: 'drop' };
    case 'lost':
      return wait(phase, now, settings, random);
    case 'opened':
      if (phase.name !== 'dialing') return { phase };
      return {
        phase: { ...phase, name: 'handshaking', until: attemptDeadline(phase.attempt, now, settings) },
        action: 'handshake',
      };
    case 'handshake-complete':
      return welcome(phase, event.idleMsMax, now, settings);
    case 'goodbye':
      if (phase.name !== 'open') return { phase };
      return {
        phase: {
          name: 'draining',
          reconnectAfterMs: event.reconnectAfterMs,
          until: now + (hasOthers(settings) ? failover.drainMsMax : drainMsMax),
        },
      };
    case 'drained':
      return phase.name === 'draining' ? dropAndWait(phase, now, settings, random) : { phase };
    case 'received':
      return {
        phase:
          phase.name === 'open' && Number.isFinite(phase.responseDeadline)
            ? { ...phase, responseDeadline: Number.POSITIVE_INFINITY }
            : phase,
      };
    case 'suspect':
      if (phase.name !== 'open' || Number.isFinite(phase.responseDeadline)) return { phase };
      return ping(phase, now, now + settings.pingTimeoutMs);
    case 'wake':
      return wake(phase, now, settings);
    case 'tick':
      return tick(phase, now, settings, random);
  }
}

/** When the next `tick` event is due, or undefined if none is needed. */
export function tickAt(phase: Phase): number | undefined {
  if (phase.name === 'closed') return undefined;
  if (phase.name !== 'open') return phase.until;
  return Math.min(phase.pingAt, phase.responseDeadline);
}

function hasOthers({ urls }: LifecycleSettings): boolean {
  return urls.length > 1;
}

function attemptDeadline(attempt: number, now: number, settings: LifecycleSettings): number {
  const isFirstRound = hasOthers(settings) && attempt < settings.urls.length;
  const timeoutMs = Math.min(settings.connectTimeoutMs, isFirstRound ? failover.connectTimeoutMs : Number.POSITIVE_INFINITY);
  return now + Math.max(timeoutMs, settings.paceMs ?? 0);
}

function dial(attempt: number, now: number, settings: LifecycleSettings): Decision {
  return { phase: { name: 'dialing', attempt, until: attemptDeadline(attempt, now, settings) }, action: 'dial' };
}

function welcome(phase: Phase, idleMsMax: number, now: number, settings: LifecycleSettings): Decision {
  if (phase.name !== 'handshaking') return { phase };
  // Ping three times within the server's idle timeout, and at least every 10 s to detect a dead network.
  const pingEveryMsMax = hasOthers(settings) ? failover.pingEveryMs : 10_000;
  const pingEveryMs = Math.min(idleMsMax > 0 ? idleMsMax / 3 : Number.POSITIVE_INFINITY, pingEveryMsMax);
  const timing = {
    pingEveryMs,
    pingAt: now + Math.max(pingEveryMs, settings.paceMs ?? 0),
    responseDeadline: Number.POSITIVE_INFINITY,
  };
  return { phase: { name: 'open', attempt: phase.attempt, since: now, ...timing } };
}

function ping(phase: Open, now: number, responseDeadline: number, paceMs = 0): Decision {
  return { phase: { ...phase, pingAt: now + Math.max(phase.pingEveryMs, paceMs), responseDeadline }, action: 'ping' };
}

function wait(phase: Phase, now: number, settings: LifecycleSettings, random: Random): Decision {
  if (phase.name === 'backoff') return { phase };
  const wasStable = phase.name === 'open' && (!hasOthers(settings) || now - phase.since >= stableAfterMs);
  const attempt = 'attempt' in phase && !wasStable ? phase.attempt + 1 : 0;
  const round = attempt / settings.urls.length;
  const start = settings.paceMs ? now + random() * spreadMs(phase, attempt, now, settings.paceMs) : now;
  if (hasOthers(settings) && (round === 0 || !Number.isInteger(round)))
    return { phase: { name: 'backoff', attempt, until: start } };
  const delay = phase.name === 'draining' ? phase.reconnectAfterMs : 0;
  const until = start + delay + backoffMs(settings.backoff, round, random);
  return { phase: { name: 'backoff', attempt, until } };
}

/** A crowd whose attempts time out is too large for the nodes to admit at that rate, so it spreads out further. */
function spreadMs(phase: Phase, attempt: number, now: number, paceMs: number): number {
  if (attempt === 0) return paceMs / 3;
  return 'until' in phase && phase.until - now < paceMs / 2 ? paceMs * Math.min(attempt, 4) : 0;
}

function dropAndWait(phase: Phase, now: number, settings: LifecycleSettings, random: Random): Decision {
  return { phase: wait(phase, now, settings, random).phase, action: 'drop' };
}

function wake(phase: Phase, now: number, settings: LifecycleSettings): Decision {
  if (phase.name === 'backoff') return dial(phase.attempt, now, settings);
  // After a suspend the socket may be dead without having been closed, so this ping gets the shorter connect timeout.
  return phase.name === 'open' ? ping(phase, now, now + settings.connectTimeoutMs) : { phase };
}

function tick(phase: Phase, now: number, settings: LifecycleSettings, random: Random): Decision {
  const due = tickAt(phase);
  if (due === undefined || now < due) return { phase };
  if (phase.name === 'backoff') return dial(phase.attempt, now, settings);
  // An open connection is dropped only if a ping went unanswered. Silence alone proves nothing: timers in a hidden page fire
  // late, so no ping may have been sent.
  if (phase.name !== 'open' || now >= phase.responseDeadline) return dropAndWait(phase, now, settings, random);
  if (hasOthers(settings) && phase.responseDeadline < Number.POSITIVE_INFINITY)
    return { phase: { ...phase, pingAt: now + phase.pingEveryMs }, action: 'suspect' };
  return ping(phase, now, Math.min(phase.responseDeadline, now + settings.pingTimeoutMs), settings.paceMs);
}
