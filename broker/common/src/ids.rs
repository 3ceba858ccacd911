//! Ids and epochs of a cluster, each with its own type, so that the compiler notices when two are exchanged.
//!
//! Messages, znodes and files have plain integers: the code that reads or writes them converts. `Display` and `Debug` both
//! print only the number, as Kafka's log lines do.

use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;

macro_rules! number_type {
    ($(#[$doc:meta])* $name:ident($number:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub $number);

        impl $name {
            /// Returns the number for a message, a znode or a file.
            pub const fn get(self) -> $number {
                self.0
            }
        }

        impl FromStr for $name {
            type Err = ParseIntError;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                text.parse().map(Self)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }
    };
}

/// Adds Kafka's convention that a negative number means "absent".
macro_rules! may_be_absent {
    ($($name:ident),*) => {$(
        impl $name {
            pub const NONE: Self = Self(-1);

            /// Returns `None` for a negative number.
            pub fn known(self) -> Option<Self> {
                (self.0 >= 0).then_some(self)
            }
        }
    )*};
}

number_type! {
    /// The `broker.id` of a broker, which also names its replicas.
    BrokerId(i32)
}

number_type! {
    /// One registration of a broker: the zxid that created its znode (KIP-380).
    BrokerEpoch(i64)
}

number_type! {
    /// The term of one controller, from /controller_epoch.
    ControllerEpoch(i32)
}

number_type! {
    /// The term of one leader of a partition (KIP-101). Each batch has the epoch in which it was appended.
    LeaderEpoch(i32)
}

number_type! {
    /// The version of a partition's state znode. Unlike the leader epoch, it also grows when a leader changes its ISR.
    PartitionEpoch(i32)
}

may_be_absent!(BrokerId, BrokerEpoch, LeaderEpoch);

impl BrokerId {
    /// Converts a list of a message or a znode.
    pub fn list(numbers: &[i32]) -> Vec<Self> {
        numbers.iter().copied().map(Self).collect()
    }

    /// Converts to a list of a message or a znode.
    pub fn numbers(ids: &[Self]) -> Vec<i32> {
        ids.iter().map(|id| id.get()).collect()
    }
}

impl From<BrokerId> for i32 {
    fn from(id: BrokerId) -> Self {
        id.get()
    }
}

impl LeaderEpoch {
    /// Epoch that the controller sends for a topic that is being deleted.
    pub const DURING_DELETE: Self = Self(-2);
    pub const MAX: Self = Self(i32::MAX);

    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_lines_show_only_the_number() {
        assert_eq!(format!("{:?}", BrokerId::list(&[3, 1])), "[3, 1]");
        assert_eq!(format!("{:>3}", LeaderEpoch::NONE), " -1");
    }

    #[test]
    fn negative_numbers_are_absent() {
        assert_eq!(LeaderEpoch::DURING_DELETE.known(), None);
        assert_eq!(BrokerEpoch::NONE.known(), None);
        assert_eq!(BrokerId(0).known(), Some(BrokerId(0)));
    }
}
