//! The format of `member/authors`, which keeps the authors and times of revisions over a restart: a protobuf message,
//! followed by its SHA-256.

use node::attribution::SavedAuthor;
use prost::Message;
use sha2::{Digest, Sha256};
use state_machine::lineage::{Lineage, Relation};

/// More than the limits of the ledger allow.
pub(crate) const BYTES_MAX: u64 = 16 << 20;

#[derive(PartialEq, Debug)]
pub(crate) struct Saved {
    pub(crate) authors: Vec<SavedAuthor>,
    pub(crate) times: Vec<[i64; 4]>,
}

#[derive(Message)]
struct FileMessage {
    /// The member's lineage in JSON.
    #[prost(bytes, tag = "1")]
    lineage: Vec<u8>,
    #[prost(message, repeated, tag = "2")]
    authors: Vec<AuthorMessage>,
    #[prost(sint64, repeated, tag = "3")]
    times: Vec<i64>,
}

#[derive(Message)]
struct AuthorMessage {
    #[prost(string, optional, tag = "1")]
    user: Option<String>,
    #[prost(sint64, repeated, tag = "2")]
    runs: Vec<i64>,
}

impl Saved {
    /// `lineage` must cover all saved revisions.
    pub(crate) fn encode(self, lineage: &Lineage) -> Vec<u8> {
        let message = FileMessage {
            lineage: serde_json::to_vec(lineage).unwrap_or_default(),
            authors: self
                .authors
                .into_iter()
                .map(|(user, runs)| AuthorMessage {
                    user,
                    runs: differences(&runs),
                })
                .collect(),
            times: differences(&self.times),
        };
        let mut contents = message.encode_to_vec();
        contents.extend(Sha256::digest(&contents));
        contents
    }

    /// Accepts only a file whose history the member provably continues. After a restore or the loss of the log's end,
    /// other users have written the same revisions.
    pub(crate) fn decode(contents: &[u8], own: &Lineage) -> Result<Saved, &'static str> {
        let intact = contents
            .split_last_chunk::<32>()
            .filter(|(body, sum)| Sha256::digest(body)[..] == sum[..]);
        let message = intact
            .and_then(|(body, _)| FileMessage::decode(body).ok())
            .ok_or("the file is damaged")?;
        let saved = serde_json::from_slice(&message.lineage).or(Err("the file is damaged"))?;
        if !matches!(
            state_machine::lineage::compare(own, &saved),
            Relation::Equal | Relation::Continues
        ) {
            return Err("the file may belong to data that has diverged from this member's");
        }
        Ok(Saved {
            authors: message
                .authors
                .into_iter()
                .map(|author| (author.user, sums(author.runs)))
                .collect(),
            times: sums(message.times),
        })
    }
}

/// Subtracts from each row the one before, so that most numbers take one byte.
fn differences<const N: usize>(rows: &[[i64; N]]) -> Vec<i64> {
    let numbers = rows.as_flattened();
    numbers
        .iter()
        .zip([0; N].iter().chain(numbers))
        .map(|(number, above)| number.wrapping_sub(*above))
        .collect()
}

fn sums<const N: usize>(mut numbers: Vec<i64>) -> Vec<[i64; N]> {
    for at in N..numbers.len() {
        numbers[at] = numbers[at].wrapping_add(numbers[at - N]);
    }
    numbers.as_chunks().0.to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the lineage of a log with one entry in each term.
    fn history(commands: &str) -> Lineage {
        let mut lineage = Lineage::at(commands.len() as u64);
        for (index, command) in (1..).zip(commands.bytes()) {
            lineage.terms.push(index - 1, (index, index), Some(&[command]));
        }
        lineage
    }

    #[test]
    fn only_an_intact_file_of_the_same_history_is_believed() {
        let saved = || Saved {
            authors: vec![(None, vec![[4, 4]]), (Some(String::new()), vec![[2, 3], [9, 70]])],
            times: vec![[2, 3, 1000, 2000], [4, 70, 500, 900]],
        };
        let file = saved().encode(&history("ab"));
        for (own, is_believed) in [("ab", true), ("abc", true), ("a", false), ("axc", false)] {
            assert_eq!(
                Saved::decode(&file, &history(own)).ok(),
                is_believed.then(saved),
                "{own}"
            );
        }
        for at in 0..file.len() {
            let mut flipped = file.clone();
            flipped[at] ^= 1;
            assert!(
                [&flipped, &file[..at]]
                    .iter()
                    .all(|file| Saved::decode(file, &history("ab")).is_err())
            );
        }
    }
}
