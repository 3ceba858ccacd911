//! The user that runs the server in a container that was started as root.

/// Owner and mode of a file or a folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Owned {
    pub uid: u32,
    pub gid: u32,
    pub mode: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct User {
    pub uid: u32,
    pub gid: u32,
}

pub const READ: u32 = 4;
pub const WRITE: u32 = 2;
pub const ENTER: u32 = 1;

impl User {
    /// The user of the official image of ZooKeeper, of Confluent's images and of Apache's image of Kafka.
    pub const OF_IMAGE: Self = Self {
        uid: 1000,
        gid: 1000,
    };

    /// Chooses the owner of existing data, or else of a folder that is not root's. No data has to change its owner then.
    pub fn choose(data: Option<Owned>, folders: &[Owned]) -> Self {
        let of_user = folders.iter().copied().find(|folder| folder.uid != 0);
        match data.or(of_user) {
            Some(Owned { uid, gid, .. }) if uid != Self::OF_IMAGE.uid => Self { uid, gid },
            _ => Self::OF_IMAGE,
        }
    }

    /// Whether this user has all bits of `access`. `groups` are the further groups of the process.
    pub fn has_access(self, groups: &[u32], file: Owned, access: u32) -> bool {
        let shift = if file.uid == self.uid {
            6
        } else if file.gid == self.gid || groups.contains(&file.gid) {
            3
        } else {
            0
        };
        (file.mode >> shift) & access == access
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owned(uid: u32, gid: u32, mode: u32) -> Owned {
        Owned { uid, gid, mode }
    }

    #[test]
    fn owner_of_the_data_runs_the_server() {
        let (of_root, of_bitnami) = (owned(0, 0, 0o755), owned(1001, 0, 0o755));
        assert_eq!(User::choose(None, &[of_root]), User::OF_IMAGE);
        assert_eq!(User::choose(None, &[of_root, of_bitnami]).uid, 1001);
        assert_eq!(User::choose(Some(of_bitnami), &[of_root]).uid, 1001);
        assert_eq!(User::choose(Some(of_root), &[of_bitnami]).uid, 0);
    }

    #[test]
    fn access_follows_the_bits_of_one_class() {
        let user = User::OF_IMAGE;
        assert!(!user.has_access(&[], owned(0, 0, 0o640), READ));
        assert!(user.has_access(&[0], owned(0, 0, 0o640), READ));
        assert!(!user.has_access(&[], owned(1000, 0, 0o477), READ | WRITE));
    }
}
