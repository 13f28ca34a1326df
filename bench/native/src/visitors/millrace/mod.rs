//! A page that uses the SDK with its defaults. It follows packages/client/src/core/connection/connection.ts and the SDK's tables.
//!
//! These tables are small and their topics have no retention, so it knows no checkpoints, compressed rows or log starts.

mod dialer;
mod watch;

use super::link::{Event, Link};
use super::page::Page;
use super::{Client, Context, Ms};
use crate::clients::protobuf::{Fields, Message, Value, bytes_of, number_of};
use dialer::{Dialer, Outcome};
use watch::{Action, Watch};

// Fields of ClientMessage.
const PING: u64 = 3;
const CREDIT: u64 = 22;
const OPEN_TABLE: u64 = 25;
// Fields of ServerMessage.
const ERROR: u64 = 2;
const WELCOME: u64 = 3;
const PONG: u64 = 4;
const GOODBYE: u64 = 5;
const ROWS: u64 = 29;
const HEARTBEAT: u64 = 67;

const TOPICS: [&str; 2] = ["prices", "orders"];
const FIRST_CREDIT_SIZE: i64 = 256 << 10;
const CREDIT_SIZE_MIN: i64 = 4 << 10;
const CREDIT_ROUND_MS: Ms = 250;
const HANDOVER_MS: Ms = 1000;
const GRACE_MS: Ms = 1_000;
const NEW_CONNECTION_MS: Ms = 30_000;
const GOODBYE_CLOSE_MS: Ms = 10_000;

pub struct Welcome {
    is_isolated: bool,
    is_cut_off: bool,
    idle_ms_max: Ms,
    pace_ms: Ms,
}

impl Welcome {
    fn parse(welcome: &[u8]) -> Self {
        let (limits, is_isolated) = (bytes_of(welcome, 6).unwrap_or_default(), number_of(welcome, 8) != 0);
        let is_cut_off = is_isolated || number_of(welcome, 10) != 0;
        Self { is_isolated, is_cut_off, idle_ms_max: number_of(limits, 8), pace_ms: number_of(limits, 9) }
    }
}

enum State {
    Open(Watch),
    /// The node has said goodbye, and the tables stay on it until another node has welcomed the visitor.
    Leaving {
        close_ms: Ms,
        failures_count: usize,
    },
}

#[derive(Default)]
struct Subscription {
    /// Also the id of the request that opened it.
    id: u64,
    /// What its last Rows said.
    is_live: bool,
    /// The credit that remains of this round, and the bytes read in it.
    credit_size: i64,
    read_size: i64,
    failures_count: usize,
    reopen_ms: Option<Ms>,
}

impl Subscription {
    /// Returns the credit to grant for a message, or to withdraw if it is negative.
    fn use_credit(&mut self, size: i64, delay_ms: Ms) -> i64 {
        (self.credit_size, self.read_size) = (self.credit_size - size, self.read_size + size);
        if size == 0 || self.credit_size > 0 && (delay_ms <= 2 * CREDIT_ROUND_MS || self.credit_size <= CREDIT_SIZE_MIN) {
            return 0;
        }
        let affordable = self.read_size * CREDIT_ROUND_MS as i64 / delay_ms.max(CREDIT_ROUND_MS / 8) as i64;
        self.read_size = 0;
        let round_size = affordable.clamp(CREDIT_SIZE_MIN, 4 << 20);
        round_size - std::mem::replace(&mut self.credit_size, round_size)
    }
}

struct Session {
    server: usize,
    link: Link,
    opened_ms: Ms,
    state: State,
    last_id: u64,
    subscriptions: [Subscription; 2],
}

impl Session {
    fn request(&mut self, field: u64, body: Message) {
        self.last_id += 1;
        self.link.send(Message::default().number(1, self.last_id).bytes(field, body).as_ref());
    }

    fn open_table(&mut self, table: usize) {
        let (id, failures_count) = (self.last_id + 1, self.subscriptions[table].failures_count);
        self.subscriptions[table] =
            Subscription { id, failures_count, credit_size: FIRST_CREDIT_SIZE, ..Subscription::default() };
        self.request(OPEN_TABLE, Message::default().number(1, id).bytes(2, TOPICS[table]).number(5, FIRST_CREDIT_SIZE as u64));
    }

    fn table_of(&self, id: u64) -> Option<usize> {
        self.subscriptions.iter().position(|subscription| subscription.id == id)
    }
}

pub struct MillraceClient {
    page: Page,
    dialer: Dialer,
    session: Option<Session>,
    grace_ms: Ms,
    /// When the next heartbeat is late, or `None` if it already is or none has arrived.
    heartbeat_ms: Option<Ms>,
    /// After a handover, a table keeps its status until its first rows arrive, or until this time.
    handover_ms: [Option<Ms>; 2],
}

impl MillraceClient {
    fn watch(&mut self) -> Option<&mut Watch> {
        match &mut self.session {
            Some(Session { state: State::Open(watch), .. }) => Some(watch),
            _ => None,
        }
    }

    fn on_outcome(&mut self, context: &mut Context, outcome: Outcome) {
        match (outcome, &mut self.session) {
            (Outcome::Failed, Some(Session { state: State::Leaving { failures_count, .. }, .. })) => {
                *failures_count += 1;
                if *failures_count > context.ports.len() {
                    self.reconnect(context, "no node took over");
                }
            }
            (Outcome::Failed, _) => {}
            (Outcome::Welcomed(other, welcome), Some(Session { state: State::Open(watch), server, opened_ms, .. })) => {
                if other == *server {
                    watch.on_check_passed(context.now_ms, welcome.is_cut_off);
                }
                if other == *server || !(watch.is_silent || watch.is_cut_off && !welcome.is_cut_off) {
                    self.dialer.pass_over(context, other, "no better node");
                    return self.update_search(context);
                }
                if watch.is_silent {
                    self.grace_ms = if context.now_ms - *opened_ms < NEW_CONNECTION_MS { 2 * self.grace_ms } else { GRACE_MS };
                }
                context.count(if watch.is_silent { "left a silent node" } else { "left a cut-off node" });
                self.lose_tables(context);
                self.switch_to(context, other, &welcome);
            }
            (Outcome::Welcomed(server, welcome), session) => {
                if session.is_some() {
                    self.heartbeat_ms = None;
                    self.handover_ms = self.handover_ms.map(|until_ms| until_ms.or(Some(context.now_ms + HANDOVER_MS)));
                }
                self.switch_to(context, server, &welcome);
            }
        }
    }

    fn switch_to(&mut self, context: &mut Context, server: usize, welcome: &Welcome) {
        let (link, opened_ms) = (self.dialer.finish(context, server), context.now_ms);
        self.close_session();
        let mut watch = Watch::new(opened_ms, welcome.idle_ms_max);
        watch.on_status(opened_ms, welcome.is_cut_off, welcome.pace_ms);
        (self.dialer.is_open, self.dialer.pace_ms) = (true, welcome.pace_ms);
        let (state, subscriptions) = (State::Open(watch), Default::default());
        let session = self.session.insert(Session { server, link, opened_ms, state, last_id: 1, subscriptions });
        (0..TOPICS.len()).for_each(|table| session.open_table(table));
        self.update_search(context);
    }

    /// Looks for another node for as long as this one is in trouble.
    fn update_search(&mut self, context: &mut Context) {
        let Some(&mut Watch { is_silent, is_cut_off, .. }) = self.watch() else { return };
        if is_silent {
            self.dialer.check(context, self.grace_ms.max(self.dialer.pace_ms / 5));
        } else if is_cut_off {
            let delay_ms = self.dialer.spread_ms(context);
            self.dialer.start(context, delay_ms);
        } else {
            self.dialer.stop();
        }
    }

    fn close_session(&mut self) {
        self.dialer.is_open = false;
        if let Some(session) = self.session.take() {
            session.link.close();
        }
    }

    fn lose_tables(&mut self, context: &Context) {
        (self.heartbeat_ms, self.handover_ms) = (None, [None; 2]);
        self.page.set_all_stale(context.now_ms);
    }

    fn update_status(&mut self, context: &Context, table: usize) -> Result<(), String> {
        let is_live = self.session.as_ref().is_some_and(|session| session.subscriptions[table].is_live);
        match self.handover_ms[table] {
            Some(_) => {}
            None if is_live && self.heartbeat_ms.is_some() => self.page.set_live(table, context.now_ms)?,
            None => self.page.set_stale(table, context.now_ms),
        }
        Ok(())
    }

    /// Sets when the next heartbeat is late, or `None` if it is now.
    fn set_heartbeat(&mut self, context: &mut Context, due_ms: Option<Ms>) -> Result<(), String> {
        self.heartbeat_ms = due_ms;
        if due_ms.is_none() {
            context.count("late heartbeat");
            self.watch().into_iter().for_each(|watch| watch.is_suspected = true);
        }
        (0..TOPICS.len()).try_for_each(|table| self.update_status(context, table))
    }

    fn reconnect(&mut self, context: &mut Context, reason: &str) {
        context.count(reason);
        if self.dialer.is_open {
            self.dialer.stop();
        }
        self.close_session();
        self.lose_tables(context);
        let delay_ms = self.dialer.spread_ms(context);
        self.dialer.start(context, delay_ms);
    }

    fn on_message(&mut self, context: &mut Context, message: &[u8]) -> Result<(), String> {
        let now_ms = context.now_ms;
        self.watch().into_iter().for_each(|watch| watch.on_message(now_ms));
        let session = self.session.as_mut().expect("the message came from it");
        let Some((field, Value::Bytes(body))) = Fields(message).find(|(field, _)| *field != 1) else { return Ok(()) };
        match (field, &mut session.state) {
            (PONG, State::Open(watch)) => {
                self.dialer.pace_ms = number_of(body, 4);
                watch.on_status(now_ms, number_of(body, 2) + number_of(body, 3) != 0, self.dialer.pace_ms);
            }
            (GOODBYE, State::Open(_)) => {
                context.count("goodbye");
                session.state = State::Leaving { close_ms: now_ms + GOODBYE_CLOSE_MS, failures_count: 0 };
                self.dialer.is_open = false;
                self.dialer.stop();
                self.dialer.start(context, 0);
            }
            (HEARTBEAT, _) => {
                // The nodes share this process's clock. A link that is late must be well within the limit again.
                let (interval_ms, was_late) = (number_of(body, 2), self.heartbeat_ms.is_none());
                let due_ms = number_of(body, 1) + interval_ms + (interval_ms / 2).max(1_000);
                self.set_heartbeat(context, (now_ms + if was_late { interval_ms } else { 0 } <= due_ms).then_some(due_ms))?;
            }
            (ROWS, _) => {
                let table = session.table_of(number_of(body, 1)).ok_or("has received rows of an unknown table")?;
                self.on_rows(context, table, body)?;
            }
            (ERROR, _) => match session.table_of(number_of(message, 1)) {
                Some(table) => self.on_table_error(context, table, body)?,
                None => context.count(&format!("error {}", number_of(body, 1))),
            },
            _ => {}
        }
        self.update_search(context);
        Ok(())
    }

    fn on_rows(&mut self, context: &mut Context, table: usize, rows: &[u8]) -> Result<(), String> {
        let session = self.session.as_mut().expect("the message came from it");
        let subscription = &mut session.subscriptions[table];
        if number_of(rows, 2) != 0 {
            self.page.reset(table);
        }
        for field in Fields(rows) {
            match field {
                (3, Value::Bytes(row)) => self.page.apply(table, bytes_of(row, 1).unwrap_or_default(), bytes_of(row, 2))?,
                (4, _) => return Err("has received compressed rows, which the driver cannot read".to_owned()),
                (12, Value::Bytes(error)) => return self.on_table_error(context, table, error),
                _ => {}
            }
        }
        let grant = subscription.use_credit(number_of(rows, 11) as i64, context.now_ms.saturating_sub(number_of(rows, 14)));
        if grant != 0 && matches!(session.state, State::Open(_)) {
            context.count("credit");
            let credit =
                Message::default().number(1, subscription.id).number(if grant > 0 { 2 } else { 4 }, grant.unsigned_abs());
            session.link.send(Message::default().bytes(CREDIT, credit).as_ref());
        }
        let is_partial = number_of(rows, 6) != 0;
        subscription.is_live = number_of(rows, 8) != 0 && !is_partial;
        if !is_partial {
            (subscription.failures_count, self.handover_ms[table]) = (0, None);
        }
        if !subscription.is_live || self.heartbeat_ms.is_none() {
            context.count(if subscription.is_live { "rows without a heartbeat" } else { "rows that are not live" });
        }
        self.update_status(context, table)
    }

    fn on_table_error(&mut self, context: &mut Context, table: usize, error: &[u8]) -> Result<(), String> {
        if number_of(error, 3) == 0 {
            return Err(format!("has lost a table: {}", String::from_utf8_lossy(bytes_of(error, 2).unwrap_or_default())));
        }
        context.count(&format!("table error {}", number_of(error, 1)));
        let subscription = &mut self.session.as_mut().expect("the message came from it").subscriptions[table];
        let delay_ms = context.backoff_ms(20, 2_000, subscription.failures_count).max(number_of(error, 4));
        (subscription.is_live, subscription.reopen_ms) = (false, Some(context.now_ms + delay_ms));
        subscription.failures_count += 1;
        self.handover_ms[table] = None;
        self.update_status(context, table)
    }

    fn on_session_due(&mut self, context: &mut Context) {
        let (Some(session), now_ms) = (&mut self.session, context.now_ms) else { return };
        match &mut session.state {
            State::Leaving { close_ms, .. } if *close_ms <= now_ms => self.reconnect(context, "the handover timed out"),
            State::Leaving { .. } => {}
            State::Open(watch) if watch.due_ms() <= now_ms => match watch.on_due(context) {
                Action::Ping => {
                    context.count("ping");
                    session.request(PING, Message::default());
                }
                Action::Check => self.update_search(context),
                Action::Drop => self.reconnect(context, "a ping timed out"),
            },
            State::Open(_) => {
                for table in 0..TOPICS.len() {
                    if session.subscriptions[table].reopen_ms.is_some_and(|due_ms| due_ms <= now_ms) {
                        session.open_table(table);
                    }
                }
            }
        }
    }
}

impl Client for MillraceClient {
    fn new(name: &str, token: &str) -> Self {
        Self {
            page: Page::new(name),
            dialer: Dialer::new(token),
            session: None,
            grace_ms: GRACE_MS,
            heartbeat_ms: None,
            handover_ms: [None; 2],
        }
    }

    fn page(&mut self) -> &mut Page {
        &mut self.page
    }

    fn links(&mut self) -> impl Iterator<Item = &mut Link> {
        self.session.iter_mut().map(|session| &mut session.link).chain(self.dialer.links())
    }

    fn live_on(&self) -> Option<usize> {
        let Session { server, state: State::Open(_), subscriptions, .. } = self.session.as_ref()? else { return None };
        (self.page.is_live() && subscriptions.iter().all(|subscription| subscription.is_live)).then_some(*server)
    }

    fn due_ms(&self) -> Ms {
        let session_ms = self.session.as_ref().map_or(Ms::MAX, |Session { state, subscriptions, .. }| match state {
            State::Open(watch) => subscriptions.iter().filter_map(|table| table.reopen_ms).fold(watch.due_ms(), Ms::min),
            State::Leaving { close_ms, .. } => *close_ms,
        });
        self.handover_ms.into_iter().chain([self.heartbeat_ms]).flatten().fold(session_ms.min(self.dialer.due_ms), Ms::min)
    }

    fn connect(&mut self, context: &mut Context) {
        self.dialer.stop();
        self.close_session();
        self.lose_tables(context);
        self.dialer.start(context, 0);
    }

    fn on_due(&mut self, context: &mut Context) -> Result<(), String> {
        if self.heartbeat_ms.is_some_and(|due_ms| due_ms <= context.now_ms) {
            self.set_heartbeat(context, None)?;
        }
        for table in 0..TOPICS.len() {
            if self.handover_ms[table].take_if(|until_ms| *until_ms <= context.now_ms).is_some() {
                context.count("no rows after a handover");
                self.page.set_stale(table, context.now_ms);
            }
        }
        self.on_session_due(context);
        if self.dialer.due_ms <= context.now_ms {
            self.dialer.on_due(context).into_iter().for_each(|outcome| self.on_outcome(context, outcome));
        }
        Ok(())
    }

    fn on_input(&mut self, context: &mut Context) -> Result<(), String> {
        loop {
            match self.session.as_mut().and_then(|session| session.link.next_event()) {
                Some(Event::Message(message)) => self.on_message(context, &message)?,
                Some(Event::Closed(reason)) => self.reconnect(context, &reason),
                Some(Event::Opened) => unreachable!("a session starts after its link has opened"),
                None => match self.dialer.on_input(context) {
                    Some(outcome) => self.on_outcome(context, outcome),
                    None => return Ok(()),
                },
            }
        }
    }
}
