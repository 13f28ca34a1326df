use millrace_native::io::probe::Spinners;
use std::io::Read;
use std::process::{Child, ChildStdin, Command, Stdio};

pub const COMMAND: &str = "spin";

/// One SCHED_IDLE spinner per core, in a separate process so that their CPU time is not charged to any variant. The process
/// exits when its stdin closes, which happens when this value is dropped or this process exits.
pub struct SpinnerProcess {
    child: Child,
    input: Option<ChildStdin>,
}

impl SpinnerProcess {
    /// # Panics
    /// If the process cannot be started.
    #[must_use]
    pub fn start() -> Self {
        let program = std::env::current_exe().expect("cannot determine the path of this program");
        let mut child = Command::new(program)
            .arg(COMMAND)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn()
            .expect("failed to start the spinners");
        let input = child.stdin.take();
        Self { child, input }
    }
}

impl Drop for SpinnerProcess {
    fn drop(&mut self) {
        drop(self.input.take());
        let _ = self.child.wait();
    }
}

/// Entry point of the spinner process.
pub fn spin() {
    let _spinners = Spinners::start();
    let _ = std::io::stdin().read_to_end(&mut Vec::new());
}
