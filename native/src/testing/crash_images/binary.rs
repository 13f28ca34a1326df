//! Runs real nodes with the installed `millrace` command, to record traces and to open crash images.

use super::opening::{SeenBatch, SeenBatches};
use super::trial::ensure_same;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Exit code of `log verify` when its only finding is a torn tail that recovery will truncate.
const TORN_TAIL: i32 = 3;
/// The topic that the script writes to after a recovery.
const PROBE_TOPIC: &str = "probe";
/// Starts a node, produces to it and stops it.
const NODE_SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../test/fault/crash/images/run-node.mjs");

pub struct Binary {
    path: PathBuf,
}

impl Binary {
    #[must_use]
    pub fn new(path: PathBuf) -> Self {
        Self { path }
    }

    /// Records a node that receives random batches.
    ///
    /// # Errors
    /// The command could not be started or exited with a non-zero code.
    pub fn append(&self, seed: u64, data: &Path, trace: &Path) -> Result<(), String> {
        let mut command = self.node("record", data);
        command.arg(trace).arg(seed.to_string());
        run(command, &[0]).map(drop)
    }

    /// Verifies and dumps the image, checks the dump with `check`, then recovers the image and checks that a second dump is
    /// identical.
    ///
    /// # Errors
    /// A description of the violated guarantee.
    pub fn open_twice(&self, data: &Path, check: impl Fn(&SeenBatches) -> Result<(), String>) -> Result<(), String> {
        self.verify(data, &[0, TORN_TAIL])?;
        let first = self.dump(data)?;
        check(&first)?;
        run(self.node("recover", data), &[0])?;
        self.verify(data, &[0])?;
        let mut second = self.dump(data)?;
        second.remove(&(PROBE_TOPIC.to_owned(), 0));
        ensure_same(&first, &second, "log dump returned")
    }

    fn node(&self, action: &str, data: &Path) -> Command {
        let mut command = Command::new("node");
        command.args([NODE_SCRIPT, action]).arg(&self.path).arg(data);
        command
    }

    fn log(&self, subcommand: &str) -> Command {
        let mut command = Command::new(&self.path);
        command.args(["log", subcommand]);
        command
    }

    fn verify(&self, data: &Path, codes: &[i32]) -> Result<(), String> {
        let mut command = self.log("verify");
        command.arg(data);
        run(command, codes).map(drop)
    }

    fn dump(&self, data: &Path) -> Result<SeenBatches, String> {
        let mut command = self.log("dump");
        command.arg(data).arg("--json");
        let mut seen = SeenBatches::new();
        for line in run(command, &[0])?.lines() {
            let (key, batch) = parse_row(line).ok_or_else(|| format!("cannot parse this line from log dump: {line}"))?;
            seen.entry(key).or_default().push(batch);
        }
        Ok(seen)
    }
}

fn parse_row(line: &str) -> Option<((String, u32), SeenBatch)> {
    let field = |name: &str| {
        let rest = line.split_once(&format!("\"{name}\":"))?.1;
        rest.split([',', '}']).next().map(|text| text.trim_matches('"'))
    };
    let batch = SeenBatch {
        base: field("base")?.parse().ok()?,
        last: field("last")?.parse().ok()?,
        crc: field("crc")?.parse().ok()?,
        leader_epoch: field("epoch")?.parse().ok()?,
    };
    Some(((field("topic")?.to_owned(), field("partition")?.parse().ok()?), batch))
}

fn run(mut command: Command, codes: &[i32]) -> Result<String, String> {
    let output = command.output().map_err(|error| format!("{command:?}: {error}"))?;
    let stdout = String::from_utf8_lossy(&output.stdout);
    match output.status.code() {
        Some(code) if codes.contains(&code) => Ok(stdout.into_owned()),
        _ => Err(format!("{command:?} failed with {}: {stdout}{}", output.status, String::from_utf8_lossy(&output.stderr))),
    }
}
