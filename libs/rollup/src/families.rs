//! Families of series, to select some of them.

use crate::series::Series;

/// What a series is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Family {
    /// [`Series::Operation`].
    Operations,
    /// [`Series::Call`].
    Calls,
    /// [`Series::Request`].
    Requests,
    /// [`Series::Own`].
    OwnTimes,
    /// [`Series::Gap`].
    Gaps,
}

impl Family {
    pub const ALL: [Family; 5] =
        [Family::Operations, Family::Calls, Family::Requests, Family::OwnTimes, Family::Gaps];

    /// The family's number in storage and messages.
    pub(crate) const fn number(self) -> u8 {
        match self {
            Family::Operations => 0,
            Family::Calls => 1,
            Family::Requests => 2,
            Family::OwnTimes => 3,
            Family::Gaps => 4,
        }
    }
}

impl Series {
    pub const fn family(&self) -> Family {
        match self {
            Series::Operation { .. } => Family::Operations,
            Series::Call { .. } => Family::Calls,
            Series::Request(_) => Family::Requests,
            Series::Own { .. } => Family::OwnTimes,
            Series::Gap { .. } => Family::Gaps,
            Series::Other(family) => *family,
        }
    }
}

/// A set of families.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Families(u32);

impl Families {
    pub const ALL: Families = Families(0b1_1111);

    pub const NONE: Families = Families(0);

    #[must_use]
    pub const fn without(self, family: Family) -> Families {
        Families(self.0 & !(1 << family.number()))
    }

    pub fn of(families: &[Family]) -> Families {
        Families(families.iter().fold(0, |bits, family| bits | (1 << family.number())))
    }

    pub const fn has(self, family: Family) -> bool {
        self.0 & (1 << family.number()) != 0
    }

    /// The set as a number, with one bit per family.
    pub const fn bits(self) -> u32 {
        self.0
    }

    /// The set from a number. Families that this release does not know are ignored.
    pub const fn from_bits(bits: u32) -> Families {
        Families(bits & Families::ALL.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn families_are_told_apart() {
        assert_eq!(Families::of(&Family::ALL), Families::ALL);
        let some = Families::of(&[Family::Calls, Family::Gaps]);
        let found: Vec<Family> = Family::ALL.into_iter().filter(|one| some.has(*one)).collect();
        assert_eq!(found, [Family::Calls, Family::Gaps]);
        assert_eq!(Families::from_bits(some.bits() | (1 << 20)), some);
    }
}
