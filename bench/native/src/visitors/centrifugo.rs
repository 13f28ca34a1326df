//! A page that uses centrifuge-js 5 with its defaults and the protobuf protocol.
//!
//! Each table is a channel with cache recovery, whose latest publication has all rows, one on each line. That client knows one
//! address, so this one also plays the load balancer: it picks a server at random, and another at once if that is down.

use super::link::{Event, Link};
use super::page::{OWN, Page, SHARED};
use super::{Client, Context, Ms};
use crate::clients::protobuf::{Fields, Message, Value, bytes_of, number_of, put_varint};

const RECONNECT_MS_MIN: Ms = 500;
const RECONNECT_MS_MAX: Ms = 20_000;
/// Applies separately to opening the WebSocket and to the replies.
const TIMEOUT_MS: Ms = 5_000;
const PING_DELAY_MS_MAX: Ms = 10_000;
const CONNECT_ID: u64 = 1;
/// The subscriptions' commands have this id plus their table's index.
const SUBSCRIBE_ID: u64 = 2;
/// Asks for numbers in place of channel names in pushes.
const CHANNEL_COMPACTION: u64 = 1;

#[derive(Default)]
struct Subscription {
    channel: String,
    /// The number that stands for the channel on this connection.
    id: u64,
    epoch: Vec<u8>,
    offset: u64,
}

pub struct CentrifugoClient {
    page: Page,
    token: String,
    subscriptions: [Subscription; 2],
    link: Option<Link>,
    server: usize,
    /// How many servers the load balancer may still try for this attempt.
    others_left: usize,
    attempts: u32,
    ping_every_ms: Ms,
    /// When to dial if there is no link, and otherwise when to give the link up.
    due_ms: Ms,
}

impl CentrifugoClient {
    fn dial(&mut self, context: &mut Context) {
        self.link = Some(context.dial(self.server, "/connection/websocket", "centrifuge-protobuf"));
        self.due_ms = context.now_ms + TIMEOUT_MS;
    }

    fn lose(&mut self, context: &mut Context, reason: &str) {
        context.count(reason);
        if let Some(link) = self.link.take() {
            link.close();
        }
        self.page.set_all_stale(context.now_ms);
        let jitter_ms = context.random_ms(RECONNECT_MS_MAX.min(RECONNECT_MS_MIN << self.attempts.min(31)));
        self.due_ms = context.now_ms + RECONNECT_MS_MAX.min(RECONNECT_MS_MIN + jitter_ms);
        self.attempts += 1;
    }

    /// The login and both subscriptions share one message.
    fn commands(&self) -> Vec<u8> {
        let connect = Message::default().bytes(1, &self.token).bytes(4, "js");
        let subscribes =
            self.subscriptions.iter().zip(SUBSCRIBE_ID..).map(|(Subscription { channel, epoch, offset, .. }, id)| {
                let request = Message::default().bytes(1, channel).number(3, 1).bytes(6, epoch).number(7, *offset);
                Message::default().number(1, id).bytes(5, request.number(14, CHANNEL_COMPACTION))
            });
        let mut output = Vec::new();
        for command in [Message::default().number(1, CONNECT_ID).bytes(4, connect)].into_iter().chain(subscribes) {
            put_varint(command.as_ref().len() as u64, &mut output);
            output.extend(command.as_ref());
        }
        output
    }

    fn on_reply(&mut self, context: &mut Context, reply: &[u8]) -> Result<(), String> {
        if reply.is_empty() {
            // An empty reply is a ping, and an empty command is its pong.
            self.link.as_mut().expect("a message came through it").send(&[0]);
        } else if let Some(error) = bytes_of(reply, 2) {
            return Err(format!("has received the error {}", String::from_utf8_lossy(error)));
        } else if let Some(result) = bytes_of(reply, 5) {
            (self.attempts, self.ping_every_ms) = (0, number_of(result, 7) * 1000);
        } else if let Some(result) = bytes_of(reply, 6) {
            let table = (number_of(reply, 1) - SUBSCRIBE_ID) as usize;
            let subscription = &mut self.subscriptions[table];
            subscription.id = number_of(result, 14);
            subscription.epoch = bytes_of(result, 6).unwrap_or_default().to_vec();
            subscription.offset = number_of(result, 9);
            for field in Fields(result) {
                if let (7, Value::Bytes(publication)) = field {
                    self.on_publication(table, publication)?;
                }
            }
            self.page.set_live(table, context.now_ms)?;
        } else if let Some((push, publication)) = bytes_of(reply, 4).and_then(|push| Some((push, bytes_of(push, 4)?))) {
            let Subscription { channel, id, .. } = &self.subscriptions[SHARED];
            let is_shared = bytes_of(push, 2).map_or(number_of(push, 1) == *id, |name| name == channel.as_bytes());
            self.on_publication(if is_shared { SHARED } else { OWN }, publication)?;
        }
        if self.page.is_live() {
            self.due_ms = context.now_ms + self.ping_every_ms + PING_DELAY_MS_MAX;
        }
        Ok(())
    }

    fn on_publication(&mut self, table: usize, publication: &[u8]) -> Result<(), String> {
        self.subscriptions[table].offset = number_of(publication, 6);
        self.page.reset(table);
        for row in bytes_of(publication, 4).unwrap_or_default().split(|byte| *byte == b'\n') {
            self.page.apply(table, row.split(|byte| *byte == b' ').next().unwrap_or_default(), Some(row))?;
        }
        Ok(())
    }
}

impl Client for CentrifugoClient {
    fn new(name: &str, token: &str) -> Self {
        let channels = ["cache:prices".to_owned(), format!("cache:orders#{name}")];
        Self {
            page: Page::new(name),
            token: token.to_owned(),
            subscriptions: channels.map(|channel| Subscription { channel, ..Subscription::default() }),
            link: None,
            server: 0,
            others_left: 0,
            attempts: 0,
            ping_every_ms: 0,
            due_ms: Ms::MAX,
        }
    }

    fn page(&mut self) -> &mut Page {
        &mut self.page
    }

    fn links(&mut self) -> impl Iterator<Item = &mut Link> {
        self.link.iter_mut()
    }

    fn live_on(&self) -> Option<usize> {
        self.page.is_live().then_some(self.server)
    }

    fn due_ms(&self) -> Ms {
        self.due_ms
    }

    fn connect(&mut self, context: &mut Context) {
        if let Some(link) = self.link.take() {
            link.close();
        }
        self.page.set_all_stale(context.now_ms);
        (self.server, self.others_left) = (context.random_server(), context.ports.len() - 1);
        self.dial(context);
    }

    fn on_due(&mut self, context: &mut Context) -> Result<(), String> {
        if self.link.is_some() {
            self.lose(context, "timed out");
        } else {
            self.connect(context);
        }
        Ok(())
    }

    fn on_input(&mut self, context: &mut Context) -> Result<(), String> {
        while let Some(event) = self.link.as_mut().and_then(Link::next_event) {
            match event {
                Event::Opened => {
                    let commands = self.commands();
                    let link = self.link.as_mut().expect("the event came from it");
                    context.count(link.key_exchange());
                    link.send(&commands);
                    (self.others_left, self.due_ms) = (0, context.now_ms + TIMEOUT_MS);
                }
                Event::Message(message) => {
                    let mut replies = Fields(&message);
                    while let Some(reply) = replies.length_delimited() {
                        self.on_reply(context, reply)?;
                    }
                }
                Event::Closed(reason) if self.others_left > 0 => {
                    context.count(&reason);
                    (self.server, self.others_left) = (context.random_other(self.server), self.others_left - 1);
                    self.dial(context);
                }
                Event::Closed(reason) => self.lose(context, &reason),
            }
        }
        Ok(())
    }
}
