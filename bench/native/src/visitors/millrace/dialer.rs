//! Finds a node that welcomes the visitor, by the rules of packages/client/src/core/connection/dialer.ts. Each address
//! leads to one node here, so the rules for load balancers are left out.

use super::super::link::{Event, Link};
use super::super::{Context, Ms};
use super::{ERROR, GOODBYE, WELCOME, Welcome};
use crate::clients::protobuf::{Message, bytes_of, number_of};

const CONNECT_TIMEOUT_MS: Ms = 5_000;
const HURRIED_TIMEOUT_MS: Ms = 1_500;
const HURRIED_ATTEMPTS: usize = 3;
const STABLE_AFTER_MS: Ms = 1_000;

struct Attempt {
    server: usize,
    link: Link,
    started_ms: Ms,
    has_opened: bool,
    has_sent_hello: bool,
}

/// What the dialer's timer runs for.
#[derive(Clone, Copy, PartialEq)]
enum Wait {
    Nothing,
    Pause,
    Opening(usize),
    Login(usize),
}

pub enum Outcome {
    /// The caller must respond with `finish` or `pass_over`.
    Welcomed(usize, Welcome),
    Failed,
}

pub struct Dialer {
    pub pace_ms: Ms,
    /// Whether the client has a connection that it may keep.
    pub is_open: bool,
    pub due_ms: Ms,
    wait: Wait,
    hello: Vec<u8>,
    is_upgrade_hello_unanswered: bool,
    /// The servers in this visitor's random order.
    order: Vec<usize>,
    attempts: Vec<Attempt>,
    next_index: usize,
    attempts_count: usize,
    round_start_ms: Ms,
    opening_ms: Ms,
    /// The index in `order` of the last connection, and when it opened.
    connected: Option<(usize, Ms)>,
}

impl Dialer {
    pub fn new(token: &str) -> Self {
        let hello = Message::default().number(1, 1).bytes(2, "millrace-js/0.1.0").bytes(4, Message::default().bytes(2, token));
        Self {
            pace_ms: 0,
            is_open: false,
            due_ms: Ms::MAX,
            wait: Wait::Nothing,
            hello: Message::default().number(1, 1).bytes(2, hello).as_ref().to_vec(),
            is_upgrade_hello_unanswered: false,
            order: Vec::new(),
            attempts: Vec::new(),
            next_index: 0,
            attempts_count: 0,
            round_start_ms: 0,
            opening_ms: 0,
            connected: None,
        }
    }

    pub fn links(&mut self) -> impl Iterator<Item = &mut Link> {
        self.attempts.iter_mut().map(|attempt| &mut attempt.link)
    }

    pub fn spread_ms(&self, context: &mut Context) -> Ms {
        context.random_ms(self.pace_ms / 3)
    }

    /// Starts at the address after that of the last connection, unless a search is in progress.
    pub fn start(&mut self, context: &mut Context, delay_ms: Ms) {
        if self.wait != Wait::Nothing {
            return;
        }
        let Some((index, since_ms)) = self.connected else {
            for server in 0..context.ports.len() {
                self.order.insert(context.random_ms(server as u64) as usize, server);
            }
            return self.dial(context, None);
        };
        self.next_index = index + 1;
        if context.now_ms - since_ms >= STABLE_AFTER_MS {
            self.attempts_count = 0;
        }
        self.go_on(context, delay_ms);
    }

    /// Starts at the address of the open connection, and tries no other for `grace_ms`.
    pub fn check(&mut self, context: &mut Context, grace_ms: Ms) {
        if let (Wait::Nothing, Some((index, _))) = (self.wait, self.connected) {
            (self.next_index, self.attempts_count) = (index, 0);
            self.dial(context, Some(grace_ms));
        }
    }

    pub fn stop(&mut self) {
        (self.wait, self.due_ms) = (Wait::Nothing, Ms::MAX);
        self.attempts.drain(..).for_each(|attempt| attempt.link.close());
    }

    /// Schedules the next attempt.
    fn go_on(&mut self, context: &mut Context, delay_ms: Ms) {
        self.due_ms = context.now_ms + delay_ms;
        if self.attempts_count > 0 && self.attempts_count.is_multiple_of(self.order.len()) {
            let (initial_ms, pace_ms) = if self.is_open { (500, self.pace_ms) } else { (100, 0) };
            let backoff_ms = context.backoff_ms(initial_ms, 5_000, self.attempts_count / self.order.len());
            let next_round_ms = context.now_ms.max(self.round_start_ms + backoff_ms + pace_ms);
            self.due_ms = self.due_ms.max(next_round_ms + self.spread_ms(context));
        }
        self.wait = Wait::Pause;
    }

    fn dial(&mut self, context: &mut Context, grace_ms: Option<Ms>) {
        let (server, started_ms) = (self.order[self.next_index % self.order.len()], context.now_ms);
        if self.attempts_count.is_multiple_of(self.order.len()) {
            self.round_start_ms = started_ms;
        }
        (self.next_index, self.attempts_count) = (self.next_index + 1, self.attempts_count + 1);
        self.abandon(server);
        let has_sent_hello = !self.is_upgrade_hello_unanswered;
        self.is_upgrade_hello_unanswered = true;
        let hello = if has_sent_hello { format!(", millrace.hello.{}", base64url(&self.hello)) } else { String::new() };
        let link = context.dial(server, "/v1", &format!("millrace.v1{hello}"));
        self.attempts.push(Attempt { server, link, started_ms, has_opened: false, has_sent_hello });
        let hurried_count = if self.connected.is_some() { HURRIED_ATTEMPTS } else { self.order.len() - 1 };
        let hurried_ms = (2 * self.opening_ms).clamp(HURRIED_TIMEOUT_MS, CONNECT_TIMEOUT_MS);
        let timeout_ms = if self.attempts_count <= hurried_count { hurried_ms } else { CONNECT_TIMEOUT_MS };
        (self.wait, self.due_ms) = (Wait::Opening(server), started_ms + grace_ms.unwrap_or(timeout_ms.max(self.pace_ms)));
    }

    pub fn on_due(&mut self, context: &mut Context) -> Option<Outcome> {
        let (Wait::Opening(server) | Wait::Login(server)) = self.wait else {
            self.dial(context, None);
            return None;
        };
        let attempt = self.attempts.iter().find(|attempt| attempt.server == server).expect("the awaited attempt is active");
        if attempt.has_opened && self.wait == Wait::Opening(server) {
            (self.wait, self.due_ms) = (Wait::Login(server), context.now_ms + CONNECT_TIMEOUT_MS.max(self.pace_ms));
            return None;
        }
        self.fail(context, server, "timed out")
    }

    /// Handles the attempts' events until one of them has an outcome.
    pub fn on_input(&mut self, context: &mut Context) -> Option<Outcome> {
        loop {
            let (attempt, event) = self.attempts.iter_mut().find_map(|one| one.link.next_event().map(|event| (one, event)))?;
            let server = attempt.server;
            let outcome = match event {
                Event::Opened => {
                    context.count(attempt.link.key_exchange());
                    (attempt.has_opened, self.opening_ms) = (true, context.now_ms - attempt.started_ms);
                    if !attempt.has_sent_hello {
                        attempt.link.send(&self.hello);
                    }
                    None
                }
                Event::Closed(reason) => self.pass_over(context, server, &reason),
                Event::Message(message) => {
                    self.is_upgrade_hello_unanswered = false;
                    if let Some(error) = bytes_of(&message, ERROR) {
                        context.count(&format!("login error {}", number_of(error, 1)));
                    }
                    match bytes_of(&message, WELCOME).map(Welcome::parse) {
                        Some(welcome) => self.on_welcome(context, server, welcome),
                        None if bytes_of(&message, GOODBYE).is_some() => self.pass_over(context, server, "goodbye at login"),
                        None => None,
                    }
                }
            };
            if outcome.is_some() {
                return outcome;
            }
        }
    }

    fn on_welcome(&mut self, context: &mut Context, server: usize, welcome: Welcome) -> Option<Outcome> {
        if welcome.is_isolated && self.connected.is_none() && self.attempts_count <= self.order.len() {
            return self.pass_over(context, server, "isolated at login");
        }
        Some(Outcome::Welcomed(server, welcome))
    }

    /// Ends the search, and hands over the link to a server that has welcomed the visitor.
    pub fn finish(&mut self, context: &Context, server: usize) -> Link {
        let at = self.attempts.iter().position(|attempt| attempt.server == server).expect("the attempt is active");
        let link = self.attempts.swap_remove(at).link;
        self.stop();
        self.connected = self.order.iter().position(|one| *one == server).map(|index| (index, context.now_ms));
        link
    }

    pub fn pass_over(&mut self, context: &mut Context, server: usize, reason: &str) -> Option<Outcome> {
        self.abandon(server);
        self.fail(context, server, reason)
    }

    fn abandon(&mut self, server: usize) {
        self.attempts.extract_if(.., |attempt| attempt.server == server).for_each(|attempt| attempt.link.close());
    }

    fn fail(&mut self, context: &mut Context, server: usize, reason: &str) -> Option<Outcome> {
        context.count(reason);
        [Wait::Opening(server), Wait::Login(server)].contains(&self.wait).then(|| {
            self.go_on(context, 0);
            Outcome::Failed
        })
    }
}

fn base64url(bytes: &[u8]) -> String {
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let digit = |bit: usize| {
        let pair = u16::from_be_bytes([bytes[bit / 8], bytes.get(bit / 8 + 1).copied().unwrap_or(0)]);
        char::from(ALPHABET[usize::from(pair >> (10 - bit % 8) & 63)])
    };
    (0..bytes.len() * 8).step_by(6).map(digit).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base64url_has_no_padding() {
        assert_eq!([&b"f"[..], b"fo", b"foo", &[0xfb, 0xff]].map(base64url), ["Zg", "Zm8", "Zm9v", "-_8"]);
    }
}
