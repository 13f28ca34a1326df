//! Decides when to ping and when to look for another node, by the rules of packages/client/src/core/connection/node-watch.ts.

use super::super::{Context, Ms};

const QUIET_MS: Ms = 1_200;
const BUSY_MS: Ms = 5_000;
const CHECK_MS: Ms = 800;
const RECHECK_MS: Ms = 5_000;
const PING_TIMEOUT_MS: Ms = 30_000;

pub enum Action {
    Ping,
    /// `is_silent` has been set.
    Check,
    Drop,
}

#[derive(Default)]
pub struct Watch {
    pub is_silent: bool,
    pub is_cut_off: bool,
    pub is_suspected: bool,
    pace_ms: Ms,
    idle_ms_max: Ms,
    last_message_ms: Ms,
    last_ping_ms: Ms,
    cut_off_since_ms: Option<Ms>,
    /// While no message has arrived since a ping: when to check the node, and when to drop it.
    unanswered: Option<(Ms, Ms)>,
}

impl Watch {
    pub fn new(now_ms: Ms, idle_ms_max: Ms) -> Self {
        Self { idle_ms_max, last_message_ms: now_ms, last_ping_ms: now_ms, ..Self::default() }
    }

    pub fn on_message(&mut self, now_ms: Ms) {
        (self.last_message_ms, self.unanswered, self.is_silent) = (now_ms, None, false);
    }

    /// Takes the Welcome, and then each Pong.
    pub fn on_status(&mut self, now_ms: Ms, is_cut_off: bool, pace_ms: Ms) {
        self.pace_ms = pace_ms;
        self.cut_off_since_ms = is_cut_off.then(|| self.cut_off_since_ms.unwrap_or(now_ms));
        self.is_cut_off = self.cut_off_since_ms.is_some_and(|since_ms| now_ms - since_ms >= pace_ms / 4);
    }

    /// The node has welcomed another connection.
    pub fn on_check_passed(&mut self, now_ms: Ms, is_cut_off: bool) {
        if let (true, Some((check_ms, _))) = (self.is_silent, &mut self.unanswered) {
            *check_ms = now_ms + RECHECK_MS.max(self.pace_ms);
        }
        self.is_silent = false;
        self.on_status(now_ms, is_cut_off, self.pace_ms);
    }

    pub fn due_ms(&self) -> Ms {
        let usual_ms = if self.cut_off_since_ms.is_none() { BUSY_MS.max(self.pace_ms) } else { QUIET_MS.max(self.pace_ms / 3) };
        let latest_ms = self.last_ping_ms + usual_ms.min(self.idle_ms_max / 3);
        latest_ms.min(match self.unanswered {
            Some((check_ms, drop_ms)) => check_ms.min(drop_ms),
            None if self.is_suspected => self.last_ping_ms + QUIET_MS,
            None => self.last_message_ms + QUIET_MS.max(self.pace_ms),
        })
    }

    pub fn on_due(&mut self, context: &mut Context) -> Action {
        let now_ms = context.now_ms;
        match &mut self.unanswered {
            Some((_, drop_ms)) if *drop_ms <= now_ms => return Action::Drop,
            Some((check_ms, _)) if *check_ms <= now_ms => {
                (*check_ms, self.is_silent) = (Ms::MAX, true);
                return Action::Check;
            }
            Some(_) => {}
            None => self.unanswered = Some((now_ms + CHECK_MS + context.random_ms(self.pace_ms / 3), now_ms + PING_TIMEOUT_MS)),
        }
        (self.last_ping_ms, self.is_suspected) = (now_ms, false);
        Action::Ping
    }
}
