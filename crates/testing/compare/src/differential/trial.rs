//! Playing one history to one pair of servers.

use crate::differential::compare::{self, Difference};
use crate::differential::dialect::ApiVersion;
use crate::differential::process::Pair;
use crate::differential::session::Session;
use crate::differential::step::Step;
use std::path::PathBuf;
use std::time::Duration;

/// Time in which the transcripts of the watchers must become equal.
const WATCH_TIMEOUT: Duration = Duration::from_secs(10);
/// Minimum time to wait for events, in case both servers send more.
const WATCH_DELAY: Duration = Duration::from_millis(300);

/// The servers to compare, and the directory for their data.
#[derive(Clone, Debug)]
pub struct Setup {
    /// Path of the server under test.
    pub ours: PathBuf,
    /// Path of the server to compare with.
    pub theirs: PathBuf,
    /// API version of the other server.
    pub dialect: ApiVersion,
    /// Directory for temporary data directories.
    pub dir: PathBuf,
}

/// Result of playing a history.
#[derive(Debug)]
pub struct Trial {
    /// Steps as they were sent to our server, with resolved revisions.
    pub sent: Vec<Step>,
    /// Number of steps that were rejected.
    pub rejected: usize,
    /// Result of the comparison.
    pub verdict: Verdict,
}

/// Result of comparing two servers.
#[derive(Debug)]
pub enum Verdict {
    /// All responses were equal.
    Same,
    /// The first difference.
    Differs(Difference),
}

impl Setup {
    /// Starts a pair and plays the history to both.
    pub async fn play(&self, history: &[Step]) -> anyhow::Result<Trial> {
        let pair = Pair::start(&self.ours, &self.theirs, &self.dir).await?;
        let mut ours = Session::new(&pair.ours.endpoint, self.dialect);
        let mut theirs = Session::new(&pair.theirs.endpoint, self.dialect);
        let (our_outcomes, their_outcomes) = tokio::join!(ours.play(history), theirs.play(history));
        let rejected = their_outcomes
            .iter()
            .filter(|outcome| outcome.is_rejection())
            .count();
        let verdict = match compare::outcomes(&our_outcomes, &their_outcomes) {
            Some(index) => Verdict::Differs(Difference::Response {
                index,
                ours: our_outcomes[index].to_string(),
                theirs: their_outcomes[index].to_string(),
            }),
            None => compare_watchers(&ours, &theirs).await,
        };
        Ok(Trial {
            sent: ours.into_sent(),
            rejected,
            verdict,
        })
    }
}

/// Compares the watch transcripts until they are equal or the timeout expires.
async fn compare_watchers(ours: &Session<'_>, theirs: &Session<'_>) -> Verdict {
    if ours.transcripts().is_empty() && theirs.transcripts().is_empty() {
        return Verdict::Same;
    }
    tokio::time::sleep(WATCH_DELAY).await;
    let deadline = tokio::time::Instant::now() + WATCH_TIMEOUT;
    loop {
        match compare::transcripts(&ours.transcripts(), &theirs.transcripts()) {
            None => return Verdict::Same,
            Some(difference) if tokio::time::Instant::now() > deadline => {
                return Verdict::Differs(difference);
            }
            Some(_) => tokio::time::sleep(Duration::from_millis(50)).await,
        }
    }
}
