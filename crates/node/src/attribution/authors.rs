//! The authors of revisions.
//!
//! Each author has its own list, and the longest list is trimmed first. A busy application therefore cannot push out the
//! setting that someone changed last week.

use crate::attribution::bugs::LedgerBug;
use crate::attribution::names::shorten;
use std::collections::BTreeMap;
use support::seeded_bugs::seeded_bug;

/// Consecutive revisions of one author, both ends included.
struct Run {
    first: i64,
    last: i64,
}

struct Author {
    /// `None` for the end of a lease.
    user: Option<Box<str>>,
    /// In order of revisions.
    runs: Vec<Run>,
}

/// A user, or `None` for the end of a lease, with the first and last revisions of its runs.
pub type SavedAuthor = (Option<String>, Vec<[i64; 2]>);

pub(crate) struct Authors {
    /// The first one is the end of a lease.
    authors: Vec<Author>,
    positions: BTreeMap<Box<str>, usize>,
    /// Position of the latest author, who is likely to write again.
    latest: usize,
    runs: usize,
    runs_max: usize,
    users_max: usize,
}

impl Authors {
    pub(crate) fn new(users_max: usize, runs_max: usize) -> Authors {
        Authors {
            authors: vec![Author {
                user: None,
                runs: Vec::new(),
            }],
            positions: BTreeMap::new(),
            latest: 0,
            runs: 0,
            runs_max,
            users_max,
        }
    }

    /// Records a revision that is newer than all before. `user` is `None` for the end of a lease.
    #[seeded_bug(LedgerBug::RunSpansGap, run.last + 1 == revision => true)]
    pub(crate) fn record(&mut self, revision: i64, user: Option<&str>) {
        if self.authors[self.latest].user.as_deref() != user {
            self.latest = user.map_or(0, |user| self.position(&shorten(user)));
        } else if let Some(run) = self.authors[self.latest].runs.last_mut()
            && run.last + 1 == revision
        {
            run.last = revision;
            return;
        }
        if self.runs >= self.runs_max {
            self.trim_longest();
        }
        self.authors[self.latest].runs.push(Run {
            first: revision,
            last: revision,
        });
        self.runs += 1;
    }

    /// Returns the `user` with which a revision was recorded, unless it is unknown.
    #[seeded_bug(LedgerBug::NearestAuthor, run.first <= revision => true)]
    pub(crate) fn find(&self, revision: i64) -> Option<Option<&str>> {
        let author = self.authors.iter().find(|author| {
            let next = author.runs.partition_point(|run| run.last < revision);
            author.runs.get(next).is_some_and(|run| run.first <= revision)
        });
        Some(author?.user.as_deref())
    }

    pub(crate) fn save(&self) -> Vec<SavedAuthor> {
        let save = |author: &Author| {
            (
                author.user.as_deref().map(str::to_owned),
                author.runs.iter().map(|run| [run.first, run.last]).collect(),
            )
        };
        self.authors.iter().map(save).collect()
    }

    /// Adds the runs from before a restart. The replay of the log has recorded the last of them again.
    #[seeded_bug(LedgerBug::RestoredToLatest, self.position(..) => self.latest)]
    pub(crate) fn restore(&mut self, (user, saved): SavedAuthor) {
        self.latest = user.map_or(0, |user| self.position(&user));
        let runs = &mut self.authors[self.latest].runs;
        let (known, before) = (runs.first().map_or(i64::MAX, |run| run.first), runs.len());
        let earlier = saved.into_iter().filter(|[first, _]| *first < known);
        runs.splice(
            ..0,
            earlier.map(|[first, last]| Run {
                first,
                last: last.min(known - 1),
            }),
        );
        self.runs += runs.len() - before;
        while self.runs > self.runs_max {
            self.trim_longest();
        }
    }

    fn position(&mut self, user: &str) -> usize {
        if let Some(position) = self.positions.get(user) {
            return *position;
        }
        if self.positions.len() >= self.users_max {
            self.forget_idle_users();
        }
        self.positions.insert(user.into(), self.authors.len());
        self.authors.push(Author {
            user: Some(user.into()),
            runs: Vec::new(),
        });
        self.authors.len() - 1
    }

    /// Keeps the half of the users who wrote last.
    fn forget_idle_users(&mut self) {
        self.authors[1..].sort_by_key(|author| std::cmp::Reverse(author.runs.last().map(|run| run.last)));
        self.authors.truncate(1 + self.users_max / 2);
        let authors = self.authors.iter().enumerate();
        self.positions = authors
            .filter_map(|(position, author)| Some((author.user.clone()?, position)))
            .collect();
        self.runs = self.authors.iter().map(|author| author.runs.len()).sum();
    }

    /// Drops the older half of the longest lists. Takes several at once, because each call visits all authors.
    fn trim_longest(&mut self) {
        let longest = self
            .authors
            .iter()
            .map(|author| author.runs.len())
            .max()
            .unwrap_or(0);
        for author in self
            .authors
            .iter_mut()
            .filter(|author| author.runs.len() > longest / 2)
        {
            let dropped = author.runs.len().div_ceil(2);
            author.runs = author.runs.split_off(dropped);
            self.runs -= dropped;
        }
    }
}
