use crate::arrivals::Arrivals;
use std::io::BufRead;
use std::sync::mpsc::{Receiver, TryRecvError, channel};
use std::thread;
use std::time::Duration;

/// The publishing schedule: rate and duration.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Pace {
    pub rate: f64,
    pub seconds: f64,
    /// Seed for random gaps, or 0 for even spacing. The same seed gives every variant the same times.
    pub seed: u64,
}

impl Pace {
    #[must_use]
    pub fn count(self) -> u32 {
        (self.rate * self.seconds).round() as u32
    }

    #[must_use]
    pub fn arrivals(self) -> Arrivals {
        let gap = Duration::from_secs_f64(1.0 / self.rate);
        match self.seed {
            0 => Arrivals::even(self.count(), gap),
            seed => Arrivals::new(self.count(), gap, seed),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Command {
    Deliver(Pace),
    End,
}

/// Commands from stdin. A separate thread reads them, so that the thread serving the sockets never blocks on input.
pub struct Commands(Receiver<Command>);

impl Commands {
    #[must_use]
    pub fn listen() -> Self {
        let (sender, receiver) = channel();
        thread::spawn(move || {
            for line in std::io::stdin().lock().lines() {
                let command = line.ok().and_then(|text| parse(&text)).unwrap_or(Command::End);
                if sender.send(command).is_err() || command == Command::End {
                    return;
                }
            }
        });
        Self(receiver)
    }

    /// Returns the next command, or `None` if there is none yet. The end of the input yields `Command::End`.
    #[must_use]
    pub fn next(&self) -> Option<Command> {
        match self.0.try_recv() {
            Ok(command) => Some(command),
            Err(TryRecvError::Empty) => None,
            Err(TryRecvError::Disconnected) => Some(Command::End),
        }
    }
}

fn parse(line: &str) -> Option<Command> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    match fields.as_slice() {
        ["deliver", rate, seconds, seed] => {
            let pace = Pace { rate: rate.parse().ok()?, seconds: seconds.parse().ok()?, seed: seed.parse().ok()? };
            (pace.rate > 0.0 && pace.count() > 0).then_some(Command::Deliver(pace))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_valid_commands_and_rejects_invalid_ones() {
        let pace = Pace { rate: 50.0, seconds: 2.0, seed: 0 };
        assert_eq!(parse("deliver 50 2 0"), Some(Command::Deliver(pace)));
        assert_eq!(pace.count(), 100);
        assert_eq!(parse("deliver 0 2 0"), None);
        assert_eq!(parse("deliver"), None);
    }
}
