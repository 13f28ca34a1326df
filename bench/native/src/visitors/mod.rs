//! A crowd of visitors, each with its own address, token, TLS connection and two tables. It costs less CPU than the servers do.
//!
//! `visitors millrace|centrifugo PORT,… FILE` reads a number, a name and a token from each line of the file. It then takes commands
//! on stdin from bench/load/visitors/crowd.ts, and responds to each with a line of JSON:
//!
//! - `connect RATE`: at most this many visitors a second connect, or drop their connection and connect again.
//! - `mark`: forgets the counts so far, and notes each visitor's server.
//! - `expect VERSION…`: gives the versions of the shared rows, and then of each visitor's own row.
//! - `status`: does nothing else.

mod centrifugo;
mod link;
mod millrace;
mod page;
mod tls;

use crate::clients::poll::{EVENTS_MAX, Poll};
use link::Link;
use page::{Page, SHARED_ROWS};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::hash::{BuildHasher, RandomState};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::mpsc::{TryRecvError, channel};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Milliseconds. A point in time counts from the Unix epoch, so that other processes can compare it with theirs.
type Ms = u64;

/// `connect` waits while this many visitors are not live yet, so that it measures a slow server instead of flooding it.
const CONNECTING_MAX: usize = 100;
/// A pause between rounds lets events gather, and spares the servers the cost of waking this process for each write.
const PAUSE: Duration = Duration::from_millis(1);
const WAIT_MAX: Duration = Duration::from_millis(10);
const PROBLEMS_MAX: usize = 5;

/// One system's client library, as a page uses it.
trait Client {
    fn new(name: &str, token: &str) -> Self;
    fn page(&mut self) -> &mut Page;
    fn links(&mut self) -> impl Iterator<Item = &mut Link>;
    /// The server on which both tables are live, unless the client is leaving it.
    fn live_on(&self) -> Option<usize>;
    /// When to call `on_due`.
    fn due_ms(&self) -> Ms;
    /// Drops any connection, and dials at once.
    fn connect(&mut self, context: &mut Context);
    /// An error, here and below, means that the server has misbehaved.
    fn on_due(&mut self, context: &mut Context) -> Result<(), String>;
    /// Handles the events of its links.
    fn on_input(&mut self, context: &mut Context) -> Result<(), String>;
}

/// What all clients share.
struct Context {
    now_ms: Ms,
    ports: Vec<u16>,
    poll: Poll,
    tls: Arc<rustls::ClientConfig>,
    /// The index and the address of the visitor that is being served.
    visitor: (usize, Ipv4Addr),
    random: (RandomState, u64),
    /// How often each event has happened since `mark`.
    counts: BTreeMap<String, u64>,
}

impl Context {
    fn dial(&mut self, server: usize, path: &str, protocols: &str) -> Link {
        let (index, source) = self.visitor;
        self.count("dial");
        let link = Link::dial(&self.tls, source, self.ports[server], path, protocols).expect("the driver can open a socket");
        link.register(&self.poll, index).expect("epoll accepts a new socket");
        link
    }

    fn count(&mut self, event: &str) {
        *self.counts.entry(event.to_owned()).or_default() += 1;
    }

    /// Returns a time from 0 to `max_ms`.
    fn random_ms(&mut self, max_ms: Ms) -> Ms {
        self.random.1 += 1;
        self.random.0.hash_one(self.random.1) % (max_ms + 1)
    }

    /// The SDK's backoff: it doubles with each failure, and its second half is random.
    fn backoff_ms(&mut self, initial_ms: Ms, max_ms: Ms, failures_count: usize) -> Ms {
        let half_ms = max_ms.min(initial_ms << failures_count.min(30)) / 2;
        half_ms + self.random_ms(half_ms)
    }

    fn random_server(&mut self) -> usize {
        self.random_ms(self.ports.len() as u64 - 1) as usize
    }

    fn random_other(&mut self, server: usize) -> usize {
        (server + 1 + self.random_ms(self.ports.len() as u64 - 2) as usize) % self.ports.len()
    }
}

struct Visitor<C> {
    client: C,
    source: Ipv4Addr,
    /// The time of its valid entry in `Crowd::timers`.
    timer_ms: Ms,
    /// The latest `Client::live_on`, and when it became so.
    live_on: Option<(usize, Ms)>,
    /// Its server at the time of `mark`.
    marked_on: Option<usize>,
    expected_version: u32,
}

struct Crowd<C> {
    context: Context,
    visitors: Vec<Visitor<C>>,
    timers: BinaryHeap<Reverse<(Ms, usize)>>,
    /// How many visitors the latest `connect` has started, when the next is due, and the gap between them.
    started_count: usize,
    next_start_ms: f64,
    start_gap_ms: f64,
    /// The visitors that `connect` has started, and that have not been live since.
    connecting: Vec<usize>,
    expected_versions: Vec<u32>,
    problems: Vec<String>,
    /// The longest round since `mark`. A long one means that this process was too slow, or was starved.
    round_max_ms: Ms,
}

/// Runs the crowd until its input ends.
///
/// # Errors
/// Returns a message if an argument or a command is invalid.
pub fn run(args: &[String]) -> Result<(), String> {
    match args {
        [system, ports, file] if system == "millrace" => Crowd::<millrace::MillraceClient>::new(ports, file)?.run(),
        [system, ports, file] if system == "centrifugo" => Crowd::<centrifugo::CentrifugoClient>::new(ports, file)?.run(),
        _ => Err("usage: millrace-bench visitors millrace|centrifugo PORT,PORT,… FILE".to_owned()),
    }
}

fn wall_ms() -> Ms {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as Ms)
}

fn parse<T: std::str::FromStr>(text: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("{text} is not a valid number"))
}

impl<C: Client> Crowd<C> {
    fn new(ports: &str, file: &str) -> Result<Self, String> {
        let visitor_of = |line: &str| {
            let [number, name, token] = line.split(' ').collect::<Vec<_>>()[..] else {
                return Err(format!("invalid line: {line}"));
            };
            let source = Ipv4Addr::from_bits(Ipv4Addr::new(127, 16, 0, 1).to_bits() + parse::<u32>(number)?);
            let client = C::new(name, token);
            Ok(Visitor { client, source, timer_ms: Ms::MAX, live_on: None, marked_on: None, expected_version: 0 })
        };
        let text = std::fs::read_to_string(file).map_err(|error| format!("{file}: {error}"))?;
        let visitors = text.lines().map(visitor_of).collect::<Result<Vec<_>, String>>()?;
        let context = Context {
            now_ms: wall_ms(),
            ports: ports.split(',').map(parse).collect::<Result<_, _>>()?,
            poll: Poll::new().map_err(|error| error.to_string())?,
            tls: tls::browser_config(),
            visitor: (0, Ipv4Addr::LOCALHOST),
            random: (RandomState::new(), 0),
            counts: BTreeMap::new(),
        };
        Ok(Self {
            context,
            started_count: visitors.len(),
            visitors,
            timers: BinaryHeap::new(),
            next_start_ms: 0.0,
            start_gap_ms: 0.0,
            connecting: Vec::new(),
            expected_versions: Vec::new(),
            problems: Vec::new(),
            round_max_ms: 0,
        })
    }

    fn run(mut self) -> Result<(), String> {
        let (sender, commands) = channel();
        std::thread::spawn(move || std::io::stdin().lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
        let mut ready = Vec::new();
        loop {
            // Timers fire only after every socket has been read, so that a delay of this process does not look like the server's.
            let start_ms = wall_ms();
            for batch in 0..=self.visitors.len() / EVENTS_MAX {
                self.context.poll.wait(if batch == 0 { WAIT_MAX } else { Duration::ZERO }, &mut ready);
                for &index in &ready {
                    self.serve(index, |client, context| {
                        client.links().for_each(Link::receive);
                        client.on_input(context)
                    });
                }
                if ready.len() < EVENTS_MAX {
                    break;
                }
            }
            self.fire_timers(start_ms);
            self.start_visitors();
            match commands.try_recv() {
                Ok(line) => self.execute(&line)?,
                Err(TryRecvError::Empty) => std::thread::sleep(PAUSE),
                Err(TryRecvError::Disconnected) => return Ok(()),
            }
            self.round_max_ms = self.round_max_ms.max(wall_ms().saturating_sub(start_ms));
        }
    }

    /// Lets a client act, and then sends its output and sets its timer.
    fn serve(&mut self, index: usize, act: impl FnOnce(&mut C, &mut Context) -> Result<(), String>) {
        let (Visitor { client, source, timer_ms, live_on, .. }, context) = (&mut self.visitors[index], &mut self.context);
        (context.now_ms, context.visitor) = (wall_ms().max(context.now_ms), (index, *source));
        if let Err(problem) = act(client, context) {
            self.problems.push(format!("{} {problem}", client.page().name));
            self.problems.truncate(PROBLEMS_MAX);
        }
        for link in client.links() {
            link.flush(&context.poll, index).expect("epoll knows the socket");
        }
        if client.due_ms() < *timer_ms {
            *timer_ms = client.due_ms();
            self.timers.push(Reverse((*timer_ms, index)));
        }
        if client.live_on() != live_on.map(|(server, _)| server) {
            *live_on = client.live_on().map(|server| (server, context.now_ms));
        }
    }

    fn fire_timers(&mut self, until_ms: Ms) {
        while let Some(&Reverse((due_ms, index))) = self.timers.peek().filter(|timer| timer.0.0 < until_ms) {
            self.timers.pop();
            if self.visitors[index].timer_ms != due_ms {
                continue;
            }
            self.visitors[index].timer_ms = Ms::MAX;
            self.serve(index, |client, context| {
                if client.due_ms() < until_ms {
                    client.on_due(context)?;
                }
                Ok(())
            });
        }
    }

    fn start_visitors(&mut self) {
        self.connecting.retain(|&index| self.visitors[index].live_on.is_none());
        let now_ms = wall_ms() as f64;
        while self.started_count < self.visitors.len() && self.connecting.len() < CONNECTING_MAX && self.next_start_ms <= now_ms {
            self.serve(self.started_count, |client, context| {
                client.connect(context);
                Ok(())
            });
            self.connecting.push(self.started_count);
            self.started_count += 1;
            // After a delay, the rate is exceeded only briefly.
            self.next_start_ms = self.next_start_ms.max(now_ms - 50.0) + self.start_gap_ms;
        }
    }

    fn execute(&mut self, line: &str) -> Result<(), String> {
        match line.split(' ').collect::<Vec<_>>().as_slice() {
            ["connect", rate] => (self.started_count, self.start_gap_ms) = (0, 1000.0 / parse::<f64>(rate)?),
            ["mark"] => {
                self.context.counts.clear();
                self.round_max_ms = 0;
                for visitor in &mut self.visitors {
                    visitor.client.page().mark();
                    visitor.marked_on = visitor.client.live_on();
                }
            }
            ["expect", versions @ ..] if versions.len() == SHARED_ROWS + self.visitors.len() => {
                self.expected_versions = versions.iter().map(|version| parse(version)).collect::<Result<_, _>>()?;
                for (visitor, version) in self.visitors.iter_mut().zip(self.expected_versions.split_off(SHARED_ROWS)) {
                    visitor.expected_version = version;
                }
            }
            ["status"] => {}
            _ => return Err(format!("invalid command: {line:.80}")),
        }
        self.print_status();
        Ok(())
    }

    /// Prints the `CrowdStatus` of bench/load/visitors/site.ts.
    fn print_status(&mut self) {
        let (mut waiting_count, mut wrong_count) = (self.visitors.len() - self.started_count, 0);
        let (mut last_live_ms, mut stale_max_ms) = (0, 0);
        let [mut live_counts, mut stale_counts] = [(); 2].map(|()| vec![0; self.context.ports.len()]);
        let now_ms = wall_ms().max(self.context.now_ms);
        for (index, Visitor { client, live_on, marked_on, expected_version, .. }) in self.visitors.iter_mut().enumerate() {
            if let Some((server, since_ms)) = *live_on {
                live_counts[server] += 1;
                last_live_ms = last_live_ms.max(since_ms);
            } else if index < self.started_count {
                waiting_count += 1;
            }
            wrong_count += usize::from(!client.page().shows(&self.expected_versions, *expected_version));
            if let (Some(server), Some(stale_ms)) = (*marked_on, client.page().stale_max_ms(now_ms)) {
                stale_counts[server] += 1;
                stale_max_ms = stale_max_ms.max(stale_ms);
            }
        }
        // For ASCII, Rust's debug format of these values is JSON.
        let (counts, problems, round_max_ms) = (&self.context.counts, &self.problems, self.round_max_ms);
        println!(
            "{{\"waitingCount\":{waiting_count},\"wrongCount\":{wrong_count},\"liveCounts\":{live_counts:?},\
             \"staleCounts\":{stale_counts:?},\"lastLiveMs\":{last_live_ms},\"staleMaxMs\":{stale_max_ms},\
             \"delayMaxMs\":{round_max_ms},\"events\":{counts:?},\"problems\":{problems:?}}}"
        );
    }
}
