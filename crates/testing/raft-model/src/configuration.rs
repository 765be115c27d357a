//! Sets of members, configurations and their quorums.

/// Position of a member. Worlds and traces name the members `a`, `b` and so on.
pub(crate) type Id = usize;

/// Set of members.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub struct Members(pub u8);

impl std::fmt::Debug for Members {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let letters = ('a'..='h').enumerate().filter(|(id, _)| self.contains(*id));
        formatter.write_str(&letters.map(|(_, letter)| letter).collect::<String>())
    }
}

impl Members {
    /// Returns the members with these letters.
    pub const fn named(letters: &str) -> Members {
        let (mut bits, mut position) = (0, 0);
        while position < letters.len() {
            bits |= 1 << (letters.as_bytes()[position] - b'a');
            position += 1;
        }
        Members(bits)
    }

    pub fn contains(self, id: Id) -> bool {
        self.0 >> id & 1 == 1
    }

    pub fn with(self, id: Id) -> Members {
        Members(self.0 | 1 << id)
    }

    pub fn without(self, id: Id) -> Members {
        Members(self.0 & !(1 << id))
    }

    pub fn union(self, other: Members) -> Members {
        Members(self.0 | other.0)
    }

    pub fn intersection(self, other: Members) -> Members {
        Members(self.0 & other.0)
    }

    pub fn count(self) -> u8 {
        self.0.count_ones() as u8
    }

    pub fn majority(self) -> u8 {
        self.count() / 2 + 1
    }
}

/// Voters and learners of a cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Configuration {
    pub voters: Members,
    /// Old voters of a joint configuration. Otherwise empty.
    pub outgoing: Members,
    pub learners: Members,
}

impl Configuration {
    pub const fn new(voters: &str) -> Configuration {
        Configuration {
            voters: Members::named(voters),
            outgoing: Members(0),
            learners: Members(0),
        }
    }

    pub const fn with_outgoing(mut self, outgoing: &str) -> Configuration {
        self.outgoing = Members::named(outgoing);
        self
    }

    pub const fn with_learners(mut self, learners: &str) -> Configuration {
        self.learners = Members::named(learners);
        self
    }

    pub fn is_joint(self) -> bool {
        self.outgoing.count() > 0
    }

    pub fn all_voters(self) -> Members {
        self.voters.union(self.outgoing)
    }

    pub fn members(self) -> Members {
        self.all_voters().union(self.learners)
    }

    pub fn is_quorum(self, members: Members) -> bool {
        let has_majority = |voters: Members| voters.intersection(members).count() >= voters.majority();
        has_majority(self.voters) && (!self.is_joint() || has_majority(self.outgoing))
    }

    /// Returns whether `follower` is a voter, and a quorum together with `leader`.
    pub fn is_partner(self, leader: Id, follower: Id) -> bool {
        follower != leader
            && self.all_voters().contains(follower)
            && self.is_quorum(Members::default().with(leader).with(follower))
    }

    /// Returns the sets that contain the member.
    pub fn role(self, id: Id) -> [bool; 3] {
        [self.voters, self.outgoing, self.learners].map(|set| set.contains(id))
    }
}

/// Configuration change that a leader may propose while it has the configuration `from`.
#[derive(Clone, Copy, Debug)]
pub struct Change {
    pub from: Configuration,
    pub to: Configuration,
}

impl Change {
    pub fn removes_member(self) -> bool {
        self.from.members().intersection(self.to.members()) != self.from.members()
    }
}
